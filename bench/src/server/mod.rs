//! `quorate-bench server`: puts the same load on a server with Consul's HTTP API and, optionally, on a second one.
//!
//! Every load runs in rounds that alternate between target and peer, so that any other load on the machine affects
//! both. The order is: idle memory, filling, the loads, memory after them, parked watchers, local checks, restart. A
//! server that the bench may start gets a new process with an empty directory for the watchers, for each kind of check
//! and for the restart. A server that was already running keeps its process, is not restarted, and has the bench's keys
//! removed at the end.
//!
//! Every answer is checked against what was last written. A wrong one ends the run.

pub(crate) mod acl;
mod checks;
mod dns;
mod fill;
mod get;
mod health;
pub(crate) mod hostile;
mod instances;
mod keys;
mod large;
mod load;
mod memory;
mod prober;
mod put;
mod restart;
pub(crate) mod single;
pub(crate) mod stalls;
mod subject;
mod txn;
mod watch;

use anyhow::{Result, ensure};
use clap::Args;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::process::raise_open_files;
use crate::report::Report;
use load::Plan;
use subject::Subject;

/// The number of keys used by every load except the restart.
const KEYS: u32 = 20_000;
/// The open files that the bench needs in addition to its watchers' connections: for clients, tables in /proc, and
/// output.
const OTHER_OPEN_FILES: u64 = 500;

const EXAMPLE: &str = "\
Examples:
  quorate-bench server --target 127.0.0.1:8500

  quorate-bench server --json figures.json \\
    --target 127.0.0.1:8500 --target-start 'target/release/quorate agent -server -bootstrap-expect=1 -data-dir={data} \\
      -hcl \"limits { http_max_conns_per_client = 12000 }\"' \\
    --peer 127.0.0.1:9500 --peer-start 'consul agent -server -bootstrap-expect=1 -data-dir={data} -bind=127.0.0.1 \\
      -http-port=9500 -hcl \"limits { http_max_conns_per_client = 12000 }\"'

bench/README.md has the complete commands and explains each figure.";

/// Put load on a server that speaks Consul's HTTP API, on this machine
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub(crate) struct Arguments {
    /// HTTP address of the server to measure
    #[arg(long, value_name = "ADDR")]
    target: String,
    /// HTTP address of a second server to compare it with
    #[arg(long, value_name = "ADDR")]
    peer: Option<String>,
    /// Process id of the target, if it can't be found through its listening socket
    #[arg(long, value_name = "PID", conflicts_with = "target_start")]
    target_pid: Option<u32>,
    /// Process id of the peer, if it can't be found through its listening socket
    #[arg(long, value_name = "PID", conflicts_with = "peer_start", requires = "peer")]
    peer_pid: Option<u32>,
    /// Command that starts the target, with {data} for its data directory. Needed to measure the restart
    #[arg(long, value_name = "COMMAND")]
    target_start: Option<String>,
    /// Command that starts the peer, in the same way
    #[arg(long, value_name = "COMMAND", requires = "peer")]
    peer_start: Option<String>,
    /// Where to create data directories. Use a real disk: in memory, syncing costs nothing. Default: the system's
    /// temporary directory
    #[arg(long, value_name = "DIR")]
    data_root: Option<PathBuf>,
    /// DNS address of the target, as ip:port. DNS is measured only if it is given for every server
    #[arg(long, value_name = "ADDRESS")]
    target_dns: Option<SocketAddr>,
    /// DNS address of the peer
    #[arg(long, value_name = "ADDRESS", requires = "peer")]
    peer_dns: Option<SocketAddr>,
    /// Seconds of each load on each server
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// Number of rounds into which those seconds are divided
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Also measure large answers, on servers that the bench starts
    #[arg(long)]
    large: bool,
    /// Number of parked watchers; 0 to skip them
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(0..=50_000))]
    watchers: u32,
    /// Number of keys on the server when it is restarted
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    restart_keys: u32,
    /// Number of restarts; 0 to skip them
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=100))]
    restarts: u32,
    /// Number of local checks on each server; 0 to skip them
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(0..=50_000))]
    checks: u32,
    /// Seconds for which checks are watched while nothing changes. Their interval is 10 s
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=3600))]
    check_seconds: u32,
    /// Write all figures to this file, as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// What every part of the run needs.
