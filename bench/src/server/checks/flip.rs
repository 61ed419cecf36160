//! Checks whose targets start to fail: how soon a watcher of the service finds out about one, and what it costs when
//! all of them do.
//!
//! A check notices at its next run, so it takes one interval until all have flipped. Times are measured from the moment
//! when the target answered with the failure.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::super::load::{join_all, micros_each, millis};
use super::super::subject::Subject;
use super::paced::{self, Ask};
use super::population::{
    CHECKS_OF_NAME, CHECKS_OF_SERVICE, Population, has_critical, is_critical, is_passing, name, service_id,
};
use super::steady::log_index;
use super::target::Target;
use super::{INTERVAL, Witness as _};
use crate::client::{Connection, Draft, Method};
use crate::report::Figure;
use crate::statistics::percentile;

/// How many checks flip individually, each watched by its own blocking query.
const WATCHED_MAX: u32 = 20;
/// How long after the end of an interval a failing check may remain unnoticed.
const NOTICE_WAIT_MAX: Duration = Duration::from_secs(60);

/// The measurements of one server.
pub(super) struct Flips {
    /// From each failure to the answer that a watcher of the service gets.
    single: Vec<Duration>,
    /// From the last failure until the catalog shows all of them.
    last_to_catalog: Duration,
    /// Processor time from the first failure until then: one interval of runs, and all flips.
    cpu: Duration,
    log_entries: u64,
    /// The latencies of a client that reads a key in the meantime.
    pub(super) reads: Vec<Duration>,
}

/// Flips some checks individually, and then all of them at the same time.
pub(super) async fn measure(subject: &Subject, population: &Population, target: &Target) -> Result<Flips> {
    let single = flip_singly(subject, population, target).await.context("checks that flip singly")?;
    (0..population.count).for_each(|check| target.set_failing(check, false));
    population.await_catalog(subject, is_passing).await?;

    let index = log_index(subject).await?;
    let cpu = subject.process.cpu()?;
    target.runs().clear();
    (0..population.count).for_each(|check| target.set_failing(check, true));
    let all = async {
        let last = last_failure(population.count, target).await?;
        let shown = population.await_catalog(subject, is_critical).await?;
        Ok(shown - last)
    };
    let (reads, last_to_catalog) = paced::during(subject, Ask::Get, all).await.context("all checks flip")?;
    Ok(Flips {
        single,
        last_to_catalog,
        cpu: subject.process.cpu()? - cpu,
        log_entries: log_index(subject).await? - index - 1,
        reads,
    })
}

/// Waits until every check has been answered with a failure, and returns when the last one was.
async fn last_failure(count: u32, target: &Target) -> Result<Instant> {
    let deadline = Instant::now() + INTERVAL + NOTICE_WAIT_MAX;
    loop {
        let failures = target.runs().first_failures(count);
        let seen = failures.iter().flatten().count();
        if let (true, Some(last)) = (seen == failures.len(), failures.iter().flatten().max()) {
            return Ok(*last);
        }
        ensure!(Instant::now() < deadline, "{} of {count} checks did not run again", failures.len() - seen);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Flips the first check of each of several service names.
async fn flip_singly(subject: &Subject, population: &Population, target: &Target) -> Result<Vec<Duration>> {
    let watched: Vec<u32> = (0..population.names().min(WATCHED_MAX)).map(|group| group * CHECKS_OF_NAME).collect();
    let mut tasks = JoinSet::new();
    for &check in &watched {
        let mut watcher = Watcher::open(subject, check).await?;
        // The first request doesn't wait; it only gets the index.
        watcher.ask().await?;
        tasks.spawn(watcher.await_critical());
    }
    target.runs().clear();
    watched.iter().for_each(|&check| target.set_failing(check, true));
    let heard = tokio::time::timeout(INTERVAL + NOTICE_WAIT_MAX, join_all(&mut tasks)).await;
    let heard = heard.context("a watcher was not notified of its check")??;
    let failures = target.runs().first_failures(population.count);
    heard
        .into_iter()
        .map(|(check, at)| {
            let failed = failures[check as usize].context("a check is critical although it did not fail")?;
            Ok(at.saturating_duration_since(failed))
        })
        .collect()
}

/// A client that waits for changes to a service.
struct Watcher {
    connection: Connection,
    draft: Draft,
    check: u32,
    index: u64,
}

impl Watcher {
    async fn open(subject: &Subject, check: u32) -> Result<Self> {
        let connection = Connection::open(subject.address).await?;
        Ok(Self { connection, draft: Draft::default(), check, index: 0 })
    }

    /// Whether the check is critical in the next answer.
    async fn ask(&mut self) -> Result<bool> {
        let name = name(self.check / CHECKS_OF_NAME);
        self.draft.start(Method::Get).path(format_args!("/v1/health/service/{name}?wait=120s&index={}", self.index));
        let answer = self.connection.exchange(&self.draft).await?;
        answer.expect_ok()?;
        self.index = answer.index.context("an answer without X-Consul-Index")?;
        let entries: Vec<Value> = quorate_json::from_slice(answer.body)?;
        let id = service_id(self.check / CHECKS_OF_SERVICE);
        Ok(entries.iter().any(|entry| entry["Service"]["ID"] == *id && has_critical(entry)))
    }

    async fn await_critical(mut self) -> Result<(u32, Instant)> {
        while !self.ask().await? {}
        Ok((self.check, Instant::now()))
    }
}

/// The figures for individual flips.
pub(super) fn single_figures(measured: &mut [Flips]) -> Vec<Figure> {
    let mut at = |fraction| -> Vec<f64> {
        measured.iter_mut().map(|flips| millis(percentile(&mut flips.single, fraction))).collect()
    };
    vec![
        Figure::new("failure to a watcher's answer, p50", "ms", &at(0.5)).headline(),
        Figure::new("failure to a watcher's answer, longest", "ms", &at(1.0)).headline(),
    ]
}

/// The figures for flipping `count` checks at the same time.
pub(super) fn all_figures(measured: &[Flips], count: u32) -> Vec<Figure> {
    let each = |value: &dyn Fn(&Flips) -> f64| -> Vec<f64> { measured.iter().map(value).collect() };
    vec![
        Figure::new("last failure to all in the catalog", "ms", &each(&|flips| millis(flips.last_to_catalog)))
            .headline(),
        Figure::new("CPU per run and flip", "µs", &each(&|flips| micros_each(flips.cpu, count as usize))).headline(),
        Figure::new("log entries per flip", "", &each(&|flips| flips.log_entries as f64 / f64::from(count))).headline(),
    ]
}
