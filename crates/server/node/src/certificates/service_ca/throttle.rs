//! Limits how many leaves the leader signs: `CSRMaxPerSecond`, or else `CSRMaxConcurrent`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_ca::Settings;
use tokio::time::{Instant, sleep_until};

/// How long a request may be delayed before it is refused, as in Consul.
const DELAY_MAX: Duration = Duration::from_millis(500);
/// Lower rates count as this one.
const RATE_MIN: f64 = 1.0 / 86_400.0;

/// See the module's description.
#[derive(Default)]
pub(super) struct Throttle {
    /// When the last request that was admitted may start.
    last: Mutex<Option<Instant>>,
    /// Each request in progress holds a clone.
    permits: Arc<()>,
}

impl Throttle {
    /// A permit to hold while signing; `None` if the request is over the limit.
    pub(super) async fn admit(&self, settings: &Settings) -> Option<Arc<()>> {
        let permit = self.permits.clone();
        if settings.signs_per_second_max > 0.0 {
            let interval = Duration::from_secs_f64(1.0 / settings.signs_per_second_max.max(RATE_MIN));
            sleep_until(self.reserve(interval)?).await;
            return Some(permit);
        }
        let in_progress = Arc::strong_count(&permit) - 1;
        let limit = settings.concurrent_signs_max;
        (limit == 0 || in_progress <= limit).then_some(permit)
    }

    fn reserve(&self, interval: Duration) -> Option<Instant> {
        let mut last = self.last.lock().or_abort();
        let now = Instant::now();
        let start = last.map_or(now, |last| now.max(last + interval));
        (start <= now + DELAY_MAX).then(|| *last.insert(start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn without_a_rate_the_permits_are_limited() {
        let mut settings = Settings::of(&quorate_ca::initial_config(None, serde_json::Map::new())).unwrap();
        (settings.signs_per_second_max, settings.concurrent_signs_max) = (0.0, 1);
        let throttle = Throttle::default();
        let first = throttle.admit(&settings).await.unwrap();
        assert!(throttle.admit(&settings).await.is_none());
        drop(first);
        assert!(throttle.admit(&settings).await.is_some());
    }
}
