//! The record of a recovery: everything that the next leader needs to go on with it. [`machine`](crate::machine) has
//! the steps.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::{
    ChannelOptions, Events, Gtids, Instance, InstanceKey, Position, PromotionRule, Protection, RecordedVote, Resume,
    SemiSync, Sighting,
};

/// The most lines in the log of a recovery. Beyond that, those in the middle are dropped.
const LOG_LINES_MAX: usize = 100;
/// The longest line.
const LINE_BYTES_MAX: usize = 600;

/// Names a cluster for as long as it exists.
pub type ClusterId = u64;

/// A channel from outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Feed {
    pub(crate) channel: String,
    pub(crate) source: InstanceKey,
    pub(crate) options: ChannelOptions,
}

/// Where a server is. A text is empty if that is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locality {
    pub datacenter: String,
    pub region: String,
    /// Its physical environment.
    pub environment: String,
}

/// A failover, a takeover, or the moving of replicas whose source has died.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Unique, and larger for a later one.
    pub id: u64,
    /// What it does.
    pub kind: Kind,
    /// The cluster that it changes.
    pub cluster: ClusterId,
    /// That cluster's name when it began.
    pub cluster_name: InstanceKey,
    /// That cluster's alias when it began.
    pub alias: String,
    /// That cluster's domain when it began.
    pub domain: String,
    /// The server that is replaced.
    pub failed: InstanceKey,
    /// Where that is.
    pub place: Locality,
    /// The name of the finding.
    pub cause: String,
    /// The finding, for people.
    pub description: String,
    /// Who asked for it; `None` if it began by itself.
    pub requested_by: Option<String>,
    /// The only server that may be promoted.
    pub designated: Option<InstanceKey>,
    /// Whether it runs hooks. Those that fence run in any case.
    pub runs_hooks: bool,
    /// Whether it is the first in a while about this failure, and so runs the hooks for detection.
    pub is_detection: bool,
    /// The term of the leader that carries it out.
    pub epoch: u64,
    /// The name of that leader.
    pub owner: String,
    /// The replicas of the failed server. In a takeover, at its end, also the old primary.
    pub members: BTreeMap<InstanceKey, Member>,
    /// The new source, once it is chosen.
    pub successor: Option<InstanceKey>,
    /// The end of the successor's binary log before it took writes.
    pub successor_position: Option<Position>,
    /// Whether the successor has become the primary.
    pub is_promoted: bool,
    /// The servers that must be read-only from now on.
    pub fenced: Vec<InstanceKey>,
    /// Why it has failed, or is being rolled back.
    pub failure: Option<String>,
    /// How many transactions the successor is known to lack. Without GTIDs, 1 stands for any number.
    #[serde(default)]
    pub lost_transactions: u64,
    /// What has gone wrong after the promotion, when there was no way back.
    #[serde(default)]
    pub faults: Vec<String>,
    /// What each observer said about the failed server when it began.
    #[serde(default)]
    pub votes: Vec<RecordedVote>,
    /// What has happened, and when.
    pub log: Vec<(u64, String)>,
    /// When it began.
    pub started_ms: u64,
    /// When it ended.
    pub ended_ms: Option<u64>,
    /// Once it has one, it blocks no other recovery.
    pub acknowledgement: Option<Acknowledgement>,
    pub(crate) step: Step,
    /// Since when the step has made no progress.
    pub(crate) waiting_since_ms: u64,
    /// Whether the old primary's commits waited for replicas.
    pub(crate) was_semi_sync: bool,
    /// Whether this recovery may have made the old primary read-only, and must undo that if it fails.
    pub(crate) has_stopped_writes: bool,
    /// Whether the old primary was found to answer, but to commit nothing.
    pub(crate) is_of_stall: bool,
    /// What it had committed then.
    #[serde(default)]
    pub(crate) stalled_at: Option<Gtids>,
    /// What the old primary had when a takeover began.
    #[serde(default)]
    pub(crate) first_executed: Option<Gtids>,
    /// The old primary's scheduled events.
    #[serde(default)]
    pub(crate) events: Events,
    /// Its channels from outside the cluster that go to the successor.
    #[serde(default)]
    pub(crate) feeds: Vec<Feed>,
    /// When it was last seen before the recovery, and how its commits waited then. It may come back with other settings.
    #[serde(default)]
    pub(crate) last_seen: Option<(u64, SemiSync)>,
    /// Whether the successor's commits are to wait for a replica.
    #[serde(default)]
    pub(crate) is_synchronous: bool,
    /// That of the cluster from the promotion on.
    #[serde(default)]
    pub(crate) protection: Protection,
    /// Whether the successor was proven to have every commit that the old primary had acknowledged.
    #[serde(default)]
    pub(crate) had_all_acknowledged: bool,
    /// Whether the successor's commits wait even if no replica can acknowledge.
    #[serde(default)]
    pub(crate) requires_semi_sync: bool,
    /// When the successor became the primary.
    #[serde(default)]
    pub(crate) promoted_ms: Option<u64>,
    /// What it had then; kept while the old primary is out, to count what that one has lost.
    #[serde(default)]
    pub(crate) promoted_with: Option<Gtids>,
}

