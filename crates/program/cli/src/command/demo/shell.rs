//! The demo's prompt: reads commands, carries them out, and reports what followed.

use std::io::{BufRead as _, IsTerminal as _, Read as _, stdin};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::facts::Fact;
use super::layout::{DATABASES, EAST, Role, Set, UI_AGENT, WEST, agent_of, has_quorum, named, servers};
use super::ports::{Port, Ports};
use super::probes::Probes;
use super::processes::Processes;
use super::{databases, mishap};
use crate::command::output::{Failure, columns, print, print_block, write};

/// The rest of a longer line is ignored. No command comes close.
const LINE_BYTES_MAX: u64 = 256;

const COMMANDS: &str = "\
Keep the UI open, and type here:
  kill leader     the other servers elect a new one
  kill web-1      its health check fails, and it leaves DNS
  kill payments   clients in east are sent to west
  kill west       a whole datacenter goes down
  kill primary    a replica takes over, and no order is lost (needs MariaDB)
  revive          start everything again (or: revive NAME)
  delete config   all keys under config/ are gone; the timeline shows it
  undo            they are back
  status, help, quit";

pub(super) struct Shell<'a, 'ports> {
    pub(super) ports: &'a Ports,
    pub(super) processes: &'a mut Processes<'ports>,
    pub(super) probes: Probes<'a>,
}

