//! Changes who belongs to the cluster. The leader has checked the join token's role and age.

use std::sync::Arc;

use uuid::Uuid;

use crate::{
    Federate, JOIN_TOKENS_MAX, JOINED_DATACENTERS_MAX, JOINED_NODES_MAX, JoinToken, JoinedNode, REVOKED_NODES_MAX,
    Refusal, Response, Roster, RosterOperation, State, fold,
};

impl State {
    pub(super) fn change_roster(&mut self, operation: RosterOperation) -> Response {
        let mut roster = self.roster.as_deref().cloned().unwrap_or_default();
        let changed = match operation {
            RosterOperation::AddToken(token, now_ms) => roster.add_token(token, now_ms),
            RosterOperation::Join(node) => roster.join(node),
            RosterOperation::Federate(change) => roster.federate(change),
            RosterOperation::RemoveToken(id) => {
                roster.tokens.retain(|token| token.id != id);
                Ok(())
            }
            RosterOperation::Remove(id) => {
                roster.remove(id);
                Ok(())
            }
        };
        if let Err(refusal) = changed {
            return Response::Refused(refusal);
        }
        self.roster = Some(Arc::new(roster));
        Response::Done
    }
}

impl Roster {
    fn add_token(&mut self, token: JoinToken, now_ms: u64) -> Result<(), Refusal> {
        self.tokens.retain(|old| old.expires_ms > now_ms);
        if self.token(token.id).is_some() {
            return Ok(());
        }
        if self.tokens.len() >= JOIN_TOKENS_MAX {
            return Err(format!("there are {JOIN_TOKENS_MAX} join tokens, which is the limit; revoke some").into());
        }
        self.tokens.push(token);
        Ok(())
    }

    fn join(&mut self, node: JoinedNode) -> Result<(), Refusal> {
        match self.node(&node.name) {
            Some(known) if known.id == node.id => return Ok(()),
            None if self.nodes.len() >= JOINED_NODES_MAX => {
                return Err(format!("{JOINED_NODES_MAX} nodes have joined, which is the limit; remove some").into());
            }
            _ => {}
        }
        // One id under two names would survive the removal of either.
        if self.revoked.contains(&node.id) || self.nodes.values().any(|other| other.id == node.id) {
            return Err(
                "this data directory has joined before, under a different name or as a node that was removed".into()
            );
        }
        self.use_token(node.token)?;
        if let Some(replaced) = self.nodes.insert(fold(&node.name).into_owned(), node) {
            self.revoke(&replaced);
        }
        Ok(())
    }

    fn use_token(&mut self, id: Option<Uuid>) -> Result<(), Refusal> {
        let Some(id) = id else { return Ok(()) };
        let token = self.tokens.iter_mut().find(|token| token.id == id).ok_or("the join token was revoked")?;
        if let Some(left) = &mut token.uses_left {
            *left = left.checked_sub(1).ok_or("the join token is used up")?;
        }
        Ok(())
    }

    fn federate(&mut self, Federate { replaces, access, token, is_removal }: Federate) -> Result<(), Refusal> {
        if self.federation.as_ref().map(|old| old.version) != replaces {
            return Err("the list of datacenters has just changed; try again".into());
        }
        if access.datacenters.len() > JOINED_DATACENTERS_MAX {
            return Err(format!("{JOINED_DATACENTERS_MAX} datacenters have joined, which is the limit").into());
        }
        self.use_token(token)?;
        self.removals += u64::from(is_removal);
        self.federation = Some(access);
        Ok(())
    }

    fn remove(&mut self, id: Uuid) {
        let removed = Vec::from_iter(self.nodes.extract_if(.., |_, node| node.id == id));
        for (_, node) in removed {
            self.tokens.retain(|token| Some(token.id) != node.token);
            self.revoke(&node);
        }
    }

    fn revoke(&mut self, node: &JoinedNode) {
        if self.revoked.len() >= REVOKED_NODES_MAX {
            self.revoked.remove(0);
        }
        self.revoked.push(node.id);
        self.removals += 1;
        if node.is_server {
            self.last_server_removal = self.removals;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u128, name: &str) -> JoinedNode {
        JoinedNode { id: Uuid::from_u128(id), name: name.into(), is_server: false, joined_ms: 0, token: None }
    }

    #[test]
    fn a_token_admits_as_many_nodes_as_it_has_uses_however_often_each_asks() {
        let id = Uuid::from_u128(9);
        let mut roster = Roster::default();
        roster
            .add_token(JoinToken { id, role: crate::JoinRole::Client, expires_ms: 5, uses_left: Some(2) }, 0)
            .unwrap();
        for asking in [node(1, "a"), node(1, "a"), node(2, "b"), node(1, "a")] {
            assert_eq!(roster.join(JoinedNode { token: Some(id), ..asking }), Ok(()));
        }
        assert_eq!(
            roster.join(JoinedNode { token: Some(id), ..node(3, "c") }).unwrap_err(),
            "the join token is used up".into()
        );
        assert_eq!(roster.nodes.len(), 2);
    }

    #[test]
    fn a_node_that_was_replaced_or_removed_stays_out() {
        let mut roster = Roster::default();
        for joining in [node(1, "a"), node(2, "b"), node(3, "A")] {
            roster.join(joining).unwrap();
        }
        roster.remove(Uuid::from_u128(2));
        assert_eq!((&roster.revoked[..], roster.removals), (&[1, 2].map(Uuid::from_u128)[..], 2));
        for refused in [node(1, "a"), node(2, "c"), node(3, "d")] {
            assert!(roster.join(refused).is_err());
        }
    }
}
