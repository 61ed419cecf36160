//! Counts the calls that are refused because they use a method or a field that this server doesn't know. Releases of
//! Consul that were never run with Quorate are admitted on these terms.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;

use quorate_base::metrics::{Counter, Registry};
use quorate_base::panics::OrAbort as _;
use quorate_base::printable;
use quorate_protocol::Refusal;

/// How many different things are counted by name. Callers choose the names.
const NAMES_MAX: usize = 64;
const NAME_CHARACTERS_MAX: usize = 200;
/// Stands for all further names.
const OTHERS: &str = "other methods and fields";

/// The counts since this server started.
pub(super) struct Unsupported {
    by_name: Mutex<BTreeMap<String, u64>>,
    total: Counter,
}

impl Unsupported {
    pub(super) fn new(metrics: &Registry) -> Self {
        Self { by_name: Mutex::default(), total: metrics.counter("quorate.consul_rpc.calls_unsupported") }
    }

    /// Counts a refusal if it is for an unknown field.
    pub(super) fn note(&self, method: &str, refusal: &Refusal, caller: IpAddr) {
        if let Refusal::UnknownField(name) = refusal {
            self.add(&format!("the field {name:?} of {method}"), caller);
        }
    }

    /// Counts one use of something, and logs the first.
    pub(super) fn add(&self, what: &str, caller: IpAddr) {
        self.total.increment();
        let what = format!("{:.NAME_CHARACTERS_MAX$}", printable::line(what).to_string());
        let mut by_name = self.by_name.lock().or_abort();
        let what = if by_name.len() < NAMES_MAX || by_name.contains_key(&what) { what } else { OTHERS.to_owned() };
        if !by_name.contains_key(&what) {
            tracing::info!(%caller, "refused a call of Consul, because Quorate's servers don't support {what}");
        }
        *by_name.entry(what).or_default() += 1;
    }

    pub(super) fn counts(&self) -> BTreeMap<String, u64> {
        self.by_name.lock().or_abort().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_methods_and_fields_are_counted_under_a_bounded_number_of_names() {
        let unsupported = Unsupported::new(&Registry::default());
        let caller = IpAddr::from([127, 0, 0, 1]);
        unsupported.note("KVS.Get", &Refusal::Rejected("no such key".to_owned()), caller);
        for _ in 0..2 {
            unsupported.note("KVS.Get", &Refusal::UnknownField("Zone".to_owned()), caller);
        }
        assert_eq!(unsupported.counts(), [(r#"the field "Zone" of KVS.Get"#.to_owned(), 2)].into());
        for number in 0..100 {
            unsupported.add(&format!("the method New.M{number}"), caller);
        }
        let counts = unsupported.counts();
        assert_eq!((counts.len(), counts["the method New.M0"], counts[OTHERS]), (NAMES_MAX + 1, 1, 37));
    }
}
