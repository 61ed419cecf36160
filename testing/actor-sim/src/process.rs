//! One life of a machine: a real system with its node, as a member or as a support node.

use std::error::Error;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_actor::cluster::membership::{Provider, Settings, Standing};
use quorate_actor::cluster::providers::SupportNode;
use quorate_actor::cluster::{Cluster, LocalAffinity};
use quorate_actor::remote::Remote;
use quorate_actor::{DeadLetter, SendError, System};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use crate::builds::{Add, Build, Count, Increment, Message, State, Tally, Total};
use crate::client::Client;
use crate::counter::{HASHED, Home, LOCAL};
use crate::history::{Event, Identity, ProcessId};
use crate::network::node_of;
use crate::plan::{Trouble, Variant};
use crate::scheduler::Scheduler;
use crate::world::World;

/// How long the sockets of a process that has exited go on delivering what it wrote.
const LINGER: Duration = Duration::from_millis(20);

/// How long counters may be idle, in milliseconds: from passivation after most messages to none at all.
const IDLE_MS: [u64; 4] = [20, 200, 1000, 60_000];

/// The hand-over time-outs of a busy run, in milliseconds. With the short ones, a few messages are a long mailbox.
const HANDOVER_MS: [u64; 3] = [0, 30, 5000];

/// Longer than a member can be without a lease.
const LONG_HOLD: Duration = Duration::from_secs(60);

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

pub(crate) struct Process {
    pub(crate) id: ProcessId,
    pub(crate) build: Build,
    pub(crate) scheduler: Arc<Scheduler>,
    pub(crate) system: System,
    /// Set when it has joined.
    pub(crate) client: OnceLock<Client>,
    world: Arc<World>,
    /// Set when it was asked to leave.
    is_leaving: watch::Sender<bool>,
    stop_calls: Notify,
}

impl Process {
    pub(crate) fn new(world: &Arc<World>, id: ProcessId, build: Build) -> Arc<Self> {
        let scheduler = Scheduler::new(world.seed());
        let (owner, span) = (scheduler.clone(), tracing::info_span!(parent: None, "process", ?id));
        let wrap = move |task| owner.clone().adopt(Box::pin(tracing::Instrument::instrument(task, span.clone())));
        Arc::new(Self {
            id,
            build,
            scheduler,
            system: System::builder().seed(world.seed()).wrap_tasks(wrap).build(),
            client: OnceLock::new(),
            world: world.clone(),
            is_leaving: watch::Sender::new(false),
            stop_calls: Notify::new(),
        })
    }

    /// Runs the program of the process, and exits when that ends.
    pub(crate) fn run(self: &Arc<Self>, program: impl Future<Output = Outcome> + Send + 'static) {
        let is_support = self.world.supports.contains(&self.id.machine);
        self.world.history.record(Event::Started { process: self.id, is_support });
        let process = self.clone();
        self.system.spawn_task(async move {
            if let Err(error) = program.await {
                process.world.history.record(Event::GaveUp(process.id, error.to_string()));
            }
            process.scheduler.freeze();
            crate::spawn(async move {
                sleep(LINGER).await;
                process.kill();
            });
        });
    }

    /// The program of a support node that is no member.
    pub(crate) async fn support(self: Arc<Self>, provider: SupportNode) -> Outcome {
        let _support = provider.serve(&self.listen().await?)?;
        std::future::pending().await
    }

    /// The program of a member. It hosts counters if it has a `home` for them.
    pub(crate) async fn member(self: Arc<Self>, provider: Box<dyn Provider>, home: Option<Home>) -> Outcome {
        match self.build {
            Build::First => self.member_with::<Add, Count>(provider, home).await,
            Build::Second => self.member_with::<Increment, Tally>(provider, home).await,
            Build::Careless => self.member_with::<Increment, Total>(provider, home).await,
        }
    }

    async fn member_with<M: Message, S: State>(
        self: Arc<Self>,
        provider: Box<dyn Provider>,
        home: Option<Home>,
    ) -> Outcome {
        let remote = self.listen().await?;
        let mut builder = Cluster::builder(&remote, provider).settings(self.settings());
        if self.world.plan.is_busy() {
            builder = builder.handover_timeout(Duration::from_millis(self.world.pick(HANDOVER_MS)));
        }
        if matches!(self.world.plan.only_trouble(), Some(Trouble::Evictions | Trouble::Outages)) {
            builder = builder.hold_timeout(LONG_HOLD);
        }
        let (world, id) = (self.world.clone(), self.id);
        let _dead_letters = self.system.events().subscribe(move |letter: &DeadLetter| {
            if letter.message_type == std::any::type_name::<M>() && letter.reason != SendError::Failed {
                world.history.record(Event::Interrupted(id));
            }
        });
        if let Some(home) = home {
            let idle = || Duration::from_millis(self.world.pick(IDLE_MS));
            builder = builder
                .kind(home.kind::<M, S>(HASHED, idle()))
                .kind(home.kind::<M, S>(LOCAL, idle()).placement(LocalAffinity));
        }
        let cluster = builder.start().await?;
        self.system.spawn_task(self.clone().record_views(cluster.membership().standing()));
        let address = |cluster: &Cluster, to: Identity| cluster.address(to.kind, &to.number.to_string()).adapt(M::from);
        let client =
            self.client.get_or_init(|| Client { world: self.world.clone(), process: self.id, cluster, address });
        client.work(self.stop_calls.notified()).await;
        self.is_leaving.subscribe().wait_for(|is_leaving| *is_leaving).await?;
        if self.world.plan.variant != Variant::AbruptLeave {
            client.cluster.leave().await?;
            remote.shutdown().await;
        }
        Ok(())
    }

    async fn listen(&self) -> Result<Remote, Box<dyn Error + Send + Sync>> {
        let interface = self.world.wires.reset(self.id.machine);
        Ok(Remote::builder(&self.system).network(interface).listen(node_of(self.id.machine)).start().await?)
    }

    fn settings(&self) -> Settings {
        let usual = Settings::default();
        match self.world.plan.variant {
            Variant::LongLease if self.id.machine.is_multiple_of(2) => Settings { lease: 4 * usual.lease, ..usual },
            Variant::EndlessBlock => Settings { block: Duration::from_secs(3 * 3600), ..usual },
            _ => usual,
        }
    }

    async fn record_views(self: Arc<Self>, mut standing: watch::Receiver<Standing>) {
        let mut number = 0;
        while let Ok(Standing { me, view, .. }) = standing.wait_for(|it| it.view.number != number).await.as_deref() {
            number = view.number;
            let members = view.members.iter().map(|member| member.id.clone()).collect();
            let (process, me, epoch) = (self.id, me.id.clone(), view.epoch);
            self.world.history.record(Event::Saw { process, me, number, epoch, members });
        }
    }

    /// Makes no new calls.
    pub(crate) fn stop_calls(&self) {
        self.stop_calls.notify_one();
    }

    /// Waits for the answers to its calls, leaves the cluster and exits.
    pub(crate) fn leave(&self) {
        self.stop_calls();
        self.is_leaving.send_replace(true);
    }

    pub(crate) fn is_leaving(&self) -> bool {
        *self.is_leaving.borrow()
    }

    /// Ends it at once. Its connections are reset, and its machine refuses new ones.
    pub(crate) fn kill(&self) {
        if !self.scheduler.has_ended() {
            self.scheduler.end();
            self.world.wires.reset(self.id.machine);
            self.world.history.record(Event::Ended(self.id));
        }
    }
}
