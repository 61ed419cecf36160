//! The address and the pid of a virtual actor.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;

use super::host::homes::{PREFIX, identity_in, kind_in};
use super::{Cluster, Shared};
use crate::address::Route;
use crate::causes::{Cause, Step};
use crate::delivery::Delivery;
use crate::envelope::Envelope;
use crate::lock;
use crate::observer::is_observed;
use crate::pid::{DistantActor, Key, Pid, Process, Watcher};
use crate::remote::{ActorId, Name, Packet, Protocol, VirtualActors};
use crate::send_error::SendError;
use crate::stall::Period;
use crate::system::System;

#[derive(Clone)]
pub(super) struct Virtual {
    pub(super) name: Name,
    /// It keeps a member without kinds in the cluster, even if the program holds nothing else of it.
    pub(super) cluster: Cluster,
}

impl Virtual {
    fn into_pid(self) -> Pid {
        Pid::from_process(Arc::new(Identity { actor: self, watchers: Mutex::default() }))
    }
}

impl VirtualActors for Shared {
    fn pid(self: Arc<Self>, name: &Name) -> Option<Pid> {
        name.starts_with(PREFIX).then(|| Virtual { name: name.clone(), cluster: Cluster(self) }.into_pid())
    }

    fn send(&self, mut packet: Packet) -> Delivery {
        if let Some(reply_to) = &mut packet.reply_to
            && is_observed()
        {
            reply_to.mark_as_virtual();
        }
        self.host.send(packet)
    }

    fn arrival(&self, name: &Name) -> Option<BoxFuture<'static, ()>> {
        Some(Box::pin(name.starts_with(PREFIX).then(|| self.host.arrival(name))?))
    }

    fn holder(&self, name: &Name) -> Option<Name> {
        name.starts_with(PREFIX).then(|| self.host.holder(name))?
    }

    fn last_stall(&self, name: &Name) -> Option<Period> {
        self.host.last_stall(name)
    }
}

impl<M: Protocol> Route<M> for Virtual {
    fn system(&self) -> &System {
        self.cluster.system()
    }

    fn pid(&self) -> Pid {
        self.clone().into_pid()
    }

    fn send(&self, envelope: Envelope<M>) -> Delivery {
        let Ok(packet) = self.cluster.remote().encode(self.name.clone(), envelope) else {
            return Delivery::done(Err(SendError::Unencodable));
        };
        VirtualActors::send(&*self.cluster.0, packet)
    }
}

/// A virtual actor always exists. Stopping it ends only its activation, and its watchers are never called.
struct Identity {
    actor: Virtual,
    /// They are kept, since one that is dropped may take that for the end.
    watchers: Mutex<BTreeMap<u64, Watcher>>,
}

impl Process for Identity {
    fn key(&self) -> Key<'_> {
        Key::Named { node: "", incarnation: 0, name: &self.actor.name }
    }

    fn name(&self) -> Cow<'_, str> {
        Cow::Borrowed(&self.actor.name)
    }

    fn stop(&self) {
        self.poison();
    }

    fn poison(&self) {
        // If there is no room, it is a dead letter.
        let _ = self.actor.cluster.0.host.send(Packet::poison(&ActorId::new("", &self.actor.name))).now();
    }

    fn kill(&self) {
        self.actor.cluster.0.host.kill(&self.actor.name);
    }

    fn watch(&self, watcher: Watcher) -> u64 {
        let mut watchers = lock(&self.watchers);
        let number = watchers.last_key_value().map_or(0, |(last, _)| last + 1);
        watchers.insert(number, watcher);
        number
    }

    fn unwatch(&self, number: u64) {
        let watcher = lock(&self.watchers).remove(&number);
        drop(watcher);
    }

    fn as_distant(&self) -> Option<&dyn DistantActor> {
        Some(self)
    }
}

impl DistantActor for Identity {
    fn describe(&self) -> String {
        let Virtual { name, cluster } = &self.actor;
        let home = cluster.0.host.home(name).map(|member| format!("whose home is {}", member.node));
        let home = home.as_deref().unwrap_or("which no member hosts");
        format!("the actor {:?} of the kind {:?}, {home}", identity_in(name), kind_in(name))
    }

    fn cause(&self, step: Step) -> BoxFuture<'_, Option<Cause>> {
        let Virtual { name, cluster } = &self.actor;
        let home = cluster.0.host.home(name).filter(|_| cluster.system().lookup(name).is_none());
        let actor = ActorId::new(home.as_ref().map_or(cluster.remote().node().as_str(), |it| it.node.as_str()), name);
        Box::pin(async move { cluster.remote().cause(step, &actor).await })
    }

    fn locate(&self) -> Option<Pid> {
        let Virtual { name, cluster } = &self.actor;
        let remote = cluster.remote();
        remote.locate_virtual(name).or_else(|| remote.locate(&cluster.0.host.last_way(name)?, name))
    }
}
