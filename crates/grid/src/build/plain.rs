//! Verbs without a state that iterators and streams have too.

use super::Contact;
use crate::link;
use crate::schema::LinkKind;
use crate::value::Value;

impl<'b, T: Value> Contact<'b, T> {
    /// Makes a signal of each item of each signal, all in the same tick.
    pub fn flatten(self) -> Contact<'b, T::Item>
    where
        T: IntoIterator<Item: Value>,
    {
        self.flat_map(|items| items).labelled("flatten")
    }

    /// Calls `look` for each signal, and passes it on. This is for logs: the calls of different links can come in any
    /// order.
    pub fn inspect(self, look: impl Fn(&T) + Send + Sync + 'static) -> Self {
        let seen = self.stateless("inspect", LinkKind::Map, move |value| Some(value).inspect(&look));
        self.note_effect();
        seen
    }

    /// Passes each signal on so many ticks later, to let a longer way finish first. It adds one link for each tick, so
    /// with 0 it returns this contact.
    pub fn delay_by(self, ticks: u16) -> Self {
        (0..ticks).fold(self, |contact, _| contact.delay())
    }

    /// A new contact that gets the signals of both, one tick later. To join more, link each [`to`](Self::to) one
    /// [contact](crate::Builder::contact).
    pub fn merge(self, other: Self) -> Self {
        let merged = self.builder.unnamed_contact();
        // A link from a foreign contact would be a fault of that contact's builder, and this one would never know.
        for from in [self, other].into_iter().filter(|from| from.position_in(self.builder).is_some()) {
            from.link_to("merge", LinkKind::Map, Some(merged), None, link::pass::<T>());
        }
        merged
    }
}

impl<'b, T: Value, E: Value> Contact<'b, Result<T, E>> {
    /// Passes the value of each `Ok` on to the first contact, and that of each `Err` to the second, in one tick.
    ///
    /// Unlike [`try_map`](Self::try_map), this keeps the error's type, and no handler sees it.
    ///
    /// ```
    /// # let system = quorate_grid::Builder::new("numbers");
    /// let (numbers, errors) = system.input::<&str>("texts").map(str::parse::<u32>).split();
    /// numbers.to(system.output("numbers"));
    /// errors.for_each(|error| eprintln!("skipped: {error}"));
    /// # system.build().unwrap();
    /// ```
    pub fn split(self) -> (Contact<'b, T>, Contact<'b, E>) {
        (self.filter_map(Result::ok).labelled("ok"), self.filter_map(Result::err).labelled("err"))
    }
}
