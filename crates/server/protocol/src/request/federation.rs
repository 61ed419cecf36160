//! Requests about several datacenters. Only servers answer them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_gossip::KeyReport;
use quorate_state::{Federation, Feed, Grants, Index, NodeCoordinate, OwnedPrefix, PreparedQuery, Revocation};
use uuid::Uuid;

use super::table::requests;
use super::{Answered, Need, Reply};
use crate::execute::Execute;
use crate::federation::{Amendment, FederationReply, Heartbeat, LinkStatus, ReplicationStatus};
use crate::freshness::Consistency;
use crate::permissions::Holder;
use crate::pool::KeyRequest;
use crate::replication::{Delta, Pull};

requests! {
    /// A request about several datacenters. As in Consul, coordinates and the state of replication are public.
    #[derive(Clone, Debug, PartialEq)]
    pub enum FederationRequest {
        /// From a remote server, with the fingerprint of the last reply. The reply is `None` if that still holds.
        Heartbeat(fingerprint: u64) => {
            tag: 1,
            call: heartbeat -> Option<Heartbeat> = reply @ (Reply::Done | Reply::Federation(_)) => changed(reply)?,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// The federation, if there is one, and the links of the server that answers.
        Overview => {
            tag: 2,
            call: federation_overview -> (Option<Arc<Federation>>, Vec<LinkStatus>)
                = FederationReply::Overview(federation, links) in Federation => (federation, links),
            rules: Rules::new(Idempotent, Unlimited, Data, Server(Consistency::STALE), Need::OPERATOR_READ),
        }
        /// The state of this datacenter's copies, from its leader. What names entries is filtered.
        Replication => {
            tag: 3,
            call: replication -> Vec<ReplicationStatus> = FederationReply::Replication(copies) in Federation => copies,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::CheckedLater),
        }
        /// The WAN coordinates of all servers, by datacenter.
        Coordinates => {
            tag: 4,
            call: wan_coordinates -> BTreeMap<String, Vec<NodeCoordinate>>
                = FederationReply::Coordinates(all) in Federation => all,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// Lists or changes the gossip keys of a server's LAN pool, or of the WAN pool.
        Keys {
            /// Whether it is about the WAN pool.
            is_wan: bool,
            /// What to do.
            request: KeyRequest,
            /// How many other members relay each response.
            relay_factor: u8,
        } => {
            tag: 5,
            call: keys_at_server -> KeyReport = FederationReply::Keys(report) in Federation => report,
            rules: Rules::new(Idempotent, Unlimited, Data, Server(Consistency::STALE), request.need()),
        }
        /// Runs a prepared query of a different datacenter, without failing over.
        Execute(query: Box<PreparedQuery>, execute: Box<Execute>, consistency: Consistency) => {
            tag: 6,
            call: execute_remotely -> Answered = Reply::Answered(answered) => answered,
            rules: Rules::new(Idempotent, Unlimited, Data, Server(*consistency), Need::CheckedLater),
        }
        /// From a secondary: the rules that the caller's global token has in this datacenter. With them come its grants,
        /// the revocation that would end it, and the lineage of the primary's ACLs.
        Resolve(datacenter: String) => {
            tag: 7,
            call: resolve_for -> (Holder, Box<Grants>, Revocation, Option<Uuid>)
                = FederationReply::Resolve(holder, grants, revocation, lineage) in Federation
                => (holder, grants, revocation, lineage),
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// From a secondary: what has changed in a feed.
        Pull(pull: Pull) => {
            tag: 8,
            call: pull -> Delta = FederationReply::Pull(delta) in Federation => delta,
            rules: Rules::new(Idempotent, Unlimited, Data, Server(Consistency::Default), Need::Feed(pull)),
        }
        /// From a secondary: [`State::last_acl_deletion`](quorate_state::State::last_acl_deletion).
        LastDeletion => {
            tag: 9,
            call: last_deletion -> Index = FederationReply::LastDeletion(index) in Federation => index,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// From a secondary: tokens that an earlier primary has deleted.
        Revoke(tokens: Vec<Revocation>) => {
            tag: 10,
            call: revoke -> () = Reply::Done => (),
            rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::ACL_WRITE),
        }
        /// From a secondary whose replication token is refused: whether that was deleted.
        IsRevoked(token: Revocation) => {
            tag: 15,
            call: is_revoked -> bool = FederationReply::IsRevoked(is_revoked) in Federation => is_revoked,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// Changes the federation, in the primary.
        Amend(amendment: Amendment) => {
            tag: 11,
            call: amend -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Data, Leader, amendment.need()),
        }
        /// Makes this datacenter the primary, with the help of the current one.
        Promote => {
            tag: 12,
            call: promote -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndAcl),
        }
        /// Makes this datacenter the primary without asking.
        ForcePromote => {
            tag: 13,
            call: force_promote -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndAcl),
        }
        /// Lets replication overwrite what this datacenter has.
        Accept(feed: Feed) => {
            tag: 14,
            call: accept -> () = Reply::Done => (),
            rules: match feed {
                Feed::Keys(prefix) => Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndKeys(prefix)),
                Feed::Acls | Feed::Config => Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndAcl),
            },
        }
    }
}

impl Amendment {
    fn need(&self) -> Need<'_> {
        match self {
            Self::Remove(_) | Self::Readmit(_) => Need::OPERATOR_WRITE,
            Self::Replicate(OwnedPrefix { prefix, .. }) | Self::StopReplicating(prefix) => {
                Need::OperatorAndKeys(prefix)
            }
            Self::HandOver(_) | Self::Merge(_) => Need::OperatorAndAcl,
        }
    }
}

/// The outer `None` stands for a reply of the wrong kind.
fn changed(reply: Reply) -> Option<Option<Heartbeat>> {
    let Reply::Federation(reply) = reply else { return Some(None) };
    if let FederationReply::Heartbeat(heartbeat) = *reply { Some(Some(heartbeat)) } else { None }
}
