//! Small values that each member sets for itself and all members get to see: its load, its version, its progress.
//!
//! Values spread within a few rounds of 300 ms, also past lost messages and broken connections. A member may skip
//! values that were quickly replaced, but never goes back to an older one. A member's values disappear when it leaves.
//!
//! ```
//! use quorate_actor::cluster::gossip::Gossip;
//! # use quorate_actor::cluster::{membership::{Membership, Settings}, providers::Test};
//! # use quorate_actor::{System, remote::Remote};
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
//! # let membership = Membership::start(remote, Test::new(), Settings::default(), vec![]).await?;
//! let gossip = Gossip::start(&membership)?;
//! gossip.insert("schema", &7)?;
//!
//! // Wait until all members have the same schema.
//! let schema: u32 = gossip.consensus("schema").await;
//! assert_eq!(schema, 7);
//! # Ok(()) }
//! ```

mod state;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::sleep;

use self::state::{Acknowledgement, Delta, State};
pub use self::state::{ENTRY_BYTES_MAX, KEYS_MAX, SetError};
use super::membership::{Membership, MembershipError, Standing, View};
use crate::encoding::json;
use crate::remote::housekeeping::GOSSIP;
use crate::remote::{Packet, Protocol, Remote, Serving};
use crate::{Delivery, Task, lock};

/// The time between rounds, as in Proto.Actor.
const ROUND: Duration = Duration::from_millis(300);

#[derive(Debug, Protocol)]
#[protocol(name = "quorate.gossip")]
enum Message {
    Delta(Delta),
    Acknowledgement(Acknowledgement),
}

/// This member's part in the gossip. It is cheap to clone, and ends when the last clone and [`Watch`] are dropped.
///
/// A value [arrives as it was set](crate::encoding). One that is not of the type that you ask for counts as absent.
#[derive(Clone)]
pub struct Gossip(Arc<Running>);

struct Running {
    shared: Arc<Shared>,
    _task: Task,
    _serving: Serving,
}

struct Shared {
    remote: Remote,
    standing: watch::Receiver<Standing>,
    local: Mutex<Local>,
    /// Is sent when a value or a member has changed.
    changes: watch::Sender<()>,
}

/// The state, with the id and the view from which it has its members.
struct Local {
    state: State,
    id: String,
    view: Arc<View>,
}

/// Follows the values of one key. [`Gossip::watch`] makes it.
pub struct Watch<T> {
    gossip: Gossip,
    key: String,
    changes: watch::Receiver<()>,
    seen: BTreeMap<String, T>,
}

impl Gossip {
    /// Starts to gossip with the other members. It fails if this node already does.
    ///
    /// It starts without values. If this member has gossiped before, the others forget what it set then.
    pub fn start(membership: &Membership) -> Result<Self, MembershipError> {
        let remote = membership.remote();
        let id = membership.me().id;
        let state = State::new(&id, membership.next_serial());
        let shared = Arc::new(Shared {
            remote: remote.clone(),
            standing: membership.standing(),
            local: Mutex::new(Local { state, id, view: Arc::default() }),
            changes: watch::Sender::new(()),
        });
        let receiver = Arc::clone(&shared);
        let serving = remote.serve(GOSSIP, move |_, packet| receiver.receive(packet));
        let _serving = serving.map_err(|_| MembershipError::Invalid("this node already gossips".into()))?;
        let _task = remote.spawn_task(Arc::clone(&shared).run()).into();
        Ok(Self(Arc::new(Running { shared, _task, _serving })))
    }

    /// Sets this member's value for a key. It keeps its values when it returns from an eviction.
    pub fn insert<T: Serialize + DeserializeOwned>(&self, key: &str, value: &T) -> Result<(), SetError> {
        let value = self.0.shared.remote.system().encoding().in_scope(|| json::to_text(value));
        let value = value.map_err(|error| SetError::Encode(serde::ser::Error::custom(error)))?;
        self.0.shared.local().state.set(key, value)?;
        self.0.shared.changes.send_replace(());
        Ok(())
    }

    /// The value that the member with this id has for a key, as far as this member knows.
    pub fn get<T: DeserializeOwned>(&self, member: &str, key: &str) -> Option<T> {
        let value = self.0.shared.local().state.get(member, key)?.to_owned();
        json::from_text(&value)
    }

