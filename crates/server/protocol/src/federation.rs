//! Requests about several datacenters, and their replies. Only servers answer them.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use quorate_gossip::KeyReport;
use quorate_state::{Federation, Feed, Grants, Index, Key, NodeCoordinate, OwnedPrefix, PreparedQuery, Revocation};
use uuid::Uuid;

use crate::execute::Execute;
use crate::replication::{Delta, Pull};
use crate::request::{Answered, Need, Reply, requests};
use crate::{Consistency, Holder, KeyRequest};

requests! {
    /// A request about several datacenters. As in Consul, coordinates and the state of replication are public.
    #[derive(Clone, Debug, PartialEq)]
    pub enum FederationRequest {
        /// From a remote server, with the fingerprint of the last reply. The reply is `None` if that still holds.
        Heartbeat(fingerprint: u64) => {
            call: heartbeat -> Option<Heartbeat> = reply @ (Reply::Done | Reply::Federation(_)) => Heartbeat::of(reply)?,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// The federation, if there is one, and the links of the server that answers.
        Overview => {
            call: federation_overview -> (Option<Arc<Federation>>, Vec<LinkStatus>)
                = FederationReply::Overview(federation, links) in Federation => (federation, links),
            rules: Rules::new(Idempotent, Unlimited, Data, Server(Consistency::STALE), Need::OPERATOR_READ),
        }
        /// The state of this datacenter's copies, from its leader. What names entries is filtered.
        Replication => {
            call: replication -> Vec<ReplicationStatus> = FederationReply::Replication(copies) in Federation => copies,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::CheckedLater),
        }
        /// The WAN coordinates of all servers, by datacenter.
        Coordinates => {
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
            call: keys_at_server -> KeyReport = FederationReply::Keys(report) in Federation => report,
            rules: Rules::new(Idempotent, Unlimited, Data, Server(Consistency::STALE), request.need()),
        }
        /// Runs a prepared query of a different datacenter, without failing over.
        Execute(query: Box<PreparedQuery>, execute: Box<Execute>, consistency: Consistency) => {
            call: execute_remotely -> Answered = Reply::Answered(answered) => answered,
            rules: Rules::new(Idempotent, Unlimited, Data, Server(*consistency), Need::CheckedLater),
        }
        /// From a secondary: the rules that the caller's global token has in this datacenter. With them come its grants,
        /// the revocation that would end it, and the lineage of the primary's ACLs.
        Resolve(datacenter: String) => {
            call: resolve_for -> (Holder, Box<Grants>, Revocation, Option<Uuid>)
                = FederationReply::Resolve(holder, grants, revocation, lineage) in Federation
                => (holder, grants, revocation, lineage),
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// From a secondary: what has changed in a feed.
        Pull(pull: Pull) => {
            call: pull -> Delta = FederationReply::Pull(delta) in Federation => delta,
            rules: Rules::new(Idempotent, Unlimited, Data, Server(Consistency::Default), Need::Feed(pull)),
        }
        /// From a secondary: [`State::last_acl_deletion`](quorate_state::State::last_acl_deletion).
        LastDeletion => {
            call: last_deletion -> Index = FederationReply::LastDeletion(index) in Federation => index,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// From a secondary: tokens that an earlier primary has deleted.
        Revoke(tokens: Vec<Revocation>) => {
            call: revoke -> () = Reply::Done => (),
            rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::ACL_WRITE),
        }
        /// From a secondary whose replication token is refused: whether that was deleted.
        IsRevoked(token: Revocation) => {
            call: is_revoked -> bool = FederationReply::IsRevoked(is_revoked) in Federation => is_revoked,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// Changes the federation, in the primary.
        Amend(amendment: Amendment) => {
            call: amend -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Data, Leader, amendment.need()),
        }
        /// Makes this datacenter the primary, with the help of the current one.
        Promote => {
            call: promote -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndAcl),
        }
        /// Makes this datacenter the primary without asking.
        ForcePromote => {
            call: force_promote -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndAcl),
        }
        /// Lets replication overwrite what this datacenter has.
        Accept(feed: Feed) => {
            call: accept -> () = Reply::Done => (),
            rules: match feed {
                Feed::Keys(prefix) => Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndKeys(prefix)),
                Feed::Acls | Feed::Config => Rules::new(Write, Unlimited, Data, Leader, Need::OperatorAndAcl),
            },
        }
    }
}