/// What a recovery does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// It only runs the hooks for detection, since the failure may not be recovered.
    Detection,
    /// It replaces a primary that has failed.
    Failover,
    /// It replaces a primary whatever its state, and accepts the loss of what can't be saved.
    Forced,
    /// It replaces a working primary, and loses nothing.
    Takeover,
    /// It gives the replicas of a failed replica a different source.
    Rehome,
}

/// Somebody has seen a recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    pub who: String,
    /// What they said.
    pub comment: String,
    /// When.
    pub at_ms: u64,
}

/// A replica of the failed server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Its channel from the failed server.
    pub channel: String,
    /// What becomes of it.
    pub fate: Fate,
    pub(crate) rule: PromotionRule,
    pub(crate) is_co_primary: bool,
    /// Whether its source is another member. Its positions are in a different binary log then.
    pub(crate) is_indirect: bool,
    /// Whether its receiver ran at the start.
    pub(crate) was_receiving: bool,
    /// Whether both threads worked at the start.
    pub(crate) was_replicating: bool,
    /// Whether somebody has stopped it, and it stays so: it is pointed at the successor, but applies nothing.
    pub(crate) is_paused: bool,
    /// Whether it is the primary of a different cluster. It is moved like any replica, and nothing else is done to it.
    pub(crate) is_foreign: bool,
    pub(crate) errant: Gtids,
    /// All that it was ever seen to have received; `None` unless GTIDs tell that.
    pub(crate) received: Option<Gtids>,
    /// How far it was ever seen to have received the failed server's binary log.
    pub(crate) position: Position,
    /// A number that changes when it applies something.
    pub(crate) progress: u64,
    /// Why it can neither be promoted nor pass on what it has.
    pub(crate) defect: Option<String>,
    /// The member from which it fetches what it lacks.
    pub(crate) donor: Option<InstanceKey>,
    /// Whether its promotion has failed. It can still pass on what it has.
    pub(crate) was_tried: bool,
    /// Whether it may have been told to take writes. If it is frozen, it does so when it continues.
    pub(crate) may_be_writable: bool,
    /// Whether its filters, if it has any, are the primary's own.
    pub(crate) shares_filters: bool,
    /// Whether it was started with its new source.
    pub(crate) is_started: bool,
}

/// What becomes of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    /// That is open.
    #[default]
    Undecided,
    /// It is the successor.
    Promoted,
    /// It is to follow the successor.
    Moves(Resume),
    /// It was seen to replicate from the successor.
    Moved,
    /// It did not answer, or could not be moved. It may rejoin later.
    Stray,
    /// It can't follow the successor.
    Lost,
}

