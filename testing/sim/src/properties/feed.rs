//! Every copy that rests on the change feed equals a fresh evaluation at its index, under one version of its reader's
//! policy. Once the cluster has settled, every copy is current.
//!
//! A copy can't be judged if no server was seen at its index. But a wrong row stays, and shows in a later one.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_acl::{Authorizer, DefaultPolicy};
use quorate_protocol::{Bearer, Caller, Evaluator, Held, Indexed, Permissions};
use quorate_state::{Index, State};
use uuid::Uuid;

use super::{Property, View};
use crate::clients::feed::{RULES, Reader, Readings, SITE, lists};

#[derive(Default)]
pub(super) struct Feed {
    /// By list and its index: the answer under each version of the policy, or just one without ACLs.
    fresh: BTreeMap<(usize, Index), Vec<Indexed>>,
    /// Each reader's last copy of each list.
    last: BTreeMap<(Reader, usize), Arc<Indexed>>,
    permissions: Vec<Permissions>,
}

impl Property for Feed {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        let Some(Readings { policy, copies }) = view.accounts.take_readings() else { return Ok(()) };
        if self.permissions.is_empty() {
            self.permissions = match policy {
                Some(_) => RULES.map(permissions).into(),
                None => vec![Permissions::all(Caller::anonymous())],
            };
        }
        view.servers.iter().for_each(|server| self.evaluate(&server.inside.state));
        for (reader, list, copy) in copies {
            // A node that can't confirm a token hides everything.
            if policy.is_none() || copy.answer.entries() > 0 {
                self.check_copy(reader, list, &copy)?;
            }
            self.last.insert((reader, list), copy);
        }
        match view.servers.first() {
            Some(server) if view.settled => self.check_all_are_current(&server.inside.state, policy),
            _ => Ok(()),
        }
    }
}

impl Feed {
    fn evaluate(&mut self, state: &State) {
        for (list, query) in lists().into_iter().enumerate() {
            self.fresh.entry((list, query.index(state))).or_insert_with(|| {
                let evaluator = Evaluator::new(query).expect("it has no filter");
                self.permissions.iter().map(|it| evaluator.evaluate(state, SITE, it).expect("it is short")).collect()
            });
        }
    }

    fn check_copy(&self, reader: Reader, list: usize, copy: &Indexed) -> Result<(), String> {
        let Some(fresh) = self.fresh.get(&(list, copy.index)) else { return Ok(()) };
        // A view doesn't tell DNS whether rows were hidden.
        let is_equal =
            |fresh: &Indexed| if reader == Reader::Views { fresh.answer == copy.answer } else { fresh == copy };
        if fresh.iter().any(is_equal) {
            return Ok(());
        }
        Err(format!("{reader:?} has a wrong copy of list {list}:\n{copy:?}\nis none of\n{fresh:?}"))
    }

    /// Only rows count here: an index may grow without waking anybody.
    fn check_all_are_current(&self, state: &State, policy: Option<Uuid>) -> Result<(), String> {
        if let Some(reader) = Reader::all().find(|reader| self.last.keys().all(|(other, _)| other != reader)) {
            return Err(format!("{reader:?} never got an answer"));
        }
        let policy = policy.map(|id| state.policy(id).expect("nobody deletes the policy"));
        let version = policy.and_then(|policy| RULES.iter().position(|rules| **rules == *policy.rules)).unwrap_or(0);
        for (&(reader, list), copy) in &self.last {
            let fresh = &self.fresh[&(list, lists()[list].index(state))];
            // A blocking query can't know that the policy has changed since the one before.
            let fresh = if matches!(reader, Reader::Watcher(_)) { &fresh[..] } else { &fresh[version..=version] };
            if fresh.iter().all(|fresh| fresh.answer != copy.answer) {
                return Err(format!(
                    "{reader:?} has an outdated copy of list {list}:\n{copy:?}\nis none of\n{fresh:?}"
                ));
            }
        }
        Ok(())
    }
}

fn permissions(rules: &str) -> Permissions {
    let parsed = quorate_acl::parse(rules).expect("the rules are valid");
    let authorizer = Arc::new(Authorizer::new([&parsed.rules], DefaultPolicy::Allow));
    let held = Held { bearer: Bearer::Token(Uuid::nil()), expires_ms: None, digest: [0; 32], authorizer };
    Permissions::new(Caller::with_token("reader"), Arc::new(held))
}
