//! Giving replicas a new source.

use std::sync::Arc;

use futures_util::future::join_all;
use quorate_topology::{Action, Channel, Instance, InstanceKey, Resume};
use regex::RegexSet;

use super::Refactored;
use super::method::{Means, Method, Threads, best_of_replicas, choose, goes_by_gtids, obstacle_between, source_of};
use super::work::{Access, Work, applied, check_restorable, refused};
use crate::Error;

/// How many replicas are moved at a time. The others go on serving fresh data.
const MOVES_MAX: usize = 5;

impl<A: Access> Work<'_, A> {
    /// The replicas whose first channel is from `key`, and that match the pattern.
    pub(super) fn replicas(&self, key: &InstanceKey, pattern: Option<&RegexSet>) -> Vec<InstanceKey> {
        let picture = self.picture();
        let replicas = picture.replicas(key).iter().filter(|replica| source_of(&picture, replica) == Some(key));
        replicas.filter(|replica| pattern.is_none_or(|it| it.is_match(&replica.to_string()))).cloned().collect()
    }

    /// Moves as many as can be moved. Fails if that is none of them.
    pub(super) async fn move_all(
        &self,
        mut keys: Vec<InstanceKey>,
        below: &InstanceKey,
        means: Means,
    ) -> Result<Refactored, Error> {
        self.probe(below).await?;
        keys.retain(|key| key != below);
        let picture = self.picture();
        // A move by position stops a second server, which other moves need too.
        let (together, alone): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| choose(&picture, key, below, means) == Ok(Method::Gtids));
        let mut refactored = Refactored::default();
        for batch in together.chunks(MOVES_MAX).chain(alone.chunks(1)).collect::<Vec<_>>() {
            let means = if together.contains(&batch[0]) { Means::Gtids } else { means };
            let moves: Vec<_> = batch.iter().map(|key| self.move_one(key, below, means)).collect();
            for (result, key) in join_all(moves).await.into_iter().zip(batch) {
                match result {
                    Ok(()) => refactored.servers.push(key.clone()),
                    Err(error) => refactored.failures.push((key.clone(), error.to_string())),
                }
            }
        }
        if refactored.servers.is_empty() && !refactored.failures.is_empty() {
            return Err(refused(refactored.to_string()));
        }
        Ok(refactored)
    }

    pub(super) async fn regroup(&self, source: &InstanceKey, means: Means) -> Result<Refactored, Error> {
        for batch in self.replicas(source, None).chunks(MOVES_MAX) {
            // One that does not answer is not chosen, and its move fails later.
            join_all(batch.iter().map(|replica| self.probe(replica)).collect::<Vec<_>>()).await;
        }
        let best = best_of_replicas(&self.picture(), source).cloned();
        let best = best.ok_or_else(|| refused(format!("no replica of {source} can serve the others")))?;
        self.gather(&best, source, means).await
    }

    /// Moves the other replicas of `source` below `key`.
    pub(super) async fn gather(
        &self,
        key: &InstanceKey,
        source: &InstanceKey,
        means: Means,
    ) -> Result<Refactored, Error> {
        let mut siblings = self.replicas(source, None);
        siblings.retain(|sibling| self.picture().co_primary(source) != Some(sibling));
        let mut refactored = self.move_all(siblings, key, means).await?;
        refactored.servers.insert(0, key.clone());
        Ok(refactored)
    }

    pub(super) async fn move_one(&self, key: &InstanceKey, below: &InstanceKey, means: Means) -> Result<(), Error> {
        let (replica, method) = self.decide_move(key, below, means).await?;
        self.make_move(key, below, &replica, method).await
    }

    /// Probes both servers, and returns the replica's answer with the method. Changes nothing.
    pub(super) async fn decide_move(
        &self,
        key: &InstanceKey,
        below: &InstanceKey,
        means: Means,
    ) -> Result<(Arc<Instance>, Method), Error> {
        let replica = self.probe(key).await?;
        let source = self.probe(below).await?;
        let method = choose(&self.picture(), key, below, means)?;
        check_move((key, &replica), (below, &source), &method)?;
        Ok((replica, method))
    }

    pub(super) async fn make_move(
        &self,
        key: &InstanceKey,
        below: &InstanceKey,
        replica: &Instance,
        method: Method,
    ) -> Result<(), Error> {
        let Some(before) = replica.channel() else {
            self.wait_for_gtids(below, key, &replica.executed).await?;
            // MariaDB's numbers alone don't show that two histories have parted.
            let errant = replica.own_transactions().without(&self.probe(below).await?.executed);
            if !errant.is_empty() {
                return Err(refused(format!("{key} has transactions that {below} lacks: {errant}")));
            }
            return self.attach(key, below, Resume::Gtids).await;
        };
        let steps = async {
            let (stopped, from) = match &method {
                Method::Gtids => (self.stop_for_gtids(key, before, below).await?, Resume::Gtids),
                Method::SameSource => self.stop_in_place(key, before, below).await?,
                Method::Sibling => {
                    let (stopped, end) = self.stop_with_sibling(key, before, below).await?;
                    (stopped, Resume::At(end))
                }
                Method::Grandparent(parent) => self.stop_with_parent(key, before, parent).await?,
            };
            self.switch(key, before, &stopped, below, from).await
        };
        self.restoring(key, before, steps).await
    }

    /// Stops a replica once its new source has all that it has received.
    async fn stop_for_gtids(&self, key: &InstanceKey, before: &Channel, below: &InstanceKey) -> Result<Channel, Error> {
        self.act(key, Action::StopReceiver(before.name.clone())).await?;
        let received = self.channel(key).await?.received;
        let executed = &self.probe(key).await?.executed;
        // The new source never gets what is errant, and a move discards nothing that is applied.
        let picture = self.picture();
        let errant =
            picture.ancestors(key).into_iter().fold(picture.errant(key), |all, it| all.union(&picture.errant(it)));
        self.wait_for_gtids(below, key, &received.without(&errant).union(&received.without(executed))).await?;
        // The new source may turn out to have purged the transactions, or to refuse the account. There is no way back
        // to a dead source, so the replica applies what it can.
        let is_orphan = self.last_source(key).is_ok_and(|source| self.picture().current(&source).is_none());
        let can_drain =
            before.delay_s == 0 && before.applier_error.is_none() && Threads::of(before) != Threads::Neither;
        if is_orphan && can_drain { self.drain(key, &before.name).await } else { self.stop(key, &before.name).await }
    }

    async fn stop_in_place(
        &self,
        key: &InstanceKey,
        before: &Channel,
        source: &InstanceKey,
    ) -> Result<(Channel, Resume), Error> {
        let stopped = self.stop(key, &before.name).await?;
        if self.binlog_end(source).await? < stopped.received_position {
            return Err(refused(format!("{key} has received more than the binary log of {source} has")));
        }
        self.act(key, Action::VerifyRelayLogIsSpare(before.name.clone())).await?;
        let from = applied(key, &stopped)?;
        Ok((stopped, from))
    }

    async fn stop_with_parent(
        &self,
        key: &InstanceKey,
        before: &Channel,
        parent: &InstanceKey,
    ) -> Result<(Channel, Resume), Error> {
        let theirs = self.channel(parent).await?;
        let steps = async {
            let (own, other) = self.stop_in_line(key, before, parent, &theirs).await?;
            Ok((own, applied(parent, &other)?))
        };
        self.restoring(parent, &theirs, steps).await
    }

    /// Stops a replica's source, and then the replica when it has all that the source has. Returns both channels.
    async fn stop_in_line(
        &self,
        key: &InstanceKey,
        own: &Channel,
        parent: &InstanceKey,
        theirs: &Channel,
    ) -> Result<(Channel, Channel), Error> {
        let theirs = self.stop(parent, &theirs.name).await?;
        self.wait_for_position(key, &self.binlog_end(parent).await?).await?;
        Ok((self.drain(key, &own.name).await?, theirs))
    }

    /// Points a stopped replica at a source. If that one does not serve it, it goes back to where it was.
    pub(super) async fn switch(
        &self,
        key: &InstanceKey,
        before: &Channel,
        stopped: &Channel,
        below: &InstanceKey,
        from: Resume,
    ) -> Result<(), Error> {
        let executed = self.probe(key).await?.executed.clone();
        self.follow(key, &before.name, below, from.clone()).await?;
        if Threads::of(before) != Threads::Both {
            return Ok(());
        }
        self.restore(key, before).await?;
        let Err(error) = self.wait_for_stream(key).await else { return Ok(()) };
        let now = self.stop(key, &before.name).await?;
        // Its old position is then behind it.
        let has_moved_on = match &from {
            Resume::At(at) => now.applied_position != *at,
            Resume::Gtids => !stopped.uses_gtids && self.probe(key).await?.executed != executed,
        };
        let back = if stopped.uses_gtids { Ok(Resume::Gtids) } else { applied(key, stopped) };
        let (Some(source), Ok(from), false) = (stopped.source.clone(), back, has_moved_on) else {
            return Err(Error::Database { key: key.clone(), message: format!("it now follows {below}, but {error}") });
        };
        self.act(key, Action::Follow { channel: before.name.clone(), source, from, options: stopped.options.clone() })
            .await?;
        Err(refused(format!("{error}; it is back where it was")))
    }

    async fn follow(&self, key: &InstanceKey, channel: &str, below: &InstanceKey, from: Resume) -> Result<(), Error> {
        let place = match &from {
            Resume::Gtids => "by GTID".to_owned(),
            Resume::At(position) => format!("at {position}"),
        };
        self.act(key, self.picture().registry.follow_action(key, channel, below, from)).await?;
        self.note(format!("{key} is pointed at {below} {place}"));
        // The picture has the new source from here on.
        self.probe(key).await.map(drop)
    }

    /// Gives a server its first channel, and removes that again if it does not work.
    async fn attach(&self, key: &InstanceKey, below: &InstanceKey, from: Resume) -> Result<(), Error> {
        let steps = async {
            let is_by_gtids = from == Resume::Gtids;
            self.follow(key, "", below, from).await?;
            if is_by_gtids {
                // A primary goes on writing, and MariaDB serves no replica that is ahead of it.
                self.wait_for_gtids(below, key, &self.probe(key).await?.executed).await?;
            }
            self.act(key, Action::Start(String::new())).await?;
            self.wait_for_stream(key).await
        };
        let result = steps.await;
        if result.is_err() {
            self.act(key, Action::Reset(String::new())).await?;
        }
        result
    }

    pub(super) async fn take_source(&self, key: &InstanceKey) -> Result<Refactored, Error> {
        let parent = &self.source(key).await?;
        if self.picture().is_primary(parent) || self.picture().co_primary(parent).is_some() {
            return Err(refused(format!("{parent} is a primary; use graceful-master-takeover")));
        }
        let top = &self.source(parent).await?;
        let lower = self.probe(key).await?;
        let middle = self.probe(parent).await?;
        let upper = self.probe(top).await?;
        let is_errant = !self.picture().errant(key).union(&self.picture().errant(parent)).is_empty();
        let obstacle = obstacle_between(&lower, &upper).or(obstacle_between(&middle, &lower));
        if let Some(obstacle) = obstacle.or(is_errant.then_some("one of them has errant transactions")) {
            return Err(refused(format!("{key} and {parent} can't change places: {obstacle}")));
        }
        let own = &self.channel(key).await?;
        let theirs = &self.channel(parent).await?;
        let steps = async {
            let (own_stopped, theirs_stopped) = self.stop_in_line(key, own, parent, theirs).await?;
            let end = Resume::At(self.binlog_end(key).await?);
            let up = if goes_by_gtids(&lower, &upper) { Resume::Gtids } else { applied(parent, &theirs_stopped)? };
            let down = if goes_by_gtids(&middle, &lower) { Resume::Gtids } else { end };
            self.switch(key, own, &own_stopped, top, up).await?;
            self.switch(parent, theirs, &theirs_stopped, key, down).await.map_err(|error| Error::Database {
                key: parent.clone(),
                message: format!("{key} has moved below {top}, but the second step failed: {error}"),
            })
        };
        self.restoring(key, own, self.restoring(parent, theirs, steps)).await?;
        Ok(Refactored::of(&[key, parent]))
    }

    pub(super) async fn make_co_primary(&self, key: &InstanceKey) -> Result<Refactored, Error> {
        let source = &self.source(key).await?;
        let replica = self.probe(key).await?;
        let primary = self.probe(source).await?;
        if self.picture().co_primary(key) == Some(source) {
            return Err(refused(format!("instance {key} is already co master of {source}")));
        }
        let obstacles = [
            (!primary.channels.is_empty(), "that one has a source already"),
            (!replica.is_read_only, "it must be read-only first"),
            (!self.picture().errant(key).is_empty(), "its errant transactions would reach the primary"),
        ];
        let obstacle = obstacles.into_iter().find_map(|(applies, obstacle)| applies.then_some(obstacle));
        if let Some(obstacle) = obstacle.or(obstacle_between(&primary, &replica)) {
            return Err(refused(format!("{key} can't become a co-primary of {source}: {obstacle}")));
        }
        let is_by_gtids = goes_by_gtids(&replica, &primary);
        let from = if is_by_gtids { Resume::Gtids } else { Resume::At(self.binlog_end(key).await?) };
        self.attach(source, key, from).await?;
        Ok(Refactored::of(&[key, source]))
    }
}

/// Refuses a move that the topology allows, but the state of the two servers does not.
pub(super) fn check_move(
    (key, replica): (&InstanceKey, &Instance),
    (below, source): (&InstanceKey, &Instance),
    method: &Method,
) -> Result<(), Error> {
    if *method == Method::Gtids && replica.needs_purged_logs_of(source) {
        return Err(refused(format!("{below} has purged transactions that {key} still needs")));
    }
    replica.channel().map_or(Ok(()), |channel| check_restorable(key, channel))
}
