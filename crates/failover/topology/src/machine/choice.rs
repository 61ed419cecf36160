//! Chooses the candidate: by what it has received, then by its rule, then by its place.

use std::cmp::Reverse;

use super::Round;
use crate::policy::is_listed;
use crate::recovery::{Member, Recovery};
use crate::{Channel, Gtids, Instance, InstanceKey, PromotionRule, Reach};

/// A member that has just answered.
#[derive(Clone, Copy)]
pub(super) struct Replica<'a> {
    pub(super) key: &'a InstanceKey,
    pub(super) member: &'a Member,
    pub(super) instance: &'a Instance,
}

impl Replica<'_> {
    /// How many transactions it has received that `other` has not; `None` without GTIDs.
    pub(super) fn beyond(&self, other: &Self) -> Option<u64> {
        Some(self.member.received.as_ref()?.beyond(other.member.received.as_ref()?))
    }

    /// Whether it has received anything that `other` has not.
    pub(super) fn is_ahead_of(&self, other: &Self) -> bool {
        self.beyond(other).map_or(self.member.position > other.member.position, |count| count > 0)
    }

    /// Whether it has committed all that it has received.
    pub(super) fn is_drained(&self) -> bool {
        let is_whole = self.member.received.as_ref().is_none_or(|it| it.beyond(&self.instance.executed) == 0);
        // A relay log may end in half a transaction, which is never applied.
        let is_done = |it: &Channel| it.is_applier_idle || it.applied_position == it.received_position;
        is_whole && self.instance.channel_named(&self.member.channel).is_none_or(is_done)
    }

    /// Whether it holds transactions back on purpose.
    pub(super) fn is_delayed(&self) -> bool {
        self.instance.channel_named(&self.member.channel).is_some_and(|channel| channel.delay_s > 0)
    }

    /// Why what it commits is not exactly what the primary sent, or is not there in time.
    fn flaw(&self) -> Option<String> {
        let channel = self.instance.channel_named(&self.member.channel);
        let flaws = [
            (self.is_delayed(), "it is delayed"),
            (channel.is_some_and(|channel| channel.has_filters), "it has replication filters"),
            (self.instance.channels.len() > 1, "it has several sources"),
            (self.instance.binlog.is_none(), "it writes no binary log"),
            (!self.member.errant.is_empty(), "it has errant transactions"),
        ];
        let flaw = flaws.into_iter().find_map(|(applies, flaw)| applies.then(|| flaw.to_owned()));
        self.member.defect.clone().or(flaw)
    }

    /// Why `candidate` can't fetch from it what it lacks.
    pub(super) fn obstacle_to_lending(&self, candidate: &Self) -> Option<String> {
        let lacks_gtids = self.beyond(candidate).is_none().then_some("that needs GTIDs");
        self.flaw().or_else(|| lacks_gtids.or(candidate.instance.obstacle_to_following(self.instance)).map(Into::into))
    }
}

impl Recovery {
    /// The members that have answered in this round.
    pub(super) fn replicas<'a>(&'a self, round: &'a Round) -> Vec<Replica<'a>> {
        self.live().filter_map(|(key, member)| Some(Replica { key, member, instance: round.seen(key)? })).collect()
    }

    /// The best of these replicas that may be promoted, or why there is none.
    pub(super) fn choose<'a>(&self, replicas: &[Replica<'a>], round: &Round) -> Result<Replica<'a>, String> {
        let considered = || replicas.iter().filter(|it| self.designated.as_ref().is_none_or(|key| key == it.key));
        let rank = |it: &&Replica<'a>| {
            let others = || replicas.iter().filter(|other| other.key != it.key);
            let labels = &it.instance.labels;
            (
                // Changing one's mind would waste what it has fetched.
                it.member.donor.is_none(),
                // Its replicas and its clients are set up for this.
                !it.member.is_co_primary,
                others().filter(|other| other.is_ahead_of(it)).count(),
                others().filter(|other| other.instance.obstacle_to_following(it.instance).is_some()).count(),
                it.member.rule,
                labels.datacenter != self.place.datacenter,
                labels.region != self.place.region,
                labels.environment != self.place.environment,
                Reverse(it.instance.executed.beyond(&Gtids::default())),
            )
        };
        let best = considered().filter(|it| self.objection(it, replicas.len(), round).is_none()).min_by_key(rank);
        best.copied().ok_or_else(|| {
            let objection = |it: &Replica| Some(format!("{}: {}", it.key, self.objection(it, replicas.len(), round)?));
            match (considered().filter_map(objection).collect::<Vec<_>>(), &self.designated) {
                (objections, _) if !objections.is_empty() => {
                    format!("no replica may be promoted. {}", objections.join("; "))
                }
                (_, Some(key)) => format!("{key} does not answer, or does not replicate"),
                (_, None) => "no replica answers".to_owned(),
            }
        })
    }

    /// Why a replica may not be promoted, as one of `count`.
    fn objection(&self, replica: &Replica, count: usize, round: &Round) -> Option<String> {
        let labels = &replica.instance.labels;
        let is_too_far = match round.policy.reach {
            Reach::Datacenter => labels.datacenter != self.place.datacenter,
            Reach::Region => labels.region != self.place.region,
            Reach::Anywhere => false,
        };
        let objections = [
            (replica.member.was_tried, "it could not be made writable"),
            (replica.member.rule == PromotionRule::MustNot, "its rule is must_not"),
            (is_listed(&round.policy.never_promoted, replica.key), "the configuration rules it out"),
            (is_too_far, "it is too far from the old primary"),
            (count > 1 && !replica.instance.relays(), "it does not log what it replicates"),
        ];
        replica.flaw().or_else(|| objections.into_iter().find_map(|(applies, it)| applies.then(|| it.to_owned())))
    }
}