    /// All values for a key, by the ids of their members.
    pub fn all<T: DeserializeOwned>(&self, key: &str) -> BTreeMap<String, T> {
        self.column(key).filter_map(|(member, value)| Some((member, value?))).collect()
    }

    /// Follows the values for a key.
    pub fn watch<T>(&self, key: &str) -> Watch<T> {
        Watch { gossip: self.clone(), key: key.to_owned(), changes: self.0.shared.changes.subscribe(), seen: [].into() }
    }

    /// The value for a key, if all members have set the same, as far as this member knows. Foreign members don't count.
    ///
    /// This is no lock and no election: a member may have changed its value since.
    pub fn agreed<T: DeserializeOwned + PartialEq>(&self, key: &str) -> Option<T> {
        let mut values = self.column::<T>(key).map(|(_, value)| value);
        let first = values.next()??;
        values.all(|value| value.as_ref() == Some(&first)).then_some(first)
    }

    /// Waits until there is an [`agreed`](Self::agreed) value for a key. That may be never, so use a time-out.
    pub async fn consensus<T: DeserializeOwned + PartialEq>(&self, key: &str) -> T {
        let mut changes = self.0.shared.changes.subscribe();
        loop {
            if let Some(value) = self.agreed(key) {
                return value;
            }
            // We hold the sender.
            let _ = changes.changed().await;
        }
    }

    /// Each member with its value for a key. Values are decoded outside the lock, because that runs foreign code.
    fn column<T: DeserializeOwned>(&self, key: &str) -> impl Iterator<Item = (String, Option<T>)> {
        let owned = |(member, value): (&str, Option<&str>)| (member.to_owned(), value.map(str::to_owned));
        let column: Vec<_> = self.0.shared.local().state.column(key).map(owned).collect();
        column.into_iter().map(|(member, value)| (member, value.and_then(|value| json::from_text(&value))))
    }
}

impl<T: DeserializeOwned + PartialEq> Watch<T> {
    /// Waits until the values differ from those of the last call, and returns them by the ids of their members. The
    /// first call waits until there is any.
    pub async fn changed(&mut self) -> &BTreeMap<String, T> {
        loop {
            self.changes.mark_unchanged();
            let values = self.gossip.all(&self.key);
            if values != self.seen {
                self.seen = values;
                return &self.seen;
            }
            // We hold the sender.
            let _ = self.changes.changed().await;
        }
    }
}

impl Shared {
    /// The state, for the members of the newest view.
    fn local(&self) -> MutexGuard<'_, Local> {
        let mut guard = lock(&self.local);
        let standing = self.standing.borrow();
        let Local { state, id, view } = &mut *guard;
        if standing.me.id != *id || !Arc::ptr_eq(&standing.view, view) {
            (*id, *view) = (standing.me.id.clone(), Arc::clone(&standing.view));
            state.set_members(id, view.natives().map(|member| member.id.as_str()));
            self.changes.send_replace(());
        }
        guard
    }

    async fn run(self: Arc<Self>) {
        loop {
            sleep(ROUND).await;
            let guard = self.local();
            let Local { state, id, view } = &*guard;
            let deltas = view.member(id).map(|_| state.round(|| self.remote.system().random()));
            drop(guard);
            deltas.into_iter().flatten().for_each(|(to, delta)| self.send(&to, Message::Delta(delta)));
        }
    }

    fn receive(&self, packet: Packet) -> Delivery {
        Delivery::done(self.remote.decode(packet).map(|envelope| match envelope.message {
            Message::Acknowledgement(acknowledgement) => self.local().state.acknowledge(acknowledgement),
            Message::Delta(delta) => {
                let from = delta.from.clone();
                if self.local().state.merge(delta) {
                    self.changes.send_replace(());
                }
                let acknowledgement = self.local().state.acknowledgement();
                self.send(&from, Message::Acknowledgement(acknowledgement));
            }
        }))
    }

    /// A message that can't be sent is a dead letter. A later round makes up for it.
    fn send(&self, to: &str, message: Message) {
        let node = self.standing.borrow().view.member(to).map(|member| member.node.clone());
        if let Some(node) = node {
            let _ = self.remote.address(node, GOSSIP).try_tell(message);
        }
    }
}

impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gossip").finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for Watch<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("key", &self.key).finish_non_exhaustive()
    }
}
