//! What goes into a running system, and what comes out of it.

use std::any::{Any, TypeId};
use std::fmt;
use std::marker::PhantomData;

use crate::schema::UNHANDLED;
use crate::value::{Error, Value};

/// Names an input or an output of a built system. It is small, and fits every build of the same system.
///
/// Get it from [`Contact::port`](crate::Contact::port) or [`StaticSystem::port`](crate::StaticSystem::port).
/// It is only a position and a type: a different system takes it for its own port there, if that has the same type.
pub struct Port<T> {
    pub(crate) contact: u32,
    value: PhantomData<fn(T) -> T>,
}

impl<T> Port<T> {
    pub(crate) const fn new(contact: usize) -> Self {
        Self { contact: contact as u32, value: PhantomData }
    }
}

impl<T> Clone for Port<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Port<T> {}

impl<T> fmt::Debug for Port<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Port({})", self.contact)
    }
}

/// An ordered list of signals on any ports. The values of each port are kept together in one `Vec`.
///
/// `Debug` prints each signal in order, with the position of its contact in the [schema](crate::schema).
#[derive(Default)]
pub struct Signals {
    /// A contact, and how many signals in a row are on it.
    pub(crate) order: Vec<(u32, usize)>,
    pub(crate) columns: Vec<(u32, Box<dyn Column>)>,
}

/// A `Vec` of values.
pub(crate) trait Column: Any + Send + Sync {
    fn append(&mut self, other: Box<dyn Column>);
    /// Removes the last `count` values.
    #[cfg(feature = "actors")]
    fn take_last(&mut self, count: usize) -> Box<dyn Column>;
    #[cfg(feature = "actors")]
    fn count(&self) -> usize;
    /// The size of all values, if their type owns no other memory.
    #[cfg(feature = "actors")]
    fn flat_bytes(&self) -> Option<usize>;
    fn value_type(&self) -> TypeId;
    fn duplicate(&self) -> Box<dyn Column>;
    fn show(&self, position: usize) -> &dyn fmt::Debug;
}

impl<T: Value> Column for Vec<T> {
    fn append(&mut self, other: Box<dyn Column>) {
        self.extend(values_of::<T>(other));
    }

    #[cfg(feature = "actors")]
    fn take_last(&mut self, count: usize) -> Box<dyn Column> {
        Box::new(self.split_off(self.len() - count))
    }

    #[cfg(feature = "actors")]
    fn count(&self) -> usize {
        self.len()
    }

    #[cfg(feature = "actors")]
    fn flat_bytes(&self) -> Option<usize> {
        (!std::mem::needs_drop::<T>()).then_some(size_of_val(self.as_slice()))
    }

    fn value_type(&self) -> TypeId {
        TypeId::of::<T>()
    }

    fn duplicate(&self) -> Box<dyn Column> {
        Box::new(self.clone())
    }

    fn show(&self, position: usize) -> &dyn fmt::Debug {
        &self[position]
    }
}

pub(crate) const FOREIGN_PORT: &str = "the port is not one of this system, or an output was used as an input";

pub(crate) fn values_of<T: Value>(column: Box<dyn Column>) -> Vec<T> {
    *(column as Box<dyn Any>).downcast().expect(FOREIGN_PORT)
}

/// The contact of each signal in the [order](Signals::order) of a list.
pub(crate) fn each_contact(order: impl IntoIterator<Item = (u32, usize)>) -> impl Iterator<Item = u32> {
    order.into_iter().flat_map(|(contact, count)| std::iter::repeat_n(contact, count))
}

impl Signals {
    /// An empty list.
    pub fn new() -> Self {
        Self::default()
    }

    /// A list of these values on one port.
    pub fn of<T: Value>(port: Port<T>, values: impl IntoIterator<Item = T>) -> Self {
        let mut signals = Self::new();
        let values = Vec::from_iter(values);
        signals.note(port.contact, values.len());
        signals.columns.push((port.contact, Box::new(values)));
        signals
    }

    /// Adds one signal at the end.
    pub fn push<T: Value>(&mut self, port: Port<T>, value: T) {
        match self.column_mut(port.contact) {
            Some(column) => (column as &mut dyn Any).downcast_mut::<Vec<T>>().expect(FOREIGN_PORT).push(value),
            None => self.columns.push((port.contact, Box::new(vec![value]))),
        }
        self.note(port.contact, 1);
    }