/// A change to the federation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Amendment {
    /// Stop writing, so that this datacenter can take over.
    HandOver(String),
    /// Remove a datacenter for good.
    Remove(String),
    /// Allow its name again.
    Readmit(String),
    /// Replicate a prefix.
    Replicate(OwnedPrefix),
    /// Stop replicating it.
    StopReplicating(Key),
    /// Become part of the federation with this id.
    Merge(Uuid),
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

/// The reply to a [`FederationRequest`].
#[derive(Clone, Debug, PartialEq)]
pub enum FederationReply {
    /// What a server says about its datacenter.
    Heartbeat(Heartbeat),
    /// The federation, if there is one, and the datacenters by distance.
    Overview(Option<Arc<Federation>>, Vec<LinkStatus>),
    /// The copies.
    Replication(Vec<ReplicationStatus>),
    /// The coordinates, by datacenter.
    Coordinates(BTreeMap<String, Vec<NodeCoordinate>>),
    /// What the members said about their keys.
    Keys(KeyReport),
    /// The token's rules and grants, the revocation that would end it, and the lineage of the primary's ACLs.
    Resolve(Holder, Box<Grants>, Revocation, Option<Uuid>),
    /// Whether it is.
    IsRevoked(bool),
    /// The changes.
    Pull(Delta),
    /// The index.
    LastDeletion(Index),
}

/// What a server tells remote servers about its datacenter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    /// Whether it is in touch with a leader.
    pub has_leader: bool,
    /// Its `primary_datacenter`, if that is set.
    pub configured_primary: Option<String>,
    /// Its federation.
    pub federation: Option<Arc<Federation>>,
    /// Whether it has config entries. Secondaries don't ask for them before that.
    pub has_config: bool,
}

impl Heartbeat {
    fn of(reply: Reply) -> Option<Option<Self>> {
        let Reply::Federation(reply) = reply else { return Some(None) };
        if let FederationReply::Heartbeat(heartbeat) = *reply { Some(Some(heartbeat)) } else { None }
    }

    /// Differs between different heartbeats. Releases may compute it differently, which only costs bytes.
    pub fn fingerprint(&self) -> u64 {
        let version = self.federation.as_ref().map(|it| (it.id, it.epoch, &it.primary, it.revision));
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        hasher.hash_one((self.has_leader, &self.configured_primary, version)) ^ u64::from(self.has_config)
    }
}

/// How a server reaches a datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkStatus {
    /// The datacenter.
    pub datacenter: String,
    /// Whether it answers.
    pub state: LinkState,
    /// How many servers it has.
    pub servers: usize,
    /// The shortest recent round trip; `None` if it has never answered.
    pub round_trip: Option<Duration>,
}

/// Whether a datacenter answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// It is the server's own.
    Local,
    /// It answers.
    Up,
    /// Its servers are being tried.
    Connecting,
    /// It answers, but has no leader.
    NoLeader,
    /// None of its servers answers, for this reason.
    Down(String),
}

/// The state of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationStatus {
    /// What is copied.
    pub feed: Feed,
    /// From which datacenter.
    pub source: String,
    /// Whether a copy of the ACLs includes tokens.
    pub has_tokens: bool,
    /// The source's index that the copy has reached.
    pub index: Index,
    /// For how long, at most, it has been behind. Zero while it waits for the next change.
    pub lag: Duration,
    /// When it was last confirmed, in milliseconds since the Unix epoch.
    pub last_success_ms: Option<u64>,
    /// When it last failed, and why.
    pub last_error: Option<(u64, String)>,
    /// Whether it has not succeeded since.
    pub is_failing: bool,
    /// Some of what it would delete or overwrite, if it is waiting for consent.
    pub conflicts: Vec<String>,
}
