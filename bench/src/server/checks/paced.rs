//! Requests at a steady pace while something else is going on, to see how much that slows down a client.
//!
//! Slow answers don't slow the pace down, as they would in a closed loop. So a request that has to wait because of a
//! slow answer is measured including the wait.

use anyhow::Result;
use std::time::Duration;
use tokio::time::Instant;

use super::super::keys::KeySpace;
use super::super::load::millis;
use super::super::put::draft_put;
use super::super::subject::Subject;
use crate::client::{Connection, Draft, Method};
use crate::report::Figure;
use crate::statistics::percentile;

/// The time between requests. 200 per second cost a server little.
const PACE: Duration = Duration::from_millis(5);

/// What to request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ask {
    /// A key's value.
    Get,
    /// A new value for a key.
    Put,
}

/// Sends requests until `work` is done. Returns their latencies, and the result of the work.
pub(super) async fn during<T>(
    subject: &Subject,
    ask: Ask,
    work: impl Future<Output = Result<T>>,
) -> Result<(Vec<Duration>, T)> {
    let mut connection = Connection::open(subject.address).await?;
    let mut latencies = Vec::new();
    let questions = async {
        let mut draft = Draft::default();
        let mut due = Instant::now();
        loop {
            due += PACE;
            let late = Instant::now() > due;
            tokio::time::sleep_until(due).await;
            // Timers wake up to a millisecond late, which is not the server's fault.
            let from = if late { due } else { Instant::now() };
            prepare(&mut draft, ask, &subject.keys);
            connection.exchange(&draft).await?.expect_ok()?;
            latencies.push(from.elapsed());
        }
    };
    let done = tokio::select! {
        done = work => done?,
        failed = questions => return failed,
    };
    Ok((latencies, done))
}

/// All requests are about the same key, so that only the server's other work makes a difference.
fn prepare(draft: &mut Draft, ask: Ask, keys: &KeySpace) {
    match ask {
        Ask::Get => {
            draft.start(Method::Get).path(format_args!("/v1/kv/{}", keys.key(0)));
        }
        Ask::Put => draft_put(draft, keys, 0),
    }
}

/// The percentiles of each server's latencies.
pub(super) fn figures(latencies: &mut [Vec<Duration>]) -> Vec<Figure> {
    let mut at = |fraction| -> Vec<f64> {
        latencies.iter_mut().map(|latencies| millis(percentile(latencies, fraction))).collect()
    };
    vec![
        Figure::new("latency p50", "ms", &at(0.5)).headline(),
        Figure::new("latency p99", "ms", &at(0.99)).headline(),
        Figure::new("latency, longest", "ms", &at(1.0)).headline(),
    ]
}
