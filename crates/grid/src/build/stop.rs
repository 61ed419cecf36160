//! A nested run that can end at several contacts.

use std::fmt;

use super::Contact;
use crate::link;
use crate::schema::LinkKind;
use crate::value::Value;

/// A contact of any type at which a [nested run](Contact::nested_until) stops. Make it with `into`.
#[derive(Clone, Copy)]
pub struct Stop<'b>(Contact<'b, ()>);

impl<'b, T: Value> From<Contact<'b, T>> for Stop<'b> {
    fn from(contact: Contact<'b, T>) -> Self {
        Self(Contact::new(contact.builder, contact.position))
    }
}

impl<'b, T: Value> Contact<'b, T> {
    /// Like [`nested`](Self::nested), with any number of stops. So a part of the graph with several ends takes one
    /// tick, as if it were one link.
    ///
    /// ```
    /// # let system = quorate_grid::Builder::new("numbers");
    /// let start = system.contact::<&str>("start");
    /// let (numbers, errors) = start.map(str::trim).map(str::parse::<u32>).split();
    /// system.input("texts").nested_until(start, [numbers.into(), errors.into()]);
    /// ```
    pub fn nested_until(self, start: Self, stops: impl IntoIterator<Item = Stop<'b>>) {
        let stops = stops.into_iter().filter_map(|stop| stop.0.position_in(self.builder)).collect();
        self.link_to("nested", LinkKind::Nested { stops }, Some(start), None, link::pass::<T>());
    }
}

impl fmt::Debug for Stop<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Stop({})", self.0.path())
    }
}
