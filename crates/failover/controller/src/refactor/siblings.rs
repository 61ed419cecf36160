//! Stopping two replicas of one source at the same position, so that one can follow the other without GTIDs.

use futures_util::future::join;
use quorate_topology::{Channel, InstanceKey, Position};

use super::method::Threads;
use super::work::{Access, Work, applied, refused};
use crate::Error;

/// How often the one that lags is sent after the other. Once is enough, unless parallel workers overshoot.
const CATCH_UPS_MAX: usize = 5;

impl<A: Access> Work<'_, A> {
    /// Stops `key`. Returns its channel, and the matching position in the binary log of `sibling`, which runs on.
    pub(super) async fn stop_with_sibling(
        &self,
        key: &InstanceKey,
        before: &Channel,
        sibling: &InstanceKey,
    ) -> Result<(Channel, Position), Error> {
        let theirs = self.channel(sibling).await?;
        let steps = async {
            let (own, other) = join(self.drain(key, &before.name), self.drain(sibling, &theirs.name)).await;
            let mut own = own?;
            let mut other = other?;
            applied(key, &own).and(applied(sibling, &other))?;
            let drained_at = own.received_position.clone();
            for _ in 0..CATCH_UPS_MAX {
                if own.applied_position < other.applied_position {
                    own = self.catch_up(key, before, &other.applied_position).await?;
                } else if other.applied_position < own.applied_position {
                    other = self.catch_up(sibling, &theirs, &own.applied_position).await?;
                }
            }
            if own.applied_position != other.applied_position {
                return Err(refused(format!("{key} and {sibling} don't stop at the same position; see enable-gtid")));
            }
            Ok((own, drained_at, self.binlog_end(sibling).await?))
        };
        let (own, drained_at, end) = self.restoring(sibling, &theirs, steps).await?;
        // The move discards what it has received while catching up, which it alone may have acknowledged.
        if own.received_position > drained_at {
            self.wait_for_receipt(sibling, &own.received_position).await?;
        }
        Ok((own, end))
    }

    async fn catch_up(&self, key: &InstanceKey, before: &Channel, position: &Position) -> Result<Channel, Error> {
        if Threads::of(before) != Threads::Both {
            return Err(refused(format!("{key} has not caught up with its sibling, and its replication is stopped")));
        }
        self.run_until(key, &before.name, position).await
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use quorate_topology::{Action, Binlog, Instance, Picture, Thread};

    use super::*;

    /// Two replicas of a source that commits between any two things that are done to them.
    struct Busy {
        end: u64,
        /// Each channel, and where its applier will stop.
        replicas: BTreeMap<InstanceKey, (Channel, u64)>,
    }

    fn at(offset: u64) -> Position {
        Position { file: "bin.000001".to_owned(), offset }
    }

    impl Busy {
        fn commit(&mut self) -> &mut Self {
            self.end += 1;
            for (channel, until) in self.replicas.values_mut().filter(|(it, _)| it.receiver == Thread::Running) {
                (channel.received_position, channel.applied_position) = (at(self.end), at(self.end.min(*until)));
            }
            self
        }
    }

    impl Access for Mutex<Busy> {
        fn picture(&self) -> Arc<Picture> {
            unreachable!("the method is chosen")
        }

        async fn probe(&self, key: &InstanceKey) -> Result<Arc<Instance>, Error> {
            let channel = self.lock().unwrap().commit().replicas[key].0.clone();
            let binlog = Some(Binlog { position: channel.applied_position.clone(), ..Binlog::default() });
            Ok(Arc::new(Instance { binlog, channels: vec![channel], ..Instance::default() }))
        }

        async fn act(&self, key: &InstanceKey, action: &Action) -> Result<Vec<String>, Error> {
            let mut busy = self.lock().unwrap();
            let (channel, until) = busy.commit().replicas.get_mut(key).unwrap();
            (channel.receiver, channel.applier, *until) = match action {
                Action::Start(_) => (Thread::Running, Thread::Running, u64::MAX),
                Action::StartUntil(_, position) => (Thread::Running, Thread::Running, position.offset),
                Action::StopReceiver(_) => (Thread::Stopped, channel.applier, *until),
                _ => (Thread::Stopped, Thread::Stopped, u64::MAX),
            };
            Ok(Vec::new())
        }

        async fn start_later(&self, _: &InstanceKey, _: &str) -> Result<(), Error> {
            unreachable!("no action fails")
        }

        async fn note_hidden_differences(&self, _: &InstanceKey) -> Result<(), Error> {
            unreachable!("nothing is skipped")
        }
    }

    /// The outcome, and the sibling's channel afterwards.
    async fn stop_beside(sibling: Thread) -> (Result<(Channel, Position), Error>, Channel) {
        let [a, b]: [InstanceKey; 2] = ["a", "b"].map(|name| name.parse().unwrap());
        let channel = |it| Channel { receiver: it, applier: it, applied_position: at(0), ..Channel::default() };
        let replicas = [(&a, Thread::Running), (&b, sibling)].map(|(key, it)| (key.clone(), (channel(it), u64::MAX)));
        let busy = Mutex::new(Busy { end: 0, replicas: replicas.into() });
        let outcome = Work::new(&busy).stop_with_sibling(&a, &channel(Thread::Running), &b).await;
        (outcome, busy.into_inner().unwrap().replicas[&b].0.clone())
    }

    #[tokio::test(start_paused = true)]
    async fn siblings_stop_at_one_position_below_a_source_that_never_rests() {
        let (outcome, sibling) = stop_beside(Thread::Running).await;
        let (own, from) = outcome.unwrap();
        assert_eq!(own.applied_position, from);
        assert_eq!(Threads::of(&sibling), Threads::Both);
        assert!(sibling.received_position >= own.received_position, "the relay log can be discarded");
    }

    #[tokio::test(start_paused = true)]
    async fn a_sibling_that_was_stopped_is_not_started() {
        let (outcome, sibling) = stop_beside(Thread::Stopped).await;
        assert!(outcome.unwrap_err().to_string().contains("is stopped"));
        assert_eq!((Threads::of(&sibling), sibling.applied_position), (Threads::Neither, at(0)));
    }
}
