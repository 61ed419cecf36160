//! One leader per term: no term is ever led by two servers, according to any server.

use std::collections::BTreeMap;

use quorate_protocol::NodeId;

use super::{Property, View};

#[derive(Default)]
pub(super) struct OneLeader {
    by_term: BTreeMap<u64, NodeId>,
}

impl Property for OneLeader {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        for server in view.servers {
            let status = &server.status;
            let vote = server.inside.vote;
            let known = status.leader().map(|leader| (status.term, leader.id));
            let voted = vote.committed.then_some((vote.term, vote.node));
            for (term, leader) in known.into_iter().chain(voted) {
                let first = *self.by_term.entry(term).or_insert(leader);
                if first != leader {
                    return Err(format!("term {term} is led by {first} and by {leader}"));
                }
            }
        }
        Ok(())
    }
}
