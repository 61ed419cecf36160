//! A cluster in one process: machines with real nodes on a network and on disks in memory, with a paused clock.
//!
//! Machines 1 to 3 are servers, 4 and 5 are client agents; machine N is at 10.0.0.N. Each can be killed, frozen or cut
//! off.

use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quorate_base::host::{RealWallClock, Spawn, Task};
use quorate_base::metrics::{Registry, Value};
use quorate_base::{Host, WallClock};
use quorate_fakes::FaultyDisk;
use quorate_fakes::{MemoryNetwork, Tripwire, Weather};
use quorate_gossip::Gossip;
use quorate_node::*;
use quorate_peer::{Limits, Tls, TlsSettings};
use quorate_protocol::*;
use quorate_state::{KeyOperation, KeyValue, KeyVerb, Node, Operation, Registration, Response};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Longer than anything that a test waits for. The clock jumps when nothing else happens, so this costs no time.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const SERVERS: [u8; 3] = [1, 2, 3];
pub(crate) const CLIENTS: [u8; 2] = [4, 5];

/// The cluster.
pub(crate) struct World {
    network: MemoryNetwork,
    wall: Arc<Wall>,
    machines: Vec<Machine>,
}

/// The wall clock of all machines. It follows the paused clock.
pub(crate) struct Wall {
    started: Instant,
    started_ms: AtomicU64,
}

impl Wall {
    pub(crate) fn start() -> Arc<Self> {
        Arc::new(Self { started: Instant::now(), started_ms: RealWallClock.now_ms().into() })
    }
}

impl WallClock for Wall {
    fn now_ms(&self) -> u64 {
        self.started_ms.load(Ordering::Relaxed) + self.started.elapsed().as_millis() as u64
    }
}

/// A machine with its node.
struct Machine {
    node: Handle,
    metrics: Registry,
    life: Arc<Life>,
    cluster: Cluster,
    disk: FaultyDisk,
    tripwire: Arc<Tripwire>,
}

impl World {
    /// Starts all machines, and returns when the client agents can write.
    pub(crate) async fn start() -> Self {
        Self::start_in(None).await
    }

    /// Starts a world whose servers have recorded that they belong to `cluster`, if given, but have no log.
    pub(crate) async fn start_in(cluster: Option<NodeId>) -> Self {
        let world =
            Self::start_with(|config, others| others.cluster = cluster.filter(|_| config.consensus.is_some())).await;
        for client in CLIENTS {
            until("it can write", async || world.write(client, "started", "").await.is_ok()).await;
        }
        world
    }

    /// Starts all machines with different settings, and returns immediately.
    pub(crate) async fn start_with(change: impl Fn(&mut Config, &mut ClusterConfig)) -> Self {
        let network = MemoryNetwork::new(1);
        let wall = Wall::start();
        let mut machines = Vec::new();
        for number in SERVERS.into_iter().chain(CLIENTS) {
            machines.push(Machine::start(&network, &wall, number, FaultyDisk::simulated(number.into()), &change).await);
        }
        Self { network, wall, machines }
    }

    /// The node of a machine.
    pub(crate) fn node(&self, number: u8) -> &Handle {
        &self.machines[usize::from(number) - 1].node
    }

    /// The server that leads.
    pub(crate) fn leader(&self) -> u8 {
        SERVERS.into_iter().find(|number| self.node(*number).status().leads()).expect("one of them leads")
    }

    /// Kills a machine immediately.
    pub(crate) fn kill(&self, number: u8) {
        self.life(number).set(Power::Off);
        self.network.crash(ip(number));
    }

    /// Kills a node, and starts it again with different settings.
    pub(crate) async fn restart(&mut self, number: u8, change: impl FnOnce(&mut Config, &mut ClusterConfig)) {
        self.kill(number);
        let machine = &mut self.machines[usize::from(number) - 1];
        machine.disk.crash();
        let change = |config: &mut Config, others: &mut ClusterConfig| {
            others.cluster = config.consensus.is_some().then(|| NodeId::from_u128(SERVERS[0].into()));
            change(config, others);
        };
        *machine = Machine::start(&self.network, &self.wall, number, machine.disk.clone(), change).await;
    }

