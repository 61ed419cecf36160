//! `migrate host` and `host-back`: replace the client agent of a systemd unit, so quickly that its node keeps its sessions.
//!
//! One drop-in makes the unit run Quorate. A second one exists only during a change: it makes systemd kill the agent,
//! which would otherwise leave the cluster. If a run finds that one, an earlier run was killed.

mod checks;
mod holdings;
mod plan;

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_agent::store::consul::stand_in;
use quorate_api::client::Client;
use quorate_base::Host;
use quorate_migration::Accepted;
use rustix::process::{Gid, Uid};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use self::holdings::Holdings;
use self::plan::Plan;
use super::unit::{self, Process, Unit};
use super::{Interruptions, text};
use crate::agent::Agent;
use crate::command::output::{Failure, no_arguments, note, print, print_block};
use crate::command::systemd;
use crate::exit;
use crate::flags::HostFlags;

/// Drop-ins apply in the order of their names, and this one must come last.
const KILLING: &str = "zzz-quorate-migrate.conf";
/// If systemd restarted an agent that fails to start, it would also restart the units that have `Requires=` on it.
const KILLING_TEXT: &str = "[Service]\nExecStop=\nExecStopPost=\nKillSignal=SIGKILL\nRestart=no\n";
/// The drop-in of release 0.1.2 had this line for good.
const OLD_LINE: &str = "KillSignal=SIGKILL\n";

/// The drop-in names the data directory, for a way back when no agent runs.
const DIRECTORY_COMMENT: &str = "# Data directory: ";

/// With this, units that have `Requires=` on the agent keep running.
const ALONE: &str = "--job-mode=ignore-dependencies";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Whose agent runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Program {
    Consul,
    Quorate,
}

/// Why an agent is not ready.
enum Unready {
    Exited,
    Other(String),
}

impl From<String> for Unready {
    fn from(problem: String) -> Self {
        Self::Other(problem)
    }
}

impl From<Unready> for String {
    fn from(unready: Unready) -> Self {
        match unready {
            Unready::Exited => "the new agent has exited".to_owned(),
            Unready::Other(problem) => problem,
        }
    }
}

/// This machine's agent.
struct Local<'a> {
    agent: &'a dyn Agent,
    unit: Unit,
    client: Client,
    timeout: Duration,
    /// The two drop-ins.
    lasting: PathBuf,
    killing: PathBuf,
}

pub(super) async fn run(goal: Program, flags: &HostFlags, agent: &dyn Agent) -> Result<(), Failure> {
    no_arguments(&flags.rest.arguments)?;
    let client = flags.rest.http.client().await?;
    let unit = Unit::find(&flags.rest.unit).await.map_err(failed)?;
    let [lasting, killing] = [unit.drop_in("/etc", "quorate.conf"), unit.drop_in("/run", KILLING)];
    let local = Local { agent, unit, client, timeout: flags.timeout.to_std(), lasting, killing };
    let _alone = lock(&local.unit).map_err(failed)?;
    // A change takes seconds, and stopping in the middle would leave the machine without an agent.
    let _ignored = Interruptions::listen()?;
    let acts = flags.dry_run != Some(true);
    if local.killing.exists() && acts {
        print("An earlier run was killed; completing its step first.")?;
        match local.settle().await {
            Err(Unready::Exited) if local.lasting.exists() => return local.revive(goal).await,
            settled => settled.map_err(|unready| failed(unready.into()))?,
        }
    }
    if goal == Program::Consul && local.lasting.exists() && local.unit.process().await.map_err(failed)?.is_none() {
        return if acts { local.revive(goal).await } else { print("No agent is running; this would start Consul's.") };
    }

    let process = local.process().await.map_err(failed)?;
    let before = local.holdings().await.map_err(|error| failed(format!("can't ask the agent: {error}")))?;
    if before.program == goal {
        if acts {
            local.tidy(goal).await.map_err(failed)?;
        }
        return print(format!("{} already runs {goal:?}.", local.unit.name));
    }
    let plan = Plan::make(&local, &process, &before).await.map_err(failed)?;
    let accepted = Accepted(flags.losses.accept_loss.clone());
    print_block(format!("{}\n{}", plan.text(&local), text::findings(&plan.obstacles, &plan.losses, &accepted)))?;
    if !plan.obstacles.is_empty() || !plan.losses.iter().all(|loss| accepted.covers(loss)) {
        return Err(Failure::with_code("This run changed nothing.", exit::MIGRATION_FINDING));
    }
    if acts { local.carry_out(&plan, &before).await } else { Ok(()) }
}

fn failed(problem: String) -> Failure {
    Failure::new(format!("Error: {problem}")).multiline()
}

