//! A token bucket for a client agent's requests to servers. Servers use it for their own limits, too.

use std::sync::{Mutex, PoisonError};

use quorate_protocol::Refusal;
use tokio::time::Instant;

/// A rate of requests, with room for bursts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RequestRate {
    /// The sustained rate, in requests per second.
    pub per_second: f64,
    /// The largest burst allowed after an idle period.
    pub burst: u32,
}

/// Counts the requests that may still be sent.
pub(crate) struct Throttle {
    rate: RequestRate,
    /// The remaining allowance, and when it was computed.
    left: Mutex<(f64, Instant)>,
}

impl Throttle {
    pub(crate) fn new(rate: RequestRate) -> Self {
        Self { rate, left: Mutex::new((rate.burst.into(), Instant::now())) }
    }

    /// Counts a request, or refuses it with Consul's wording.
    pub(crate) fn admit(&self) -> Result<(), Refusal> {
        // Both values are always valid, so a panic elsewhere does no harm.
        let mut left = self.left.lock().unwrap_or_else(PoisonError::into_inner);
        let (before, at) = *left;
        let now = Instant::now();
        let earned = now.duration_since(at).as_secs_f64() * self.rate.per_second;
        let available = (before + earned).min(self.rate.burst.into());
        let is_admitted = available >= 1.0;
        *left = (available - f64::from(u8::from(is_admitted)), now);
        if is_admitted { Ok(()) } else { Err(Refusal::Other("RPC rate limit exceeded".to_owned())) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_is_admitted_and_then_the_rate() {
        let throttle = Throttle::new(RequestRate { per_second: 10.0, burst: 3 });
        let admitted = || (0..100).take_while(|_| throttle.admit().is_ok()).count();
        assert_eq!(admitted(), 3);
        tokio::time::sleep(Duration::from_millis(201)).await;
        assert_eq!(admitted(), 2);
        tokio::time::sleep(Duration::from_hours(1)).await;
        assert_eq!(admitted(), 3);
    }
}