impl Shell<'_, '_> {
    /// Returns at `quit`, or at the end of the input.
    pub(super) async fn run(mut self) -> Result<(), Failure> {
        let mut lines = read_lines();
        self.status().await?;
        self.help()?;
        loop {
            write(&[b"\ndemo> "])?;
            let Some(line) = lines.recv().await else { return print("(end of input)") };
            if !stdin().is_terminal() {
                print(line.trim())?;
            }
            self.report_ended()?;
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                [] => {}
                ["quit" | "exit" | "q"] => return Ok(()),
                ["help" | "?"] => self.help()?,
                ["status"] => self.status().await?,
                ["delete", "config"] => print_block(mishap::delete_config(self.probes.client(EAST)).await)?,
                ["undo"] => print_block(mishap::undo(self.probes.client(EAST)).await)?,
                ["kill", "leader"] => self.kill_leader().await?,
                ["revive"] | ["revive", "all"] => self.revive(&self.processes.all()).await?,
                ["kill", "primary"] => self.kill_primary().await?,
                ["revive", "primary"] => self.revive(&(&self.processes.all() & &DATABASES.into())).await?,
                ["revive", "leader"] => self.revive(&servers(EAST)).await?,
                ["kill" | "revive", name] if name == UI_AGENT.name => {
                    print("That agent serves the UI, so it stays up.")?
                }
                ["kill" | "revive", name] if named(name).is_empty() => {
                    print(format!("Nothing is called {name:?}. Type \"status\" for the names."))?;
                }
                ["kill", name] => self.kill(&named(name)).await?,
                ["revive", name] => self.revive(&named(name)).await?,
                _ => print("The commands are: kill NAME, revive [NAME], delete config, undo, status, help, quit.")?,
            }
        }
    }

    fn report_ended(&mut self) -> Result<(), Failure> {
        while let Some(report) = self.processes.take_ended() {
            print_block(report)?;
        }
        let has_ui = self.processes.running().contains(&UI_AGENT);
        if has_ui { Ok(()) } else { Err(Failure::new(format!("The demo can't go on without {}", UI_AGENT.name))) }
    }

    fn help(&self) -> Result<(), Failure> {
        let http = self.ports.address(UI_AGENT, Port::Http);
        let dns = self.ports.number(UI_AGENT, Port::Dns);
        let sql = self.ports.number(UI_AGENT, Port::Sql);
        let sql = self.processes.mariadb().map(|_| format!("mariadb -h 127.0.0.1 -P {sql} -u shop shop\n  "));
        let sql = sql.unwrap_or_default();
        let files = self.processes.directory().display();
        print_block(format!(
            "\nWeb UI: http://{http}/ui/\n\n\
             In a second terminal, try:\n  \
             dig @127.0.0.1 -p {dns} +short payments.query.consul SRV\n  \
             quorate kv get -http-addr={http} -recurse config/\n  \
             {sql}tail -f {files}/*.log\n\n{COMMANDS}"
        ))
    }

    async fn status(&self) -> Result<(), Failure> {
        let running = self.processes.running();
        let mut rows = vec![["Datacenter", "Agents", "Services"].map(String::from).to_vec()];
        for datacenter in [EAST, WEST] {
            let leader = if has_quorum(datacenter, &running) { self.probes.leader(datacenter).await } else { None };
            let mut agents = Vec::new();
            let mut services = Vec::new();
            for process in self.processes.all().into_iter().filter(|it| it.datacenter == datacenter) {
                let note = match process {
                    _ if !running.contains(&process) => " (down)",
                    _ if leader == Some(process) => " (leader)",
                    _ => "",
                };
                let list =
                    if matches!(process.role, Role::Server | Role::Client) { &mut agents } else { &mut services };
                list.push(format!("{}{note}", process.name));
            }
            rows.push(vec![datacenter.to_owned(), agents.join(", "), services.join(", ")]);
        }
        print_block(format!("\n{}", columns(&rows, "", 2)))
    }

    async fn kill_leader(&mut self) -> Result<(), Failure> {
        if has_quorum(EAST, &self.processes.running())
            && let Some(leader) = self.probes.leader(EAST).await
        {
            return self.kill(&Set::from([leader])).await;
        }
        print("There is no leader in east. Type \"revive\".")
    }

    async fn kill_primary(&mut self) -> Result<(), Failure> {
        if !has_quorum(EAST, &self.processes.running()) {
            return print("Without a majority of east's servers, nobody would replace it. Type \"revive\".");
        }
        let outcome = databases::kill_primary(self.processes, self.ports, &self.probes).await;
        print_block(outcome.unwrap_or_else(|error| format!("{error:#}.")))
    }

    async fn kill(&mut self, wanted: &Set) -> Result<(), Failure> {
        let before = self.processes.running();
        let started = Instant::now();
        let alive = wanted & &before;
        if alive.is_empty() {
            return print("That is down already.");
        }
        self.processes.kill(&alive);
        print(format!("Killed {}.", names(&alive)))?;
        self.report(&before, started).await
    }

    async fn revive(&mut self, wanted: &Set) -> Result<(), Failure> {
        let before = self.processes.running();
        let started = Instant::now();
        let dead = wanted - &before;
        if dead.is_empty() {
            return print("Nothing to revive.");
        }
        for process in &dead {
            self.processes.start(*process).map_err(|error| Failure::new(format!("Error: {error:#}")))?;
        }
        print(format!("Started {}.", names(&dead)))?;
        self.report(&before, started).await?;
        if dead.is_disjoint(&DATABASES.into()) || !has_quorum(EAST, &self.processes.running()) {
            return Ok(());
        }
        print(match databases::until_protected(&self.probes, DATABASES.len()).await {
            Ok(_) => format!("  after {:.2} s: the primary has two replicas again", started.elapsed().as_secs_f64()),
            Err(error) => format!("  {error:#}"),
        })
    }

    /// Prints each consequence of a change when it is observed, with the time since the change.
    async fn report(&self, before: &Set, started: Instant) -> Result<(), Failure> {
        let running = self.processes.running();
        let facts = Fact::after_change(before, &running);
        let mut lines: FuturesUnordered<_> = facts.into_iter().map(|fact| self.observe(fact, started)).collect();
        while let Some(line) = lines.next().await {
            print(line)?;
        }
        for datacenter in [EAST, WEST].into_iter().filter(|it| !has_quorum(it, &running)) {
            print(format!("Without a majority of its servers, {datacenter} records no changes. Type \"revive\"."))?;
        }
        if servers(EAST).is_disjoint(&running) && has_quorum(WEST, &running) {
            print(format!("Meanwhile, see west at http://{}/ui/", self.ports.address(agent_of(WEST), Port::Http)))?;
        }
        Ok(())
    }

    async fn observe(&self, fact: Fact, started: Instant) -> String {
        if let Err(error) = self.probes.until(fact).await {
            return format!("  {error:#}");
        }
        let line = format!("  after {:.2} s: {fact}", started.elapsed().as_secs_f64());
        if let Fact::Writes(datacenter) = fact
            && let Some(leader) = self.probes.leader(datacenter).await
        {
            return format!("{line}; its leader is {}", leader.name);
        }
        line
    }
}

fn names(processes: &Set) -> String {
    processes.iter().map(|process| process.name).collect::<Vec<_>>().join(", ")
}

/// The lines of standard input. A read can't be cancelled, so it has a thread that nobody waits for.
fn read_lines() -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(1);
    std::thread::spawn(move || std::iter::from_fn(read_line).try_for_each(|line| sender.blocking_send(line)));
    lines
}

fn read_line() -> Option<String> {
    let mut input = stdin().lock();
    let mut line = Vec::new();
    input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line).ok()?;
    if *line.last()? != b'\n' {
        input.skip_until(b'\n').ok()?;
    }
    Some(String::from_utf8_lossy(&line).into_owned())
}
