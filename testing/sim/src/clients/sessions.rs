//! Clients that renew sessions for a while. A session lives at least as long as its TTL after each renewal, even across
//! leader changes.

use std::time::Duration;

use quorate_protocol::{Body, Reply};
use quorate_state::Session;
use tokio::time::{Instant, sleep};

use super::Router;
use super::locks::{create, new_session};
use super::router::Sent;

/// The times to live, in milliseconds. The longest fits into a run a few times.
const TTL_MS: std::ops::Range<u64> = 300..1_500;
/// How many times a session is renewed at most.
const RENEWALS_MAX: u32 = 5;

/// Renews sessions until asked to stop. They get only a part of the TTL that their client counts on: one divided by
/// `divisor`.
pub async fn renew_sessions(client: u64, divisor: u64, mut router: Router) {
    while !router.accounts.stopped() {
        live(client, divisor, &mut router).await;
        router.pause(100).await;
    }
}

async fn live(client: u64, divisor: u64, router: &mut Router) -> Option<()> {
    let ttl = Duration::from_millis(router.random().u64(TTL_MS));
    let ttl_ms = ttl.as_millis() as u64 / divisor;
    let mut renewed = Instant::now();
    let id = create(Session { ttl: format!("{ttl_ms}ms"), ttl_ms, ..new_session(client, router) }, router).await?;
    for _ in 0..router.random().u32(..=RENEWALS_MAX) {
        sleep(ttl.mul_f64(router.random().f64())).await;
        let asked = Instant::now();
        match router.send(Body::RenewSession(id)).await {
            Sent::Answered(Reply::Session(Some(_))) => renewed = asked,
            Sent::Answered(Reply::Session(None)) => {
                if renewed.elapsed() < ttl {
                    let after = renewed.elapsed();
                    router
                        .accounts
                        .complain("sessions", format!("a session with a TTL of {ttl:?} was gone after {after:?}"));
                }
                return None;
            }
            _ => {}
        }
    }
    // Nobody ends it, so the leader has to.
    Some(())
}
