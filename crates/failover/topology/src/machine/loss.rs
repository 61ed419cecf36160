//! Says what a promotion loses, as far as that is known. Any such loss needs force, or a policy that allows it.

use super::Round;
use crate::protection::Watermark;
use crate::recovery::{Kind, Recovery};
use crate::{Gtids, Instance, InstanceKey, Picture, Policy, Position, Protection, RecoveryError};

impl Recovery {
    /// Whether it may lose this many transactions. `None` stands for any number.
    pub(super) fn may_lose(&self, count: Option<u64>, policy: &Policy) -> bool {
        self.kind == Kind::Forced || (!self.is_synchronous && count.is_some_and(|count| count <= policy.loss_max))
    }

    /// Gives up if a replica that was left out answers again, and has more than the candidate. The next try includes it.
    pub(super) fn check_latecomers(&self, candidate: &InstanceKey, round: &Round) -> Result<(), RecoveryError> {
        let Some(candidate) = round.seen(candidate).filter(|_| self.kind == Kind::Failover) else { return Ok(()) };
        let has_more = |key: &&InstanceKey| {
            let channel = round.picture.current(key).and(round.picture.channel(key, &self.failed));
            round.seen(key).is_none() && channel.is_some_and(|it| it.received.beyond(&candidate.executed) > 0)
        };
        match self.members.keys().find(has_more) {
            Some(key) => Err(format!("{key} answers again, and has received more than the candidate").into()),
            None => Ok(()),
        }
    }

    /// Refuses if a server of the cluster has more of the primary's transactions than the candidate, but no channel by which
    /// to be a member. Somebody may have begun to promote it by hand.
    pub(super) fn check_leavers(&self, candidate: &InstanceKey, round: &Round) -> Result<(), RecoveryError> {
        let picture = round.picture;
        let Some(candidate) = round.seen(candidate) else { return Ok(()) };
        let has_left = |key: &&InstanceKey| {
            **key != self.failed
                && picture.is_member(key)
                && !self.members.contains_key(key)
                && !picture.ancestors(key).contains(&&self.failed)
        };
        for key in picture.registry.servers_of(self.cluster).map(|(key, _)| key).filter(has_left) {
            let Some(instance) = picture.current(key) else { continue };
            let sent = picture.registry.written_on(&self.failed, &instance.received());
            let count = sent.in_domains_of(&candidate.executed).beyond(&candidate.executed);
            if count > 0 && !self.may_lose(Some(count), round.policy) {
                return Err(refusal(format!(
                    "{key} no longer replicates, and has {count} transactions that the candidate lacks. Promote it by hand"
                )));
            }
        }
        Ok(())
    }

    /// The transactions that clients may have been told of, as far as any server was seen with them.
    fn known_commits(&self, candidate: &Instance, picture: &Picture) -> Gtids {
        let counts = |key: &InstanceKey| !self.has_only_waiting_commits(key, candidate, picture);
        let old = picture.instance(&self.failed).filter(|_| counts(&self.failed)).map(Instance::passable);
        let received = self.members.iter().filter(|(key, _)| counts(key)).filter_map(|(_, it)| it.received.as_ref());
        let known = received.fold(old.unwrap_or_default(), Gtids::union);
        let known = picture.before_rewind(&self.failed).iter().fold(known, Gtids::union);
        match self.backlog(picture) {
            Some(Watermark::Gtids(backlog)) => known.union(backlog),
            _ => known,
        }
    }

