//! `migrate`: moves a live cluster between Consul's servers and Quorate's. The steps are in `quorate_migration`.

mod compare;
mod finished;
mod host;
mod rehearse;
mod scratch;
mod server_config;
mod servers;
mod stop;
mod text;
mod unit;

use std::time::Duration;

use quorate_migration::{Accepted, Cluster as _, Error, Options, Run};
use quorate_protocol::migration::{HOLD_MS_MAX, Kind};
use quorate_scripts::child::Shutdown;
use quorate_state::Phase;
use tokio::signal::unix::{SignalKind, signal};

use self::servers::Servers;
use self::stop::StopCommand;
use super::output::{Failure, note, print, print_block, require};
use crate::agent::Agent;
use crate::exit;
use crate::flags::{CheckFlags, MigrateCommand, MigrateFlags, MoveFlags, SwitchFlags};

/// The shortest `-timeout`. No move is much faster.
const TIMEOUT_MS_MIN: u64 = 1_000;

pub(super) async fn run(command: MigrateCommand, agent: &dyn Agent) -> Result<(), Failure> {
    match command {
        MigrateCommand::Abort(flags) => abort(&flags).await,
        MigrateCommand::Back(flags) => move_to(Phase::Consul, &flags, None).await,
        MigrateCommand::Check(flags) => check(&flags).await,
        MigrateCommand::Finish(flags) => finish(&flags).await,
        MigrateCommand::Host(flags) => host::run(host::Program::Quorate, &flags, agent).await,
        MigrateCommand::HostBack(flags) => host::run(host::Program::Consul, &flags, agent).await,
        MigrateCommand::ServerConfig(flags) => server_config::print_config(&flags).await,
        MigrateCommand::Rehearse(flags) => match rehearse::rehearse(&flags).await? {
            0 => Ok(()),
            differences => {
                Err(Failure::with_code(format!("Entries that differ: {differences}"), exit::MIGRATION_FINDING))
            }
        },
        MigrateCommand::Status(flags) => status(&flags).await,
        MigrateCommand::Switch(SwitchFlags { stop_command, rest }) => {
            let line = stop_command.unwrap_or_default();
            require(line.trim(), "Missing -stop-command, which stops one of Consul's servers; see -help")?;
            move_to(Phase::Quorate, &rest, Some(StopCommand::new(line, rest.timeout.to_std()))).await
        }
    }
}

async fn status(flags: &MigrateFlags) -> Result<(), Failure> {
    let servers = Servers::connect(flags, None).await?;
    let overview = match quorate_migration::examined_overview(&servers).await {
        Err(Error::Finished(_)) => return finished::report(&servers.client).await,
        overview => overview?,
    };
    let running = overview.members.iter().filter(|member| member.kind == Kind::ConsulServer && member.is_alive);
    let running = Vec::from_iter(running.map(|server| server.name.clone()));
    print_block(text::status(&overview))?;
    if overview.phase == Phase::Quorate && !running.is_empty() {
        return Err(Failure::with_code(text::second_cluster(&running), exit::MIGRATION_FINDING));
    }
    let stranded = overview.members.iter().filter(|member| member.kind == Kind::ConsulAgent && member.is_alive);
    let stranded = Vec::from_iter(stranded.map(|agent| agent.name.as_str())).join(", ");
    if overview.phase == Phase::Quorate && overview.open_servers.is_empty() && !stranded.is_empty() {
        let warning =
            format!("WARNING: Consul's agent on {stranded} has no servers. Run `quorate migrate host` there.");
        return Err(Failure::with_code(warning, exit::MIGRATION_FINDING));
    }
    let may_be_separate = overview.phase == Phase::Consul && !overview.open_servers.is_empty();
    if may_be_separate && running.iter().all(|server| overview.separate.contains(server)) {
        let warning = "WARNING: No server of Consul is in the pool. If `migrate back` failed, run it again with -join.";
        return Err(Failure::with_code(warning, exit::MIGRATION_FINDING));
    }
    if overview.phase == Phase::Consul && !overview.note.is_empty() {
        let warning = "WARNING: Consul may have lost its quorum, and then takes no writes.";
        return Err(Failure::with_code(warning, exit::MIGRATION_FINDING));
    }
    Ok(())
}

