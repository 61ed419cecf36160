//! One run: a cluster, its clients and its nemesis, all driven by one seed, with all properties checked after each
//! step.

mod old_disk;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use quorate_node::Handle;
use quorate_protocol::Role;
use quorate_state::{CheckStatus, FORMAT_BASELINE, FORMAT_NEWEST, FORMAT_OF_ROLLBACKS, MEMBERSHIP_CHECK, State};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::clients::{self, Accounts, Router};
use crate::cluster::Cluster;
use crate::directory::Directory;
use crate::faults::DiskFault;
use crate::history;
use crate::host::Life;
use crate::machine::Machine;
use crate::nemesis::Nemesis;
use crate::properties::{self, Property, ServerView, View};
use crate::sabotage::{self, Sabotage};

/// What to run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The source of all randomness.
    pub seed: u64,
    /// The number of servers.
    pub servers: usize,
    /// How long the nemesis is active, in simulated seconds.
    pub seconds: u64,
    /// A way in which to break the cluster on purpose.
    pub sabotage: Option<Sabotage>,
    /// Whether the clients are those of the change feed. Their restores would undo what the usual ones count on.
    pub is_about_feed: bool,
    /// The only property to check; `None` for all.
    pub only: Option<String>,
}

impl Plan {
    fn has_old_disk(&self) -> bool {
        let is_its_turn = self.seed % SCRIPTED_EVERY == SCRIPTED_OLD_DISK && !self.is_about_feed;
        self.servers >= 3 && self.sabotage.map_or(is_its_turn, |sabotage| sabotage == Sabotage::NoWitnesses)
    }
}

/// Statistics of a successful run.
#[derive(Clone, Copy, Debug)]
pub struct Summary {
    /// How often the properties were checked.
    pub steps: u64,
    /// How many writes were acknowledged.
    pub writes: usize,
    /// How many calls the linearizability checker examined.
    pub calls: usize,
    /// How many locks were granted.
    pub holds: usize,
    /// The longest time without a successful write although a majority was connected.
    pub longest_gap: Duration,
    /// A hash of everything that happened: equal for equal runs.
    pub trace: u64,
}

/// What went wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The property that was violated, or what else failed.
    pub property: String,
    /// What was seen.
    pub what: String,
}

/// How long the cluster may take to agree on everything once all faults are repaired.
const RECOVERY: Duration = Duration::from_secs(60);
/// How long leaders may take to do their duties. Abandoned restores have to wait longest.
const TIDYING: Duration = Duration::from_secs(150);
/// How long watchers may take to find a server and get an answer.
const WATCHERS_CATCH_UP: Duration = Duration::from_secs(2);
/// How long the feed's readers may take for that. Client agents back off before they follow a service again.
const FEED_CATCHES_UP: Duration = Duration::from_secs(10);
/// How long a server may take to notice a fault from before the repair.
const FAULTS_NOTICED: Duration = Duration::from_millis(100);
/// One in this many runs begins with a sequence of faults that is too long for the nemesis to hit by chance.
const SCRIPTED_EVERY: u64 = 8;
/// How long each of those faults lasts: until gossip has given a server up, and longer than writes may stop.
const SCRIPTED_FAULT: Duration = Duration::from_millis(4_500);
/// The remainder of the seeds whose sequence is about disks.
const SCRIPTED_DISKS: u64 = 4;
/// How long each of those faults lasts: until a hung leader's log file is full, and then longer than writes may stop.
const SCRIPTED_DISK_FAULT: Duration = Duration::from_secs(12);
/// The longest that work takes while all disks are slow, in milliseconds. Much of it counts as a stall.
const SCRIPTED_DISK_DELAY_MS: u64 = 4_000;
/// The remainder of the seeds in which a server starts on an old disk.
const SCRIPTED_OLD_DISK: u64 = 2;
/// The number of clients of each kind.
const CLIENTS: u64 = 3;
/// The number of clients that only read, where stale reads are to be found.
const READERS: u64 = 8;
/// The number of client agents.
const CLIENT_AGENTS: usize = 1;

