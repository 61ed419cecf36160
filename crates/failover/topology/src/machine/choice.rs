//! Chooses the candidate: by what it has or can fetch, then by its rule, then by its place.

use std::cmp::Reverse;

use super::Round;
use crate::fitness::Evidence;
use crate::policy::is_listed;
use crate::recovery::{Kind, Member, Recovery};
use crate::{
    Channel, Doubt, Duty, Gtids, Instance, InstanceKey, Picture, Policy, PromotionRule, Reach, RecoveryError, Thread,
    members,
};

/// Why a replica can't follow a source that no longer has all that it lacks.
pub(super) const PURGED: &str = "the source has purged binary logs that it needs";

/// A member that has just answered.
#[derive(Clone, Copy)]
pub(super) struct Replica<'a> {
    pub(super) key: &'a InstanceKey,
    pub(super) member: &'a Member,
    pub(super) instance: &'a Instance,
    pub(super) picture: &'a Picture,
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
        let is_done = |it: &Channel| it.is_applier_idle || it.has_applied_by_position();
        is_whole && self.instance.channel_named(&self.member.channel).is_none_or(is_done)
    }

    /// Whether it holds transactions back on purpose.
    pub(super) fn holds_back(&self) -> bool {
        let is_delayed = self.instance.channel_named(&self.member.channel).is_some_and(|it| it.delay_s > 0);
        is_delayed || self.member.is_paused
    }

    /// Why it is not fit for a duty.
    pub(super) fn doubt(&self, duty: Duty) -> Option<Doubt> {
        let Self { key, member, instance, picture } = self;
        let has_filters = instance.channel_named(&member.channel).is_some_and(|channel| channel.has_filters);
        let is_filtered = Some(has_filters && !member.shares_filters);
        let is_errant = Some(!member.errant.is_empty());
        picture.doubt_by(&Evidence { key, instance, is_filtered, is_errant }, duty)
    }

    /// Why it is unfit for a duty: a doubt, or what this recovery has against it.
    fn handicap(&self, duty: Duty) -> Option<String> {
        let paused = self.member.is_paused.then(|| "its replication was stopped by hand".to_owned());
        self.member.defect.clone().or_else(|| self.doubt(duty).map(|doubt| doubt.to_string())).or(paused)
    }

    /// Why it can't replicate from `source`, even after it has applied its relay log.
    fn obstacle_to_following(&self, source: &Self) -> Option<&'static str> {
        let lacks = |own: &Gtids| source.instance.purged.beyond(own) > 0;
        let needs_purged =
            self.instance.needs_purged_logs_of(source.instance) && self.member.received.iter().all(lacks);
        self.instance.obstacle_to_following(source.instance).or(needs_purged.then_some(PURGED))
    }

    /// Why `candidate` can't fetch from it what it lacks.
    pub(super) fn obstacle_to_lending(&self, candidate: &Self) -> Option<String> {
        let lacks_gtids = self.beyond(candidate).is_none().then_some("that needs GTIDs");
        let obstacle = lacks_gtids.or(candidate.obstacle_to_following(self));
        self.handicap(Duty::Lend).or(obstacle.map(Into::into))
    }
}

fn first<const COUNT: usize>(reasons: [(bool, &str); COUNT]) -> Option<String> {
    reasons.into_iter().find_map(|(applies, reason)| applies.then(|| reason.to_owned()))
}

impl Recovery {
    /// The members that have answered in this round.
    pub(super) fn replicas<'a>(&'a self, round: &'a Round) -> Vec<Replica<'a>> {
        let replica = |(key, member)| Some(Replica { key, member, instance: round.seen(key)?, picture: round.picture });
        self.live().filter_map(replica).collect()
    }

    /// Decides which stopped appliers are started after all: those without which there would be a loss, or no candidate. A
    /// delayed replica never is, nor one in maintenance.
    pub(super) fn resume_where_needed(&mut self, picture: &Picture, policy: &Policy) {
        let results = Round::last_answers(self.members.keys(), picture);
        let round = Round { results: &results, picture, policy, now_ms: picture.now_ms };
        let replicas = self.replicas(&round);
        let lenders: Vec<_> = replicas.iter().filter(|it| it.handicap(Duty::Lend).is_none()).collect();
        let is_needed = |it: &&Replica| {
            // One with both threads stopped may be in the middle of a reload.
            let is_sound = it.member.was_receiving || self.kind == Kind::Forced;
            let is_wanted = self.designated.as_ref().is_none_or(|key| key == it.key);
            let has_most = !lenders.is_empty() && lenders.iter().all(|other| it.is_ahead_of(other));
            has_most || (is_sound && is_wanted && self.choose(&replicas, &round).is_err())
        };
        let paused = replicas.iter().filter(|it| it.member.is_paused && it.doubt(self.duty()).is_none());
        for key in paused.filter(is_needed).map(|it| it.key.clone()).collect::<Vec<_>>() {
            self.member(&key).is_paused = false;
        }
    }

