//! One link that passes each signal on to exactly one of several contacts.

use std::fmt;

use super::Contact;
use crate::link::{self, Condition};
use crate::schema::LinkKind;
use crate::value::Value;

/// Passes each signal on to the first side whose condition holds. It takes one tick.
///
/// The link is made when the switch ends. One that is dropped without [`otherwise`](Self::otherwise) is a fault.
///
/// ```
/// # let system = quorate_grid::Builder::new("signs");
/// let [negative, zero, positive] = ["negative", "zero", "positive"].map(|name| system.output::<i32>(name));
/// system.input("numbers").switch().when(|it| *it < 0, negative).when(|it| *it == 0, zero).otherwise(positive);
/// # system.build().unwrap();
/// ```
#[must_use = "a switch needs an `otherwise`"]
pub struct Switch<'b, T: Value> {
    from: Contact<'b, T>,
    conditions: Vec<Box<dyn Condition<T>>>,
    sides: Vec<Contact<'b, T>>,
}

impl<'b, T: Value> Contact<'b, T> {
    /// Starts a [`Switch`].
    pub fn switch(self) -> Switch<'b, T> {
        Switch { from: self, conditions: Vec::new(), sides: Vec::new() }
    }
}

impl<'b, T: Value> Switch<'b, T> {
    /// Adds a side for the signals that no earlier side has taken, and for which `holds` is true.
    pub fn when(mut self, holds: impl Fn(&T) -> bool + Send + Sync + 'static, side: Contact<'b, T>) -> Self {
        self.conditions.push(Box::new(holds));
        self.sides.push(side);
        self
    }

    /// Adds the side for all other signals.
    pub fn otherwise(mut self, side: Contact<'b, T>) {
        self.sides.push(side);
    }
}

impl<T: Value> Drop for Switch<'_, T> {
    fn drop(&mut self) {
        let kind = LinkKind::Switch { has_otherwise: self.sides.len() > self.conditions.len() };
        let code = link::switch(std::mem::take(&mut self.conditions));
        self.from.link_to("switch", kind, self.sides.drain(..), None, code);
    }
}

impl<T: Value> fmt::Debug for Switch<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Switch").field("from", &self.from).field("sides", &self.sides).finish()
    }
}
