//! What the tasks of one host share: the way of frames between them and the other hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::Address;
use quorate_actor::persistence::Journal;
use quorate_actor::remote::{Name, Remote};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use super::backlog::Backlog;
use super::channel::Outbox;
use super::demand::Demand;
use super::messages::{Frame, Generation, Held, Route, Routers, ToHost};
use super::readings::Reading;
use super::restore::accept;
use super::retry::Retry;
use super::troubles::{Problem, Troubles};
use crate::Descriptor;
use crate::deployment::{BuildId, Discards, Layout};
use crate::lags::Lags;
use crate::lock;
use crate::picture::Watermark;
use crate::system::StaticSystem;

/// The names under which a node takes messages for its host, and frames.
pub(super) const HOST: &str = "$grid/host";
pub(super) const FRAMES: &str = "$grid/frames";

/// The pace of all timers.
pub(super) const TICK: Duration = Duration::from_millis(100);

/// How many letters may wait for one subsystem. Credit bounds their bytes. One that is dropped ends its session.
pub(super) const LETTERS_MAX: usize = 4_096;

pub(super) struct Post {
    pub(super) system: StaticSystem,
    pub(super) layout: Arc<Layout>,
    pub(super) build: BuildId,
    pub(super) remote: Remote,
    pub(super) journal: Option<Arc<dyn Journal>>,
    pub(super) guidance: watch::Sender<Guidance>,
    pub(super) troubles: Troubles,
    /// Those of the pipelines in this process.
    pub(super) lags: Lags,
    /// The feeders whose pipelines have started and not ended, while the intake runs here.
    pub(super) unfinished_pipelines: Mutex<BTreeSet<String>>,
    inboxes: Mutex<BTreeMap<(String, Generation), mpsc::Sender<Letter>>>,
    /// One for each inbox at most, with its time.
    readings: Mutex<BTreeMap<(String, Generation), (Reading, Instant)>>,
    /// The last ones of each instance, by the paths of their states. They bridge the gaps between starts that fail.
    pub(super) watermarks: Mutex<BTreeMap<String, Vec<(String, Watermark)>>>,
}

/// What the subsystems of a host follow.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Guidance {
    pub(super) routers: Routers,
    pub(super) descriptor: Option<Descriptor>,
    pub(super) has_stopped: bool,
    /// The builds of the hosts that can take subsystems, once all hosts have registered.
    pub(super) builds: Option<BTreeSet<BuildId>>,
    /// The nodes of the hosts whose release has no feeders.
    pub(super) outdated: BTreeSet<String>,
    /// The least version of messages among the hosts, when all had last registered.
    pub(super) wire_min: u32,
    /// The last start of the outermost system in this process.
    pub(super) root_start: Option<Generation>,
}

impl Guidance {
    /// The contacts whose stored signals may be read in part. `None` in a rolling change, whose builds read each
    /// other's signals anyway, and in which a subsystem recovers on the build that has stored them.
    pub(super) fn signal_discards(&self) -> Option<Discards> {
        self.descriptor.as_ref().filter(|it| it.builds.len() < 2).map(Descriptor::discards)
    }

    pub(super) fn snapshot_every_ticks(&self) -> Option<u64> {
        Some(self.descriptor.as_ref()?.snapshot_every_ms?.div_ceil(TICK.as_millis() as u64))
    }
}

pub(super) enum Letter {
    /// With the node that it comes from.
    Frame(String, Frame),
    Demand(Demand),
}

/// The letters for one start. It gets no more once this is dropped.
pub(super) struct Inbox {
    post: Arc<Post>,
    key: (String, Generation),
    pub(super) letters: mpsc::Receiver<Letter>,
}

impl Post {
    /// Fails if a signal is still needed that this build can't read.
    pub(super) async fn check_backlog(&self, backlog: &Backlog, retry: Retry<'_>) -> Result<(), Problem> {
        let discards = self.guidance.borrow().signal_discards().filter(|_| !backlog.is_readable());
        let Some((journal, discards)) = self.journal.as_ref().zip(discards) else { return Ok(()) };
        Ok(accept(&retry.call(|| backlog.outcomes(journal, &self.system, &discards)).await?)?)
    }

