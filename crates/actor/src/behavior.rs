//! Become stacks.

/// A stack of behaviours, for an actor that handles messages in different ways at different times.
///
/// A behaviour is a plain value, usually an enum, that `receive` matches on. So the compiler checks that each behaviour
/// deals with each message.
///
/// ```
/// use quorate_actor::Behavior;
///
/// #[derive(Debug, PartialEq)]
/// enum Door { Open, Closed, Locked { code: u32 } }
///
/// let mut door = Behavior::new(Door::Open);
/// door.switch(Door::Closed);
/// door.push(Door::Locked { code: 1234 });
/// assert_eq!(door.pop(), Some(Door::Locked { code: 1234 }));
/// assert_eq!(*door.current(), Door::Closed);
/// assert_eq!(door.pop(), None);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Behavior<S> {
    current: S,
    below: Vec<S>,
}

impl<S> Behavior<S> {
    /// How deep the stack can get. One that is deeper pushes without popping.
    pub const DEPTH_MAX: usize = 1_024;

    /// Starts with one behaviour.
    pub fn new(initial: S) -> Self {
        Self { current: initial, below: Vec::new() }
    }

    /// The behaviour on top.
    pub fn current(&self) -> &S {
        &self.current
    }

    /// The behaviour on top, to change the data in it.
    pub fn current_mut(&mut self) -> &mut S {
        &mut self.current
    }

    /// Replaces the whole stack with one behaviour. Other actor systems call this `become`.
    pub fn switch(&mut self, next: S) {
        *self = Self::new(next);
    }

    /// Puts a behaviour on top of the current one.
    ///
    /// # Panics
    /// If the stack is [`DEPTH_MAX`](Self::DEPTH_MAX) deep. In a handler that fails the actor, like any panic.
    pub fn push(&mut self, next: S) {
        assert!(self.below.len() + 1 < Self::DEPTH_MAX, "{} behaviours were pushed and not popped", Self::DEPTH_MAX);
        self.below.push(std::mem::replace(&mut self.current, next));
    }

    /// Returns to the behaviour below, and gives back the one on top. The last one stays.
    pub fn pop(&mut self) -> Option<S> {
        let below = self.below.pop()?;
        Some(std::mem::replace(&mut self.current, below))
    }
}