struct Run {
    /// For the clients.
    random: fastrand::Rng,
    plan: Plan,
    cluster: Cluster,
    directory: Directory,
    accounts: Accounts,
    properties: Vec<(&'static str, Box<dyn Property>)>,
    /// By machine: its life, and the last entry that was committed there at the last step.
    committed: BTreeMap<String, (u64, u64)>,
    trace: DefaultHasher,
    steps: u64,
    are_only_disks_slow: bool,
}

/// Runs a plan. Call this on a runtime with one thread and a paused clock, in its own process.
pub async fn run(plan: Plan) -> Result<Summary, Violation> {
    let mut run = Run::new(plan);
    run.cluster.begin().await.map_err(|what| violation("start", what))?;
    run.directory.update(&run.cluster);
    let mut writers = if run.plan.is_about_feed { run.spawn_feed_clients().await? } else { run.spawn_clients() };
    if run.plan.servers >= 3 && run.plan.seed % SCRIPTED_EVERY == SCRIPTED_EVERY - 1 {
        run.cut_off_minorities_in_turn().await?;
    }
    if run.plan.sabotage == Some(Sabotage::LongLease) {
        run.cut_off_first_leader().await?;
    }
    if run.cluster.offloads_all_logs {
        run.hang_leader_then_slow_all_disks().await?;
        // Only now, because its transfers would replace the hung leader, and cause elections among slow disks.
        writers.spawn(clients::interfere(run.router()));
    }
    let mut nemesis = Nemesis::new(run.plan.seed ^ 0x5eed);
    if run.plan.has_old_disk() {
        run.start_on_old_disk().await?;
        nemesis.allow_rewinds();
        // Only now, because it could remove the witnesses.
        writers.spawn(clients::interfere(run.router()));
    }
    let end = Instant::now() + Duration::from_secs(run.plan.seconds);
    while Instant::now() < end {
        sleep(nemesis.pause()).await;
        run.cluster.crash_dead().await;
        nemesis.act(&mut run.cluster).await.map_err(|what| violation("start", what))?;
        run.directory.update(&run.cluster);
        run.check(false)?;
    }
    run.settle(writers).await?;
    run.judge()
}

fn violation(property: &str, what: impl ToString) -> Violation {
    Violation { property: property.to_owned(), what: what.to_string() }
}

impl Run {
    fn new(plan: Plan) -> Self {
        let mut cluster = Cluster::new(plan.seed, plan.servers, CLIENT_AGENTS);
        cluster.has_acls =
            plan.sabotage.map_or(plan.seed.is_multiple_of(3), |sabotage| sabotage == Sabotage::OldRights);
        cluster.offloads_all_logs =
            plan.sabotage.is_none() && !plan.is_about_feed && plan.seed % SCRIPTED_EVERY == SCRIPTED_DISKS;
        cluster.mixes_releases = plan.is_about_feed;
        sabotage::begin(plan.sabotage, &mut cluster);
        let mut properties = properties::all();
        properties.retain(|(name, _)| plan.only.as_deref().is_none_or(|only| only == *name));
        Self {
            random: fastrand::Rng::with_seed(plan.seed),
            plan,
            cluster,
            directory: Directory::default(),
            accounts: Accounts::default(),
            properties,
            committed: BTreeMap::new(),
            trace: DefaultHasher::new(),
            steps: 0,
            are_only_disks_slow: false,
        }
    }

