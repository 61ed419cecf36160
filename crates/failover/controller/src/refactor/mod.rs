//! Changes to a topology that an operator asks for.
//!
//! [`method`] decides, and is pure. [`moves`] gives replicas a new source, [`single`] changes one server in its place,
//! and [`work`] has the steps that both are made of. [`planned`] shows a move before and while it is made.
//!
//! Unlike a recovery, a refactoring is not replicated. If the leader dies halfway, threads may stay stopped; each
//! replica is then below either its old or its new source, at the right place.
//!
//! **Invariants**
//! - Decisions rest on probes that were made for them.
//! - No relay log is discarded unless it is applied, or a source has all of it.
//! - Threads that were stopped on the way are started again, also after a failure.

mod method;
mod moves;
mod planned;
mod request;
mod siblings;
mod single;
#[cfg(test)]
mod tests;
mod work;

use std::sync::Arc;

use quorate_topology::{Action, Instance, InstanceKey, Picture};

pub use self::planned::may_move;
pub use self::request::{Refactored, Refactoring};
use self::work::{Access, Work, refused};
use crate::{Controller, Error, Reservation};

impl Controller {
    /// Carries out a refactoring, and notes its outcome in the audit.
    pub async fn refactor(&self, who: &str, refactoring: Refactoring) -> Result<Refactored, Error> {
        let picture = self.picture();
        let key = picture.registry.canonical(refactoring.key());
        let cluster = |key: &InstanceKey| {
            let cluster = picture.registry.cluster_of(key).map(|cluster| cluster.id);
            cluster.ok_or_else(|| refused(format!("{key} is not known; discover it first")))
        };
        let own = cluster(key)?;
        match refactoring {
            Refactoring::SetWritable(_) => picture.check_may_write(key, self.policy())?,
            Refactoring::SetSemiSyncSource(_, false) if picture.is_primary(key) => {
                picture.check_may_stop_waiting(key)?
            }
            Refactoring::SetSemiSyncReplica(_, false) if picture.may_acknowledge(key) => {
                picture.check_may_stop_waiting(key)?
            }
            _ => {}
        }
        let other = refactoring.destination().map(cluster).transpose()?;
        // Killing a statement may be just what a recovery is waiting for, and locating changes nothing.
        let needs_reservation = !matches!(refactoring, Refactoring::Kill(..) | Refactoring::LocateErrant(_));
        let reservation = needs_reservation.then(|| self.reserve(own)).transpose()?;
        let reserved = Reserved { controller: self, reservation, move_id: None };
        let other = other.filter(|other| *other != own).map(|other| self.reserve(other)).transpose()?;
        let result = Work::new(&reserved).perform(&refactoring).await;
        drop((reserved, other));
        if matches!(refactoring, Refactoring::SetWritable(_)) && result.is_ok() {
            // That accepts a primary's lost transactions, but only while its maintenance lasts.
            if let Err(error) = self.follow().await {
                tracing::warn!(%error, server = %key, "could not record that the server is writable");
            }
        }

        if !matches!(refactoring, Refactoring::LocateErrant(_)) {
            self.note_refactoring(who, key, &refactoring, &result).await;
        }
        if let (Refactoring::TakeSource(_), Ok(Refactored { servers, .. })) = (&refactoring, &result)
            && let [new, old] = &servers[..]
        {
            self.announce_take_primary(old, new).await;
        }
        result
    }

    async fn note_refactoring(
        &self,
        who: &str,
        key: &InstanceKey,
        refactoring: &Refactoring,
        result: &Result<Refactored, Error>,
    ) {
        let message = result.as_ref().map_or_else(|error| format!("failed: {error}"), Refactored::to_string);
        let operation = refactoring.name();
        tracing::info!(who, operation, server = %key, outcome = message, "refactoring ended");
        // The servers have changed in any case, and the caller must learn how.
        if let Err(error) = self.audit(who, operation, key, message).await {
            tracing::warn!(%error, "a refactoring is missing from the audit");
        }
    }
}

/// The servers of a reserved cluster.
struct Reserved<'a> {
    controller: &'a Controller,
    reservation: Option<Reservation>,
    /// The planned move whose progress shows the actions.
    move_id: Option<&'a str>,
}

