//! About how many bytes signals hold.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::mem::needs_drop;
use std::sync::Mutex;

use super::sampler::Sampler;
use crate::lock;
use crate::signals::{Column, Port, Signals};
use crate::system::StaticSystem;
use crate::value::Value;

/// How many bytes make a queue full.
pub(super) const WINDOW_BYTES: usize = 16 << 20;

/// How many travel together, unless one signal has more.
pub(super) const BATCH_BYTES: usize = WINDOW_BYTES / 8;

/// Weighs the signals that pass one point of a boundary.
pub(super) struct Scale {
    system: StaticSystem,
    /// By contact and type, since the results of async links share a contact.
    samplers: Mutex<BTreeMap<(u32, TypeId), Sampler>>,
}

impl Scale {
    pub(super) fn new(system: &StaticSystem) -> Self {
        Self { system: system.clone(), samplers: Mutex::default() }
    }

    pub(super) fn weigh(&self, signals: &Signals) -> usize {
        let weigh = |contact, column: &dyn Column| {
            self.declared(contact, column).or_else(|| column.flat_bytes()).unwrap_or_else(|| {
                let mut samplers = lock(&self.samplers);
                samplers.entry((contact, column.value_type())).or_default().weigh(column.count(), |it| column.show(it))
            })
        };
        signals.columns.iter().map(|(contact, column)| weigh(*contact, &**column)).sum()
    }

    /// For a sender that has its own sampler, which saves the lock.
    pub(super) fn weigh_one<T: Value>(&self, input: Port<T>, value: &T, sampler: &mut Sampler) -> usize {
        let estimate = || if needs_drop::<T>() { sampler.weigh(1, |_| value) } else { size_of::<T>() };
        self.declared(input.contact, value).unwrap_or_else(estimate)
    }

    /// The size of one value on a contact or of a `Vec` of them, if it is known.
    fn declared(&self, contact: u32, values: &dyn Any) -> Option<usize> {
        let weight = self.system.0.code.codecs.weights.get(&(contact as usize));
        weight.map(|weight| weight(values)).or_else(|| weigh_plain(values))
    }
}

#[inline]
pub(crate) fn weigh_plain(values: &dyn Any) -> Option<usize> {
    let weight = weigh_as(values, String::len).or_else(|| weigh_as(values, Vec::<u8>::len));
    #[cfg(all(feature = "files", unix))]
    let weight = weight.or_else(|| weigh_as(values, crate::records::lines::size));
    #[cfg(feature = "kafka")]
    let weight = {
        use crate::records::kafka::{Message, Record};
        weight.or_else(|| weigh_as(values, Record::size)).or_else(|| weigh_as(values, |it: &Message| it.record.size()))
    };
    weight
}

/// `None` unless it is a `T` or a `Vec<T>`. No value counts for more than a window, so sums don't overflow.
#[inline]
pub(crate) fn weigh_as<T: 'static>(values: &dyn Any, bytes: impl Fn(&T) -> usize) -> Option<usize> {
    let values =
        values.downcast_ref().map(std::slice::from_ref).or_else(|| values.downcast_ref().map(Vec::<T>::as_slice))?;
    Some(values.iter().map(|value| bytes(value).min(WINDOW_BYTES)).sum())
}