    /// Starts all clients, and returns the ones that end when asked to.
    #[allow(clippy::disallowed_methods, reason = "clients live outside the simulated machines")]
    fn spawn_clients(&mut self) -> JoinSet<()> {
        let divisor = if self.plan.sabotage == Some(Sabotage::ShortSessions) { 4 } else { 1 };
        let mut writers = JoinSet::new();
        if !self.plan.is_about_feed {
            writers.spawn(clients::finalize_upgrade(self.router()));
        }
        if self.plan.sabotage == Some(Sabotage::LongLease) {
            for client in 0..READERS {
                writers.spawn(clients::read_registers(CLIENTS + 1 + client, self.router()));
            }
        }
        for client in 0..CLIENTS {
            writers.spawn(clients::write_journal(client, self.router()));
            writers.spawn(clients::take_locks(client, self.router()));
            writers.spawn(clients::measure_delays(client, self.router()));
            writers.spawn(clients::use_registers(client, self.router()));
            writers.spawn(clients::renew_sessions(client, divisor, self.router()));
        }
        for client in (0..CLIENTS).filter(|_| self.cluster.has_acls).collect::<Vec<_>>() {
            writers.spawn(clients::use_tokens(client, self.router()));
        }
        writers.spawn(clients::register_home(self.router()));
        writers.spawn(clients::interrupt_restores(self.router()));
        writers.spawn(clients::read_stale(self.router()));
        if !self.cluster.offloads_all_logs && !self.plan.has_old_disk() {
            writers.spawn(clients::interfere(self.router()));
        }
        // Runs about the feed restore snapshots all the time, which ends every lock.
        if !self.plan.is_about_feed {
            for client in 0..2 {
                writers.spawn(clients::run_commands(client, self.router()));
            }
            writers.spawn(clients::break_lock(self.router()));
        }
        writers.spawn(clients::probe(self.router()));
        for (client, prefix) in ["register/", "register/1", "lock/", "journal/0/1", "nothing/"].iter().enumerate() {
            tokio::spawn(clients::watch(client as u64, (*prefix).to_owned(), self.router()));
        }
        writers
    }

    /// Starts the clients of the change feed, and returns the ones that end when asked to, once the lists are filled.
    async fn spawn_feed_clients(&mut self) -> Result<JoinSet<()>, Violation> {
        let options = clients::feed::Options {
            has_acls: self.cluster.has_acls,
            loses_removals: self.plan.sabotage == Some(Sabotage::LostRemovals),
        };
        let mut writers = JoinSet::new();
        writers.spawn(clients::feed::run(options, self.router()));
        writers.spawn(clients::probe(self.router()));
        self.wait_until(RECOVERY, |run| run.accounts.has_feed(), "the lists can't be filled").await?;
        writers.spawn(clients::interfere(self.router()));
        Ok(writers)
    }

    /// Cuts a minority of followers off. The moment they are back, it does the same to the leader's minority.
    async fn cut_off_minorities_in_turn(&mut self) -> Result<(), Violation> {
        let leads = |machine: &Machine| machine.node().is_some_and(|node| node.status().leads());
        self.wait_until(RECOVERY, |run| run.cluster.servers().any(leads), "there is no leader").await?;
        let mut servers: Vec<usize> = (0..self.plan.servers).collect();
        servers.sort_by_key(|position| leads(&self.cluster.machines[*position]));
        let size = (servers.len() - 1) / 2;
        for minority in [&servers[..size], &servers[servers.len() - size..]] {
            self.cut_off(minority).await?;
        }
        Ok(())
    }

    /// Waits until an operator has made the first server the leader, and cuts it off.
    async fn cut_off_first_leader(&mut self) -> Result<(), Violation> {
        let leads = |run: &Self| run.cluster.machines[0].node().is_some_and(Handle::leads);
        self.wait_until(RECOVERY, leads, "the first server does not lead").await?;
        self.cut_off(&[0]).await
    }

    async fn cut_off(&mut self, minority: &[usize]) -> Result<(), Violation> {
        let others = (0..self.cluster.machines.len()).filter(|other| !minority.contains(other));
        let both_ways = |other| minority.iter().flat_map(move |one| [(*one, other), (other, *one)]);
        let cuts: Vec<_> = others.flat_map(both_ways).collect();
        self.cluster.cut(&cuts);
        let end = Instant::now() + SCRIPTED_FAULT;
        self.wait_until(RECOVERY, |_| Instant::now() >= end, "the time does not pass").await?;
        self.cluster.mend();
        Ok(())
    }