/// Keeps a second run away until the result is dropped.
fn lock(unit: &Unit) -> Result<std::fs::File, String> {
    let path = format!("/run/quorate-migrate-{}.lock", unit.name);
    let file = std::fs::File::create(&path).map_err(|error| format!("{path}: {error}; run this as root"))?;
    file.try_lock().map_err(|_| "a different run is changing this unit".to_owned())?;
    Ok(file)
}

impl Local<'_> {
    async fn process(&self) -> Result<Process, String> {
        self.unit.process().await?.ok_or_else(|| format!("{} is not running; start it first", self.unit.name))
    }

    /// With `auto_encrypt` or `auto_config`, Consul's agent doesn't finish starting without servers, and answers nothing.
    async fn holdings(&self) -> Result<Holdings, String> {
        match Holdings::read_even_if_stranded(&self.client).await {
            Err(_) if !self.lasting.exists() && self.unit.property("ActiveState").await? == "activating" => {
                Ok(Holdings::stranded())
            }
            read => read,
        }
    }

    async fn carry_out(&self, plan: &Plan, before: &Holdings) -> Result<(), Failure> {
        let name = &self.unit.name;
        let old = std::fs::read_to_string(&self.lasting).ok().filter(|_| before.program == Program::Quorate);
        self.add_killing().await.map_err(failed)?;
        let is_whole = |after: &Holdings| before.check_registrations(after);
        let problem = match self.replace(plan, plan.drop_in.as_deref(), before, is_whole).await {
            Ok(after) => return report(name, &after, before.ended_sessions(&after), plan),
            Err(problem) => problem,
        };
        note(format!("Error: {problem}"));
        note(format!("Going back to {:?}. For the cause, see `journalctl -u {name}`.", before.program));
        match self.replace(plan, old.as_deref(), before, |_| Ok(())).await {
            Ok(after) => {
                if let Err(problem) = before.check_registrations(&after) {
                    note(format!("WARNING: After going back, {problem}"));
                }
                let ended = before.ended_sessions(&after).len();
                Err(Failure::new(format!("{name} runs {:?} again. Sessions that have ended: {ended}", before.program)))
            }
            Err(problem) => Err(failed(format!("going back failed too: {problem}\nFix that, and run this again."))),
        }
    }

    /// Kills the agent, and starts Quorate's with this drop-in, or Consul's without one.
    async fn replace(
        &self,
        plan: &Plan,
        drop_in: Option<&str>,
        before: &Holdings,
        check: impl Fn(&Holdings) -> Result<(), String>,
    ) -> Result<Holdings, String> {
        let goal = if drop_in.is_some() { Program::Quorate } else { Program::Consul };
        match goal {
            Program::Quorate => {
                self.set_lasting(drop_in).await?;
                self.unit.systemctl(&["stop", ALONE]).await?;
            }
            // The drop-in goes last: even after a reboot, Consul must not start on its old files.
            Program::Consul => {
                // A failed move takes long enough for checks to fail. Its agent may not answer at all.
                let healthy = before.healthy_checks(Holdings::read(&self.client).await.ok().as_ref());
                self.unit.systemctl(&["stop", ALONE]).await?;
                match self.hand_back(&plan.directory, plan.is_forced).await {
                    // Quorate has hardly run, so little is missing from them.
                    Err(problem) if before.program == Program::Consul => {
                        note(format!("Consul's files stay as they are: {problem}"));
                    }
                    handed_back => handed_back?,
                }
                as_user(plan.owner, || stand_in::replace(&Host::real(), &plan.directory, &healthy))?;
                self.set_lasting(None).await?;
            }
        }
        self.start().await?;
        let after = self.verify(|after| before.check_node(after, goal).and_then(|()| check(after))).await?;
        checks::restore(&self.client, &after, &plan.directory, plan.owner).await?;
        self.remove_killing().await?;
        Ok(after)
    }

    /// Starts whichever agent the unit's files name, and removes what a killed run has left.
    async fn settle(&self) -> Result<(), Unready> {
        unit::reload().await?;
        self.start().await?;
        let running = self.verify(|_| Ok(())).await?;
        let process = self.process().await?;
        let directory = plan::data_directory(&process.configuration()?.settings)?;
        checks::restore(&self.client, &running, &directory, (process.user, process.group)).await?;
        Ok(self.remove_killing().await?)
    }

    /// Brings Consul back while Quorate's agent is down. There are no sessions to keep, and nobody to ask.
    async fn revive(&self, goal: Program) -> Result<(), Failure> {
        let name = &self.unit.name;
        note(format!("Quorate's agent is down; starting Consul's. For the cause, see `journalctl -u {name}`."));
        let revived = async {
            let path = self.lasting.display();
            let text = std::fs::read_to_string(&self.lasting).map_err(|error| format!("{path}: {error}"))?;
            let directory = text.lines().find_map(|line| line.strip_prefix(DIRECTORY_COMMENT));
            let directory = directory.ok_or_else(|| format!("add the line \"{DIRECTORY_COMMENT}PATH\" to {path}"))?;
            self.unit.systemctl(&["stop", ALONE]).await?;
            self.remove_killing().await?;
            self.hand_back(Path::new(directory), false).await?;
            self.set_lasting(None).await?;
            self.start().await?;
            let running = self.verify(Holdings::check_servers).await?;
            let process = self.process().await?;
            checks::restore(&self.client, &running, Path::new(directory), (process.user, process.group)).await?;
            Ok(running)
        };
        let summary = format!("{name} runs Consul again, with {}.", revived.await.map_err(failed)?.summary());
        if goal == Program::Consul { print(summary) } else { Err(Failure::new(summary)) }
    }

    /// Updates Consul's files, unless they are current. The command for that changes its user, so it needs a process
    /// of its own.
    async fn hand_back(&self, directory: &Path, is_forced: bool) -> Result<(), String> {
        if !self.agent.has_taken_over(directory) {
            return Ok(());
        }
        let mut command = Command::new(plan::this_program()?);
        command.args(["operator", "hand-back", "-data-dir"]).arg(directory).args(is_forced.then_some("-force"));
        systemd::output(&mut command).await.map(drop)
    }

    /// Makes the drop-in agree with the agent that runs.
    async fn tidy(&self, running: Program) -> Result<(), String> {
        let Ok(text) = std::fs::read_to_string(&self.lasting) else { return Ok(()) };
        self.set_lasting((running == Program::Quorate).then(|| text.replace(OLD_LINE, "")).as_deref()).await
    }

    async fn set_lasting(&self, text: Option<&str>) -> Result<(), String> {
        unit::set_drop_in(&self.lasting, text)?;
        unit::reload().await
    }

    async fn start(&self) -> Result<(), String> {
        // That fails if the unit has not.
        let _ = self.unit.systemctl(&["reset-failed"]).await;
        self.unit.systemctl(&["start", "--no-block", ALONE]).await.map(drop)
    }

    async fn add_killing(&self) -> Result<(), String> {
        let mode = if self.unit.property("KillMode").await? == "none" { "KillMode=process\n" } else { "" };
        unit::set_drop_in(&self.killing, Some(&format!("{KILLING_TEXT}{mode}")))?;
        unit::reload().await?;
        if self.unit.property("KillSignal").await? == "9" && self.unit.property("ExecStop").await?.is_empty() {
            return Ok(());
        }
        self.remove_killing().await?;
        Err(format!("a later drop-in overrides {}, so the agent would leave", self.killing.display()))
    }

    async fn remove_killing(&self) -> Result<(), String> {
        unit::set_drop_in(&self.killing, None)?;
        unit::reload().await
    }

    /// Waits until the agent reaches its servers, and passes a check. Gives up early if it has exited. If Consul's finds
    /// no servers in time, the check decides whether that will do.
    async fn verify(&self, check: impl Fn(&Holdings) -> Result<(), String>) -> Result<Holdings, Unready> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let is_late = Instant::now() >= deadline;
            let problem = match self.holdings().await.and_then(|it| check(&it).map(|()| it)) {
                Ok(holdings) if !holdings.is_stranded || is_late => return Ok(holdings),
                Ok(_) => "it knows no servers".to_owned(),
                Err(problem) => problem,
            };
            if self.unit.property("Result").await? != "success" {
                return Err(Unready::Exited);
            }
            if is_late {
                return Err(format!("the new agent is not ready after {:?}: {problem}", self.timeout).into());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Works on the agent's files with its user and group. As root, this could be led elsewhere by a link among them.
fn as_user<T: Send>((user, group): (u32, u32), work: impl FnOnce() -> std::io::Result<T> + Send) -> Result<T, String> {
    let work = || {
        rustix::thread::set_thread_groups(&[])?;
        rustix::thread::set_thread_gid(Gid::from_raw(group))?;
        rustix::thread::set_thread_uid(Uid::from_raw(user))?;
        work()
    };
    let done = std::thread::scope(|scope| scope.spawn(work).join());
    done.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map_err(|error| error.to_string())
}

fn report(unit: &str, after: &Holdings, ended: Vec<&String>, plan: &Plan) -> Result<(), Failure> {
    print(format!("{unit} runs {:?}, with {}.", after.program, after.summary()))?;
    let ended = Vec::from_iter(ended.into_iter().filter(|id| !plan.doomed_sessions.contains(id)).map(String::as_str));
    if ended.is_empty() {
        return Ok(());
    }
    let warning =
        format!("WARNING: These sessions have ended, by their programs or by the restart: {}", ended.join(", "));
    Err(Failure::with_code(warning, exit::MIGRATION_FINDING))
}
