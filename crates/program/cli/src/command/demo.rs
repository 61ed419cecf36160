//! `demo`: two datacenters on loopback, to be broken and repaired from the terminal.
//!
//! `layout` says which processes there are, `config` how they are set up, and `processes` runs them. `facts` says what
//! must become true when some of them die or return, and `probes` finds out when it has, as any client would.
//! `mariadb` sets up database servers, and `databases` shows their failover.

mod config;
mod databases;
mod dns;
mod facts;
mod layout;
mod mariadb;
mod mishap;
mod ports;
mod probes;
mod processes;
mod seed;
mod service;
mod shell;

use futures_util::future::select_all;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};

use self::facts::Fact;
use self::layout::{ALL, DATABASES, Set};
use self::mariadb::MariaDb;
use self::ports::Ports;
use self::probes::{POLL_PAUSE, Probes};
use self::processes::Processes;
pub(crate) use self::processes::end_with_demo;
use self::shell::Shell;
use super::output::{Failure, no_arguments, print, print_block};
use crate::flags::DemoFlags;

const FAILED: &str = "Error starting the demo";

pub(super) async fn demo(flags: DemoFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    if let Some(name) = &flags.instance {
        return service::serve(name, flags.http_port.unwrap_or(0)).await.map_err(Failure::of("Error serving"));
    }
    let mariadb = MariaDb::find().filter(|_| flags.databases != Some(false));
    if let Some((name, mariadb)) = flags.database.as_ref().zip(mariadb.as_ref()) {
        return Err(Failure::new(format!("Error starting {name}: {:#}", mariadb.become_server(name))));
    }
    if mariadb.is_none() && (flags.databases == Some(true) || flags.database.is_some()) {
        return Err(Failure::new(format!("{FAILED}: MariaDB's server and client are not installed")));
    }
    // Signals are caught before there is anything to clean up.
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()];
    let mut signals = kinds.into_iter().map(signal).collect::<Result<Vec<_>, _>>().map_err(Failure::of(FAILED))?;
    let ports = Ports::reserve(flags.http_port).map_err(Failure::of(FAILED))?;
    let mut processes = Processes::new(&ports, mariadb).map_err(Failure::of(FAILED))?;
    tokio::select! {
        _ = select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv()))) => {}
        outcome = run(&ports, &mut processes) => outcome?,
    }
    processes.clean_up().map_err(Failure::of("Error cleaning up"))?;
    print_block("\nStopped all processes and removed their files.")
}

async fn run(ports: &Ports, processes: &mut Processes<'_>) -> Result<(), Failure> {
    print("Starting two datacenters on 127.0.0.1...")?;
    let started = Instant::now();
    let probes = Probes::new(ports).map_err(Failure::of(FAILED))?;
    start(processes, &probes).await.map_err(|error| Failure::new(format!("{FAILED}: {error:#}")).multiline())?;
    print(format!("Ready after {:.1} s.", started.elapsed().as_secs_f64()))?;
    Shell { ports, processes, probes }.run().await
}

/// Returns when everything works, or as soon as a process has ended.
async fn start(processes: &mut Processes<'_>, probes: &Probes<'_>) -> anyhow::Result<()> {
    processes.all().into_iter().try_for_each(|process| processes.start(process))?;
    let has_databases = processes.mariadb().is_some();
    let ready = async {
        probes.until_formed().await?;
        seed::write(probes).await?;
        for fact in Fact::all(&Set::from(ALL)) {
            probes.until(fact).await?;
        }
        if has_databases {
            databases::until_protected(probes, DATABASES.len()).await?;
        }
        Ok(())
    };
    let ended = async {
        loop {
            match processes.take_ended() {
                Some(report) => anyhow::bail!(report),
                None => sleep(POLL_PAUSE).await,
            }
        }
    };
    tokio::select! {
        outcome = ready => outcome,
        outcome = ended => outcome,
    }
}