    /// Adds the signals of another list at the end.
    pub fn append(&mut self, other: Self) {
        other.order.into_iter().for_each(|(contact, count)| self.note(contact, count));
        for (contact, values) in other.columns {
            match self.column_mut(contact) {
                Some(column) => column.append(values),
                None => self.columns.push((contact, values)),
            }
        }
    }

    /// How many signals it has.
    pub fn len(&self) -> usize {
        self.order.iter().map(|(_, count)| count).sum()
    }

    /// Whether it has none.
    pub fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// The values on one port, in order.
    pub fn on<T: Value>(&self, port: Port<T>) -> &[T] {
        let column = self.columns.iter().find(|(contact, _)| *contact == port.contact);
        column.map_or(&[], |(_, column)| (&**column as &dyn Any).downcast_ref::<Vec<T>>().expect(FOREIGN_PORT))
    }

    /// Removes the values on one port, and returns them in order.
    pub fn take<T: Value>(&mut self, port: Port<T>) -> Vec<T> {
        let Some(position) = self.columns.iter().position(|(contact, _)| *contact == port.contact) else {
            return Vec::new();
        };
        self.order.retain(|(contact, _)| *contact != port.contact);
        values_of(self.columns.swap_remove(position).1)
    }

    /// The errors that no system has handled.
    pub fn errors(&self) -> &[Error] {
        self.on(Port::new(UNHANDLED))
    }

    /// Each signal in order: the position of its contact in the [schema](crate::schema), and its value.
    pub fn iter(&self) -> impl Iterator<Item = (usize, &dyn fmt::Debug)> {
        let mut shown = vec![0; self.columns.len()];
        each_contact(self.order.iter().copied()).filter_map(move |contact| {
            let column = self.columns.iter().position(|(it, _)| *it == contact)?;
            shown[column] += 1;
            Some((contact as usize, self.columns[column].1.show(shown[column] - 1)))
        })
    }

    /// The values on one port, or the first error that no system has handled.
    pub(crate) fn into_result<T: Value>(mut self, port: Port<T>) -> Result<Vec<T>, Error> {
        self.errors().first().cloned().map_or_else(|| Ok(self.take(port)), Err)
    }

    /// Notes that so many signals on this contact come next. Their values are added separately.
    pub(crate) fn note(&mut self, contact: u32, count: usize) {
        match self.order.last_mut() {
            Some((last, so_far)) if *last == contact => *so_far += count,
            _ if count > 0 => self.order.push((contact, count)),
            _ => {}
        }
    }

    /// Divides it into lists of at most `len_max` signals, none of them empty.
    #[cfg(feature = "actors")]
    pub(crate) fn into_parts(mut self, len_max: usize) -> impl Iterator<Item = Self> {
        // From the end, so that each value moves once.
        let mut parts = Vec::new();
        let mut len = self.len();
        while len > len_max {
            let mut part = Self::new();
            let mut missing = len_max;
            while let Some((contact, count)) = self.order.pop_if(|_| missing > 0) {
                let taken = count.min(missing);
                self.note(contact, count - taken);
                part.order.push((contact, taken));
                missing -= taken;
            }
            part.order.reverse();
            for (contact, column) in &mut self.columns {
                let count = part.order.iter().filter(|it| it.0 == *contact).map(|it| it.1).sum();
                part.columns.extend((count > 0).then(|| (*contact, column.take_last(count))));
            }
            parts.push(part);
            len -= len_max;
        }
        parts.extend((len > 0).then_some(self));
        parts.into_iter().rev()
    }

    fn column_mut(&mut self, contact: u32) -> Option<&mut dyn Column> {
        self.columns.iter_mut().find(|(it, _)| *it == contact).map(|(_, column)| &mut **column)
    }
}

impl Clone for Signals {
    fn clone(&self) -> Self {
        let columns = self.columns.iter().map(|(contact, column)| (*contact, column.duplicate())).collect();
        Self { order: self.order.clone(), columns }
    }
}

impl fmt::Debug for Signals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
