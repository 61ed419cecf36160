//! A committed entry is permanent: it never changes, a majority of the voters has it, and so does every later leader.

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::{LogId, Membership, Payload};
use quorate_protocol::NodeId;

use super::{Property, ServerView, View};

#[derive(Default)]
pub(super) struct CommittedEntries {
    /// By index: the term of each committed entry, and the first term in which a server was seen to know that.
    committed: BTreeMap<u64, (u64, u64)>,
    /// All memberships seen, by the entries that set them.
    memberships: BTreeMap<LogId, Membership>,
}

impl CommittedEntries {
    /// Notes what a server knows to be committed. Returns the last newly seen entry.
    fn note(&mut self, server: &ServerView) -> Result<Option<LogId>, String> {
        let mut news = None;
        // Before its first report, a server has term 0 in its status, but its real one is at least that of its entries.
        let term = server.status.progress.committed.map_or(0, |id| id.term).max(server.status.term);
        for id in server.newly_committed().map(|entry| entry.id) {
            let seen = *self.committed.entry(id.index).or_insert_with(|| {
                news = Some(id);
                (id.term, term)
            });
            if seen.0 != id.term {
                let index = id.index;
                let first = seen.0;
                return Err(format!("index {index} was committed in term {first} and again in term {}", id.term));
            }
        }
        Ok(news)
    }

    /// Checks that a majority has an entry that was just committed. Servers that are down may have it, and one on
    /// an old disk may have had it.
    fn check_majority(&self, id: LogId, view: &View<'_>) -> Result<(), String> {
        let lacking: BTreeSet<NodeId> = view
            .servers
            .iter()
            .filter(|server| !server.has(id) && !server.lacks_its_past)
            .map(ServerView::id)
            .collect();
        // The membership in force when it was committed is the last one before it, or a later one. Those that a new
        // leader has replaced don't count. An entry that went straight into a snapshot is only known from the servers
        // that have it.
        let is_committed = |of: &LogId| self.committed.get(&of.index).is_some_and(|(term, _)| *term == of.term);
        let before = self.memberships.iter().rfind(|(of, _)| of.index <= id.index && is_committed(of));
        let after = self.memberships.iter().filter(|(of, _)| of.index > id.index);
        let known = view.servers.iter().filter(|server| server.status.progress.committed >= Some(id));
        let logged = before.into_iter().chain(after).map(|(_, membership)| membership);
        // A leader that became the only voter may have crashed before anybody else had that membership.
        let ended = view.ended.iter().filter(|server| server.committed >= Some(id)).map(|server| &*server.membership);
        let mut memberships = logged.chain(known.map(|server| &*server.inside.membership)).chain(ended);
        let has_majority = |membership: &Membership| {
            let may_have = membership.members.keys().copied().filter(|id| !lacking.contains(id)).collect();
            membership.is_majority(&may_have)
        };
        if !memberships.any(has_majority) {
            return Err(format!("{id} is committed, but {lacking:?} don't have it"));
        }
        Ok(())
    }

    /// Checks that a leader has everything that was committed in earlier terms.
    fn check_leader(&self, leader: &ServerView) -> Result<(), String> {
        let id = leader.id();
        let term = leader.status.term;
        let earlier =
            |(index, (of, seen)): (&u64, &(u64, u64))| (*seen < term).then_some(LogId { term: *of, index: *index });
        let newest = self.committed.iter().rev().find_map(earlier);
        if leader.status.progress.last_log < newest {
            let last = leader.status.progress.last_log;
            return Err(format!("{id} leads term {term} with {last:?}, but {newest:?} is committed"));
        }
        for entry in &leader.inside.entries {
            if let Some((of, seen)) = self.committed.get(&entry.id.index)
                && *seen < term
                && *of != entry.id.term
            {
                return Err(format!("{id} leads term {term} with {}, but that index is committed in {of}", entry.id));
            }
        }
        Ok(())
    }
}

impl Property for CommittedEntries {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        for entry in view.servers.iter().flat_map(|server| &server.inside.entries) {
            if let Payload::Membership(membership) = &entry.payload {
                self.memberships.entry(entry.id).or_insert_with(|| membership.clone());
            }
        }
        for server in view.servers {
            if let Some(news) = self.note(server)? {
                self.check_majority(news, view)?;
            }
        }
        view.servers.iter().filter(|server| server.status.leads()).try_for_each(|leader| self.check_leader(leader))
    }
}
