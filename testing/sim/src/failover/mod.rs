//! Failover, with the real controller on real nodes and models of database servers.
//!
//! A run has a few episodes. Each does something to the primary, and around that moment to replicas, to the network and
//! to Quorate's own servers. The properties:
//!
//! - `acknowledged`: in two runs of three the cluster is semi-synchronous. Then no commit that a client was told of is lost,
//!   unless an operator forces a failover.
//! - `received`: a new primary has all that any replica has received, except a replica that has failed itself.
//! - `needless`: a primary that works is not replaced.
//! - `takeover`: in a graceful takeover, the old primary is read-only and has handed over everything, also what a
//!   client with all privileges writes.
//! - `purged`: no replica is pointed at a source that has purged what it needs.
//! - `lease`: in every second run each database has a client agent with a lease. Then no primary that runs is writable
//!   when another is promoted.
//! - `published`: what is published changes only to the server that was last promoted.
//! - `progress`: once only the primary is still broken, a different one is published. If Quorate says that this may
//!   lose commits, an operator forces it. That must not be needed in a cluster that is on record as protected.
//! - `changes`: a change of the registry whose caller gives up does not make the next one fail.
//! - `writers`: once all is mended, all recoveries end, only the published server is writable, and each server that has
//!   nothing of its own has caught up with it.

mod model;
mod world;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::metrics::Registry;
use quorate_failover::{CallHandler, Controller, Failover, Lease, Settings};
use quorate_protocol::{BoxFuture, Caller, Consistency};
use quorate_state::{FORMAT_NEWEST, Index};
use quorate_topology::{AuditEntry, ClusterFilter, Kind, Policy, PromotionRule, Protection, Request, Thread, Verdict};
use tokio::time::{Instant, sleep, timeout};

use self::model::{Databases, End, Link, Pause, Power, TICK_MS, key_of, number_of};
pub use self::world::Variant;
use self::world::{Access, Shared};
use crate::cluster::Cluster;
use crate::run::Violation;

const DATABASES: usize = 4;
const EPISODES: usize = 3;
const LEASE_TTL: Duration = Duration::from_secs(5);
/// How long anything may take. A replica whose applier is stopped notices a frozen source only after a minute.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Runs one seed, on a runtime with one thread and a paused clock. Returns the number of promotions.
pub async fn run(seed: u64, servers: usize, variant: Variant) -> Result<u64, Violation> {
    let has_leases = seed.is_multiple_of(2);
    let mut cluster = Cluster::new(seed, servers, if has_leases { DATABASES } else { 0 });
    let spare = servers..cluster.servers().count();
    cluster.machines.drain(spare);
    cluster.machines.iter_mut().for_each(|machine| machine.format_newest = FORMAT_NEWEST);
    let is_synchronous = variant == Variant::Lapsing || (variant == Variant::Intact && !(seed / 2).is_multiple_of(3));
    let world = Shared::new(Databases::new(seed, DATABASES), has_leases, is_synchronous, variant);
    let failovers = vec![None; servers];
    let random = fastrand::Rng::with_seed(!seed);
    let mut run = Run {
        cluster,
        world,
        failovers,
        random,
        quirks: fastrand::Rng::with_seed(seed.rotate_left(32)),
        written_to: BTreeSet::new(),
        last_published: None,
        newest: Cell::default(),
    };
    run.mend_quorate().await?;
    run.converge().await?;
    for _ in 0..EPISODES {
        run.episode().await?;
    }
    if seed % 4 == 1 {
        run.die_after_takeover().await?;
    }
    run.abandon_change().await?;
    Ok(run.world.lock().promotions)
}

struct Run {
    cluster: Cluster,
    world: Shared,
    failovers: Vec<Option<Failover>>,
    random: fastrand::Rng,
    /// Decides the details of a fault, so that a new detail does not change which faults a seed has.
    quirks: fastrand::Rng,
    /// The servers that clients write to: each that was published in this episode, since some clients never look again.
    written_to: BTreeSet<usize>,
    last_published: Option<usize>,
    /// The index of the newest state that was read.
    newest: Cell<Index>,
}

/// The call for a forced failover.
const FORCE: Bytes = Bytes::from_static(b"force");

/// Calls a graceful takeover, unless force is asked for.
struct TakeoverHandler;