/// When hooks run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum HookKind {
    /// A failure is confirmed. A hook that fails prevents the recovery, like those of the next three kinds.
    Detection,
    /// Before a graceful takeover.
    PreTakeover,
    /// Before anything is changed.
    PreFailover,
    /// Before a successor takes writes, to cut off a primary that may still be running. Not in a graceful takeover.
    Fence,
    /// After a promotion.
    PostPrimary,
    /// After the replicas of a failed replica were moved.
    PostIntermediate,
    /// After any recovery that has succeeded.
    PostFailover,
    /// After one that has failed.
    PostFailure,
    /// After a graceful takeover.
    PostTakeover,
    /// After a replica has changed places with its source. That is no recovery.
    PostTakePrimary,
    /// Replaces a server's data by a donor's. That is no recovery either.
    Rebuild,
}

impl HookKind {
    /// The name in the configuration and in logs.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// What a recovery does next. [`machine`](crate::machine) draws their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Runs the hook of this kind with this number.
    Hook(HookKind, usize),
    /// Chooses the successor for a takeover, and waits until it is close.
    Prepare,
    /// Makes sure that no batch runs, and that the new channels will be able to log in.
    Verify,
    /// Makes a primary that still works read-only.
    StopWrites,
    /// Waits until the successor of a takeover has everything.
    CatchUp,
    /// Starts the appliers that are not paused, and stops all receivers.
    Survey,
    /// Waits until the best candidate has everything, and deals with what blocks these members.
    Drain(Vec<InstanceKey>),
    /// Points a candidate at a member that has received more.
    Borrow {
        candidate: InstanceKey,
        donor: InstanceKey,
    },
    /// Makes those fenced servers read-only that answer.
    Fence,
    /// Waits until none of them has a lease.
    RevokeLeases,
    /// Makes the successor writable.
    Promote,
    /// Points the members at it.
    Repoint,
    /// Starts those that were pointed at a position, and waits until all replicate. Pointing those again after they have
    /// started would repeat transactions.
    Restart,
    /// Puts replication back as it was, and fences the candidates that may have become writable.
    RollBack,
    /// Makes the old primary writable again.
    Reopen,
    Done,
}