    /// Lets the leader's disk hang. Once that is repaired, all disks become slow at the same moment.
    async fn hang_leader_then_slow_all_disks(&mut self) -> Result<(), Violation> {
        let leader = |run: &Self| run.cluster.machines.iter().position(|it| it.node().is_some_and(Handle::leads));
        let are_ready = |run: &Self| run.cluster.servers().filter_map(Machine::node).all(|it| it.readiness().is_ok());
        for fault in [DiskFault::Hangs, DiskFault::IsSlow(SCRIPTED_DISK_DELAY_MS)] {
            self.wait_until(RECOVERY, |run| are_ready(run) && leader(run).is_some(), "the servers aren't ready")
                .await?;
            self.are_only_disks_slow = fault != DiskFault::Hangs;
            let broken =
                if self.are_only_disks_slow { (0..self.plan.servers).collect() } else { Vec::from_iter(leader(self)) };
            broken.iter().for_each(|position| self.cluster.break_disk(*position, fault));
            let end = Instant::now() + SCRIPTED_DISK_FAULT;
            self.wait_until(RECOVERY, |_| Instant::now() >= end, "the time does not pass").await?;
            self.are_only_disks_slow = false;
            broken.iter().for_each(|position| self.cluster.repair_disk(*position));
        }
        // Work that has begun still takes its time.
        sleep(Duration::from_millis(SCRIPTED_DISK_DELAY_MS)).await;
        self.cluster.disturb();
        Ok(())
    }

    /// A router for one more client.
    fn router(&mut self) -> Router {
        Router::new(self.directory.clone(), self.accounts.clone(), self.random.u64(..))
    }

    /// The observable state of a server; `None` if it is not running.
    fn look(&mut self, position: usize) -> Option<ServerView> {
        let machine = &self.cluster.machines[position];
        let node = machine.node()?;
        let (life, committed) = self.committed.entry(machine.name.clone()).or_default();
        if *life != machine.starts() {
            (*life, *committed) = (machine.starts(), 0);
        }
        let status = node.status();
        let inside = node.inside(*committed)?;
        *committed = status.progress.committed.map_or(0, |id| id.index);
        Some(ServerView {
            life: machine.starts(),
            rewinds: machine.rewinds,
            lacks_its_past: machine.lacks_its_past(),
            is_cut_off: self.cluster.is_cut_off(machine),
            status,
            inside,
        })
    }

    /// Checks all properties against the current situation.
    fn check(&mut self, settled: bool) -> Result<(), Violation> {
        self.steps += 1;
        self.cluster.follow_rewinds();
        let servers: Vec<_> = (0..self.cluster.machines.len()).filter_map(|position| self.look(position)).collect();
        // A restore finalizes the upgrade if all servers happen to have the newer release. There is no way back then.
        self.cluster.mixes_releases &= servers.iter().all(|server| server.inside.state.format() <= FORMAT_BASELINE);
        for server in &servers {
            (server.status.role as u8, server.status.term, server.inside.applied).hash(&mut self.trace);
            format!("{:?}", server.inside.entries).hash(&mut self.trace);
        }
        self.cluster.follow_voters(self.accounts.take_removals());
        self.accounts.expect_writes(!self.accounts.stopped() && self.cluster.has_majority());
        let view = View {
            servers: &servers,
            ended: &self.cluster.ended,
            disturbed: self.cluster.last_disturbed(),
            has_hung_disk: self.cluster.servers().filter_map(Machine::life).any(Life::is_disk_hung),
            are_only_disks_slow: self.are_only_disks_slow,
            accounts: &self.accounts,
            settled,
        };
        for (name, property) in &mut self.properties {
            property.check(&view).map_err(|what| violation(name, what))?;
        }
        Ok(())
    }

