//! The task that runs a host: it registers with the others, coordinates when it is the first, and obeys orders.

mod health;
mod registrations;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_actor::Task;
use quorate_actor::cluster::membership::{Membership, View};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tracing::{Instrument as _, info_span};

use self::registrations::Published;
use super::demand::Demand;
use super::failed_moves::FailedMoves;
use super::handshake::hosts_in;
use super::messages::{Generation, Held, Introduction, Order, Orders, Phase, Registration, Response, ToHost, WIRE};
use super::orders::Situation;
use super::post::{Letter, Post, ticks};
use super::worker::{Fate, Worker};
use crate::Descriptor;
use crate::deployment::{BuildId, subsystem_of};

/// How long a host that was never seen is waited for, before its subsystems are started elsewhere.
const START_PATIENCE: Duration = Duration::from_secs(10);

pub(super) enum Command {
    Message(ToHost),
    Apply(Descriptor),
    Leave,
}

pub(super) struct Control {
    post: Arc<Post>,
    membership: Membership,
    me: Registration,
    published: Published,
    /// The hosts of the view by node, the coordinator first.
    nodes: Vec<String>,
    others: BTreeMap<String, Registration>,
    /// The build with which each instance was last seen to run.
    last_builds: BTreeMap<String, BuildId>,
    starts: Vec<Start>,
    failed_moves: FailedMoves,
    started: Instant,
    /// When it last added up the troubles of all hosts.
    surveyed: Instant,
    /// It raises the epoch above a fence in the journal.
    raising: Option<Task>,
}

struct Start {
    held: Held,
    order: Order,
    /// That of the descriptor when it was ordered.
    version: Option<u64>,
    fate: Arc<Fate>,
    task: Task,
}

impl Control {
    pub(super) fn new(post: Arc<Post>, membership: Membership, name: String, descriptor: Option<Descriptor>) -> Self {
        let node = post.remote.node().to_string();
        let since = membership.view().epoch;
        let now = Instant::now();
        let path = |subsystem| post.layout.path(subsystem).to_owned();
        let callees = post.layout.subsystems.iter().map(|it| (path(*it), post.layout.callees(*it).map(path).collect()));
        let build = post.build;
        let callees = callees.collect();
        post.guidance.send_modify(|guidance| guidance.descriptor.clone_from(&descriptor));
        let me = Registration { node, name, build, callees, since, descriptor, wire: WIRE, ..Registration::default() };
        let published = Published::new(me.clone());
        Self {
            post,
            membership,
            me,
            published,
            nodes: Vec::new(),
            others: BTreeMap::new(),
            last_builds: BTreeMap::new(),
            starts: Vec::new(),
            failed_moves: FailedMoves::default(),
            started: now,
            surveyed: now,
            raising: None,
        }
    }

    pub(super) fn registration(&self) -> watch::Receiver<Registration> {
        self.published.registration.subscribe()
    }

