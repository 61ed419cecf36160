//! Runs the phases of the benchmark, and prints what each has cost.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_protocol::{Consistency, Status, StatusFreshness, calls};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep, timeout};

use crate::fleet::Fleet;
use crate::launch::Launched;
use crate::process::Process;
use crate::servers::SERVERS;
use crate::statistics::percentile;

/// How long loading, starting the agents and verifying may each take. That leaves room for a debug build.
const BULK_TIMEOUT: Duration = Duration::from_mins(20);
/// How long to wait for a leader, or for the last changes. Far beyond any aim.
const TIMEOUT: Duration = Duration::from_mins(1);
/// How often to poll.
const POLL: Duration = Duration::from_millis(50);
/// Long enough for two renewals of each session.
const IDLE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Plan {
    /// Changes per second.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// How long to measure before the kill, and again after it.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// Which server to kill.
    #[arg(long, value_enum, default_value = "leader")]
    kill: Victim,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Victim {
    Leader,
    Follower,
    None,
}

pub(crate) async fn run(fleet: &Rc<Fleet>, servers: &[Launched], plan: Plan) -> Result<()> {
    timeout(TIMEOUT, form(fleet)).await.context("the servers formed no cluster")?;
    // Servers that are still starting refuse requests.
    fleet.cluster.failures.borrow_mut().clear();

    let phase = Phase::begin("loading the catalog", fleet, servers).await?;
    timeout(BULK_TIMEOUT, fleet.register()).await.context("loading the catalog")??;
    phase.end(fleet).await?;

    let phase = Phase::begin("starting the agents", fleet, servers).await?;
    timeout(BULK_TIMEOUT, fleet.start()).await.context("starting the agents")??;
    phase.end(fleet).await?;

    let phase = Phase::begin("idle", fleet, servers).await?;
    sleep(IDLE).await;
    phase.end(fleet).await?;

    let phase = Phase::begin("steady load", fleet, servers).await?;
    fleet.change(plan.rate, plan.seconds).await?;
    phase.end(fleet).await?;
    println!("  sessions lost so far: {}", timeout(TIMEOUT, fleet.sessions_lost()).await??);

    if plan.kill != Victim::None {
        kill(fleet, servers, plan).await?;
    }
    let rows = timeout(BULK_TIMEOUT, fleet.verify()).await.context("verifying the views")??;
    println!("\nall {rows} rows of the subscribers match each live server");
    Ok(())
}

/// Waits until all servers vote.
async fn form(fleet: &Fleet) {
    while status(fleet).await.servers.iter().filter(|server| server.voter).count() < SERVERS {
        sleep(POLL).await;
    }
}

async fn status(fleet: &Fleet) -> Status {
    fleet.operator.ask(calls::status(StatusFreshness::After(Consistency::Default))).await
}

/// The leader and its term.
async fn leader(fleet: &Fleet) -> Result<(usize, u64)> {
    let status = timeout(TIMEOUT, status(fleet)).await.context("there is no leader")?;
    let number = status.leader().and_then(|leader| leader.name.strip_prefix("server-"));
    Ok((number.context("the status names no leader")?.parse()?, status.term))
}

async fn kill(fleet: &Rc<Fleet>, servers: &[Launched], plan: Plan) -> Result<()> {
    let phase = Phase::begin("a server dies", fleet, servers).await?;
    let victim = if plan.kill == Victim::Leader { phase.leader } else { (phase.leader + 1) % SERVERS };
    // So that changes are under way when it dies.
    fleet.change(plan.rate, 1).await?;
    let killed_at = Instant::now();
    // Waiting for its exit would stall the agents.
    let pid = Pid::from_raw(i32::try_from(servers[victim].process().pid)?);
    kill_process(pid.context("a server has no process id")?, Signal::KILL)?;
    fleet.cluster.killed.set(Some((victim, killed_at)));
    println!("  killed server {victim}");
    fleet.change(plan.rate, plan.seconds).await?;
    phase.end(fleet).await?;
    println!("  all current again after {:.2?}", fleet.ledger.borrow().recovery(killed_at));
    println!("  sessions lost so far: {}", timeout(TIMEOUT, fleet.sessions_lost()).await??);
    Ok(())
}

/// How things stood when a phase began.
struct Phase {
    started: Instant,
    leader: usize,
    term: u64,
    /// The servers and then this process, each with its processor time.
    processes: Vec<(Process, Duration)>,
}

impl Phase {
    async fn begin(name: &str, fleet: &Fleet, servers: &[Launched]) -> Result<Self> {
        let (leader, term) = leader(fleet).await?;
        println!("\n{name} (server {leader} leads in term {term})");
        let mut processes = Vec::new();
        for process in servers.iter().map(Launched::process).chain([Process::own()]) {
            processes.push((process, process.cpu()?));
        }
        Ok(Self { started: Instant::now(), leader, term, processes })
    }

    async fn end(self, fleet: &Fleet) -> Result<()> {
        let settled = timeout(TIMEOUT, settle(fleet)).await;
        let elapsed = self.started.elapsed();
        println!("  took {elapsed:.1?}");
        let mut cores = 0.0;
        for server in fleet.cluster.alive() {
            cores += self.print_usage(&format!("server {server}"), server, elapsed)?;
        }
        println!("  all servers: {cores:.2} cores");
        self.print_usage("load process", SERVERS, elapsed)?;
        settled.context("some subscribers never became current")?;
        let mut latencies = fleet.ledger.borrow().latencies(self.started);
        if !latencies.is_empty() {
            let [p50, p99, max] = [0.5, 0.99, 1.0].map(|fraction| percentile(&mut latencies, fraction));
            println!(
                "  {} changes to the last subscriber: p50 {p50:.1?}, p99 {p99:.1?}, max {max:.1?}",
                latencies.len()
            );
        }
        let (_, term) = leader(fleet).await?;
        let snapshots = std::mem::take(&mut fleet.ledger.borrow_mut().snapshots);
        println!("  elections: {}, snapshots sent: {snapshots}", term.saturating_sub(self.term));
        print_failures(fleet);
        Ok(())
    }

    /// Also returns how many cores the process has used.
    fn print_usage(&self, name: &str, position: usize, elapsed: Duration) -> Result<f64> {
        let (process, before) = self.processes[position];
        let cores = (process.cpu()? - before).div_duration_f64(elapsed);
        let [resident, peak] = [process.memory()?.resident, process.peak_memory()?].map(|bytes| bytes / 1_000_000);
        println!("  {name}: {cores:.2} cores, RSS {resident} MB, peak {peak} MB");
        Ok(cores)
    }
}

async fn settle(fleet: &Fleet) {
    while !fleet.ledger.borrow().is_settled() {
        sleep(POLL).await;
    }
}

/// Prints the attempts that have failed since the last call.
pub(crate) fn print_failures(fleet: &Fleet) {
    for (reason, count) in fleet.cluster.failures.take() {
        println!("  {count} attempts failed: {reason}");
    }
}
