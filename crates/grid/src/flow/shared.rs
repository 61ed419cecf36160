//! The lock around the [`Queues`], and waiting for them to change.

use std::any::TypeId;
use std::sync::Mutex;

use futures_util::future::BoxFuture;
use tokio::sync::Notify;

use super::error::FlowError;
use super::queues::{Queues, Taker, Tap, batch_max};
use super::weights::Scale;
use crate::lags::Lags;
use crate::lock;
use crate::signals::{Port, Signals};
use crate::system::StaticSystem;
use crate::value::Value;

type Spawn = Box<dyn Fn(BoxFuture<'static, ()>) + Send + Sync>;

pub(super) struct Shared {
    pub(super) system: StaticSystem,
    pub(super) batch_max: usize,
    pub(super) spawn: Spawn,
    /// For what inlets send.
    pub(super) scale: Scale,
    /// Senders line up here, so that a fast one can't keep the others out.
    pub(super) turn: tokio::sync::Mutex<()>,
    /// Those of the pipelines that feed it.
    pub(super) lags: Lags,
    queues: Mutex<Queues>,
    changed: Notify,
}

impl Shared {
    pub(super) fn new(system: &StaticSystem, window: usize, lags: Lags, spawn: Spawn) -> Self {
        let queues = Mutex::new(Queues::new(system, window));
        let turn = Default::default();
        let changed = Notify::new();
        let scale = Scale::new(system);
        Self { system: system.clone(), batch_max: batch_max(window), spawn, scale, turn, lags, queues, changed }
    }

    pub(super) fn change<R>(&self, change: impl FnOnce(&mut Queues) -> R) -> R {
        let result = change(&mut lock(&self.queues));
        self.changed.notify_waiters();
        result
    }

    /// Tries `attempt` after each change, until it returns something. Only then may it change anything itself.
    pub(super) async fn until<R>(&self, mut attempt: impl FnMut(&mut Queues) -> Option<R>) -> R {
        // A cycle through an async link that never waits must still let other tasks run.
        tokio::task::coop::consume_budget().await;
        loop {
            // It is made first, so that it sees each change after the attempt.
            let changed = self.changed.notified();
            let result = attempt(&mut lock(&self.queues));
            if let Some(result) = result {
                self.changed.notify_waiters();
                return result;
            }
            changed.await;
        }
    }

    /// Like [`until`](Self::until), but gives up when the flow has failed.
    pub(super) async fn when<R>(&self, mut attempt: impl FnMut(&mut Queues) -> Option<R>) -> Result<R, FlowError> {
        self.until(|queues| queues.failed.clone().map(Err).or_else(|| attempt(queues).map(Ok))).await
    }

    pub(super) async fn failure(&self) -> FlowError {
        self.until(|queues| queues.failed.clone()).await
    }

    /// Like [`when`](Self::when), but does not wait for a runner that is stuck.
    pub(super) async fn unless_stuck(
        &self,
        mut attempt: impl FnMut(&mut Queues) -> Option<()>,
    ) -> Result<(), FlowError> {
        self.when(|queues| attempt(queues).map(Ok).or_else(|| queues.stall.clone().map(Err))).await?
    }

    pub(super) fn look<R>(&self, look: impl FnOnce(&Queues) -> R) -> R {
        look(&lock(&self.queues))
    }

    /// The path of an output. Panics if the system has no such output.
    pub(super) fn path_of<T: Value>(&self, output: Port<T>) -> String {
        let built = &self.system.0;
        let contact = output.contact as usize;
        let has_type = built.code.contacts.get(contact).is_some_and(|(id, _)| *id == TypeId::of::<T>());
        assert!(has_type && built.schema.reader(contact).is_none(), "the port is not an output of this system");
        built.schema.contacts[contact].path.clone()
    }

    /// Leads an output into a new lane.
    pub(super) fn tap<T: Value>(&self, output: Port<T>, taker: Taker) -> usize {
        let path = self.path_of(output);
        let contact = output.contact;
        let take = |signals: &mut Signals, contact: u32| {
            let port = Port::<T>::new(contact as usize);
            Signals::of(port, signals.take(port))
        };
        self.change(|queues| {
            let is_taken = queues.lanes.iter().any(|lane| lane.tap.is_some_and(|tap| tap.contact == contact));
            assert!(!is_taken, "{path} already leads to a stream or to an async link");
            queues.add_lane(taker, Some(Tap { contact, take }))
        })
    }
}