struct Bench {
    /// The target and, in a comparison, the peer after it.
    subjects: Vec<Subject>,
    plan: Plan,
    report: Report,
}

impl Bench {
    /// One value from each server.
    fn each<T>(&self, value: impl Fn(&Subject) -> Result<T>) -> Result<Vec<T>> {
        self.subjects.iter().map(value).collect()
    }
}

/// Runs the whole bench.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    raise_open_files(u64::from(arguments.watchers) + OTHER_OPEN_FILES)?;
    let subjects = open_subjects(&arguments).await?;
    let mut conditions = vec![describe_machine()];
    for subject in &subjects {
        conditions.push(subject.describe().await?);
    }
    let plan =
        Plan { rounds: arguments.rounds, slice: Duration::from_secs(arguments.seconds.into()) / arguments.rounds };
    let mut bench = Bench { subjects, plan, report: Report::new(conditions)? };

    let outcome = measure(&mut bench, &arguments).await;
    for subject in &bench.subjects {
        let cleaned = subject.clean_up().await;
        // An error from the measurement explains more than one from the clean-up.
        if outcome.is_ok() {
            cleaned?;
        }
    }
    outcome?;
    bench.report.finish(arguments.json.as_deref())
}

async fn measure(bench: &mut Bench, arguments: &Arguments) -> Result<()> {
    memory::measure_idle(bench).await?;
    for subject in &bench.subjects {
        fill::fill(subject).await?;
    }
    put::measure(bench).await?;
    get::measure(bench).await?;
    health::measure(bench).await?;
    let addresses = [arguments.target_dns, arguments.peer_dns];
    dns::measure(bench, &addresses[..bench.subjects.len()]).await?;
    txn::measure(bench).await?;
    memory::measure_loaded(bench)?;
    if arguments.large {
        large::measure(bench).await?;
    }
    watch::measure(bench, arguments.watchers).await?;
    let plan = checks::Plan { count: arguments.checks, steady: Duration::from_secs(arguments.check_seconds.into()) };
    let root = arguments.data_root.clone().unwrap_or_else(std::env::temp_dir);
    checks::measure(bench, plan, &root).await?;
    restart::measure(bench, arguments.restart_keys, arguments.restarts).await
}

async fn open_subjects(arguments: &Arguments) -> Result<Vec<Subject>> {
    let root = arguments.data_root.clone().unwrap_or_else(std::env::temp_dir);
    let target = &arguments.target;
    let mut subjects =
        vec![Subject::open("target", target, arguments.target_pid, arguments.target_start.as_deref(), &root).await?];
    if let Some(peer) = &arguments.peer {
        ensure!(peer != target, "target and peer are the same server, {peer}");
        subjects.push(Subject::open("peer", peer, arguments.peer_pid, arguments.peer_start.as_deref(), &root).await?);
    }
    Ok(subjects)
}

/// Describes the machine in one sentence, leaving out what the kernel doesn't say.
fn describe_machine() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let field = |text: &str, name: &str| {
        text.lines().find_map(|line| Some(line.strip_prefix(name)?.split_once(':')?.1.trim().to_owned()))
    };
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let processor = field(&read("/proc/cpuinfo"), "model name").unwrap_or_default();
    let memory = field(&read("/proc/meminfo"), "MemTotal").unwrap_or_default();
    let kernel = read("/proc/sys/kernel/osrelease");
    let load = read("/proc/loadavg");
    let load = load.split(' ').next().unwrap_or_default();
    format!("machine: {cores} cores ({processor}), {memory}, Linux {}, load average {load} at the start", kernel.trim())
}
