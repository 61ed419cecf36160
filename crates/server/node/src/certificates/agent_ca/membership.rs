//! Who belongs to a cluster that is joined with tokens, and with which keys.

use std::sync::Arc;

use quorate_protocol::Refusal;
use quorate_state::{BuiltInCa, ClusterKeys, Roster, State};

/// The parts of a state that say so.
pub(super) struct Membership<'a> {
    pub(super) ca: &'a BuiltInCa,
    pub(super) keys: &'a ClusterKeys,
    pub(super) roster: &'a Arc<Roster>,
}

impl<'a> Membership<'a> {
    pub(super) fn of(state: &'a State) -> Result<Self, Refusal> {
        let parts = || Some(Self { ca: state.ca()?, keys: state.ca()?.cluster.as_ref()?, roster: state.roster()? });
        parts().ok_or_else(|| Refusal::Failed("the first server has yet to make the cluster; try again".to_owned()))
    }

    /// The root that signs, in PEM.
    pub(super) fn root(&self) -> &'a str {
        self.ca.roots.first().map_or("", |root| &root.certificate)
    }
}
