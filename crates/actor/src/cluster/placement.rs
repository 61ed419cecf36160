//! Where virtual actors run.

use super::membership::Member;

/// Chooses the member on which a virtual actor is activated. Give one to [`Kind::placement`](super::Kind::placement).
///
/// Without one, an actor runs at its *home*: the member that rendezvous hashing picks for its identity. Every member
/// can work that out, so messages go straight there, and the actor moves when its home changes.
///
/// With one, the home only chooses the member and remembers it. Senders go through the home until they have learnt
/// the way. The actor stays where it is until it stops, or its member leaves.
///
/// ```
/// use quorate_actor::cluster::Placing;
///
/// // The member with the lowest address does all the work.
/// fn lowest_address(placing: &Placing<'_>) -> usize {
///     (0..placing.candidates.len()).min_by_key(|it| &placing.candidates[*it].node).unwrap_or(placing.home)
/// }
/// ```
pub trait Placement: Send + Sync + 'static {
    /// Returns a position in `candidates`. A position beyond them, or a panic, means the home. It runs while messages
    /// to all virtual actors wait, so it must be quick and must not send any.
    fn choose(&self, placing: &Placing<'_>) -> usize;
}

/// What a [`Placement`] decides on.
#[derive(Debug)]
#[non_exhaustive]
pub struct Placing<'a> {
    /// The actor's identity.
    pub identity: &'a str,
    /// The members that host its kind and are not leaving. There is at least one.
    pub candidates: &'a [Member],
    /// The position of its home in `candidates`.
    pub home: usize,
    /// The `host:port` of the node that sent the first message.
    pub caller: &'a str,
}

impl<F: Fn(&Placing<'_>) -> usize + Send + Sync + 'static> Placement for F {
    fn choose(&self, placing: &Placing<'_>) -> usize {
        self(placing)
    }
}

/// Activates an actor on the member that sends it the first message, if that member hosts the kind. It suits work that
/// reaches the cluster already partitioned, as from a partitioned log.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalAffinity;

impl Placement for LocalAffinity {
    fn choose(&self, placing: &Placing<'_>) -> usize {
        placing.candidates.iter().position(|member| member.node == placing.caller).unwrap_or(placing.home)
    }
}
