//! Ways in which a network can be partitioned, as the directions that are cut.

/// Which machines still reach which others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    /// One machine reaches nobody, and nobody reaches it.
    Isolated,
    /// One machine hears the others, but they don't hear it.
    Mute,
    /// The others hear one machine, but it doesn't hear them.
    Deaf,
    /// One machine doesn't hear one other.
    OneWay,
    /// Two halves that reach only one machine in common.
    Bridge,
    /// Two machines that reach only one of the others, which all reach each other.
    Leaves,
}

impl Topology {
    pub const ALL: [Self; 6] = [Self::Isolated, Self::Mute, Self::Deaf, Self::OneWay, Self::Bridge, Self::Leaves];

    /// The directions that are cut, each from one machine to another. The order of `machines` assigns their roles.
    pub fn cuts(self, machines: &[usize]) -> Vec<(usize, usize)> {
        let Some((first, others)) = machines.split_first() else { return Vec::new() };
        let outgoing = others.iter().map(|other| (*first, *other));
        let incoming = others.iter().map(|other| (*other, *first));
        match self {
            Self::Isolated => outgoing.chain(incoming).collect(),
            Self::Mute => outgoing.collect(),
            Self::Deaf => incoming.collect(),
            Self::OneWay => outgoing.take(1).collect(),
            Self::Bridge => {
                let (left, right) = others.split_at(others.len() / 2);
                both_ways(left, right)
            }
            Self::Leaves => {
                let (leaves, rest) = others.split_at(others.len().min(2));
                let between =
                    leaves.iter().copied().zip(leaves.iter().copied().rev()).filter(|(one, other)| one != other);
                both_ways(leaves, rest).into_iter().chain(between).collect()
            }
        }
    }
}

fn both_ways(some: &[usize], others: &[usize]) -> Vec<(usize, usize)> {
    some.iter().flat_map(|one| others.iter().flat_map(|other| [(*one, *other), (*other, *one)])).collect()
}
