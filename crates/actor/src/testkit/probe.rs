//! An actor that hands its messages to a test.

use std::any::{Any, type_name};
use std::fmt;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::actor::{Actor, Context, Props};
use crate::address::Address;
use crate::envelope::Envelope;
use crate::events::Subscription;
use crate::failure::Failure;
use crate::pid::{Pid, Reason};
use crate::system::System;

/// How long a [`Probe`] waits for what it expects, unless it is given [a different time](Probe::with_patience). It is
/// long, since only a failing test waits it out.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// How many messages a probe holds for the test. More wait in its mailbox, and then their senders wait.
const UNREAD_MAX: usize = 1_024;

/// Stands in for an actor, so that a test can see what is sent to it. The [module](super) has an example.
///
/// It is a real actor, which ends when the probe is dropped. Each `expect` method panics if it is disappointed.
pub struct Probe<M: Send + 'static> {
    address: Address<M>,
    unread: mpsc::Receiver<Envelope<M>>,
    patience: Duration,
    subscriptions: Vec<Subscription>,
}

impl<M: Send + 'static> Probe<M> {
    /// An anonymous probe.
    ///
    /// # Panics
    /// If it can't be spawned.
    pub fn new(system: &System) -> Self {
        Self::spawned_by(|props| system.spawn_prefixed("probe", props).expect("the probe can't be spawned"))
    }

    /// A probe that can be looked up by name, also from other nodes.
    ///
    /// # Panics
    /// If it can't be spawned.
    pub fn named(system: &System, name: &str) -> Self {
        Self::spawned_by(|props| system.spawn_named(name, props).expect("the probe can't be spawned"))
    }

    fn spawned_by(spawn: impl FnOnce(Props<Recorder<M>>) -> Address<M>) -> Self {
        let (test, unread) = mpsc::channel(UNREAD_MAX);
        let address = spawn(Props::new(move || Recorder(test.clone())));
        Self { address, unread, patience: PATIENCE, subscriptions: Vec::new() }
    }

    /// Waits for this long instead of [30 seconds](PATIENCE).
    #[must_use]
    pub fn with_patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    /// Also gets a message for each [event](System::events) that `convert` returns one for.
    ///
    /// ```
    /// # use quorate_actor::{DeadLetter, testkit::{self, Probe}};
    /// # testkit::run(async |system| {
    /// let lost = Probe::new(&system).subscribed(|letter: &DeadLetter| Some(letter.reason));
    /// # });
    /// ```
    #[must_use]
    pub fn subscribed<E: Any>(mut self, convert: impl Fn(&E) -> Option<M> + Send + Sync + 'static) -> Self {
        self.subscriptions.push(self.address.subscribe(convert));
        self
    }

    /// The address to give to the actors under test.
    pub fn address(&self) -> Address<M> {
        self.address.clone()
    }

    /// The next message.
    pub async fn expect(&mut self) -> M {
        self.expect_envelope().await.message
    }

    /// The next message, with its sender and its headers.
    pub async fn expect_envelope(&mut self) -> Envelope<M> {
        match timeout(self.patience, self.unread.recv()).await {
            Ok(Some(envelope)) => envelope,
            Ok(None) => panic!("expected a {}, but the probe was stopped", type_name::<M>()),
            Err(_) => panic!("expected a {}, but none came within {:?}", type_name::<M>(), self.patience),
        }
    }

    /// The next `count` messages.
    pub async fn expect_many(&mut self, count: usize) -> Vec<M> {
        let mut messages = Vec::new();
        while messages.len() < count {
            messages.push(self.expect().await);
        }
        messages
    }

    /// Skips messages until one matches. The patience is for all of them together.
    pub async fn expect_matching(&mut self, mut matches: impl FnMut(&M) -> bool) -> M {
        let search = async {
            loop {
                let message = self.unread.recv().await?.message;
                if matches(&message) {
                    return Some(message);
                }
            }
        };
        let found = timeout(self.patience, search).await.ok().flatten();
        found.unwrap_or_else(|| {
            panic!("expected a matching {}, but none came within {:?}", type_name::<M>(), self.patience)
        })
    }

    /// Checks that no message is unread, and that none comes for this long.
    pub async fn expect_none(&mut self, time: Duration)
    where
        M: fmt::Debug,
    {
        if let Ok(Some(envelope)) = timeout(time, self.unread.recv()).await {
            panic!("expected no message for {time:?}, but got {:?}", envelope.message);
        }
    }

    /// Waits until an actor has ended, and returns the reason.
    pub async fn expect_terminated(&self, pid: &Pid) -> Reason {
        let ended = timeout(self.patience, pid.terminated()).await;
        ended.unwrap_or_else(|_| panic!("expected {pid} to end, but it still runs after {:?}", self.patience))
    }
}

impl<M: Send + 'static> Drop for Probe<M> {
    fn drop(&mut self) {
        self.address.pid().stop();
    }
}

impl<M: Send + 'static> fmt::Debug for Probe<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Probe({})", self.address.pid())
    }
}

struct Recorder<M>(mpsc::Sender<Envelope<M>>);

impl<M: Send + 'static> Actor for Recorder<M> {
    type Message = M;

    async fn receive(&mut self, cx: &mut Context<Self>, message: M) -> Result<(), Failure> {
        let mut envelope = Envelope::new(message).with_headers(cx.headers().clone());
        if let Some(sender) = cx.sender() {
            envelope = envelope.with_sender(sender.clone());
        }
        // This fails only when the probe is gone, and with it all messages that the test did not read.
        let _ = self.0.send(envelope).await;
        Ok(())
    }
}
