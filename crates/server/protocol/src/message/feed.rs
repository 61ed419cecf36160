//! The layout of the change feed. A subscription holds queries and a batch holds answers, but never their own kind:
//! otherwise a message could nest them until the stack overflows.

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::query::Indexed;
use crate::query::feed::{Batch, Cursor, LISTS_MAX, Patch, Provenance, RowId, Subscription};

/// The tag of both `Query::Changes` and `Answer::Changes`.
const CHANGES: u8 = 29;

wire_struct!(Batch { cursor, is_snapshot, patches });
wire_struct!(Cursor { index, provenance });
wire_struct!(Provenance { second, scope });
wire_enum!(RowId { 1 = Key(key), 2 = Instance { node, id } });

fn take_unnested<T: Wire>(from: &mut Reader<'_>) -> Result<T, Malformed> {
    if from.peek() == Some(CHANGES) { Err(Malformed::Tag(CHANGES)) } else { T::take(from) }
}

impl Wire for Subscription {
    fn put(&self, out: &mut Writer<'_>) {
        self.lists().len().put(out);
        self.lists().iter().for_each(|list| list.put(out));
        self.cursor.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let count = usize::take(from)?;
        if count > LISTS_MAX {
            return Err(Malformed::Subscription);
        }
        let lists = (0..count).map(|_| take_unnested(from)).collect::<Result<_, _>>()?;
        let mut subscription = Self::new(lists).map_err(|_| Malformed::Subscription)?;
        subscription.cursor = Wire::take(from)?;
        Ok(subscription)
    }
}

impl Wire for Patch {
    fn put(&self, out: &mut Writer<'_>) {
        self.removed.put(out);
        self.is_filtered.put(out);
        self.written.index.put(out);
        self.written.answer.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let removed = Wire::take(from)?;
        let is_filtered = Wire::take(from)?;
        let written = Indexed::new(Wire::take(from)?, take_unnested(from)?).filtered(is_filtered == Some(true));
        Ok(Self { removed, written: written.into(), is_filtered })
    }
}