    /// Replaces a server with an empty one with the same id, which expects `expected` initial servers.
    pub(crate) async fn wipe(&mut self, number: u8, expected: usize) {
        self.kill(number);
        let machine = Machine::start(&self.network, &self.wall, number, FaultyDisk::simulated(0), |config, others| {
            config.consensus.as_mut().expect("a server").is_id_fixed = true;
            others.expected = expected;
        });
        self.machines[usize::from(number) - 1] = machine.await;
    }

    /// Starts machine 6, a new server that joins through `member`.
    pub(crate) async fn add_server(&mut self, member: u8) {
        let machine = Machine::start(&self.network, &self.wall, 6, FaultyDisk::simulated(6), |new, others| {
            new.consensus = config(1, Registry::default()).consensus;
            others.retry_join.addresses = vec![ip(member).to_string()];
        });
        self.machines.push(machine.await);
    }

    /// Lets machine 100 + `server` join the pool, and then copy the tags of that server. It only gossips.
    pub(crate) async fn claim_to_be(&self, server: u8) -> Gossip {
        struct Anyone;
        impl quorate_gossip::Owner for Anyone {}
        let number = 100 + server;
        let host = self.bare_host(number);
        let gossip = Gossip::start(&host, cluster(&host, number).gossip, Arc::new(Anyone)).expect("it starts");
        gossip.join((ip(server), 8301).into()).await.expect("it joins");
        gossip.set_tags(gossip.member(&format!("n{server}")).expect("it knows the pool").tags()).expect("they fit");
        gossip
    }

    /// A machine without a node.
    pub(crate) fn bare_host(&self, number: u8) -> Host {
        let disk: Arc<dyn quorate_base::Disk> = Arc::new(FaultyDisk::simulated(number.into()));
        disk.create_directory("/".as_ref()).expect("the disk is empty");
        Host {
            disk,
            network: self.network.switch_on(ip(number), Arc::new(AtomicBool::new(true))),
            ..Host::seeded(number.into())
        }
    }

    /// Makes the next request panic that draws a random number on a machine.
    pub(crate) fn plant_bug(&self, number: u8) {
        self.machines[usize::from(number) - 1].tripwire.arm();
    }

    /// Corrects wall clocks that were fast.
    pub(crate) fn set_wall_back(&self, step: Duration) {
        self.wall.started_ms.fetch_sub(step.as_millis() as u64, Ordering::Relaxed);
    }

    /// Fills up a machine's disk.
    pub(crate) fn fill_disk(&self, number: u8) {
        self.machines[usize::from(number) - 1].disk.set_capacity(0);
    }

    /// Makes all offloaded work of a machine take this long, also that which is waiting.
    pub(crate) fn slow_disk(&self, number: u8, delay: Duration) {
        self.life(number).disk_delay.send_replace(delay);
    }

