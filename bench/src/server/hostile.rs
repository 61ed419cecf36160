//! `quorate-bench hostile`: how much memory one client can make a server hold, and whether the server still answers
//! others.
//!
//! Each attack runs against a new server. The client itself needs little memory, because it throws answers away, and
//! every attack ends by itself. The server's peak memory is recorded; if it exceeds `--memory-max`, the client is
//! stopped to protect the machine. To see what a server does at a memory limit, start it with one: `prlimit
//! --as=4294967296 quorate agent ...`.

mod attacks;
mod connections;

use anyhow::Result;
use bytes::Bytes;
use clap::Args;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

use self::connections::Https;
use super::describe_machine;
use super::memory::MEGABYTE;
use super::prober::Prober;
use super::subject::{Subject, Target};
use crate::process::raise_open_files;
use crate::report::{Figure, Report};

/// How often the server's memory is read.
const LOOK_PACE: Duration = Duration::from_millis(20);
/// How long an attack may take.
const ATTACK_MAX: Duration = Duration::from_secs(60);
/// How long after an attack the server's memory is read again, to give it time to free what is no longer needed.
const AFTER: Duration = Duration::from_secs(2);
/// The number of open files that the attacks need.
const OPEN_FILES: u64 = 1_000;

/// Print how much memory one client can make a server hold
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,
    /// HTTPS address of the server. Without it, the attack on HTTP/2 streams is skipped
    #[arg(long, value_name = "ADDR", requires = "ca_file")]
    target_https: Option<SocketAddr>,
    /// The authority that signed the server's certificate
    #[arg(long, value_name = "FILE", requires = "target_https")]
    ca_file: Option<PathBuf>,
    /// Stop the client when the server takes more than this
    #[arg(long, default_value_t = 6_000, value_name = "MB")]
    memory_max: u32,
    /// How much an unfinished PUT /v1/snapshot sends, and how much a script writes
    #[arg(long, default_value_t = 1_000, value_name = "MB", value_parser = clap::value_parser!(u32).range(1..=4_000))]
    megabytes: u32,
    /// Run only these: parked, txn, bodies, streams, snapshot, script
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    only: Vec<String>,
    /// Write all figures to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// Runs all attacks.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    raise_open_files(OPEN_FILES)?;
    let https = arguments.target_https.zip(arguments.ca_file.as_deref());
    let https = https.map(|(address, ca_file)| Https::new(address, ca_file)).transpose()?;
    let mut subject = arguments.target.open().await?;
    let mut report = Report::new(vec![describe_machine(), subject.describe().await?])?;
    for attack in attacks::ALL {
        if !arguments.only.is_empty() && !arguments.only.iter().any(|name| name == attack.name()) {
            continue;
        }
        if matches!(attack, attacks::Attack::Streams) && https.is_none() {
            eprintln!("{}: skipped, because it needs --target-https", attack.name());
            continue;
        }
        subject.renew().await?;
        let prepared = attack.prepare(&mut subject, arguments.megabytes).await?;
        let figures = run_attack(&subject, https.as_ref(), *attack, prepared, &arguments).await?;
        report.section(attack.sentence(arguments.megabytes), figures)?;
    }
    report.finish(arguments.json.as_deref())
}

/// Runs one attack against a server.
async fn run_attack(
    subject: &Subject,
    https: Option<&Https>,
    attack: attacks::Attack,
    prepared: Bytes,
    arguments: &Arguments,
) -> Result<Vec<Figure>> {
    let before = subject.process.memory()?.resident;
    let prober = Prober::start(subject.address)?;
    let begun = Instant::now();
    let bytes_max = u64::from(arguments.memory_max) << 20;
    let past_limit = async {
        while subject.process.memory().is_ok_and(|memory| memory.resident < bytes_max) {
            sleep(LOOK_PACE).await;
        }
    };
    let acting = attack.act(subject.address, https, prepared, arguments.megabytes);
    let (was_cut_short, outcome) = tokio::select! {
        outcome = timeout(ATTACK_MAX, acting) => (false, outcome.unwrap_or(Ok(()))),
        () = past_limit => (true, Ok(())),
    };
    // Being refused is a good result, but only if the refusal is intentional.
    if let Err(refusal) = outcome {
        eprintln!("{}: a client was refused: {refusal:#}", attack.name());
    }
    let took = begun.elapsed();
    let peak = subject.process.peak_memory();
    let mut figures = vec![
        Figure::new("peak memory", "MB", &[peak.as_ref().map_or(f64::NAN, |&peak| megabytes(peak))]).headline(),
        Figure::new("memory before", "MB", &[megabytes(before)]),
    ];
    sleep(AFTER).await;
    let after = subject.process.memory().map(|memory| memory.resident);
    figures.extend([
        Figure::new("2 s after", "MB", &[after.as_ref().map_or(f64::NAN, |&after| megabytes(after))]).headline(),
        Figure::new("ended the server", "", &[f64::from(u8::from(after.is_err()))]).headline(),
        Figure::new("cut short at --memory-max", "", &[f64::from(u8::from(was_cut_short))]),
        Figure::new("took", "s", &[took.as_secs_f64()]),
    ]);
    figures.extend(prober.stop().await?.figures());
    Ok(figures)
}

fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / MEGABYTE
}