    /// What the old primary has committed before its commits began to wait, if no replica was seen with all of that.
    fn backlog<'a>(&self, picture: &'a Picture) -> Option<&'a Watermark> {
        match &picture.registry.cluster(self.cluster)?.protection {
            Protection::Begun(backlog) => Some(backlog),
            _ => None,
        }
    }

    /// How far the old primary's binary log is known to have had such transactions, for a cluster without GTIDs.
    fn known_end(&self, candidate: &Instance, picture: &Picture) -> Option<Position> {
        if let Some(Watermark::Position(end)) = self.backlog(picture) {
            return Some(end.clone());
        }
        let old = picture.instance(&self.failed).filter(|_| !self.had_all_acknowledged && !candidate.has_gtids)?;
        Some(old.binlog.as_ref()?.position.clone())
    }

    /// Compares a candidate that has all it can get with all that the old primary and its replicas were seen to have.
    pub(super) fn account_for_loss(&mut self, key: &InstanceKey, round: &Round) -> Result<(), RecoveryError> {
        let Some(candidate) = round.seen(key) else { return Ok(()) };
        let sighting = round.picture.sightings.get(&self.failed);
        let old = sighting.and_then(|it| it.instance.as_deref());
        let known = self.known_commits(candidate, round.picture);
        let lacked = if candidate.has_gtids { known.beyond(&candidate.executed) } else { 0 };
        let reused = self.reused_gtids(candidate, round).unwrap_or(0);
        let count = lacked.max(reused);
        let position = &self.members[key].position;
        let loss = match self.known_end(candidate, round.picture) {
            _ if reused > 0 => Some(format!("{count} transactions")),
            _ if count > 0 => Some(format!("{count} transactions, up to {}", known.without(&candidate.executed))),
            Some(end) if *position < end => Some(format!("the binary log from {position} to {end}")),
            _ => None,
        };
        let receiver = round.picture.registry.server(self.members[key].donor.as_ref().unwrap_or(key));
        let lag_ms = sighting.filter(|_| loss.is_some()).and_then(|it| {
            let since = [it.history.first_beyond(&candidate.executed), receiver.and_then(|it| it.lagging_since_ms)];
            Some(it.seen_ms.saturating_sub(since.into_iter().flatten().min()?))
        });
        let lag_s = candidate.labels.lag_s.max(lag_ms.map(|ms| ms / 1_000)).unwrap_or(0);
        // Without GTIDs it may be any number.
        if let Some(loss) = loss.as_ref().filter(|_| !self.may_lose((count > 0).then_some(count), round.policy)) {
            return Err(refusal(format!("{key} lacks {loss}")));
        }
        let lag_max_s = round.policy.promotion_lag_max_s.filter(|_| self.kind != Kind::Forced);
        if let Some(limit_s) = lag_max_s.filter(|limit_s| lag_s >= *limit_s) {
            return Err(refusal(format!(
                "{key} lags by {lag_s} s, and FailMasterPromotionOnLagMinutes allows {limit_s} s"
            )));
        }
        let unseen = match sighting.filter(|_| old.is_some()) {
            Some(it) => format!("was last seen {:.1} s ago", round.now_ms.saturating_sub(it.seen_ms) as f64 / 1e3),
            None => "has not answered this leader".to_owned(),
        };
        self.lost_transactions = count.max(loss.is_some().into());
        let loss = loss.map_or("no transaction is known to be lost".to_owned(), |it| format!("lost: {it}"));
        self.say(round.now_ms, format!("{loss}; {} {unseen}", self.failed));
        Ok(())
    }

    /// How many transactions the candidate lacks that the old primary has committed since it came back with less.
    fn reused_gtids(&self, candidate: &Instance, round: &Round) -> Option<u64> {
        let Picture { registry, sightings, .. } = round.picture;
        registry.reused_gtids(&self.failed, &candidate.executed, sightings).or_else(|| {
            let first = self.comeback(sightings.get(&self.failed)?).filter(|it| self.is_rewound(it))?;
            Some(round.picture.instance(&self.failed)?.executed.beyond(&first.executed))
        })
    }

    /// Looks whether the old primary of a takeover has committed anything since the successor caught up with it.
    pub(super) fn compare_again(&mut self, round: &Round) {
        let successor = self.successor.as_ref().and_then(|key| round.picture.instance(key));
        let Some((old, successor)) = round.seen(&self.failed).zip(successor) else { return };
        let late = old.own_transactions().without(&successor.executed);
        let handed_over = self.successor.iter().filter_map(|key| self.members[key].received.as_ref()).next();
        let count = late.beyond(handed_over.unwrap_or(&successor.executed));
        if count > 0 && self.lost_transactions == 0 {
            self.lost_transactions = count;
            let failed = &self.failed;
            self.fault(format!("{failed} has committed {count} transactions after the switch, up to {late}"), round);
        }
    }

    /// Notes something that has gone wrong after the promotion.
    pub(super) fn fault(&mut self, fault: String, round: &Round) {
        self.say(round.now_ms, &fault);
        self.faults.push(fault);
    }
}

pub(super) fn refusal(reason: String) -> RecoveryError {
    format!("{reason}; force-master-failover accepts the loss").into()
}