async fn check(flags: &CheckFlags) -> Result<(), Failure> {
    let servers = Servers::connect(&flags.rest, None).await?.comparing(&flags.settings_addr);
    let overview = servers.overview().await?;
    let assessment = quorate_migration::check(&servers, &overview).await?;
    let accepted = Accepted(flags.losses.accept_loss.clone());
    print_block(text::assessment(overview.phase, &assessment, &accepted))?;
    text::unsupported(&overview).map(print_block).transpose()?;
    let is_ready = assessment.obstacles.is_empty() && assessment.losses.iter().all(|loss| accepted.covers(loss));
    if is_ready { Ok(()) } else { Err(Failure::silent(exit::MIGRATION_FINDING)) }
}

async fn abort(flags: &MigrateFlags) -> Result<(), Failure> {
    let servers = Servers::connect(flags, None).await?;
    let was_moving_back = servers.overview().await?.phase == Phase::ToConsul;
    match Run::new(&servers, Options { timeout: Duration::ZERO, accepted: Accepted::NONE }).abort().await? {
        Phase::Consul => print(
            "The cluster uses Consul's servers. Start those that were stopped, with their data. \
             First delete raft/peers.json on each that was locked out, also if it still runs.",
        ),
        _ if was_moving_back => print("The cluster uses Quorate's servers. Stop Consul's: they may have an old copy."),
        _ => Err(Failure::new(
            "Nothing to abort: Quorate's servers have the data. To undo that, see `quorate migrate back`.",
        )),
    }
}

async fn finish(flags: &MigrateFlags) -> Result<(), Failure> {
    let servers = Servers::connect(flags, None).await?;
    match quorate_migration::ready_to_finish(&servers).await {
        Err(Error::Finished(_)) => {}
        epoch => servers.finish(epoch?).await?,
    }
    finished::report(&servers.client).await
}

async fn move_to(goal: Phase, flags: &MoveFlags, stop_command: Option<StopCommand>) -> Result<(), Failure> {
    if !(TIMEOUT_MS_MIN..=HOLD_MS_MAX).contains(&flags.timeout.as_ms()) {
        return Err(Failure::new("-timeout must be between 1s and 10m"));
    }
    let CheckFlags { settings_addr, losses, rest } = &flags.rest;
    let mut servers = Servers::connect(rest, stop_command).await?.comparing(settings_addr);
    // A wrong address or token needs no advice on how to recover.
    let overview = servers.overview().await?;
    let accepted = Accepted(losses.accept_loss.clone());
    if let Some(loss) = servers.prepare_stops(&overview).await.filter(|loss| !accepted.covers(loss)) {
        return Err(Error::Losses(vec![loss]).into());
    }
    let mut interruptions = Interruptions::listen()?;
    let mut run = Run::new(&servers, Options { timeout: flags.timeout.to_std(), accepted });
    let interrupted = async {
        interruptions.next().await;
        while servers.has_fenced() {
            note("Going on: Consul is losing its quorum, so writes would fail until the switch is run again.");
            interruptions.next().await;
        }
    };
    let moved = tokio::select! {
        moved = async { if goal == Phase::Quorate { run.switch().await } else { run.back().await } } => moved,
        () = interrupted => Err(Error::Failed("interrupted".to_owned())),
    };
    match moved {
        Ok(outcome) => print_block(text::outcome(goal, &outcome)),
        Err(Error::Failed(reason) | Error::Finished(reason)) => {
            let advice = text::advice(goal, run.release().await.ok());
            Err(Error::Failed(format!("{reason}\n{advice}")).into())
        }
        Err(refusal) => Err(refusal.into()),
    }
}

/// Ctrl-C, SIGTERM, and the loss of the terminal. While this exists, none of them ends the program.
struct Interruptions {
    shutdown: Shutdown,
    hangup: tokio::signal::unix::Signal,
}

impl Interruptions {
    fn listen() -> Result<Self, Failure> {
        let listen =
            || Ok::<_, std::io::Error>(Self { shutdown: Shutdown::listen()?, hangup: signal(SignalKind::hangup())? });
        listen().map_err(Failure::of("Error listening for signals"))
    }

    async fn next(&mut self) {
        tokio::select! {
            () = self.shutdown.requested() => {}
            _ = self.hangup.recv() => {}
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::new(text::error(&error)).multiline()
    }
}