    /// Repairs everything, lets the clients finish, and waits until all servers agree.
    async fn settle(&mut self, mut writers: JoinSet<()>) -> Result<(), Violation> {
        self.cluster.crash_dead().await;
        Nemesis::repair(&mut self.cluster).await.map_err(|what| violation("start", what))?;
        // A fault from before the repair may only be noticed now. A server that stops later has no excuse.
        sleep(FAULTS_NOTICED).await;
        self.cluster.crash_dead().await;
        Nemesis::repair(&mut self.cluster).await.map_err(|what| violation("start", what))?;
        self.cluster.upgrade().await.map_err(|what| violation("start", what))?;
        self.directory.update(&self.cluster);
        self.accounts.stop();
        let ended = timeout(RECOVERY, async { while writers.join_next().await.is_some() {} }).await;
        ended.map_err(|_| violation("recovery", "a client got no answer although all faults were repaired"))?;
        self.wait_until(RECOVERY, Self::agrees, "the servers don't agree").await?;
        // Watchers look for a server from time to time, and need an answer from it. A restore would show them what they
        // have missed.
        let catch_up = if self.plan.is_about_feed { FEED_CATCHES_UP } else { WATCHERS_CATCH_UP };
        sleep(catch_up).await;
        self.check(true)?;
        let restored = timeout(TIDYING, clients::restore_everything(self.router())).await;
        restored.map_err(|_| violation("recovery", "nothing can be restored although all faults were repaired"))?;
        let reader = clients::read_at_the_end(CLIENTS, self.router());
        let read = timeout(RECOVERY, reader).await;
        read.map_err(|_| violation("recovery", "reads are not answered although all faults were repaired"))?;
        self.wait_until(RECOVERY, Self::agrees, "the servers don't agree").await?;
        self.wait_until(TIDYING, Self::is_tidy, "leaders don't do their duties").await?;
        sleep(catch_up).await;
        self.check(true)
    }

    /// Waits until a condition holds, and keeps checking.
    async fn wait_until(
        &mut self,
        limit: Duration,
        is_so: impl Fn(&Self) -> bool,
        otherwise: &str,
    ) -> Result<(), Violation> {
        let deadline = Instant::now() + limit;
        while !is_so(self) {
            if Instant::now() > deadline {
                return Err(violation("recovery", format!("{otherwise} although all faults were repaired")));
            }
            sleep(Duration::from_millis(200)).await;
            self.check(false)?;
        }
        Ok(())
    }

    /// Whether all servers are running, vote, and have applied the whole log, and one of them leads.
    fn agrees(&self) -> bool {
        let servers: Vec<&Machine> = self.cluster.servers().collect();
        let statuses: Vec<_> = servers.iter().filter_map(|server| Some(server.node()?.status())).collect();
        let Some(leader) = statuses.iter().find(|status| status.role == Role::Leader) else { return false };
        let votes = |server: &&Machine| leader.servers.iter().any(|known| known.id == server.id && known.voter);
        statuses.len() == servers.len()
            && leader.servers.len() == servers.len()
            && servers.iter().all(votes)
            && statuses.iter().all(|status| {
                status.progress.applied == leader.progress.last_log
                    && status.progress.committed == status.progress.applied
            })
    }

    /// Whether leaders have done their duties: no server has an unfinished restore or a session that nobody renews, all
    /// use the expected format, and the catalog says that all nodes are alive.
    fn is_tidy(&self) -> bool {
        let mut states = self.cluster.servers().filter_map(|server| Some(server.node()?.inside(u64::MAX)?.state));
        let is_alive = |state: &State, machine: &Machine| {
            state.check(&machine.name, MEMBERSHIP_CHECK).is_some_and(|check| check.status == CheckStatus::Passing)
        };
        // A cluster that has started on the baseline is finalized by the last restore, as far as that needs.
        let format = if self.plan.is_about_feed { FORMAT_OF_ROLLBACKS } else { FORMAT_NEWEST };
        states.all(|state| {
            state.restore_under_way().is_none()
                && state.sessions().all(|session| session.ttl_ms == 0)
                && state.format() >= format
                && self.cluster.machines.iter().all(|machine| is_alive(&state, machine))
        })
    }

    /// Judges what the clients saw.
    fn judge(self) -> Result<Summary, Violation> {
        let calls = self.accounts.calls();
        if self.plan.only.as_deref().is_none_or(|only| only == "linearizability") {
            history::check_calls(&calls).map_err(|what| violation("linearizability", what))?;
            history::check_locks(self.accounts.lock_calls()).map_err(|what| violation("linearizability", what))?;
        }
        Ok(Summary {
            steps: self.steps,
            writes: self.accounts.journal().len(),
            calls: calls.len(),
            holds: self.accounts.holds().len(),
            longest_gap: self.accounts.longest_gap(),
            trace: self.trace.finish(),
        })
    }
}