    /// The leader, then the followers.
    pub(crate) fn roles(&self) -> [u8; 3] {
        let leader = self.leader();
        [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
    }

    /// Sends a request to a node.
    pub(crate) async fn serve(&self, node: u8, body: Body) -> Result<Reply, Refusal> {
        self.node(node).serve(Request::local(body)).await.reply().await
    }

    /// Stops all tasks of a machine. Its OS still accepts connections.
    pub(crate) fn freeze(&self, number: u8) {
        self.life(number).set(Power::Frozen);
    }

    /// Resumes a frozen machine.
    pub(crate) fn thaw(&self, number: u8) {
        self.life(number).set(Power::On);
    }

    /// Cuts a machine off from `others`, in both directions.
    pub(crate) fn cut(&self, number: u8, others: &[u8]) {
        for other in others.iter().filter(|other| **other != number) {
            self.network.cut(ip(number), ip(*other));
            self.network.cut(ip(*other), ip(number));
        }
    }

    /// Heals all partitions.
    pub(crate) fn mend(&self) {
        self.network.mend();
    }

    /// How many queries wait for a change at a server.
    pub(crate) fn waits_at(&self, server: u8) -> u64 {
        self.metric(server, "consul.rpc.queries_blocking")
    }

    /// How many commands a server has proposed.
    pub(crate) fn proposals_at(&self, server: u8) -> u64 {
        self.metric(server, "consul.raft.apply")
    }

    /// The value of a gauge or a counter.
    pub(crate) fn metric(&self, server: u8, name: &str) -> u64 {
        self.node(server).refresh_metrics();
        let readings = self.machines[usize::from(server) - 1].metrics.read().readings;
        match readings.iter().find(|reading| reading.name.name == name).map(|reading| &reading.value) {
            Some(Value::Gauge(value)) => *value as u64,
            Some(Value::Counter { total, .. }) => *total as u64,
            other => panic!("{other:?}"),
        }
    }

    /// Lets a machine leave the cluster.
    pub(crate) async fn leave(&self, number: u8) {
        let machine = &self.machines[usize::from(number) - 1];
        machine.cluster.leave(&machine.node, Duration::from_secs(10)).await;
    }

    /// Makes the network worse.
    pub(crate) fn set_weather(&self, weather: Weather) {
        self.network.set_weather(weather);
    }

    fn life(&self, number: u8) -> &Life {
        &self.machines[usize::from(number) - 1].life
    }

    /// Writes a key through a node.
    pub(crate) async fn write(&self, by: u8, key: &str, value: &str) -> Result<(), ProposeError> {
        let value = KeyValue { value: value.as_bytes().into(), flags: 0 };
        let operation = Operation::Key(KeyOperation { key: key.into(), verb: KeyVerb::Set(value) });
        self.node(by).propose(operation).await.map(drop)
    }

    /// Reads a key's latest value through a node.
    pub(crate) async fn read(&self, by: u8, key: &str) -> Result<String, Refusal> {
        let answered = self.ask(by, now(Query::Key(key.into()), Consistency::Default)).await?;
        match &answered.answer.answer {
            Answer::Key(Some(entry)) => Ok(String::from_utf8_lossy(&entry.value).into_owned()),
            other => panic!("{other:?}"),
        }
    }

    /// Changes the catalog through a node.
    pub(crate) async fn propose(&self, by: u8, operation: Operation) {
        let response = self.node(by).propose(operation).await.expect("it is committed");
        assert!(matches!(response, Response::Done), "{response:?}");
    }

    pub(crate) async fn ask(&self, node: u8, ask: Ask) -> Result<Answered, Refusal> {
        match self.serve(node, Body::Ask(ask)).await? {
            Reply::Answered(answered) => Ok(answered),
            other => panic!("{other:?}"),
        }
    }
}

/// A query that is answered immediately.
pub(crate) fn now(query: Query, consistency: Consistency) -> Ask {
    Ask { query, consistency, wait: None, near: None }
}

/// Makes a query wait for an answer that is newer than `seen`.
pub(crate) fn newer(ask: Ask, seen: u64, at_most: Duration) -> Ask {
    Ask { wait: Some(Wait { seen, at_most }), ..ask }
}

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let reached = async {
        while !is_so().await {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(TIMEOUT, reached).await.unwrap_or_else(|_| panic!("never happened: {what}"));
}

/// How long something takes.
pub(crate) async fn timed<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let started = Instant::now();
    (work.await, started.elapsed())
}

pub(crate) fn ip(number: u8) -> IpAddr {
    [10, 0, 0, number].into()
}

/// The host of a machine that starts, and its power switch.
pub(crate) fn power_on(network: &MemoryNetwork, wall: &Arc<Wall>, number: u8, disk: &FaultyDisk) -> (Host, Arc<Life>) {
    let life =
        Arc::new(Life { powered: disk.switch_on(), state: Mutex::default(), disk_delay: watch::Sender::default() });
    let host = Host {
        disk: Arc::new(disk.clone()),
        network: network.switch_on(ip(number), life.powered.clone()),
        tasks: Arc::new(Tasks(life.clone())),
        wall: wall.clone(),
        ..Host::seeded(number.into())
    };
    host.disk.create_directory("/".as_ref()).expect("the disk is empty");
    (host, life)
}

impl Machine {
    async fn start(
        network: &MemoryNetwork,
        wall: &Arc<Wall>,
        number: u8,
        disk: FaultyDisk,
        change: impl FnOnce(&mut Config, &mut ClusterConfig),
    ) -> Self {
        let tripwire = Tripwire::new(Host::seeded(number.into()).random);
        let (host, life) = power_on(network, wall, number, &disk);
        let host = Host { random: tripwire.clone(), ..host };
        let metrics = Registry::default();
        let mut config = config(number, metrics.clone());
        let mut cluster = cluster(&host, number);
        change(&mut config, &mut cluster);
        let (node, cluster) = super::start_node(config, cluster, &host).await;
        Self { node, metrics, life, cluster, disk, tripwire }
    }
}

pub(crate) fn config(number: u8, metrics: Registry) -> Config {
    let id = NodeId::from_u128(number.into());
    let name = format!("n{number}");
    let consensus = ConsensusConfig { log_writer: LogWriter::Inline, ..ConsensusConfig::new(id, "/raft") };
    let node = Node { id: id.to_string(), name: name.clone(), address: ip(number).to_string(), ..Node::default() };
    Config {
        consensus: SERVERS.contains(&number).then(|| consensus.with_segment_bytes(1 << 20)),
        registration: Registration { node, ..Registration::default() },
        ..Config::new(id, name, metrics)
    }
}

pub(crate) fn cluster(host: &Host, number: u8) -> ClusterConfig {
    let first = format!("{}:8301", ip(SERVERS[0]));
    ClusterConfig {
        is_allowed: std::sync::Arc::new(|_| true),
        bind: (ip(number), 8300).into(),
        expected: SERVERS.len(),
        cluster: None,
        wan: None,
        is_read_replica: false,
        keep_cluster: Arc::new(|_| Ok(())),
        gossip: quorate_gossip::Settings::new(format!("n{number}"), (ip(number), 8301).into()),
        tls: Arc::new(Tls::new(host, TlsSettings::default()).expect("nothing to check")),
        limits: Limits::default(),
        join: Vec::new(),
        retry_join: Joining {
            addresses: vec![first],
            discovery: Vec::new(),
            interval: Duration::from_secs(1),
            retries_max: 0,
        },
        coordinates: CoordinateConfig::default(),
        version: "0.0.0".into(),
        revision: String::new(),
        consul_version: "0.0.0".into(),
        tags: PoolTags::new(),
    }
}

/// What happens to the tasks of a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Power {
    #[default]
    On,
    Frozen,
    Off,
}