impl CallHandler for TakeoverHandler {
    fn answer(&self, controller: Controller, call: Bytes) -> BoxFuture<'static, Bytes> {
        let kind = if call == FORCE { Kind::Forced } else { Kind::Takeover };
        let request = Request { kind, key: key_of(0), candidate: None, runs_hooks: true, who: "sim".into() };
        Box::pin(async move { controller.recover(request).await.map(|_| Bytes::new()).unwrap_or_default() })
    }
}

impl Run {
    async fn episode(&mut self) -> Result<(), Violation> {
        self.reshape();
        self.pass(1_500).await?;
        for _ in 0..self.random.usize(..4) {
            self.hinder_replica();
        }
        self.leave_relay_logs_to_overlook();
        self.pass(1_500).await?;
        self.purge();
        let primary = self.world.lock().primary;
        self.strand(primary).await?;
        let is_dead = self.strike(primary);
        for _ in 0..self.random.usize(..4) {
            // Mostly while a recovery is under way.
            let pause_ms = [200, 1_000, 5_000].map(|limit| self.random.u64(..limit))[self.random.usize(..3)];
            self.pass(pause_ms).await?;
            self.interfere(primary).await;
        }
        self.pass(8_000).await?;
        self.world.lock().privileged = None;
        if self.world.lock().databases.all[primary].awaits_replica {
            // Longer than a server may hang.
            self.pass(15_000).await?;
        }
        self.mend(primary, is_dead).await
    }

    /// The leader and the new primary die before observers have seen what a takeover has changed.
    async fn die_after_takeover(&mut self) -> Result<(), Violation> {
        let Some(leader) = self.leader() else { return Ok(()) };
        self.world.lock().is_taking_over = true;
        let call = self.call_at(leader, Bytes::new());
        while call.strong_count() > 0 {
            self.pass(TICK_MS).await?;
        }
        let pause_ms = self.random.u64(..300);
        self.pass(pause_ms).await?;
        let primary = self.world.lock().primary;
        {
            let mut world = self.world.lock();
            (world.databases.all[primary].power, world.is_taking_over) = (Power::Off, false);
            world.troubled.insert(primary);
        }
        self.cluster.kill(leader).await;
        self.pass(8_000).await?;
        self.mend(primary, true).await
    }

    /// Gives up a change of the registry while it is on its way to the log, and makes another.
    async fn abandon_change(&self) -> Result<(), Violation> {
        let Some(controller) = self.controller() else { return Ok(()) };
        let note = |registry: &mut quorate_topology::Registry, at_ms| {
            registry.note(AuditEntry {
                at_ms,
                who: "sim".into(),
                operation: "note".into(),
                key: None,
                message: String::new(),
            });
            Ok(())
        };
        drop(timeout(Duration::ZERO, controller.change(note)).await);
        let next = controller.change(note).await;
        next.map_err(|error| Violation { property: "changes".to_owned(), what: error.to_string() })
    }

    /// Asks a server for a new primary. What is returned lives as long as the call.
    fn call_at(&self, server: usize, request: Bytes) -> Weak<()> {
        let call = Arc::new(());
        let watch = Arc::downgrade(&call);
        if let Some((failover, life)) = self.failovers[server].clone().zip(self.cluster.machines[server].life()) {
            life.host.spawn(async move { drop((failover.call(request).await, call)) });
        }
        watch
    }

    fn leader(&self) -> Option<usize> {
        self.cluster.machines.iter().position(|it| it.node().is_some_and(|node| node.leads()))
    }

    /// Ends all faults; that of a dead primary only once it is replaced.
    async fn mend(&mut self, primary: usize, is_dead: bool) -> Result<(), Violation> {
        self.mend_quorate().await?;
        self.mend_databases(is_dead.then_some(primary));
        let is_replaced = |run: &Self| {
            run.published().is_some_and(|it| it != primary && run.world.lock().databases.all[it].is_writable)
        };
        let is_over = |run: &Self| !is_dead || run.world.lock().has_thawed || is_replaced(run);
        let mended_ms = self.controller().map_or(0, |it| it.now_ms());
        self.until("progress", |run| is_over(run) || run.needs_force(mended_ms)).await?;
        while let Some(leader) = self.leader().filter(|_| !is_over(self) && self.needs_force(0)) {
            self.world.lock().is_forced = true;
            let call = self.call_at(leader, FORCE);
            self.until("progress", |_| call.strong_count() == 0).await?;
        }
        self.until("progress", is_over).await?;
        self.mend_databases(None);
        self.converge().await
    }

    fn controller(&self) -> Option<Controller> {
        self.failovers.get(self.leader()?)?.as_ref()?.controller()
    }