    pub(super) async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        let mut standing = self.membership.standing();
        let mut guidance = self.post.guidance.subscribe();
        let mut ticks = ticks();
        loop {
            let view = standing.borrow_and_update().view.clone();
            self.enter(&view);
            self.me.routers.clone_from(&guidance.borrow_and_update().routers);
            self.review_moves();
            self.review_starts();
            self.note_builds();
            self.review_health();
            self.coordinate();
            self.obey();
            self.publish();
            tokio::select! {
                biased;
                Ok(()) = standing.changed() => {}
                Ok(()) = guidance.changed() => {}
                _ = ticks.tick() => {}
                Some(command) = commands.recv() => self.handle(command),
            }
        }
    }

    fn enter(&mut self, view: &View) {
        if view.epoch != self.me.view {
            self.me.view = view.epoch;
            self.me.orders = Orders::default();
            self.nodes = hosts_in(view, &self.post.layout.schema().name).map(|(node, _)| node.clone()).collect();
            self.others.retain(|_, other| other.view >= view.epoch);
        }
    }

    fn handle(&mut self, command: Command) {
        match command {
            Command::Message(ToHost::Register(other)) => self.hear(*other),
            Command::Message(ToHost::RegisterEncoded(envelope)) => self.hear_encoded(&envelope),
            Command::Message(ToHost::Introduce(reply)) => {
                reply.send(Introduction {
                    schema: self.post.layout.schema().clone(),
                    descriptor: self.me.descriptor.clone(),
                });
            }
            Command::Message(ToHost::Fetch { path, generation, offset, reply }) => {
                self.demand((path, generation), Demand::fetch(offset, reply));
            }
            Command::Message(ToHost::Transfer { path, generation, request, reply }) => {
                self.demand((path, generation), Demand::Page(request, reply));
            }
            Command::Apply(descriptor)
                if self.me.descriptor.as_ref().is_some_and(|it| it.version >= descriptor.version) => {}
            Command::Apply(descriptor) => self.adopt(&descriptor),
            Command::Leave => self.me.is_leaving = true,
        }
    }

    fn demand(&self, of: (String, Generation), demand: Demand) {
        let is_here = self.starts.iter().any(|it| it.held.path == of.0 && it.held.generation == of.1);
        match demand {
            Demand::Page(_, reply) if !is_here => reply.send(Response::Gone),
            demand => self.post.deliver(&of, Letter::Demand(demand)),
        }
    }

    /// Of two with one version the text decides, because signals hang while a caller and the coordinator disagree.
    fn adopt(&mut self, descriptor: &Descriptor) {
        let rank = |it: &Descriptor| (it.version, it.to_string());
        if self.me.descriptor.as_ref().is_none_or(|ours| ours != descriptor && rank(ours) < rank(descriptor)) {
            self.me.descriptor = Some(descriptor.clone());
            self.post.troubles.reset();
            self.failed_moves = FailedMoves::default();
            self.post.guidance.send_modify(|guidance| guidance.descriptor = Some(descriptor.clone()));
        }
    }

    /// Ends the starts whose moves have failed. The coordinator then leaves their subsystems where they were.
    fn review_moves(&mut self) {
        let now = Instant::now();
        let version = self.version();
        self.starts.retain(|start| {
            let Some((from, problem)) = start.order.from.as_ref().zip(start.fate.failed_move.get()) else {
                return true;
            };
            if start.version == version {
                let message = format!("it can't move to {}: {problem}", self.me.name);
                self.failed_moves.add(now, &start.held.path, &from.node, &message);
            }
            false
        });
        self.failed_moves.follow(&self.me.routers);
        self.me.declined = self.failed_moves.declined(now, &self.nodes);
    }

    fn version(&self) -> Option<u64> {
        self.me.descriptor.as_ref().map(|descriptor| descriptor.version)
    }

    /// Ends the starts that have failed, were replaced, are not needed, or wait for a host that is gone.
    fn review_starts(&mut self) {
        let is_needless = |held: &Held| self.coordinator().is_some_and(|it| it.orders.ends(held));
        let needless = Vec::from_iter(self.me.held.iter().filter(|held| is_needless(held)).cloned());
        self.starts.retain(|start| !needless.contains(&start.held));
        self.starts.retain_mut(|Start { held, order, fate, task, .. }| {
            let newest = self.me.routers.get(&held.path).map(|route| route.generation);
            if held.phase == Phase::Starting && newest == Some(held.generation) {
                held.phase = Phase::Running;
            }
            if fate.stopped.get().is_some() {
                held.phase = Phase::Leaving;
            }
            let has_lost_source = order.from.as_ref().is_some_and(|from| !self.nodes.contains(&from.node));
            !(task.is_finished()
                || newest > Some(held.generation)
                || (held.phase == Phase::Starting && has_lost_source))
        });
        self.me.held = self.starts.iter().map(|start| start.held.clone()).collect();
    }

    /// The registration of a host from this view.
    fn current(&self, node: &str) -> Option<&Registration> {
        let registration = if node == self.me.node { &self.me } else { self.others.get(node)? };
        Some(registration).filter(|it| it.view == self.me.view)
    }

    fn coordinator(&self) -> Option<&Registration> {
        self.current(self.nodes.first()?)
    }

    fn note_builds(&mut self) {
        for host in self.others.values().chain([&self.me]) {
            let is_routed = |it: &&Held| self.me.routers.get(&it.path).is_some_and(|to| to.generation == it.generation);
            self.last_builds.extend(host.held.iter().filter(is_routed).map(|held| (held.path.clone(), host.build)));
        }
    }

    fn coordinate(&mut self) {
        let Some(descriptor) = self.me.descriptor.as_ref().filter(|_| self.nodes.first() == Some(&self.me.node)) else {
            return;
        };
        let Some(hosts) = self.nodes.iter().map(|node| self.current(node)).collect::<Option<Vec<_>>>() else { return };
        let is_overdue = self.started.elapsed() > START_PATIENCE;
        let coordinator = &self.me;
        let last_builds = &self.last_builds;
        self.me.orders = Situation { coordinator, hosts: &hosts, descriptor, last_builds, is_overdue }.decide();
    }

    fn obey(&mut self) {
        let Some(coordinator) = self.coordinator() else { return };
        let is_new = |path: &str, order: &Order| self.me.obeyed.get(path) < Some(&order.to.generation);
        let orders =
            coordinator.orders.starts.iter().filter(|(path, it)| it.to.node == self.me.node && is_new(path, it));
        for (path, order) in Vec::from_iter(orders.map(|(path, order)| (path.clone(), order.clone()))) {
            let Some(subsystem) = self.post.layout.subsystem(subsystem_of(&path)) else { continue };
            let source = order.from.as_ref().and_then(|from| self.current(&from.node));
            let worker = Worker::new(&self.post, subsystem, &path, order.clone(), source.map_or(0, |it| it.wire));
            let fate = worker.fate.clone();
            let span = info_span!("subsystem", path);
            let task = self.post.remote.system().spawn_task(worker.run().instrument(span)).into();
            let held = Held { path: path.clone(), generation: order.to.generation, phase: Phase::Starting };
            self.me.obeyed.insert(path, held.generation);
            self.me.held.push(held.clone());
            self.starts.push(Start { held, order, version: self.version(), fate, task });
        }
    }
}
