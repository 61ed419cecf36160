//! A rate of requests that is shared fairly. Servers use it for `request_limits`, and client agents for `rpc_rate`.
//!
//! Each admitted request is a *debt* of its [`Source`], and debts are paid off at the rate. The rate is divided evenly
//! among the classes that have debts, and within a class among its sources. So a source that is alone gets the whole
//! rate, and one that floods slows down only itself.
//!
//! A source may owe no more than its class has room left (the dynamic threshold of Choudhury and Hahne). A class has
//! room for two bursts, so one source gets one burst at most, and always leaves as much to the others.

mod source;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use quorate_base::panics::OrAbort as _;
use tokio::time::Instant;

use self::source::Class;
pub(crate) use self::source::{Source, TokenStanding};

/// The most sources with debts in one class. Further ones count as one.
const SOURCES_MAX: usize = 65_536;

/// Debts are counted in these parts of a request, so that sums are exact.
const REQUEST: u128 = 1 << 40;

/// A rate of requests, with room for bursts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RequestRate {
    /// The sustained rate, in requests per second.
    pub per_second: f64,
    /// The largest burst allowed to one source after an idle period.
    pub burst: u32,
}

/// Decides which requests fit into a rate.
pub(crate) struct Throttle {
    rate: RequestRate,
    /// The debts of each class, and when they were computed.
    debts: Mutex<([Debts; Class::COUNT], Instant)>,
}

impl Throttle {
    pub(crate) fn new(rate: RequestRate) -> Self {
        Self { rate, debts: Mutex::new((Default::default(), Instant::now())) }
    }

    /// Counts a request if its source has room for it. Returns whether it has.
    pub(crate) fn admit(&self, source: Source) -> bool {
        let mut guard = self.debts.lock().or_abort();
        let (classes, computed) = &mut *guard;
        let now = Instant::now();
        let earned = now.duration_since(*computed).as_secs_f64() * self.rate.per_second;
        *computed = now;
        pay_evenly(classes, (earned * REQUEST as f64) as u128);
        classes[source.class as usize].add(source.id, 2 * u128::from(self.rate.burst) * REQUEST)
    }
}

/// Divides a payment among the classes. What one doesn't need goes to the others.
fn pay_evenly(classes: &mut [Debts; Class::COUNT], mut amount: u128) {
    let mut by_debt = classes.each_mut();
    by_debt.sort_by_key(|class| Reverse(class.total));
    for (others, class) in by_debt.into_iter().enumerate().rev() {
        let share = class.total.min(amount / (others as u128 + 1));
        class.pay(share);
        amount -= share;
    }
}

/// The debts of the sources of one class. All are paid off at the same speed, so one counter serves for all of them.
#[derive(Default)]
struct Debts {
    /// How much a source that always had debts has been paid so far.
    paid: u128,
    /// For each source, the value of `paid` at which it owes nothing.
    settled_at: BTreeMap<u64, u128>,
    /// The entries of `settled_at`, ordered with the smallest debt first.
    by_debt: BTreeSet<(u128, u64)>,
    total: u128,
}

impl Debts {
    fn add(&mut self, source: u64, capacity: u128) -> bool {
        let has_entry = self.settled_at.len() < SOURCES_MAX || self.settled_at.contains_key(&source);
        let source = if has_entry { source } else { 0 };
        let before = self.settled_at.get(&source).copied().unwrap_or(self.paid);
        let after = before + REQUEST;
        if after - self.paid + self.total + REQUEST > capacity {
            return false;
        }
        self.by_debt.remove(&(before, source));
        self.by_debt.insert((after, source));
        self.settled_at.insert(source, after);
        self.total += REQUEST;
        true
    }

    fn pay(&mut self, mut amount: u128) {
        while let Some(&(settled_at, source)) = self.by_debt.first() {
            let sources = self.by_debt.len() as u128;
            let each = (settled_at - self.paid).min(amount / sources);
            self.paid += each;
            self.total -= each * sources;
            amount -= each * sources;
            if self.paid < settled_at {
                return;
            }
            self.by_debt.pop_first();
            self.settled_at.remove(&source);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    fn flood(throttle: &Throttle, class: Class, id: u64) -> usize {
        (0..1_000).take_while(|_| throttle.admit(Source { class, id })).count()
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_is_admitted_and_then_the_rate() {
        let throttle = Throttle::new(RequestRate { per_second: 10.0, burst: 3 });
        assert_eq!(flood(&throttle, Class::Anonymous, 1), 3);
        sleep(Duration::from_millis(201)).await;
        assert_eq!(flood(&throttle, Class::Anonymous, 1), 2);
        sleep(Duration::from_hours(1)).await;
        assert_eq!(flood(&throttle, Class::Anonymous, 1), 3);
        assert_eq!(flood(&Throttle::new(RequestRate { per_second: 0.0, burst: 0 }), Class::Agents, 1), 0);
    }

    /// Ten minutes of a flood, and of one request every two seconds from another source.
    async fn beside_flood(flooders: u64, modest: Source) -> (usize, usize) {
        let throttle = Throttle::new(RequestRate { per_second: 2.0, burst: 20 });
        let mut flooded = 0;
        let mut served = 0;
        for tick in 0..6_000 {
            flooded += (1..=flooders).map(|id| flood(&throttle, Class::Anonymous, id)).sum::<usize>();
            served += usize::from(tick % 20 == 0 && throttle.admit(modest));
            sleep(Duration::from_millis(100)).await;
        }
        (flooded, served)
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_gets_only_what_others_leave() {
        for (flooders, class) in [(1, Class::Anonymous), (1, Class::Agents), (60, Class::Agents), (60, Class::Tokens)] {
            let (flooded, served) = beside_flood(flooders, Source { class, id: 1_000 }).await;
            assert_eq!(served, 300, "beside {flooders}");
            assert!((1_200..=1_240).contains(&(flooded + served)), "{flooded} from {flooders}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn sources_are_bounded_and_forgotten() {
        let throttle = Throttle::new(RequestRate { per_second: 1e6, burst: 1_000_000 });
        let sources = || throttle.debts.lock().unwrap().0[Class::Anonymous as usize].settled_at.len();
        assert!((1..70_000).all(|id| throttle.admit(Source { class: Class::Anonymous, id })));
        assert_eq!(sources(), SOURCES_MAX + 1);
        sleep(Duration::from_secs(1)).await;
        assert!(throttle.admit(Source { class: Class::Anonymous, id: 1 }));
        assert_eq!(sources(), 1);
    }
}
