//! Clients that measure lock delays. Each has its own key, so only the delay can refuse a lock.
//!
//! A session takes the lock and ends. Its successor tries once, at a random time before or after the end of the delay.
//! It doesn't retry, because that one answer is what gets judged.

use std::time::Duration;

use quorate_state::{KeyOperation, KeyValue, KeyVerb, Operation, Response, Session, SessionId, SessionReference};
use tokio::time::{Instant, sleep};

use super::Router;
use super::locks::{create, new_session};
use super::router::Write;

/// The longest delay to measure, in milliseconds. Longer ones would mostly see a change of leader.
const DELAY_MS_MAX: u64 = 2_000;

/// One attempt to take a lock after its holder's session ended.
#[derive(Clone, Copy, Debug)]
pub struct DelayedAttempt {
    /// How long the lock was supposed to be delayed.
    pub delay: Duration,
    /// When the end of the session was requested, and when it was answered.
    pub ended: (Instant, Instant),
    /// When the lock was requested, and when that was answered.
    pub tried: (Instant, Instant),
    /// Whether the lock was granted.
    pub acquired: bool,
}

/// Measures until asked to stop.
pub async fn measure_delays(client: u64, mut router: Router) {
    while !router.accounts.stopped() {
        measure(client, &mut router).await;
        router.pause(100).await;
    }
}

/// Takes one measurement; `None` if something went wrong, so that there is nothing to judge.
async fn measure(client: u64, router: &mut Router) -> Option<()> {
    let delay = Duration::from_millis(router.random().u64(1..=DELAY_MS_MAX));
    let delay_ns = i64::try_from(delay.as_nanos()).ok()?;
    let key = format!("delay/{client}/{}", router.random().u32(..));
    let holder = Session { lock_delay_ns: delay_ns, ..new_session(client, router) };
    let holder = create(holder, router).await?;
    let successor = create(new_session(client, router), router).await?;
    if !lock(&key, holder, router).await? {
        return None;
    }
    let ended = answered(Operation::SessionDestroy(holder), router).await?;
    sleep(delay.mul_f64(router.random().f64() * 2.0)).await;
    let asked = Instant::now();
    let acquired = lock(&key, successor, router).await?;
    router.accounts.lock().delays.push(DelayedAttempt { delay, ended, tried: (asked, Instant::now()), acquired });
    answered(Operation::SessionDestroy(successor), router).await.map(drop)
}

async fn lock(key: &str, session: SessionId, router: &mut Router) -> Option<bool> {
    let value = KeyValue { value: Box::default(), flags: 0 };
    let verb = KeyVerb::Lock(value, SessionReference(session.to_string()));
    match router.write(Operation::Key(KeyOperation { key: key.into(), verb })).await {
        Write::Answered(Response::Flag(given)) => Some(given),
        _ => None,
    }
}

/// When a write was requested and when it was answered, if it was.
async fn answered(operation: Operation, router: &mut Router) -> Option<(Instant, Instant)> {
    let asked = Instant::now();
    match router.write(operation).await {
        Write::Answered(_) => Some((asked, Instant::now())),
        _ => None,
    }
}