impl Access for Reserved<'_> {
    fn picture(&self) -> Arc<Picture> {
        self.controller.picture()
    }

    async fn probe(&self, key: &InstanceKey) -> Result<Arc<Instance>, Error> {
        self.controller.probe(key).await
    }

    async fn act(&self, key: &InstanceKey, action: &Action) -> Result<Vec<String>, Error> {
        let notes = match &self.reservation {
            Some(reservation) => reservation.act(key, action).await?,
            None => self.controller.act(key, action).await?,
        };
        if let Some(id) = self.move_id {
            self.controller.note_step(id, key, action, &notes);
        }
        Ok(notes)
    }

    async fn start_later(&self, key: &InstanceKey, channel: &str) -> Result<(), Error> {
        self.controller.change(|registry, _| registry.start_later(key, channel)).await
    }

    async fn note_hidden_differences(&self, key: &InstanceKey) -> Result<(), Error> {
        self.controller.change_with_state(|registry, _, _| registry.note_hidden_differences(key)).await
    }
}

impl<A: Access> Work<'_, A> {
    async fn perform(self, refactoring: &Refactoring) -> Result<Refactored, Error> {
        let key = &self.canonical(refactoring.key());
        let result = self.dispatch(key, refactoring).await;
        // The caller shows the server as it is now. One whose replicas were moved may be dead.
        if self.picture().current(key).is_some() {
            drop(self.probe(key).await);
        }
        result.map(|refactored| Refactored { lines: self.into_lines(), ..refactored })
    }

    async fn dispatch(&self, key: &InstanceKey, refactoring: &Refactoring) -> Result<Refactored, Error> {
        use Refactoring as R;
        use method::Means::{Any, Gtids, Sibling};
        let below = &self.canonical(refactoring.destination().unwrap_or(key));
        let done = match refactoring {
            R::RelocateReplicas(.., pattern) | R::RepointReplicas(_, pattern) => {
                return self.move_all(self.replicas(key, pattern.as_ref()), below, Any).await;
            }
            R::MoveReplicasByGtid(.., pattern) => {
                return self.move_all(self.replicas(key, pattern.as_ref()), below, Gtids).await;
            }
            R::MoveUpReplicas(_, pattern) => {
                return self.move_all(self.replicas(key, pattern.as_ref()), &self.last_source(key)?, Any).await;
            }
            R::Regroup(_) => return self.regroup(key, Any).await,
            R::RegroupByGtid(_) => return self.regroup(key, Gtids).await,
            R::TakeSiblings(_) => return self.gather(key, &self.source(key).await?, Any).await,
            R::TakeSource(_) => return self.take_source(key).await,
            R::MakeCoPrimary(_) => return self.make_co_primary(key).await,
            R::InjectErrant(_) => return self.inject_errant(key).await,
            R::Relocate(..) | R::Repoint(_, Some(_)) => self.move_one(key, below, Any).await,
            R::Repoint(_, None) => self.move_one(key, &self.source(key).await?, Any).await,
            R::MoveUp(_) => self.move_one(key, &self.last_source(&self.source(key).await?)?, Any).await,
            R::MoveBelow(..) => self.move_one(key, below, Sibling).await,
            R::MoveByGtid(..) => self.move_one(key, below, Gtids).await,
            R::Detach(_) => self.discard_with(key, Action::Detach).await,
            R::Reset(_) => self.discard_with(key, Action::Reset).await,
            R::Reattach(_) => self.reattach(key).await,
            R::Skip(_) => self.skip(key).await,
            R::Start(_) => self.on_channel(key, &[Action::Start]).await,
            R::Stop(_) => self.on_channel(key, &[Action::Stop]).await,
            R::Restart(_) => self.on_channel(key, &[Action::Stop, Action::Start]).await,
            R::StopNicely(_) => self.stop_nicely(key).await,
            R::Delay(_, seconds) => self.act(key, Action::Delay(self.channel(key).await?.name, *seconds)).await,
            R::SetGtid(_, is_on) => self.set_gtid(key, *is_on).await,
            R::SetSemiSyncSource(_, is_on) => self.act(key, Action::SetSemiSyncSource(*is_on)).await,
            R::SetSemiSyncReplica(_, is_on) => self.act(key, Action::SetSemiSyncReplica(*is_on)).await,
            R::ForgetErrant(_) => self.forget_errant(key).await,
            R::LocateErrant(_) => self.act(key, Action::Locate(self.errant(key, "locate-gtid-errant").await?)).await,
            R::SetReadOnly(_) => self.act(key, Action::SetReadOnly { grace_ms: None }).await,
            R::SetWritable(_) => self.set_writable(key).await,
            R::FlushBinlogs(_) => self.act(key, Action::RotateBinlog).await,
            R::PurgeBinlogs { file, is_forced: true, .. } => self.act(key, Action::PurgeBinlogs(file.clone())).await,
            R::PurgeBinlogs { file, .. } => self.purge_applied(key, file).await,
            R::Kill(_, session) => self.act(key, Action::Kill(*session)).await,
        };
        done.map(|()| Refactored::of(&[key]))
    }
}