    /// Whether Quorate has said since that time that a failover may lose commits, in a cluster where that is to be expected.
    fn needs_force(&self, since_ms: u64) -> bool {
        let Some(picture) = self.controller().map(|it| it.picture()) else { return false };
        let Some(cluster) = picture.registry.clusters().next() else { return false };
        let last = picture.registry.recoveries().rfind(|it| it.kind != Kind::Detection);
        let is_idle = last.is_none_or(|it| it.ended_ms.is_some());
        // While no replica has the earlier commits, the recovery finds out whether any is lost.
        if cluster.is_synchronous && !matches!(cluster.protection, Protection::Begun(_)) {
            return is_idle && !cluster.protection.is_on() && picture.verdict(&cluster.primary) != Verdict::Unknown;
        }
        let failure = last.filter(|it| it.started_ms > since_ms).and_then(|it| it.failure.as_ref());
        is_idle && failure.is_some_and(|reason| reason.ends_with("accepts the loss"))
    }

    /// Sometimes cuts a semi-synchronous primary off from its replicas for a while, so that it begins to commit alone.
    async fn strand(&mut self, primary: usize) -> Result<(), Violation> {
        if !self.world.lock().is_synchronous || self.quirks.bool() {
            return Ok(());
        }
        let cuts = (0..DATABASES).map(|replica| (End::Database(primary), End::Database(replica)));
        self.world.lock().databases.cuts.extend(cuts);
        let pause_ms = self.quirks.u64(..6_000);
        self.pass(pause_ms).await?;
        if self.quirks.bool() {
            self.world.lock().databases.cuts.clear();
            let pause_ms = self.quirks.u64(..3_000);
            return self.pass(pause_ms).await;
        }
        // If Quorate loses it too, it is as good as dead.
        self.world.lock().troubled.insert(primary);
        Ok(())
    }

    /// Sometimes puts a replica below another, or makes it a co-primary, as an operator would.
    fn reshape(&mut self) {
        let mut world = self.world.lock();
        let lower = self.random.usize(..DATABASES);
        let upper = self.random.usize(..DATABASES);
        let is_direct =
            |it: usize| world.databases.all[it].link.as_ref().is_some_and(|link| link.source == world.primary);
        let is_alone = lower == world.primary && world.databases.all[lower].link.is_none();
        if lower != upper && (is_direct(lower) || is_alone) && is_direct(upper) {
            world.databases.all[lower].link = Some(Link::to(upper));
        }
    }

    /// Makes a replica slow or unreliable, or stops its applier.
    fn hinder_replica(&mut self) {
        let mut world = self.world.lock();
        let server = &mut world.databases.all[self.random.usize(..DATABASES)];
        let Some(link) = &mut server.link else { return };
        match self.random.u8(..5) {
            0 => (link.is_applying, server.pause) = (false, Pause::Held),
            1 => link.is_blocked = true,
            2 => server.failures = self.random.u8(20..90),
            _ => link.slowness = self.random.u8(80..98),
        }
    }

    /// Blindness to relay logs shows only if no replica has applied everything, which seldom happens by chance.
    fn leave_relay_logs_to_overlook(&mut self) {
        let mut world = self.world.lock();
        if world.variant == Variant::BlindToRelayLogs {
            world.databases.all.iter_mut().flat_map(|it| &mut it.link).for_each(|link| link.is_blocked = true);
        }
    }

    /// Sometimes lets a replica purge its binary logs. It can be promoted, so that what only it has need not be lost.
    fn purge(&mut self) {
        let all = &mut self.world.lock().databases.all;
        let number = self.quirks.usize(..2 * DATABASES);
        let is_source = all.iter().flat_map(|it| &it.link).any(|link| link.source == number);
        if let Some(server) = all.get_mut(number).filter(|it| !is_source && it.rule != PromotionRule::MustNot) {
            server.purged = server.log.len();
        }
    }