/// Runs the tasks of a machine as long as it has power.
pub(crate) struct Life {
    powered: Arc<AtomicBool>,
    /// The power state, and the tasks waiting for the machine to resume.
    state: Mutex<(Power, Vec<Waker>)>,
    /// How long offloaded work takes.
    disk_delay: watch::Sender<Duration>,
}

impl Life {
    pub(crate) fn set(&self, power: Power) {
        self.powered.store(power != Power::Off, Ordering::Release);
        let mut state = self.state.lock().unwrap();
        state.0 = power;
        state.1.drain(..).for_each(Waker::wake);
    }

    /// Whether a task may run now, may run later, or never will.
    fn admit(&self, context: &Context<'_>) -> Power {
        let mut state = self.state.lock().unwrap();
        if state.0 == Power::Frozen {
            state.1.push(context.waker().clone());
        }
        state.0
    }
}

struct Tasks(Arc<Life>);

impl Spawn for Tasks {
    #[allow(clippy::disallowed_methods, reason = "this is the test's side of the seam")]
    fn spawn(&self, task: Task) {
        tokio::spawn(Mortal(self.0.clone(), task));
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send + 'static>) {
        // In a task of its own, so that the caller continues first, as on a real machine.
        let mut delay = self.0.disk_delay.subscribe();
        let began = Instant::now();
        self.spawn(Box::pin(async move {
            loop {
                let done = began + *delay.borrow_and_update();
                if done <= Instant::now() || timeout_at(done, delay.changed()).await.is_err() {
                    return work();
                }
            }
        }));
    }
}

/// A task of a machine.
struct Mortal(Arc<Life>, Task);

impl Future for Mortal {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        match self.0.admit(context) {
            Power::On => self.1.as_mut().poll(context),
            Power::Frozen => Poll::Pending,
            Power::Off => Poll::Ready(()),
        }
    }
}
