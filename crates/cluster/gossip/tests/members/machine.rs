//! Machines on a network and with disks in memory, each with one member.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};
use quorate_base::host::Task;
use quorate_base::{Host, Spawn};
use quorate_fakes::FaultyDisk;
use quorate_fakes::MemoryNetwork;
use quorate_gossip::pool::{Asked, Candidate};
use quorate_gossip::wire::serf::{Event, Status};
use quorate_gossip::{Gossip, NotAdmitted, Owner, Settings};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

/// Tasks that end when their machine crashes.
#[derive(Clone, Default)]
struct Tasks(Arc<Mutex<Vec<AbortHandle>>>);

impl Spawn for Tasks {
    #[allow(clippy::disallowed_methods, reason = "this is such a seam")]
    fn spawn(&self, task: Task) {
        self.0.lock().unwrap().push(tokio::spawn(task).abort_handle());
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send + 'static>) {
        work();
    }
}

/// Remembers what it is asked.
#[derive(Default)]
pub(crate) struct Watcher {
    pub(crate) has_lost_its_name: AtomicBool,
}

impl Owner for Watcher {
    fn admit(&self, candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        match candidate.tags.get("dc") {
            Some(foreign) => Err(format!("it is in {foreign}").into()),
            None => Ok(()),
        }
    }

    fn answer(&self, asked: &Asked) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(ready((asked.name == "echo").then(|| asked.payload.clone())))
    }

    fn name_lost(&self) {
        self.has_lost_its_name.store(true, std::sync::atomic::Ordering::Relaxed);
    }
}

pub(crate) struct Machine {
    network: MemoryNetwork,
    pub(crate) number: u8,
    pub(crate) disk: FaultyDisk,
    /// Has its random numbers, which go on after a crash.
    host: Host,
    tasks: Tasks,
    gossip: Option<Gossip>,
    pub(crate) watcher: Arc<Watcher>,
    /// The names of all events that arrived in any life.
    pub(crate) events: Arc<Mutex<Vec<String>>>,
}

impl Machine {
    pub(crate) fn new(network: &MemoryNetwork, number: u8) -> Self {
        Self {
            network: network.clone(),
            number,
            disk: FaultyDisk::simulated(number.into()),
            host: Host::seeded(number.into()),
            tasks: Tasks::default(),
            gossip: None,
            watcher: Arc::default(),
            events: Arc::default(),
        }
    }

    pub(crate) fn ip(&self) -> IpAddr {
        [10, 0, 0, self.number].into()
    }

    pub(crate) fn address(&self) -> SocketAddr {
        (self.ip(), 8301).into()
    }

    pub(crate) fn settings(&self) -> Settings {
        let directory = Some("/data/serf".into());
        Settings { directory, ..Settings::new(format!("node-{}", self.number), self.address()) }
    }

    /// Starts the member, after a crash if it ran before.
    pub(crate) fn start(&mut self, settings: Settings) -> &Gossip {
        self.crash();
        let host = Host {
            network: self.network.switch_on(self.ip(), self.disk.switch_on()),
            disk: Arc::new(self.disk.clone()),
            tasks: Arc::new(self.tasks.clone()),
            ..self.host.clone()
        };
        let gossip = Gossip::start(&host, settings, self.watcher.clone()).unwrap();
        let (mut arriving, events) = (gossip.events(), self.events.clone());
        host.spawn(async move {
            while let Some((_, event)) = arriving.next().await {
                events.lock().unwrap().push(event.name);
            }
        });
        self.gossip.insert(gossip)
    }

    /// Ends the member without a word, in the middle of whatever it does.
    pub(crate) fn crash(&mut self) {
        self.tasks.0.lock().unwrap().drain(..).for_each(|task| task.abort());
        self.network.crash(self.ip());
        self.disk.crash();
        self.gossip = None;
    }

    pub(crate) fn gossip(&self) -> &Gossip {
        self.gossip.as_ref().expect("it runs")
    }

    /// How many members there are with this status, as this one sees it.
    pub(crate) fn count(&self, status: Status) -> usize {
        self.gossip().members().iter().filter(|member| member.status == status).count()
    }

    pub(crate) fn has_heard(&self, event: &str) -> bool {
        self.events.lock().unwrap().iter().any(|heard| heard == event)
    }
}

/// Machines with members that all know each other.
pub(crate) async fn pool(network: &MemoryNetwork, count: u8, change: impl Fn(&mut Settings)) -> Vec<Machine> {
    let mut machines: Vec<Machine> = (1..=count).map(|number| Machine::new(network, number)).collect();
    for machine in &mut machines {
        let mut settings = machine.settings();
        change(&mut settings);
        machine.start(settings);
    }
    for machine in &machines[1..] {
        machine.gossip().join(machines[0].address()).await.unwrap();
    }
    wait("everyone knows everyone", || machines.iter().all(|machine| machine.count(Status::Alive) == machines.len()))
        .await;
    machines
}

pub(crate) fn event(name: impl Into<String>) -> Event {
    Event { name: name.into(), payload: Bytes::new() }
}

/// Waits until something is true, for at most five minutes of virtual time.
pub(crate) async fn wait(what: &str, mut is_true: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_true() {
        assert!(begun.elapsed() < Duration::from_mins(5), "not after five minutes: {what}");
        sleep(Duration::from_millis(50)).await;
    }
}
