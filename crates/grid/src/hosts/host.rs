//! Starting a host, and what a program can ask of it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::membership::{Membership, MembershipError, Provider, Settings};
use quorate_actor::persistence::Journal;
use quorate_actor::remote::{Name, Packet, Remote, Serving};
use quorate_actor::{Delivery, SendError, Task};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::control::{Command, Control};
use super::feeders::{self, Deliveries, Feeder};
use super::handshake::{Refusal, hosts_in, kind, meet_other_builds};
use super::messages::{FEEDERS, Frame, GATEWAY, Generation, Registration, Route};
use super::post::{FRAMES, Guidance, HOST, Post};
use super::{gateway, readings};
use crate::Descriptor;
use crate::deployment::{OnPoison, Plan, Trouble, check, check_marks};
use crate::flow::{FlowError, Inlet, Outlet};
use crate::lock;
use crate::picture::{Counters, Gauges};
use crate::system::StaticSystem;

/// How many messages may wait for the host. One that is dropped is repeated.
const COMMANDS_MAX: usize = 1_024;

/// How long a host that leaves waits for others to take its subsystems.
const LEAVE_PATIENCE: Duration = Duration::from_secs(30);

/// One process of a deployment. See the [module](super) for an example.
///
/// Call [`leave`](Self::leave) or [`stop`](Self::stop) before the process ends. Dropping it is like a crash.
pub struct Host {
    pub(super) post: Arc<Post>,
    pub(super) membership: Membership,
    commands: mpsc::Sender<Command>,
    pub(super) registration: watch::Receiver<Registration>,
    _running: (Task, [Serving; 2]),
    _intake: (Task, Serving),
}

/// The settings of a [`Host`].
#[must_use]
pub struct HostBuilder {
    name: String,
    pub(super) system: StaticSystem,
    pub(super) journal: Option<Arc<dyn Journal>>,
    settings: Settings,
}

/// Why a host did not start, or a change did not take place.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HostError {
    /// The system lacks marks, or has a type that can't be encoded without loss. The text has a line for each.
    #[error("the system can't be deployed:\n{0}")]
    System(String),
    /// The descriptor was refused, and nothing has changed. The text has a line for each reason.
    #[error("the descriptor can't be applied:\n{0}")]
    Descriptor(String),
    /// A running host has a system of the same name and a different build, and no rolling change allows both. This
    /// host has left again.
    #[error("the host at {node} runs a different system: {difference}")]
    Differs {
        /// The address of that host.
        node: String,
        /// The first difference, and in further lines what stands in the way of a rolling change.
        difference: String,
    },
    /// The node has a host already.
    #[error("this node is a host already")]
    Twice,
    /// No other host has taken these subsystems in time. This one still runs them, and goes on trying.
    #[error("no other host has taken {} within {LEAVE_PATIENCE:?}", .0.join(", "))]
    NotTaken(Vec<String>),
    /// Joining or leaving the cluster has failed.
    #[error(transparent)]
    Membership(#[from] MembershipError),
}

impl HostBuilder {
    /// Keeps snapshots in this journal, which all hosts must share. Its streams are named `$grid/SYSTEM/PATH`.
    pub fn journal(self, journal: Arc<dyn Journal>) -> Self {
        Self { journal: Some(journal), ..self }
    }

    /// Sets the times of membership, and so how soon a dead host is noticed.
    pub fn settings(self, settings: Settings) -> Self {
        Self { settings, ..self }
    }