    /// What its candidate must be fit for.
    fn duty(&self) -> Duty {
        if self.kind == Kind::Forced { Duty::LeadByForce } else { Duty::Lead }
    }

    /// The replica that it would promote if all got everything from the primary, or why there is none.
    pub(crate) fn rehearse(mut self, picture: &Picture, policy: &Policy) -> Result<InstanceKey, RecoveryError> {
        loop {
            for (key, member) in &mut self.members {
                (member.received, member.position) = Default::default();
                let channel = picture.instance(key).and_then(|it| it.channel_named(&member.channel));
                if let Some(error) =
                    channel.filter(|it| it.applier == Thread::Stopped).and_then(|it| it.applier_error.as_ref())
                {
                    member.defect = Some(format!("its applier has stopped: {}", error.text));
                }
            }
            self.resume_where_needed(picture, policy);
            let results = Round::last_answers(self.members.keys(), picture);
            let round = Round { results: &results, picture, policy, now_ms: picture.now_ms };
            let chosen = self.choose(&self.replicas(&round), &round).map(|it| it.key.clone());
            let is_cut_off = |key| picture.registry.server(key).is_some_and(|it| it.lagging_since_ms.is_some());
            if let Some(key) = chosen.as_ref().ok().filter(|_| self.live().all(|(key, _)| is_cut_off(key))) {
                self.account_for_loss(key, &round)?;
            }
            if chosen.is_ok() || !members::add_descendants(&mut self.members, &self.failed, picture) {
                return chosen;
            }
        }
    }

    /// The best of these replicas that may be promoted, or why there is none.
    pub(super) fn choose<'a>(&self, replicas: &[Replica<'a>], round: &Round) -> Result<Replica<'a>, RecoveryError> {
        let considered = || replicas.iter().filter(|it| self.designated.as_ref().is_none_or(|key| key == it.key));
        // A favourite that is far behind must not keep the cluster waiting for ever.
        let has_time = round.now_ms < self.started_ms.saturating_add(round.policy.drain_patience_ms);
        let old_primary = round.seen(&self.failed);
        let rank = |it: &&Replica<'a>| {
            let others = || replicas.iter().filter(|other| other.key != it.key);
            let ahead = || others().filter(|other| other.is_ahead_of(it));
            let left_behind = others().filter(|other| other.obstacle_to_following(it).is_some()).count();
            let labels = &it.instance.labels;
            (
                it.doubt(Duty::Lead).is_some(),
                // Changing one's mind would waste what it has fetched.
                has_time && it.member.donor.is_none(),
                // Its replicas and its clients are set up for this.
                !it.member.is_co_primary,
                ahead().filter(|other| !has_time || other.obstacle_to_lending(it).is_some()).count(),
                self.is_synchronous && !it.instance.semi_sync.is_available,
                left_behind + old_primary.iter().filter(|old| old.obstacle_to_following(it.instance).is_some()).count(),
                it.member.rule,
                ahead().count(),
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
                    format!("no replica may be promoted. {}", objections.join("; ")).into()
                }
                (_, Some(key)) => format!("{key} does not answer, or does not replicate").into(),
                (_, None) => "no replica answers".into(),
            }
        })
    }

    /// Why a replica may not be promoted, as one of `count`.
    fn objection(&self, replica: &Replica, count: usize, round: &Round) -> Option<String> {
        let labels = &replica.instance.labels;
        // With the names of orchestrator's settings, which scripts look for.
        let (is_too_far, too_far) = match round.policy.reach {
            Reach::Datacenter => (
                labels.datacenter != self.place.datacenter,
                "it is in a different datacenter (reach; PreventCrossDataCenterMasterFailover)",
            ),
            Reach::Region => (
                labels.region != self.place.region,
                "it is in a different region (reach; PreventCrossRegionMasterFailover)",
            ),
            Reach::Anywhere => (false, ""),
        };
        // A successor that somebody has named is their choice.
        let needs_co_primary =
            round.policy.promotes_only_co_primary && self.designated.is_none() && self.is_of_co_primary();
        let objections = [
            (replica.member.was_tried, "it could not be made writable"),
            (replica.member.rule == PromotionRule::MustNot, "its rule is must_not"),
            (is_listed(&round.policy.never_promoted, replica.key), "the configuration rules it out"),
            (is_too_far, too_far),
            (
                needs_co_primary && !replica.member.is_co_primary,
                "it is not the co-primary (CoMasterRecoveryMustPromoteOtherCoMaster)",
            ),
            (
                self.requires_semi_sync && !replica.instance.semi_sync.is_available,
                "it has no semi-synchronous replication",
            ),
            (
                count > 1 && !replica.instance.relays() && self.kind != Kind::Forced,
                "it does not log what it replicates",
            ),
        ];
        replica.handicap(self.duty()).or_else(|| first(objections))
    }
}
