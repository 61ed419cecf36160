//! Says what a graceful takeover would do, by running its deciding step on a copy of the record.

use super::Round;
use crate::recovery::{Fate, HookKind, Recovery};
use crate::{InstanceKey, Picture, Policy, RecoveryError};

impl Recovery {
    /// The successor of a takeover that has not begun, and its steps as sentences; or why it would fail. The sentences
    /// don't change as transactions arrive, so plans can be compared.
    pub fn plan_takeover(
        mut self,
        picture: &Picture,
        policy: &Policy,
        has_hooks: impl Fn(HookKind) -> bool,
    ) -> Result<(InstanceKey, Vec<String>), RecoveryError> {
        let results = Round::last_answers(self.members.keys().chain([&self.failed]), picture);
        let round = Round { results: &results, picture, policy, now_ms: picture.now_ms };
        self.prepare(&round)?;
        let old = &self.failed;
        let new = self.successor.as_ref().ok_or("no successor was chosen")?;
        let hooks = |kind: HookKind| has_hooks(kind).then(|| format!("Run the {} hooks", kind.name()));

        let mut steps = Vec::from_iter(hooks(HookKind::PreTakeover));
        let is_tried = self.needs_new_channel(picture);
        steps.extend(is_tried.then(|| format!("Check that {old} can log in to {new} as a replica")));
        steps.push(format!("Check that no batch is writing to {old}"));
        steps.extend(hooks(HookKind::PreFailover));
        steps.push(format!("Make {old} read-only and disconnect its clients; writes pause from here"));
        steps.push(format!("Wait up to {} s until {new} has all transactions of {old}", policy.takeover_lag_max_s));
        steps.push(format!("Make {new} writable, and publish it in the keys and in DNS"));
        steps.extend(
            self.feeds.iter().map(|feed| format!("Let {new} replicate from {}, instead of {old}", feed.source)),
        );
        let others = self.members.keys().filter(|key| *key != new).chain([old]);
        steps.extend(others.map(|key| self.planned_fate(key, new, &round)));
        steps.extend(
            [HookKind::PostPrimary, HookKind::PostFailover, HookKind::PostTakeover].into_iter().filter_map(hooks),
        );
        Ok((new.clone(), steps))
    }

    fn planned_fate(&self, key: &InstanceKey, successor: &InstanceKey, round: &Round) -> String {
        let is_stray = self.members.get(key).is_some_and(|member| member.fate == Fate::Stray);
        let obstacle = match round.seen(key).zip(round.seen(successor)).filter(|_| !is_stray) {
            None => Some("it does not answer, or does not replicate"),
            // A co-primary follows it already.
            Some(_) if *key == self.failed && round.picture.channel(key, successor).is_some() => None,
            Some((replica, source)) => replica.obstacle_to_following(source),
        };
        match obstacle {
            Some(obstacle) => format!("Leave {key} out: {obstacle}"),
            None if self.members.get(key).is_some_and(|member| member.is_paused) => {
                format!("Point {key} at {successor}, and leave its applier stopped")
            }
            None => format!("Point {key} at {successor}"),
        }
    }
}
