//! Starts a member.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::host::{Host, Limits, Spawn};
use super::kind::Kind;
use super::membership::{Membership, MembershipError, Provider, Settings};
use super::placement::Placement;
use super::{Cluster, Shared, summary};
use crate::actor::Actor;
use crate::lock;
use crate::remote::{Protocol, Remote};

/// The longest of all time-outs. Longer ones are mistakes, and could overflow the clock.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 60 * 60);

type Prepared = Box<dyn FnOnce(Cluster) -> Spawn + Send>;
type Service = Box<dyn FnOnce(&Cluster) -> Box<dyn Send> + Send>;

/// The settings of a member of a [`Cluster`].
#[must_use]
pub struct ClusterBuilder {
    remote: Remote,
    provider: Box<dyn Provider>,
    settings: Settings,
    limits: Limits,
    kinds: Vec<(String, Prepared)>,
    placements: BTreeMap<String, Arc<dyn Placement>>,
    services: Vec<Service>,
}

impl Cluster {
    /// Starts the settings of a member that runs on this node, and finds the others through this provider.
    pub fn builder(remote: &Remote, provider: impl Provider) -> ClusterBuilder {
        let hold_timeout = Duration::from_secs(10);
        let handover_timeout = Duration::from_secs(5);
        ClusterBuilder {
            remote: remote.clone(),
            provider: Box::new(provider),
            settings: Settings::default(),
            limits: Limits { activations_max: 1_000_000, hold_timeout, handover_timeout },
            kinds: Vec::new(),
            placements: BTreeMap::new(),
            services: Vec::new(),
        }
    }
}

impl ClusterBuilder {
    /// Hosts a kind of virtual actor. A member without kinds is a client: it can send to all virtual actors, and runs
    /// none.
    pub fn kind<A: Actor<Message: Protocol>>(mut self, kind: Kind<A>) -> Self {
        self.placements.extend(kind.placement.clone().map(|placement| (kind.name.clone(), placement)));
        self.kinds.push((kind.name.clone(), Box::new(|cluster| kind.into_spawn(cluster))));
        self
    }

    /// Calls `start` when the member has joined, and keeps what that returns until the member has left.
    pub(super) fn service<G: Send + 'static>(mut self, start: impl FnOnce(&Cluster) -> G + Send + 'static) -> Self {
        self.services.push(Box::new(|cluster| Box::new(start(cluster))));
        self
    }

    /// Sets the times of membership.
    pub fn settings(self, settings: Settings) -> Self {
        Self { settings, ..self }
    }

    /// Sets how many virtual actors may run on this member: a million by default. A message that would activate one
    /// more fails with [`SendError::Full`](crate::SendError::Full).
    pub fn activations_max(mut self, count: usize) -> Self {
        self.limits.activations_max = count;
        self
    }

    /// Sets how long messages wait for an actor whose member has died, before they become dead letters: 10 seconds by
    /// default. It should exceed twice the lease. The wait for a moving actor does not count. While the provider is down
    /// for all members, messages wait without a limit, and the time starts anew when it is back.
    ///
    /// An ask that waits on an evicted member fails sooner: one lease after the eviction, with
    /// [`SendError::ConnectionLost`](crate::SendError::ConnectionLost). Its request may still be handled.
    pub fn hold_timeout(mut self, timeout: Duration) -> Self {
        self.limits.hold_timeout = timeout.min(TIMEOUT_MAX);
        self
    }

    /// Sets how long an actor that has to move goes on with its mailbox: 5 seconds by default. Then it finishes its
    /// current message, and the rest move with it. Futures that it [re-enters](crate::Context::reenter) from get this
    /// time once more, and are then cancelled. The mailboxes of its children don't move. It goes on handling their
    /// results until they are idle, or their mailboxes have not shrunk for 20 seconds.
    pub fn handover_timeout(mut self, timeout: Duration) -> Self {
        self.limits.handover_timeout = timeout.min(TIMEOUT_MAX);
        self
    }

    /// Joins the cluster, or founds it. A node can be a member of only one.
    ///
    /// # Errors
    /// If a kind's name is not valid or is given twice, if a setting is out of bounds, or if joining takes too long.
    pub async fn start(self) -> Result<Cluster, MembershipError> {
        let names: Vec<String> = self.kinds.iter().map(|(name, _)| name.clone()).collect();
        for (position, name) in names.iter().enumerate() {
            if name.is_empty() || name.contains(['/', '%']) {
                return Err(MembershipError::Invalid(format!("the kind {name:?} is empty or contains / or %")));
            }
            if names[..position].contains(name) {
                return Err(MembershipError::Invalid(format!("the kind {name:?} is given twice")));
            }
        }
        // Others may send as soon as the view lists this member.
        let (host, serving) = Host::new(&self.remote, self.limits, self.placements)
            .map_err(|_| MembershipError::Invalid("this node is a member of a cluster already".to_owned()))?;
        let summary_store = self.provider.summary_store();
        let membership = Membership::start(self.remote, self.provider, self.settings, names).await?;
        let shared = Shared { host, membership, subscribers: Arc::default(), duties: Mutex::default() };
        let cluster = Cluster(Arc::new(shared));
        cluster.remote().set_virtual_actors(Arc::<Shared>::downgrade(&cluster.0));
        let kinds = self.kinds.into_iter().map(|(name, prepared)| (name, prepared(cluster.clone()))).collect();
        let mut tasks = vec![cluster.0.host.open(cluster.membership().clone(), kinds)];
        if let Some(store) = summary_store {
            let publish = summary::publish(cluster.system().clone(), Arc::downgrade(&cluster.0), store);
            tasks.push(cluster.system().spawn_task(publish).into());
        }
        let mut duties: Vec<Box<dyn Send>> = vec![Box::new(tasks), Box::new(serving)];
        duties.extend(self.services.into_iter().map(|start| start(&cluster)));
        duties.push(Box::new(cluster.end_with_system_or_node()));
        *lock(&cluster.0.duties) = Some(duties);
        Ok(cluster)
    }
}

impl fmt::Debug for ClusterBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterBuilder").field("settings", &self.settings).finish_non_exhaustive()
    }
}