    /// Does something to the primary. Returns whether it has to be replaced.
    fn strike(&mut self, primary: usize) -> bool {
        let mut world = self.world.lock();
        let observers = (0..self.failovers.len()).map(End::Observer);
        let cut = |end| (End::Database(primary), end);
        let choice = self.random.u8(..9);
        match choice {
            0..=1 => {
                let server = &mut world.databases.all[primary];
                (server.power, server.is_nameless) = (Power::Off, self.quirks.bool());
            }
            2 => world.databases.all[primary].power = Power::Frozen,
            3 => world.databases.cuts.extend(observers.chain((0..DATABASES).map(End::Database)).map(cut)),
            4 => world.databases.all[primary].is_stalled = true,
            5..=6 if !world.is_synchronous && self.quirks.u8(..3) == 0 => {
                world.databases.all[primary].awaits_replica = true
            }
            5 => world.databases.cuts.extend(observers.map(cut)),
            6 => world.databases.all[primary].refuses_account = true,
            _ => {
                (world.is_taking_over, world.privileged) = (true, self.quirks.bool().then_some(primary));
                let asked = self.random.usize(..self.failovers.len());
                self.call_at(asked, Bytes::new());
            }
        }
        if let Some(agent) = self.cluster.machines.get(self.failovers.len() + primary).filter(|_| choice == 3) {
            self.cluster.servers().for_each(|server| self.cluster.network.cut(agent.address, server.address));
        }
        world.troubled.extend((choice <= 4).then_some(primary));
        choice <= 4
    }

    async fn interfere(&mut self, primary: usize) {
        let leader = self.leader();
        let server = self.random.usize(..DATABASES);
        let observer = self.random.usize(..self.failovers.len());
        match (self.random.u8(..6), leader) {
            (0..=1, Some(leader)) => self.cluster.kill(leader).await,
            (2, Some(leader)) => {
                let time = Duration::from_millis(self.random.u64(500..6_000));
                self.cluster.machines[leader].life().into_iter().for_each(|life| life.freeze(time));
            }
            (3, _) => {
                let mut world = self.world.lock();
                world.databases.cuts.insert((End::Observer(observer), End::Database(server)));
                // That may be the only observer that is left.
                world.troubled.extend((server != primary).then_some(server));
            }
            _ if server != primary => {
                let mut world = self.world.lock();
                world.databases.all[server].power = if self.random.bool() { Power::Off } else { Power::Frozen };
                world.troubled.insert(server);
            }
            _ => {}
        }
    }

    async fn mend_quorate(&mut self) -> Result<(), Violation> {
        for observer in self.cluster.down() {
            self.cluster.start(observer).await.map_err(|what| Violation { property: "start".to_owned(), what })?;
            let machine = &self.cluster.machines[observer];
            let Some((node, life)) = machine.node().zip(machine.life()) else { continue };
            if let Some(number) = observer.checked_sub(self.failovers.len()) {
                let access = Arc::new(Access::new(self.world.clone(), End::Database(number)));
                life.host.spawn(Lease { database: key_of(number), ttl: LEASE_TTL }.hold(node.clone(), access));
                continue;
            }
            let is_blind = self.world.lock().variant == Variant::BlindToRelayLogs;
            let every = vec![ClusterFilter::all()];
            let policy = Policy {
                recover_primaries: every.clone(),
                recover_intermediates: every.clone(),
                allow_filters: every.clone(),
                asynchronous: if self.world.lock().is_synchronous { Vec::new() } else { every },
                block_ms: 0,
                // Otherwise what the primary was seen with would make up for the blindness.
                loss_max: if is_blind { u64::MAX } else { 0 },
                trusted: vec!["^10[.]1[.]".parse().expect("it is a pattern")],
                ..Policy::default()
            };
            let settings = Settings { policy, seeds: vec![key_of(1)], ..Settings::default() };
            let access = Arc::new(Access::new(self.world.clone(), End::Observer(observer)));
            let handler = Arc::new(TakeoverHandler);
            let failover =
                Failover::start(node.clone(), life.host.clone(), settings, access, handler, &Registry::default());
            self.failovers[observer] = Some(failover);
        }
        Ok(())
    }

    /// Ends the faults of all database servers but one.
    fn mend_databases(&mut self, except: Option<usize>) {
        if except.is_none() {
            self.cluster.network.mend();
        }
        let databases = &mut self.world.lock().databases;
        databases.cuts.retain(|(end, _)| Some(*end) == except.map(End::Database));
        for (_, server) in databases.all.iter_mut().enumerate().filter(|(number, _)| Some(*number) != except) {
            (server.power, server.refuses_account, server.is_stalled, server.failures) = (Power::On, false, false, 0);
            (server.is_nameless, server.awaits_replica) = (false, false);
            if except.is_none() && server.pause == Pause::Held {
                server.pause = Pause::Ending;
            }
            if let Some(link) = server.link.as_mut().filter(|link| except.is_none() && link.receiver != Thread::Stopped)
            {
                (link.is_applying, link.is_blocked, link.slowness) = (true, false, 0);
            }
        }
    }

