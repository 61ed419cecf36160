//! Rendezvous hashing: each identity's home is the member with the highest score for it.
//!
//! When a member comes or goes, only the identities whose home it is change theirs. The hash is part of the protocol
//! between members: if two of them computed it differently, an identity would have two homes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::membership::{Member, View};
use crate::remote::Name;

/// What the names of all virtual actors begin with. The kind, a slash and the identity follow.
pub(crate) const PREFIX: &str = "$virtual/";

/// A slash in either part is escaped, since it would make the name that of a child.
pub(crate) fn name_of(kind: &str, identity: &str) -> Name {
    format!("{PREFIX}{}/{}", escaped(kind), escaped(identity)).into()
}

fn escaped(text: &str) -> Cow<'_, str> {
    if text.contains(['%', '/']) { text.replace('%', "%25").replace('/', "%2F").into() } else { text.into() }
}

fn parts(name: &str) -> (&str, &str) {
    name.strip_prefix(PREFIX).and_then(|rest| rest.split_once('/')).unwrap_or_default()
}

/// The kind in a name. No member hosts one that had to be escaped.
pub(crate) fn kind_in(name: &str) -> &str {
    parts(name).0
}

pub(crate) fn identity_in(name: &str) -> Cow<'_, str> {
    let text = parts(name).1;
    if text.contains('%') { text.replace("%2F", "/").replace("%25", "%").into() } else { text.into() }
}

/// The kind and the identity, for errors and logs.
pub(super) fn shown(name: &str) -> impl std::fmt::Display {
    name.strip_prefix(PREFIX).unwrap_or(name).escape_debug()
}

/// Whether it is the name of a virtual actor's child, which is an ordinary actor.
pub(super) fn is_child(name: &str) -> bool {
    parts(name).1.contains('/')
}

/// Whether it is the name of one of the program's virtual actors, and not of a topic or a shard of reminders.
pub(super) fn is_users(name: &str) -> bool {
    name.starts_with(PREFIX) && !kind_in(name).starts_with('$')
}

/// One view, arranged for finding homes.
#[derive(Debug, Default)]
pub(super) struct Homes {
    pub(super) view: Arc<View>,
    by_kind: BTreeMap<String, Candidates>,
}

/// The members that can be the home of one kind.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    pub(super) members: Vec<Member>,
    /// The address of each, and its hash. A member that restarts at its address gets the same identities back.
    nodes: Vec<(Name, u64)>,
}

/// An identity's home.
#[derive(Clone, Copy)]
pub(super) struct Home<'a> {
    pub(super) candidates: &'a Candidates,
    pub(super) position: usize,
}

impl<'a> Home<'a> {
    pub(super) fn member(self) -> &'a Member {
        &self.candidates.members[self.position]
    }

    pub(super) fn node(self) -> &'a Name {
        &self.candidates.nodes[self.position].0
    }
}

impl Homes {
    pub(super) fn new(view: Arc<View>) -> Self {
        let mut by_kind: BTreeMap<String, Candidates> = BTreeMap::new();
        for member in view.natives().filter(|member| !member.is_leaving) {
            for kind in &member.kinds {
                let candidates = by_kind.entry(kind.clone()).or_default();
                candidates.members.push(member.clone());
                candidates.nodes.push(((&member.node).into(), hash(&member.node)));
            }
        }
        Self { view, by_kind }
    }

    /// `None` if no member hosts the kind.
    pub(super) fn of(&self, name: &str) -> Option<Home<'_>> {
        let candidates = self.by_kind.get(kind_in(name))?;
        let own = hash(name);
        let position = (0..candidates.nodes.len()).max_by_key(|it| mix(own ^ candidates.nodes[*it].1))?;
        Some(Home { candidates, position })
    }

    /// Whether there is a member at this address that is not leaving.
    pub(super) fn stays(&self, node: &str) -> bool {
        self.view.natives().any(|member| member.node == node && !member.is_leaving)
    }

    /// Whether there is a member at this address that takes backlogs and flushes.
    pub(super) fn keeps_order(&self, node: &str) -> bool {
        self.view.natives().any(|member| member.node == node && member.keeps_order())
    }

    pub(super) fn is_home(&self, name: &str, id: &str) -> bool {
        self.of(name).is_some_and(|home| home.member().id == id)
    }
}

/// FNV-1a. Its bits are poorly spread for texts that differ only at the end, hence the mixing.
fn hash(text: &str) -> u64 {
    mix(text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)))
}

/// The finalizer of SplitMix64.
fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn homes_among(count: usize) -> Vec<String> {
        let member = |number| Member {
            id: format!("m{number}"),
            node: format!("10.0.0.{number}:4000"),
            kinds: vec!["account".into()],
            ..Member::default()
        };
        let homes = Homes::new(Arc::new(View { members: (0..count).map(member).collect(), ..View::default() }));
        (0..10_000).map(|it| homes.of(&name_of("account", &it.to_string())).unwrap().member().id.clone()).collect()
    }

    #[test]
    fn a_new_member_takes_an_even_share_and_nothing_else_moves() {
        let before = homes_among(4);
        let after = homes_among(5);
        assert!(before.iter().zip(&after).all(|(before, after)| before == after || after == "m4"));
        for number in 0..5 {
            let share = after.iter().filter(|id| **id == format!("m{number}")).count();
            assert!((1_850..2_150).contains(&share), "m{number} has {share}");
        }
    }

    #[test]
    fn any_identity_comes_back_from_its_name() {
        for identity in ["", "a/b", "100%", "%2F", "%25/%", "a/%2Fb"] {
            let name = name_of("kind", identity);
            assert_eq!((kind_in(&name), &*identity_in(&name), is_child(&name)), ("kind", identity, false));
        }
    }

    #[test]
    fn homes_are_the_same_in_every_release() {
        assert_eq!(homes_among(5)[..12].join(" "), "m2 m3 m1 m4 m2 m3 m3 m0 m1 m4 m2 m1");
    }
}
