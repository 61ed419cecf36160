//! Changes to one server that stays in its place.

use quorate_topology::{Action, Flavor, Gtids, InstanceKey, Position, Resume, Standing, Thread};

use super::Refactored;
use super::method::Threads;
use super::work::{Access, Work, applied, check_restorable, refused};
use crate::Error;

impl<A: Access> Work<'_, A> {
    /// Performs actions on the first channel.
    pub(super) async fn on_channel(&self, key: &InstanceKey, actions: &[fn(String) -> Action]) -> Result<(), Error> {
        let channel = self.channel(key).await?;
        for action in actions {
            self.act(key, action(channel.name.clone())).await?;
        }
        Ok(())
    }

    pub(super) async fn skip(&self, key: &InstanceKey) -> Result<(), Error> {
        if self.channel(key).await?.applier_error.is_some() {
            self.hide_differences(key).await?;
        }
        self.on_channel(key, &[Action::SkipTransaction, Action::Start]).await
    }

    pub(super) async fn stop_nicely(&self, key: &InstanceKey) -> Result<(), Error> {
        let before = self.channel(key).await?;
        let steps = async {
            self.act(key, Action::StartApplier(before.name.clone())).await?;
            self.drain(key, &before.name).await
        };
        let result = steps.await.map(drop);
        if result.is_err() {
            if Threads::of(&before) == Threads::Neither {
                self.stop(key, &before.name).await?;
            }
            self.restore(key, &before).await?;
        }
        result
    }

    /// Performs an action that discards the relay log, once that is applied or the source could send it again.
    pub(super) async fn discard_with(&self, key: &InstanceKey, action: fn(String) -> Action) -> Result<(), Error> {
        let before = self.channel(key).await?;
        match self.act(key, Action::VerifyRelayLogIsSpare(before.name.clone())).await {
            Err(_) if before.applier != Thread::Stopped => self.stop_nicely(key).await?,
            verified => verified?,
        }
        self.act(key, action(before.name)).await
    }

    pub(super) async fn reattach(&self, key: &InstanceKey) -> Result<(), Error> {
        if self.channel(key).await?.detached_from.is_none() {
            return Err(refused(format!("{key} is not detached")));
        }
        self.on_channel(key, &[Action::Reattach, Action::Start]).await
    }

    pub(super) async fn set_gtid(&self, key: &InstanceKey, is_on: bool) -> Result<(), Error> {
        let before = &self.channel(key).await?;
        let source = &self.last_source(key)?;
        if before.uses_gtids == is_on {
            return Ok(());
        }
        let theirs = self.probe(source).await?;
        if is_on {
            // Having caught up, it must know the source's transactions by their GTIDs. Otherwise it would get them
            // again.
            self.wait_for_position(key, &self.binlog_end(source).await?).await?;
            let own = self.probe(key).await?;
            if !own.has_gtids || !theirs.has_gtids {
                return Err(refused(format!("{key} and {source} must both have gtid_mode = ON")));
            }
            if theirs.executed.beyond(&own.executed) > 0 {
                return Err(refused(format!(
                    "{key} has caught up, but lacks GTIDs of {source}; set its GTID position"
                )));
            }
        }
        let steps = async {
            let stopped = self.drain(key, &before.name).await?;
            let from = if is_on { Resume::Gtids } else { applied(key, &stopped)? };
            self.switch(key, before, &stopped, source, from).await
        };
        self.restoring(key, before, steps).await
    }

    /// A server's errant transactions; the refusal of `command` if it has none.
    pub(super) async fn errant(&self, key: &InstanceKey, command: &str) -> Result<Gtids, Error> {
        // The others come second, so that they have all that it got from them.
        self.probe(key).await?;
        let picture = self.picture();
        let primary = picture.registry.cluster_of(key).map(|cluster| &cluster.primary);
        let others = if picture.is_member(key) { picture.ancestors(key) } else { primary.into_iter().collect() };
        for other in others {
            self.probe(other).await?;
        }
        let errant = self.picture().errant(key);
        if errant.is_empty() {
            Err(refused(format!("{command} will not operate on {key}: it has no errant transactions")))
        } else {
            Ok(errant)
        }
    }

    pub(super) async fn inject_errant(&self, key: &InstanceKey) -> Result<Refactored, Error> {
        let errant = self.errant(key, "gtid-errant-inject-empty").await?;
        let primary = self.picture().registry.cluster_of(key).map(|cluster| cluster.primary.clone());
        let primary = &primary.ok_or_else(|| refused(format!("{key} is in no cluster")))?;
        if self.probe(primary).await?.is_read_only {
            return Err(refused(format!("the primary {primary} is read-only")));
        }
        // MariaDB refuses the action.
        if self.picture().has_errant_data(key) && self.probe(key).await?.version.flavor == Flavor::Mysql {
            self.hide_differences(key).await?;
        }
        self.act(primary, Action::InjectEmpty(errant.clone())).await?;
        self.note(format!("{primary} has committed empty transactions for {errant}"));
        self.probe(primary).await?;
        Ok(Refactored::of(&[key, primary]))
    }

    pub(super) async fn forget_errant(&self, key: &InstanceKey) -> Result<(), Error> {
        let errant = self.errant(key, "gtid-errant-reset-master").await?;
        let instance = self.probe(key).await?;
        if !self.picture().replicas(key).is_empty() || !instance.replicas.is_empty() {
            return Err(refused(format!("{key} has replicas, which need its binary logs; move them away first")));
        }
        self.note(format!("{key} has forgotten {errant}"));
        if self.picture().has_errant_data(key) {
            self.hide_differences(key).await?;
        }
        let forget = Action::ForgetTransactions(errant.clone());
        // With several channels, the action asks that they are stopped first.
        let [before] = &instance.channels[..] else { return self.act(key, forget).await };
        let kept = instance.executed.without(&errant);
        let steps = async {
            self.stop(key, &before.name).await?;
            self.act(key, forget).await
        };
        check_restorable(key, before)?;
        let result = steps.await;
        // If it has forgotten everything, it would apply everything again.
        if let Err(error) = &result
            && !self.probe(key).await.is_ok_and(|now| kept.beyond(&now.executed) == 0)
        {
            let message = format!("{error}; replication stays stopped, since it may have forgotten {kept} too");
            return Err(Error::Database { key: key.clone(), message });
        }
        self.restoring(key, before, async { result }).await
    }

    pub(super) async fn set_writable(&self, key: &InstanceKey) -> Result<(), Error> {
        if self.picture().registry.server(key).is_some_and(|server| server.standing == Standing::Deposed) {
            return Err(refused(format!(
                "{key} was replaced as a primary, and its cluster must not have two; relocate it below the present \
                 primary, and then use graceful-master-takeover"
            )));
        }
        if self.picture().registry.cluster_of(key).is_some_and(|it| it.primary == *key && it.must_wait()) {
            self.act(key, Action::RequireSemiSync).await?;
        }
        self.act(key, Action::SetWritable).await
    }

    pub(super) async fn purge_applied(&self, key: &InstanceKey, file: &str) -> Result<(), Error> {
        let first_kept = Position { file: file.to_owned(), offset: 0 };
        let picture = self.picture();
        for replica in picture.replicas(key) {
            let answers = self.probe(replica).await.is_ok();
            let has_applied = self.picture().channel(replica, key).is_none_or(|it| it.applied_position >= first_kept);
            if !answers || !has_applied {
                let problem = if answers { "has not applied" } else { "does not answer, and may need" };
                return Err(refused(format!("{replica} {problem} the binary logs before {file}; force purges anyway")));
            }
        }
        self.act(key, Action::PurgeBinlogs(file.to_owned())).await
    }
}