    /// Waits until all is in order. Servers with transactions of their own are then rebuilt, as an operator would.
    async fn converge(&mut self) -> Result<(), Violation> {
        self.until("writers", |run| run.is_in_order(false)).await?;
        {
            let mut world = self.world.lock();
            let number = world.primary;
            let primary = world.databases.all[world.primary].clone();
            for server in world.databases.all.iter_mut().filter(|it| !it.is_writable && is_out(it, &primary)) {
                server.received.clear();
                (server.log, server.committed) = (primary.log.clone(), primary.committed.clone());
                server.link = Some(Link::to(number));
            }
            world.databases.all.iter_mut().for_each(|server| server.purged = 0);
        }
        self.until("writers", |run| run.is_in_order(true)).await?;
        self.pass(2_000).await?;
        let mut world = self.world.lock();
        world.databases.all.iter_mut().for_each(|server| server.pause = Pause::None);
        (world.has_thawed, world.is_forced) = (false, false);
        (world.troubled, world.is_taking_over, self.written_to) = ([].into(), false, [world.primary].into());
        Ok(())
    }

    fn is_in_order(&self, is_rebuilt: bool) -> bool {
        let Some(picture) = self.controller().map(|it| it.picture()) else { return false };
        let published = self.published();
        let world = self.world.lock();
        let primary = &world.databases.all[world.primary];
        let is_right = |(number, server): (usize, &model::Database)| {
            let is_following = server.link.as_ref().is_some_and(|link| link.receiver == Thread::Running)
                && server.log.len() + 3 >= primary.log.len()
                && picture.is_member(&key_of(number));
            server.is_writable == (number == world.primary)
                && (server.is_writable || is_following || (!is_rebuilt && is_out(server, primary)))
        };
        published == Some(world.primary)
            && picture.registry.recoveries().all(|recovery| recovery.ended_ms.is_some())
            && world.databases.all.iter().enumerate().all(is_right)
    }

    /// The primary according to the server with the newest state.
    fn published(&self) -> Option<usize> {
        let views = self
            .cluster
            .machines
            .iter()
            .filter_map(|it| it.node()?.reads().view_now(&Caller::itself(), Consistency::STALE));
        // The others may be behind one that has died.
        let view = views.max_by_key(|view| view.index()).filter(|view| view.index() >= self.newest.get())?;
        self.newest.set(view.index());
        number_of(&std::str::from_utf8(&view.key(b"mysql/master/main")?.value).ok()?.parse().ok()?)
    }

    async fn until(&mut self, property: &str, is_so: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        let deadline = Instant::now() + TIMEOUT;
        while !is_so(self) {
            if Instant::now() > deadline {
                let published = self.published();
                let servers = self.world.lock().databases.all.iter().map(|it| format!("\n  {it}")).collect::<String>();
                return Err(Violation {
                    property: property.to_owned(),
                    what: format!("{published:?} is published{servers}"),
                });
            }
            self.pass(200).await?;
        }
        Ok(())
    }

    /// Lets clients write and replicas replicate.
    async fn pass(&mut self, time_ms: u64) -> Result<(), Violation> {
        for _ in 0..time_ms / TICK_MS {
            sleep(Duration::from_millis(TICK_MS)).await;
            let published = self.published().filter(|published| self.last_published != Some(*published));
            let mut world = self.world.lock();
            if let Some(published) = published {
                self.last_published = Some(published);
                self.written_to.insert(published);
                if published != world.primary {
                    let what = format!("{published} is published, and {} was promoted", world.primary);
                    return Err(Violation { property: "published".to_owned(), what });
                }
            }
            if self.random.u8(..5) == 0 {
                self.written_to.iter().for_each(|server| world.write(*server));
                world.write_privileged();
            }
            world.tick();
            world.violation.take().map_or(Ok(()), Err)?;
        }
        Ok(())
    }
}

/// Whether a server can't rejoin by itself: it has something that the primary lacks, even if only in its relay log, or
/// was detached for that reason; or it needs purged logs.
fn is_out(server: &model::Database, primary: &model::Database) -> bool {
    let is_held_back = |link: &Link| link.is_detached || link.relay.iter().any(|it| !primary.committed.contains(it));
    server.link.as_ref().is_some_and(is_held_back)
        || !server.committed.is_subset(&primary.committed)
        || server.needs_purged_logs_of(primary)
}