    /// Joins the hosts that this provider lists. It gets the descriptor from them, if they have one.
    ///
    /// If a host of a different build is listed but does not answer, it waits until that one is evicted, for up to the
    /// `join_timeout` of its settings.
    pub async fn start(self, remote: &Remote, provider: impl Provider) -> Result<Host, HostError> {
        let post = Post::new(self.system, remote, self.journal);
        check_marks(&post.layout).map_err(HostError::System)?;
        let (commands, received) = mpsc::channel(COMMANDS_MAX);
        let serving = serve(&post, commands.clone()).ok_or(HostError::Twice)?;
        let intake = feeders::serve(&post).ok_or(HostError::Twice)?;
        let membership = Membership::start(remote.clone(), provider, self.settings, vec![kind(&post.layout)]).await?;
        let descriptor = match meet_other_builds(&post, &membership, self.settings.join_timeout).await {
            Ok(descriptor) => descriptor,
            Err(Refusal { node, reason }) => {
                // If this fails, the others evict it.
                drop(membership.leave().await);
                return Err(HostError::Differs { node, difference: reason });
            }
        };
        let control = Control::new(post.clone(), membership.clone(), self.name, descriptor);
        let registration = control.registration();
        let task = remote.system().spawn_task(control.run(received)).into();
        Ok(Host { post, membership, commands, registration, _running: (task, serving), _intake: intake })
    }
}

fn serve(post: &Arc<Post>, commands: mpsc::Sender<Command>) -> Option<[Serving; 2]> {
    let remote = post.remote.clone();
    let post = post.clone();
    let messages = post.remote.serve(HOST, move |_, packet| {
        let message = remote.decode(packet).map(|envelope| Command::Message(envelope.message));
        Delivery::done(message.and_then(|message| commands.try_send(message).map_err(|_| SendError::Full)))
    });
    let frames = post.remote.clone().serve(FRAMES, move |node: &Name, packet: Packet| {
        Delivery::done(post.remote.decode::<Frame>(packet).map(|it| post.accept(node.to_string(), it.message)))
    });
    Some([messages.ok()?, frames.ok()?])
}

impl Host {
    /// Starts the settings of a host with this name. A host that no descriptor names runs no subsystems.
    pub fn builder(name: &str, system: &StaticSystem) -> HostBuilder {
        HostBuilder { name: name.to_owned(), system: system.clone(), journal: None, settings: Settings::default() }
    }

    /// Gives all hosts a new descriptor. It returns when this one has it; the subsystems start and move afterwards.
    ///
    /// Hosts keep it in memory only. After all have stopped, apply it again. Apply from one place at a time: of two
    /// different descriptors with one version, all hosts will agree on either.
    ///
    /// # Errors
    /// If it does not fit the system, or this host has a different one whose version is at least as high.
    pub async fn apply(&self, descriptor: Descriptor) -> Result<(), HostError> {
        self.check(&descriptor)?;
        drop(self.commands.send(Command::Apply(descriptor.clone())).await);
        self.until(|me| me.descriptor.as_ref().is_some_and(|it| it.version >= descriptor.version)).await;
        match self.current_descriptor().filter(|current| *current != descriptor) {
            Some(it) => Err(HostError::Descriptor(format!("its version must be higher than {}", it.version))),
            None => Ok(()),
        }
    }

    /// Says what [`apply`](Self::apply) would do, and changes nothing. For a new build, use [`Plan::between`].
    ///
    /// # Errors
    /// If `apply` would refuse it now.
    pub fn plan(&self, descriptor: &Descriptor) -> Result<Plan, HostError> {
        self.check(descriptor)?;
        let schema = self.post.layout.schema();
        let current = self.current_descriptor();
        Plan::between((schema, current.as_ref()), (schema, descriptor)).map_err(|error| HostError::Descriptor(error.0))
    }