impl Recovery {
    /// The failed server's first answer after its failure. That probe may have begun before this recovery.
    pub(crate) fn comeback<'a>(&self, sighting: &'a Sighting) -> Option<&'a Instance> {
        let since_ms = self.last_seen.as_ref().map_or(self.started_ms, |(seen_ms, _)| *seen_ms);
        sighting.comeback.as_ref().filter(|(at_ms, _)| *at_ms > since_ms).map(|(_, instance)| &**instance)
    }

    /// How it has ended, for people.
    pub fn outcome(&self) -> String {
        match (&self.failure, &self.successor) {
            (Some(reason), _) => format!("{} has failed: {reason}", self.cause),
            (None, Some(successor)) => {
                let lost = (self.lost_transactions > 0)
                    .then(|| format!("at least {} transactions are lost", self.lost_transactions));
                let remarks: String = lost.iter().chain(&self.faults).map(|remark| format!("; {remark}")).collect();
                format!("{successor} has taken the place of {}{remarks}", self.failed)
            }
            (None, None) => format!("{} was announced", self.cause),
        }
    }

    /// Whether it has ended with a new source for the replicas.
    pub fn is_successful(&self) -> bool {
        self.ended_ms.is_some() && self.failure.is_none() && self.successor.is_some()
    }

    /// Whether its cluster's primary takes no more writes, and its successor is not yet published.
    pub fn is_switching(&self) -> bool {
        let is_past_hooks = match self.step {
            Step::StopWrites | Step::CatchUp | Step::Survey | Step::Drain(_) | Step::Borrow { .. } => true,
            Step::Fence | Step::Hook(HookKind::Fence, _) | Step::RevokeLeases | Step::Promote => true,
            Step::Hook(..) | Step::Prepare | Step::Verify | Step::Repoint | Step::Restart => false,
            Step::RollBack | Step::Reopen | Step::Done => false,
        };
        is_past_hooks && self.kind != Kind::Rehome && !self.is_promoted
    }

    /// Whether it relies on its cluster's [`Protection`] staying as it is, or changes how commits wait.
    pub(crate) fn holds_protection(&self) -> bool {
        match self.step {
            _ if self.kind == Kind::Rehome => false,
            Step::Hook(kind, _) => kind <= HookKind::Fence && self.kind != Kind::Takeover,
            Step::Prepare | Step::Verify | Step::Done => false,
            // A replica that can't be moved must not hold up the successor's commits.
            Step::Repoint | Step::Restart if self.is_promoted => self.protection == Protection::Ending,
            _ => true,
        }
    }

    /// A name that no recovery of any other installation is likely to have.
    pub fn uid(&self) -> String {
        format!("{}:{}", self.started_ms, self.id)
    }

    /// Whether the failed server and another one replicated from each other.
    pub fn is_of_co_primary(&self) -> bool {
        self.cause.starts_with("DeadCoMaster") || self.members.values().any(|member| member.is_co_primary)
    }

    /// Whether the failed server lacks transactions that it had sent to the members, as after a power cut.
    pub(crate) fn is_rewound(&self, failed: &Instance) -> bool {
        self.has_sent_more_than(&failed.executed, failed)
    }

    /// Whether the members have transactions of the failed server beyond those that it has kept.
    pub(crate) fn has_sent_more_than(&self, kept: &Gtids, failed: &Instance) -> bool {
        let mut received = self.members.values().filter_map(|member| member.received.as_ref());
        // A primary that answered all along may just have sent more since.
        let was_dead = self.kind == Kind::Failover && !self.is_of_stall;
        was_dead && received.any(|it| it.written_on(&failed.uuid, failed.server_id).beyond(kept) > 0)
    }

    /// The members that were left behind.
    pub fn lost(&self) -> impl Iterator<Item = &InstanceKey> {
        self.members.iter().filter(|(_, member)| matches!(member.fate, Fate::Stray | Fate::Lost)).map(|(key, _)| key)
    }

    /// Adds a line to its log, unless that is among the last few already.
    pub(crate) fn say(&mut self, now_ms: u64, line: impl AsRef<str>) {
        const RECENT: usize = 8;
        let line = line.as_ref().trim_end().replace(char::is_control, " ");
        let line = &line[..line.floor_char_boundary(LINE_BYTES_MAX)];
        if self.log.iter().rev().take(RECENT).all(|(_, said)| said != line) {
            if self.log.len() >= LOG_LINES_MAX {
                self.log.remove(LOG_LINES_MAX / 2);
            }
            self.log.push((now_ms, line.to_owned()));
        }
    }

    /// Makes a leader its owner.
    pub fn take_over(&mut self, epoch: u64, owner: &str, now_ms: u64) {
        if self.epoch != 0 && self.epoch != epoch {
            self.say(now_ms, format!("{owner} resumes what {} began", self.owner));
        }
        // The election is not the fault of any candidate.
        (self.epoch, self.owner, self.waiting_since_ms) = (epoch, owner.to_owned(), now_ms);
    }

    /// Corrects what a probe has shown in the middle of a reconnect, when the receiver is stopped for a moment. That
    /// member would count as stopped on purpose, and a failed recovery would leave it so.
    pub fn note_reconnects(&mut self, is_reconnecting: impl Fn(&InstanceKey) -> bool) {
        for (key, member) in &mut self.members {
            member.was_receiving |= is_reconnecting(key);
        }
    }

    /// Ends it without another action.
    pub(crate) fn abandon(&mut self, reason: &str, now_ms: u64) {
        self.say(now_ms, format!("abandoned: {reason}"));
        (self.failure, self.step, self.ended_ms) = (Some(reason.to_owned()), Step::Done, Some(now_ms));
    }
}
