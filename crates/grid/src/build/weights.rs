//! How many bytes the values on a contact count for in the queues of a flow.

use super::Contact;
use crate::codec::Weight;
use crate::flow::weigh_as;
use crate::value::Value;

impl<T: Value> Contact<'_, T> {
    /// Says about how many bytes each value on this input or output holds, for [backpressure](crate::flow#backpressure).
    ///
    /// That is known without it for `String`, for `Vec<u8>`, and for whatever crosses between hosts.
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