    fn check(&self, descriptor: &Descriptor) -> Result<(), HostError> {
        check(&self.post.layout, descriptor).map_err(HostError::Descriptor)?;
        if descriptor.snapshot_every_ms.is_some() && self.post.journal.is_none() {
            return Err(HostError::Descriptor("it asks for snapshots, but this host has no journal".into()));
        }
        if descriptor.on_poison == OnPoison::SetAside && cfg!(panic = "abort") {
            return Err(HostError::Descriptor("it sets signals aside, but this program aborts on a panic".into()));
        }
        let view = self.membership.view();
        let is_mixed = hosts_in(&view, &self.post.layout.schema().name).any(|(_, build)| build != self.post.build);
        if let Some(path) = self.current_descriptor().filter(|_| is_mixed).and_then(|it| descriptor.newly_spread(&it)) {
            let problem = "it can't get its second instance while hosts of different builds run";
            return Err(HostError::Descriptor(format!("{path}: {problem}")));
        }
        Ok(())
    }

    /// The numbers of the subsystems on this host. Each has the host's name, a queue length of the signals that have
    /// arrived and are not answered, and a [tick time](crate::picture::SystemCounters::mean_tick_seconds).
    ///
    /// A signal is counted where it is read, so the output of a subsystem is counted by the one around it. Contacts and
    /// systems that belong to other hosts are left out: join the maps of all hosts to see the whole system.
    ///
    /// A subsystem reports ten times a second, unless it is stuck in a link or waits for a full connection. It counts
    /// from zero whenever it starts or moves, and signals that are run again after a death count again.
    pub fn counters(&self) -> Counters {
        let name = self.registration.borrow().name.clone();
        readings::counters(&self.post.layout, &name, &self.post.readings())
    }

    /// The watermarks of the subsystems on this host, and the lags of the pipelines that use its feeders or its inlet.
    pub fn gauges(&self) -> Gauges {
        let watermarks = lock(&self.post.watermarks).values().flatten().cloned().collect();
        let mut gauges = Gauges::of(watermarks, self.post.lags.all());
        gauges.running = self.post.lags.names();
        gauges.unfinished = lock(&self.post.unfinished_pipelines).clone();
        gauges
    }

    /// What is wrong with the subsystems of all hosts, as far as this one has heard. Only those that are
    /// [stuck](Trouble::is_stuck) reach outlets and feeders as errors.
    pub fn troubles(&self) -> Vec<Trouble> {
        self.post.troubles.all.borrow().clone()
    }

    /// The newest descriptor that it has.
    pub fn current_descriptor(&self) -> Option<Descriptor> {
        self.registration.borrow().descriptor.clone()
    }

    /// Its routers: for each instance of a subsystem that has been started, the node on which it last was.
    pub fn routers(&self) -> BTreeMap<String, String> {
        let routers = self.registration.borrow().routers.clone().into_iter();
        routers.filter(|(path, _)| path != GATEWAY && path != FEEDERS).map(|(path, route)| (path, route.node)).collect()
    }

    /// Opens the deployment for signals. They wait until all subsystems run.
    ///
    /// To *close* it, drop the inlets and read the outlet to its end. With snapshots, that end comes when every
    /// subsystem has stored one that covers all signals.
    ///
    /// Signals need one order, so a deployment has one inlet at a time. Opening it again, on any host, fails the last.
    /// For several senders, or one that may die, use [feeders](Self::feeder) instead.
    pub fn open(&self) -> (Inlet, Outlet) {
        let view = self.membership.view();
        let me = self.membership.me();
        // Two hosts that open it at the same moment still differ by their positions.
        let position = view.members.iter().position(|member| member.id == me.id).unwrap_or(view.members.len());
        let mut generation = Generation::default();
        self.post.guidance.send_modify(|Guidance { routers, .. }| {
            let known = routers.get(GATEWAY).map(|it| it.generation).unwrap_or_default();
            let serial = (known.serial | u64::from(u16::MAX)) + 1 + position as u64;
            generation = Generation { view: view.epoch.max(known.view), serial };
            routers.insert(GATEWAY.to_owned(), Route { generation, node: me.node });
        });
        gateway::open(&self.post, generation)
    }

