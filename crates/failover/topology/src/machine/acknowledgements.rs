//! Decides whether the commits that a semi-synchronous primary has acknowledged are all within reach.
//!
//! Each of them was in the relay log of some replica. That proves nothing if the replica is gone, or has restarted since:
//! a restart may discard the relay log.

use super::Round;
use super::loss::refusal;
use crate::recovery::{Kind, Recovery};
use crate::{InstanceKey, Loss, SemiSync};

/// Both vendors' default for how long a commit waits for a replica. An operator who raises it wants no commit lost.
pub(crate) const SEMI_SYNC_TIMEOUT_MS: u64 = 10_000;

impl Recovery {
    /// Refuses if as many replicas as a commit waits for may have lost it, or taken it with them. If they are merely cut
    /// off, the primary goes on committing.
    pub(super) fn check_acknowledgements(&mut self, candidate: &InstanceKey, round: &Round) -> Result<(), String> {
        let Some(sighting) = round.picture.sightings.get(&self.failed) else { return Ok(()) };
        let (seen_ms, sync, has_waited) = match (&self.last_seen, &sighting.instance, &sighting.superseded) {
            (Some((seen_ms, sync)), ..) => (*seen_ms, sync, sync.is_source_active),
            (None, Some(primary), _) => (sighting.seen_ms, &primary.semi_sync, primary.semi_sync.is_source_active),
            (None, None, Some(as_replica)) => (sighting.seen_ms, &as_replica.semi_sync, self.was_semi_sync),
            (None, None, None) => return Ok(()),
        };
        // The candidate is known to have all that was committed until then.
        let lacked_ms = round.seen(candidate).and_then(|it| sighting.history.first_beyond(&it.executed));
        let safe_until_ms = lacked_ms.map_or(seen_ms, |lacked_ms| lacked_ms.min(seen_ms));
        let vanished = self.vanished(seen_ms, round).map(|key| format!("{key}, which does not answer"));
        let restarted = self.restarted(safe_until_ms, sync, round).map(|key| format!("{key}, which has restarted"));
        let suspects: Vec<_> = vanished.chain(restarted).collect();
        if !has_waited || suspects.len() < sync.wait_count.max(1) as usize {
            return Ok(());
        }
        let risk = format!("acknowledged commits may have reached only {}", suspects.join(", or "));
        if self.kind != Kind::Forced && round.policy.loss_max == Loss::Nothing && sync.timeout_ms > SEMI_SYNC_TIMEOUT_MS
        {
            return Err(refusal(risk));
        }
        self.say(round.now_ms, risk);
        Ok(())
    }

    /// The replicas that may have acknowledged commits after `seen_ms`, and don't answer.
    fn vanished<'a>(&self, seen_ms: u64, round: &'a Round) -> impl Iterator<Item = &'a InstanceKey> {
        let picture = round.picture;
        picture.replicas(&self.failed).iter().filter(move |key| {
            let silent_since_ms = picture.registry.server(key).and_then(|server| server.silent_since_ms);
            let is_recent =
                |since_ms| since_ms >= seen_ms || picture.sightings.get(key).is_some_and(|it| it.seen_ms > since_ms);
            picture.current(key).is_none()
                && silent_since_ms.is_none_or(is_recent)
                && picture.instance(key).is_none_or(|it| it.semi_sync.is_replica_enabled)
        })
    }

    /// Those that may have acknowledged commits, and have started after `safe_until_ms`.
    fn restarted<'a>(
        &self,
        safe_until_ms: u64,
        sync: &SemiSync,
        round: &'a Round,
    ) -> impl Iterator<Item = &'a InstanceKey> {
        let picture = round.picture;
        let answering = picture.replicas(&self.failed).iter().filter(|key| picture.current(key).is_some());
        let (restarted, steady): (Vec<_>, Vec<_>) =
            answering.partition(|key| picture.sightings[*key].may_have_started_after(safe_until_ms));
        let acknowledges =
            move |key: &&InstanceKey| picture.current(key).is_some_and(|it| it.semi_sync.is_replica_enabled);
        // A restart may also have turned its acknowledgements off. Only the primary's count rules that out.
        let are_all_found = steady.into_iter().filter(acknowledges).count() >= sync.clients.max(1) as usize;
        restarted.into_iter().filter(move |key| acknowledges(key) || !are_all_found)
    }
}