    pub(super) fn new(system: StaticSystem, remote: &Remote, journal: Option<Arc<dyn Journal>>) -> Arc<Self> {
        Arc::new(Self {
            layout: Arc::new(Layout::new(system.schema())),
            build: BuildId::of(system.schema()),
            system,
            remote: remote.clone(),
            journal,
            guidance: watch::Sender::default(),
            troubles: Troubles::default(),
            lags: Lags::default(),
            unfinished_pipelines: Mutex::default(),
            inboxes: Mutex::default(),
            readings: Mutex::default(),
            watermarks: Mutex::default(),
        })
    }

    pub(super) fn inbox(self: &Arc<Self>, path: &str, generation: Generation) -> Inbox {
        let (sender, letters) = mpsc::channel(LETTERS_MAX);
        let key = (path.to_owned(), generation);
        lock(&self.inboxes).insert(key.clone(), sender);
        Inbox { post: self.clone(), key, letters }
    }

    /// For each instance, that of its latest start.
    pub(super) fn readings(&self) -> Vec<Reading> {
        let readings = lock(&self.readings);
        BTreeMap::from_iter(readings.iter().map(|((name, _), (reading, _))| (name, reading)))
            .into_values()
            .cloned()
            .collect()
    }

    /// The age of a start's last reading, and the build that it has asked for.
    pub(super) fn last_heard(&self, held: &Held) -> Option<(Duration, Option<BuildId>)> {
        let readings = lock(&self.readings);
        readings.get(&(held.path.clone(), held.generation)).map(|(reading, at)| (at.elapsed(), reading.needed_build))
    }

    /// A letter for a start that is not here, or has no room, is dropped. Its sender tries again.
    pub(super) fn deliver(&self, to: &(String, Generation), letter: Letter) {
        let inbox = lock(&self.inboxes).get(to).cloned();
        if let Some(inbox) = inbox {
            drop(inbox.try_send(letter));
        }
    }

    /// Points the router of a subsystem to a start, unless it knows a later one.
    pub(super) fn register(&self, path: &str, route: &Route) {
        self.guidance.send_if_modified(|Guidance { routers, .. }| {
            let is_new = routers.get(path).is_none_or(|known| known.generation < route.generation);
            routers.extend(is_new.then(|| (path.to_owned(), route.clone())));
            is_new
        });
    }

    /// Registers a start on this host.
    pub(super) fn register_here(&self, path: &str, generation: Generation) {
        self.register(path, &Route { generation, node: self.remote.node().to_string() });
        if path == "/" {
            self.guidance.send_modify(|it| it.root_start = it.root_start.max(Some(generation)));
        }
    }

    /// Waits for room in the connections. A frame that is lost ends its session.
    pub(super) async fn send(&self, outbox: Outbox) {
        for (node, frame) in outbox {
            let _ = self.remote.address(node, Name::from_static(FRAMES)).tell(frame).await;
        }
    }

    pub(super) fn host_at(&self, node: &str) -> Address<ToHost> {
        self.remote.urgent_address(node, Name::from_static(HOST))
    }
}

impl Inbox {
    /// Publishes the numbers of its start until this is dropped, and its watermarks until the instance has left.
    pub(super) fn report(&self, mut reading: Reading) {
        lock(&self.post.watermarks).insert(self.key.0.clone(), std::mem::take(&mut reading.watermarks));
        lock(&self.post.readings).insert(self.key.clone(), (reading, Instant::now()));
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        lock(&self.post.readings).remove(&self.key);
        let sender = lock(&self.post.inboxes).remove(&self.key);
        drop(sender);
    }
}

/// Ticks that do not catch up after a pause, which would make all neighbours look silent.
pub(super) fn ticks() -> Interval {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
