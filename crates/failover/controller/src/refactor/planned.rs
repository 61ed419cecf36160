//! A move that is planned first, is made only if the plan still holds, and can be watched.

use std::sync::Arc;

use quorate_topology::{Action, Channel, ClusterId, Instance, InstanceKey, Picture, Resume};

use super::method::{Means, Method, Threads, choose, source_of};
use super::moves::check_move;
use super::work::{Work, refused};
use super::{Refactored, Refactoring, Reserved};
use crate::{Controller, Error, Plan, Reservation};

/// Whether a move within a cluster would get a plan, as far as the last probes tell.
pub fn may_move(picture: &Picture, key: &InstanceKey, below: &InstanceKey) -> bool {
    let Some((replica, source)) = picture.current(key).zip(picture.current(below)) else { return false };
    let is_possible = |method| check_move((key, replica), (below, source), &method).is_ok();
    source_of(picture, key) != Some(below) && choose(picture, key, below, Means::Any).is_ok_and(is_possible)
}

/// A move that has been decided.
struct Move {
    key: InstanceKey,
    below: InstanceKey,
    replica: Arc<Instance>,
    method: Method,
}

impl Controller {
    /// What moving a replica would do. Only probes. Both names must be canonical.
    pub async fn plan_move(&self, key: &InstanceKey, below: &InstanceKey) -> Result<Plan, Error> {
        self.picture().registry.check_idle(self.common_cluster(key, below)?)?;
        Ok(self.decide_move(key, below).await?.plan())
    }

    /// Begins a move if its plan has the `confirmed` id. Returns its id among the [moves](Self::moves).
    pub async fn begin_move(
        &self,
        who: &str,
        key: &InstanceKey,
        below: &InstanceKey,
        confirmed: &str,
    ) -> Result<String, Error> {
        let reservation = self.reserve(self.common_cluster(key, below)?)?;
        let decided = self.decide_move(key, below).await?;
        decided.plan().check(confirmed)?;
        // So that the audit has it even if this leader dies halfway.
        self.audit(who, decided.refactoring().name(), key, format!("requested below {below}")).await?;
        let id = self.moves().add(key.clone(), below.clone())?;
        self.spawn(self.clone().make_move(id.clone(), who.to_owned(), decided, reservation));
        Ok(id)
    }

    fn common_cluster(&self, key: &InstanceKey, below: &InstanceKey) -> Result<ClusterId, Error> {
        let picture = self.picture();
        let [own, other] = [key, below].map(|key| picture.registry.cluster_of(key).map(|cluster| cluster.id));
        own.filter(|_| own == other).ok_or_else(|| refused(format!("{key} and {below} are not in the same cluster")))
    }

    async fn decide_move(&self, key: &InstanceKey, below: &InstanceKey) -> Result<Move, Error> {
        let access = Reserved { controller: self, reservation: None, move_id: None };
        let (replica, method) = Work::new(&access).decide_move(key, below, Means::Any).await?;
        if source_of(&self.picture(), key) == Some(below) {
            return Err(refused(format!("{key} already replicates from {below}")));
        }
        Ok(Move { key: key.clone(), below: below.clone(), replica, method })
    }

    async fn make_move(self, id: String, who: String, decided: Move, reservation: Reservation) {
        let Move { key, below, replica, method } = &decided;
        let access = Reserved { controller: &self, reservation: Some(reservation), move_id: Some(&id) };
        let work = Work::new(&access);
        let result = work.make_move(key, below, replica, method.clone()).await;
        let result = result.map(|()| Refactored { lines: work.into_lines(), ..Refactored::of(&[key]) });
        drop(access);
        // Whoever sees the outcome must also see the server as it is now.
        drop(self.probe(key).await);
        self.note_refactoring(&who, key, &decided.refactoring(), &result).await;
        self.moves().update(&id, |it| it.outcome = Some(result.map(drop)));
    }

    /// Adds an action that has succeeded to the progress of a move.
    pub(super) fn note_step(&self, id: &str, key: &InstanceKey, action: &Action, notes: &[String]) {
        self.moves().update(id, |progress| {
            for line in describe(key, action).into_iter().chain(notes.iter().cloned()) {
                // A move starts the threads once more at its end, to be sure.
                if progress.steps.last().is_none_or(|(_, last)| *last != line) {
                    progress.steps.push((self.now_ms(), line));
                }
            }
        });
    }
}

impl Move {
    fn refactoring(&self) -> Refactoring {
        Refactoring::Relocate(self.key.clone(), self.below.clone())
    }

    fn plan(&self) -> Plan {
        let Self { key, below, .. } = self;
        let steps = match self.replica.channel() {
            Some(channel) => [self.steps_to_stop(), self.steps_to_switch(channel)].concat(),
            None => vec![
                format!("Wait until {below} has all transactions of {key}"),
                format!("Point {key} at {below} by GTID"),
                format!("Start replication on {key}; if that fails, remove its channel again"),
            ],
        };
        Plan { steps, successor: None }
    }

    fn steps_to_stop(&self) -> Vec<String> {
        let Self { key, below, .. } = self;
        match &self.method {
            Method::Gtids => vec![
                format!("Stop the receiver of {key}"),
                format!("Wait until {below} has all that {key} has received"),
                format!("Stop replication on {key}"),
            ],
            Method::SameSource => vec![format!("Stop replication on {key}")],
            Method::Sibling => vec![
                format!("Stop replication on {key} and {below} at the same position"),
                format!("Let {below} continue"),
            ],
            Method::Grandparent(parent) => vec![
                format!("Stop replication on {parent}"),
                format!("Stop replication on {key} once it has caught up"),
                format!("Let {parent} continue"),
            ],
        }
    }

    fn steps_to_switch(&self, channel: &Channel) -> Vec<String> {
        let Self { key, below, .. } = self;
        let means = if self.method == Method::Gtids { "GTID" } else { "file and position" };
        let instead = channel.source.as_ref().map(|old| format!(" instead of {old}")).unwrap_or_default();
        let last = match Threads::of(channel) {
            Threads::Both | Threads::Receiver => format!("Start replication on {key}; if that fails, move it back"),
            Threads::Applier => format!("Start only the applier of {key}, as before"),
            Threads::Neither => format!("Leave replication on {key} stopped, as before"),
        };
        vec![format!("Point {key} at {below}{instead}, by {means}"), last]
    }
}

fn describe(key: &InstanceKey, action: &Action) -> Option<String> {
    Some(match action {
        Action::StopReceiver(_) => format!("{key} has stopped its receiver"),
        Action::Stop(_) => format!("{key} has stopped replicating"),
        Action::Follow { source, from: Resume::Gtids, .. } => format!("{key} is pointed at {source} by GTID"),
        Action::Follow { source, from: Resume::At(position), .. } => {
            format!("{key} is pointed at {source} at {position}")
        }
        Action::Start(_) => format!("{key} has started replicating"),
        Action::StartUntil(_, position) => format!("{key} is catching up to {position}"),
        Action::StartApplier(_) => format!("{key} has started its applier"),
        Action::Reset(_) => format!("{key} has no source any more"),
        _ => return None,
    })
}