    /// Opens the feeder with this name. Each signal that it has sent is handled exactly once, and each output is kept
    /// until it is acknowledged, whichever processes die. The descriptor must have snapshots.
    ///
    /// Up to 1,024 names can feed one deployment, from any hosts. Their batches are run in the order in which they arrive.
    /// Opening a name again fails its last holder. Once a deployment has had a feeder, it can't be [opened](Self::open).
    ///
    /// ```no_run
    /// # use quorate_grid::{Port, Signals, flow::FlowError, hosts::Host};
    /// # async fn feed(host: Host, orders: Vec<u64>, input: Port<u64>) -> Result<(), Box<dyn std::error::Error>> {
    /// let (mut feeder, mut deliveries) = host.feeder("orders").await?;
    /// let mut done: usize = str::from_utf8(feeder.position().unwrap_or(b"0"))?.parse()?;
    /// let send = async move {
    ///     for batch in orders[done..].chunks(1_000) {
    ///         done += batch.len();
    ///         feeder.send(Signals::of(input, batch.to_vec()), done.to_string()).await?;
    ///     }
    ///     Ok::<_, FlowError>(())
    /// };
    /// let receive = async {
    ///     while let Some(delivery) = deliveries.recv().await? {
    ///         println!("{}: {:?}", delivery.number, delivery.signals);
    ///         deliveries.acknowledge(delivery.number).await?;
    ///     }
    ///     Ok(())
    /// };
    /// tokio::try_join!(send, receive)?;
    /// # Ok(()) }
    /// ```
    ///
    /// To write each output exactly once, store the delivery's number in the same transaction, and acknowledge the
    /// stored number after opening.
    ///
    /// # Errors
    /// If the name does not have 1 to 256 bytes. Like all methods of a feeder, it also fails if the descriptor has no
    /// snapshots, this host has stopped, or it has to wait while a subsystem is [stuck](Self::troubles).
    pub async fn feeder(&self, name: &str) -> Result<(Feeder, Deliveries), FlowError> {
        Feeder::open(&self.post, &self.membership, name).await
    }

    /// Moves its subsystems to other hosts of the descriptor, whatever their [`OnDeath`](super::OnDeath), and leaves.
    ///
    /// # Errors
    /// If they have not moved within 30 s. A subsystem needs a host whose build has it and is not an earlier one. It
    /// also has to finish its runs, which it can't while a subsystem that it calls waits for a dead host.
    pub async fn leave(&self) -> Result<(), HostError> {
        drop(self.commands.send(Command::Leave).await);
        let emptied = async {
            self.until(|me| me.is_leaving && me.held.is_empty()).await;
            // This makes a new view, in which no earlier order counts.
            self.membership.begin_leave().await?;
            let epoch = self.membership.view().epoch;
            self.until(|me| me.view >= epoch && me.held.is_empty()).await;
            Ok::<_, MembershipError>(())
        };
        let paths = |_| HostError::NotTaken(self.registration.borrow().held.iter().map(|it| it.path.clone()).collect());
        timeout(LEAVE_PATIENCE, emptied).await.map_err(paths)??;
        Ok(self.membership.leave().await?)
    }

    /// Ends its subsystems without moving them, and leaves. This is for stopping all hosts, since the last one can't
    /// [leave](Self::leave).
    ///
    /// [Close](Self::open) the deployment first. With snapshots, nothing is lost then, and nothing is run again at the
    /// next start. To hosts that go on, this is like a death that they notice immediately.
    pub async fn stop(self) -> Result<(), HostError> {
        let membership = self.membership.clone();
        drop(self);
        Ok(membership.leave().await?)
    }

    async fn until(&self, holds: impl FnMut(&Registration) -> bool) {
        // The sender lives as long as this host.
        drop(self.registration.clone().wait_for(holds).await);
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.post.guidance.send_modify(|guidance| guidance.has_stopped = true);
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Host").field(&self.registration.borrow().name).finish()
    }
}

impl fmt::Debug for HostBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HostBuilder").field("name", &self.name).finish_non_exhaustive()
    }
}
