//! About how many bytes signals hold.

use std::any::Any;

use crate::signals::Signals;
use crate::system::StaticSystem;

/// How many bytes make a queue full.
pub(super) const WINDOW_BYTES: usize = 16 << 20;

/// How many travel together, unless one signal has more.
pub(super) const BATCH_BYTES: usize = WINDOW_BYTES / 8;

pub(super) fn weigh(system: &StaticSystem, signals: &Signals) -> usize {
    signals.columns.iter().map(|(contact, column)| weigh_on(system, *contact, &**column)).sum()
}

/// Of one value on a contact, or a `Vec` of them.
pub(super) fn weigh_on(system: &StaticSystem, contact: u32, values: &dyn Any) -> usize {
    let weight = system.0.code.codecs.weights.get(&(contact as usize));
    weight.map(|weight| weight(values)).or_else(|| weigh_plain(values)).unwrap_or(0)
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
