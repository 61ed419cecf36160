//! An isolated server does not keep raising its term. It would depose a healthy leader when it returns.

use std::collections::BTreeMap;

use quorate_protocol::{NodeId, Role};

use super::{Property, View};

/// How many times it may still run for leader: with support that was in flight, and to end a transfer that the
/// partition interrupted.
const ELECTIONS_MAX: u32 = 2;

#[derive(Default)]
pub(super) struct QuietMinority {
    /// For each server that is cut off: its term, and how many elections it has begun since.
    cut_off: BTreeMap<NodeId, (u64, u32)>,
}

impl Property for QuietMinority {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        let cut_off = || view.servers.iter().filter(|server| server.is_cut_off);
        self.cut_off.retain(|id, _| cut_off().any(|server| server.id() == *id));
        for server in cut_off() {
            let status = &server.status;
            let (term, elections) = self.cut_off.entry(server.id()).or_insert((status.term, 0));
            let needs_others = status.servers.iter().any(|other| other.voter && other.id != status.id);
            *elections += u32::from(needs_others && status.role == Role::Candidate && status.term > *term);
            *term = status.term;
            if *elections > ELECTIONS_MAX {
                return Err(format!("{} has begun {elections} elections although it reaches nobody", server.id()));
            }
        }
        Ok(())
    }
}
