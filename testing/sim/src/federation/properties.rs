//! What must hold between datacenters: at every step, once they agree, and at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_state::{ANONYMOUS_TOKEN, AclEntry, Revocation, State};

use super::clients::{History, PREFIX};
use super::world::{NAMES, World, violation};
use crate::run::Violation;

pub(super) struct Observer {
    may_force: bool,
    copies_tokens: [bool; 3],
    /// The newest state that each datacenter has had.
    states: [Arc<State>; 3],
    /// The tokens that each has known to be deleted.
    revoked: [BTreeSet<Revocation>; 3],
    primaries: BTreeMap<u64, String>,
}

fn require(holds: bool, property: &str, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(violation(property, what())) }
}

fn states_in(world: &World, datacenter: usize) -> impl Iterator<Item = Arc<State>> {
    world.machines_in(datacenter).filter_map(|machine| Some(machine.node()?.inside(u64::MAX)?.state))
}

impl Observer {
    pub(super) fn new(may_force: bool, copies_tokens: [bool; 3]) -> Self {
        let (states, revoked, primaries) = Default::default();
        Self { may_force, copies_tokens, states, revoked, primaries }
    }

    pub(super) fn epochs(&self) -> usize {
        self.primaries.len()
    }

    /// What must hold at every step.
    pub(super) fn check(&mut self, world: &World, history: &History) -> Result<(), Violation> {
        if let Some((property, what)) = &history.complaint {
            return Err(violation(property, what));
        }
        for datacenter in 0..NAMES.len() {
            let newest = states_in(world, datacenter).max_by_key(|state| state.index());
            if let Some(state) = newest.filter(|state| state.index() > self.states[datacenter].index()) {
                self.check_state(datacenter, &state)?;
                self.states[datacenter] = state;
            }
        }
        let writers = NAMES
            .iter()
            .zip(&self.states)
            .filter(|(name, state)| state.federation().is_some_and(|it| it.is_led_by(name)));
        let writers: Vec<_> = writers.map(|(name, _)| name).collect();
        require(self.may_force || writers.len() < 2, "one-primary", || format!("{writers:?} all write"))
    }

    fn check_state(&mut self, datacenter: usize, state: &State) -> Result<(), Violation> {
        let name = NAMES[datacenter];
        if let Some(own) = state.federation() {
            let first = self.primaries.entry(own.epoch).or_insert_with(|| own.primary.clone());
            require(*first == own.primary, "one-primary", || {
                format!("epoch {} has {first} and {}", own.epoch, own.primary)
            })?;
        }
        self.revoked[datacenter].extend(state.revoked_after(self.states[datacenter].index()));
        let back = state.tokens().find(|token| self.revoked[datacenter].contains(&Revocation::of(token)));
        require(back.is_none(), "revoked", || format!("{back:?} is back in {name}"))?;
        let shared = shared(state);
        let is_whole = shared.is_empty() || matches!(&shared[..], [one, other] if one.1 == other.1);
        require(is_whole, "transactions", || format!("{name} has {shared:?}"))
    }

    /// Whether all servers have what the primary has.
    pub(super) fn check_agreement(&self, world: &World) -> Result<(), Violation> {
        let federation = self.states[0].federation().filter(|it| it.datacenters.len() == NAMES.len());
        let primary = NAMES.iter().position(|name| federation.is_some_and(|it| it.is_led_by(name)));
        let primary =
            &self.states[primary.ok_or_else(|| violation("convergence", format!("no primary: {federation:?}")))?];
        let alive = primary.tokens().find(|token| self.revoked.iter().any(|it| it.contains(&Revocation::of(token))));
        require(alive.is_none(), "revoked", || format!("the primary has {alive:?}"))?;
        for (datacenter, name) in NAMES.into_iter().enumerate() {
            for state in states_in(world, datacenter) {
                let [own, wanted] = [&state, primary].map(|state| acls(state, self.copies_tokens[datacenter]));
                let has_acls = !own.is_empty()
                    && own.len() == wanted.len()
                    && own.iter().zip(&wanted).all(|(one, other)| one.is_same_as(other));
                require(state.federation() == federation, "convergence", || {
                    format!("{name} has {:?}, not {federation:?}", state.federation())
                })?;
                require(has_acls, "convergence", || {
                    format!("{name} has {} ACL entries that differ from the primary's {}", own.len(), wanted.len())
                })?;
                require(shared(&state) == shared(primary), "convergence", || format!("{name} has different keys"))?;
            }
        }
        Ok(())
    }

    /// What clients were told must be true in the end. The first datacenter always has all tokens.
    pub(super) fn check_outcome(&self, history: &History) -> Result<(), Violation> {
        let has = |accessor| self.states[0].token(accessor).is_some();
        let back = history.deleted.iter().find(|token| has(token.accessor));
        require(back.is_none(), "revoked", || format!("{back:?} was deleted"))?;
        let lost =
            history.created.iter().find(|token| !has(token.accessor) && !history.doomed.contains(&token.accessor));
        require(self.may_force || lost.is_none(), "acknowledged", || format!("{lost:?} is lost"))
    }
}

fn acls(state: &State, with_tokens: bool) -> Vec<AclEntry> {
    let tokens = state.tokens().filter(|token| with_tokens || token.accessor == ANONYMOUS_TOKEN);
    state.policies().cloned().map(AclEntry::Policy).chain(tokens.cloned().map(AclEntry::Token)).collect()
}

fn shared(state: &State) -> Vec<(&[u8], &[u8])> {
    state.keys_under(PREFIX.as_bytes()).map(|(key, entry)| (key.as_bytes(), &*entry.value)).collect()
}
