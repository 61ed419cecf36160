//! How many bytes the values on a contact count for in the queues of a flow.

use std::any::TypeId;
use std::sync::Arc;

use super::Contact;
use crate::codec::Weight;
use crate::flow::weigh_as;
use crate::value::Value;

impl<T: Value> Contact<'_, T> {
    /// Says about how many bytes each value on this input or output holds, for [backpressure](crate::flow#backpressure).
    ///
    /// That is known without it for whatever crosses between hosts, for `String`, `Arc<str>` and `Arc<[u8]>`, and for
    /// a `Vec` of strings, of bytes, or of numbers with 32 or 64 bits. A type without drop code counts as its `size_of`.
    ///
    /// Other sizes are estimated from the `Debug` output of about one value in 32. Call this if that output hides the
    /// data, if it shows data that the values share through an `Arc`, or if rare values are far larger than the rest.
    #[must_use]
    pub fn weighed_by(self, bytes: impl Fn(&T) -> usize + Send + Sync + 'static) -> Self {
        self.builder.0.borrow_mut().code.codecs.weights.insert(self.position, weight(bytes));
        self
    }

    /// Unless it is weighed already.
    #[cfg(feature = "hosts")]
    pub(super) fn weighed_by_default(self, bytes: impl Fn(&T) -> usize + Send + Sync + 'static) -> Self {
        let default = weight(move |value: &T| match std::mem::needs_drop::<T>() {
            true => crate::flow::weigh_plain(value).unwrap_or_else(|| bytes(value)),
            false => size_of::<T>(),
        });
        self.builder.0.borrow_mut().code.codecs.weights.entry(self.position).or_insert(default);
        self
    }
}

/// That of a standard container, if the type is one.
pub(super) fn container_weight(id: TypeId) -> Option<Weight> {
    fn of<T: Value>(id: TypeId, bytes: fn(&T) -> usize) -> Option<Weight> {
        (id == TypeId::of::<T>()).then(|| weight(bytes))
    }
    fn list<T: Value>(id: TypeId) -> Option<Weight> {
        of::<Vec<T>>(id, |it| size_of_val(it.as_slice()))
    }
    let lists = [list::<u32>, list::<u64>, list::<i32>, list::<i64>, list::<f32>, list::<f64>];
    of::<Vec<String>>(id, |it| it.iter().map(String::len).sum())
        .or_else(|| of::<Arc<str>>(id, |it| it.len()))
        .or_else(|| of::<Arc<[u8]>>(id, |it| it.len()))
        .or_else(|| lists.iter().find_map(|list| list(id)))
}

fn weight<T: Value>(bytes: impl Fn(&T) -> usize + Send + Sync + 'static) -> Weight {
    Box::new(move |values| weigh_as(values, &bytes).unwrap_or(0))
}

/// The size of a value as MessagePack. One that can't be encoded counts as far as it can.
#[cfg(feature = "hosts")]
pub(super) fn encoded_len<T: serde::Serialize>(value: &T) -> usize {
    struct Counter(usize);
    impl std::io::Write for Counter {
        #[inline]
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let mut counter = Counter(0);
    drop(rmp_serde::encode::write(&mut counter, value));
    counter.0
}
