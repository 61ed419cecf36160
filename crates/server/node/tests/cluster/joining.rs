//! Nodes join with tokens, renew their certificates and rotate the keys, while machines crash and the network fails.
//!
//! A seed chooses the faults. `JOINING_SEEDS=100` tries more of them.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::Random;
use quorate_base::metrics::Registry;
use quorate_base::{Host, text_file};
use quorate_ca::{InitSecret, Invitation};
use quorate_fakes::{FaultyDisk, MemoryNetwork, Weather};
use quorate_node::*;
use quorate_protocol::*;
use quorate_state::{JoinRole, KeyOperation, KeyValue, KeyVerb, Operation, Rotation};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::cluster::world::{self, Life, Power, SERVERS, Wall, ip};

const MACHINES: [u8; 5] = [1, 2, 3, 4, 5];
/// The only server of a second datacenter.
const WEST: u8 = 6;
/// Several certificates expire during each run.
const LIFETIME: Duration = Duration::from_secs(20);
const FAULTS: usize = 12;

struct Machine {
    plan: Plan,
    disk: FaultyDisk,
    life: Option<Arc<Life>>,
    /// `None` until it has joined and started.
    node: watch::Receiver<Option<Handle>>,
}

struct Site {
    network: MemoryNetwork,
    wall: Arc<Wall>,
    random: Arc<dyn Random>,
    secret: InitSecret,
    machines: Vec<Machine>,
}

impl Site {
    fn new(seed: u64) -> Self {
        let mut site = Self {
            network: MemoryNetwork::new(seed),
            wall: Wall::start(),
            random: Host::seeded(seed).random,
            secret: InitSecret::generate().unwrap(),
            machines: Vec::new(),
        };
        for number in MACHINES {
            site.add(Plan::Joined { entry: site.entry(number), in_use: None });
        }
        site
    }

    fn add(&mut self, plan: Plan) {
        let disk = FaultyDisk::simulated(self.random.below(u64::MAX));
        self.machines.push(Machine { plan, disk, life: None, node: watch::channel(None).1 });
    }

    fn entry(&self, number: u8) -> Entry {
        match number {
            1 => init(self.secret.clone(), 3, None),
            _ => Entry::Join(self.secret.invitation(SERVERS.contains(&number))),
        }
    }

    async fn add_west(&mut self) {
        let role = JoinRole::Datacenter("west".to_owned());
        let token = self.ask(1, calls::create_join_token(role, Duration::from_hours(1), Some(1))).await.unwrap();
        let primary = (token.text.exposed.parse().unwrap(), server_ports(SERVERS));
        self.add(Plan::Joined { entry: init(InitSecret::generate().unwrap(), 1, Some(primary)), in_use: None });
        self.start(WEST);
    }

    async fn start_open(&mut self) {
        self.machines.iter_mut().for_each(|machine| machine.plan = Plan::Open);
        self.heal();
        self.until("it takes writes", async |site| site.is_writable_without_token(5).await).await;
    }

    /// Restarts a member of the open cluster with its way to join.
    fn secure(&mut self, number: u8) {
        let servers = server_ports(SERVERS.into_iter().filter(|other| *other != number));
        let in_use = SERVERS.contains(&number).then(|| InUse { servers, ..InUse::default() });
        self.machine(number).plan = Plan::Joined { entry: self.entry(number), in_use };
        self.kill(number);
        self.start(number);
    }

    fn machine(&mut self, number: u8) -> &mut Machine {
        &mut self.machines[usize::from(number) - 1]
    }

    fn start(&mut self, number: u8) {
        if self.machine(number).life.is_some() {
            return;
        }
        let disk = self.machine(number).disk.clone();
        let (host, life) = world::power_on(&self.network, &self.wall, number, &disk);
        let host = Host { random: Host::seeded(self.random.below(u64::MAX)).random, ..host };
        let (started, node) = watch::channel(None);
        let plan = self.machine(number).plan.clone();
        host.clone().spawn(run(host, number, plan.clone(), started));
        *self.machine(number) = Machine { plan, disk, life: Some(life), node };
    }

    fn kill(&mut self, number: u8) {
        let Some(life) = self.machine(number).life.take() else { return };
        life.set(Power::Off);
        self.network.crash(ip(number));
        self.machine(number).disk.crash();
    }

    async fn ask<R>(&mut self, number: u8, call: Call<R, impl Into<Request>>) -> Option<R> {
        let call = call.by(Caller::with_token(&self.secret.management_token().exposed));
        timeout(Duration::from_secs(2), self.node(number)?.call(call)).await.ok()?.ok()
    }

    fn node(&mut self, number: u8) -> Option<Handle> {
        let machine = self.machine(number);
        machine.node.borrow().clone().filter(|_| machine.life.is_some())
    }

    async fn is_writable_without_token(&mut self, number: u8) -> bool {
        let verb = KeyVerb::Set(KeyValue { value: [].into(), flags: 0 });
        let proposal = Proposal { operation: Operation::Key(KeyOperation { key: "a".into(), verb }), term: None };
        let Some(node) = self.node(number) else { return false };
        node.serve(Request::by(Caller::anonymous(), Body::Propose(proposal))).await.reply().await.is_ok()
    }

    async fn until(&mut self, what: &str, holds: impl AsyncFn(&mut Self) -> bool) {
        for _ in 0..600 {
            if holds(self).await {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
        panic!("never happened: {what}");
    }

    /// Waits until the datacenters answer each other, know the same tokens, and hear each other in the WAN pool.
    async fn until_federated(&mut self) {
        for (from, to) in [(5, "west"), (WEST, "dc1")] {
            self.until(to, async |site| site.ask(from, calls::cluster_overview().to(to)).await.is_some()).await;
        }
        let is_whole = |node: Handle| {
            let members = quorate_node::extension::Internals::of(&node).wan().unwrap().members().collect::<Vec<_>>();
            members.iter().filter(|member| member.presence == tags::Presence::Alive).count() == 4
        };
        self.until("the WAN pool is whole", async |site| {
            [1, WEST].iter().all(|it| site.node(*it).is_some_and(is_whole))
        })
        .await;
    }

    fn isolate(&self, one: u8, other: u8) {
        self.network.cut(ip(one), ip(other));
        self.network.cut(ip(other), ip(one));
    }

    /// A series of faults, after which all is repaired. The first ones hit nodes while they join.
    async fn suffer(&mut self) {
        for fault in 0..FAULTS {
            let pause_ms_max = if fault < FAULTS / 3 { 1_000 } else { LIFETIME.as_millis() as u64 };
            sleep(Duration::from_millis(self.random.below(pause_ms_max))).await;
            self.do_harm().await;
        }
        self.heal();
    }

    async fn do_harm(&mut self) {
        let [one, other] = [(); 2].map(|()| 1 + self.random.below(self.machines.len() as u64) as u8);
        match self.random.below(8) {
            0 | 1 => self.kill(one),
            2 => MACHINES.into_iter().filter(|it| *it != one).for_each(|it| self.network.cut(ip(one), ip(it))),
            3 if one != other => self.network.cut(ip(one), ip(other)),
            4 => self.network.set_weather(Weather {
                lost_per_mille: 50,
                repeated_per_mille: 20,
                slow_per_mille: 50,
                slow_ms: 500,
            }),
            5 | 6 => drop(self.ask(one, calls::rotate_agent_root()).await),
            _ => self.heal(),
        }
    }

    fn heal(&mut self) {
        self.network.mend();
        self.network.set_weather(Weather::FAIR);
        (1..=self.machines.len() as u8).for_each(|number| self.start(number));
    }

    /// Waits until all machines are in the roster, reach the leader, and have the one root and key that count.
    async fn settle(&mut self) -> Vec<String> {
        let mut state = String::new();
        for _ in 0..600 {
            sleep(Duration::from_secs(1)).await;
            let mut overviews = Vec::new();
            for number in MACHINES {
                let overview = self.ask(number, calls::cluster_overview()).await;
                overviews.push(overview.map(|it| (it.roster.nodes.len(), it.rotation, it.behind.len())));
            }
            let keys = Vec::from_iter(MACHINES.map(|number| gossip_keys(&self.machine(number).disk)));
            if overviews == [Some((5, Rotation::Complete, 0)); 5]
                && keys.iter().all(|it| it.len() == 1 && *it == keys[0])
            {
                return keys[0].clone();
            }
            state = format!("{overviews:?} {keys:?}");
        }
        panic!("it never settled: {state}");
    }
}

fn files() -> IssuedFiles {
    IssuedFiles("/issued".into())
}

fn gossip_keys(disk: &FaultyDisk) -> Vec<String> {
    let kept = Membership::load(disk, &files()).expect("a crash never damages it");
    kept.iter().flat_map(|kept| Vec::from_iter(kept.keyring().keys().iter().map(|key| key.to_base64()))).collect()
}

/// What a machine is started with.
#[derive(Clone)]
#[allow(clippy::large_enum_variant, reason = "there is one for each machine")]
enum Plan {
    /// It is in an open cluster.
    Open,
    /// It joins with a token, or has done so.
    Joined { entry: Entry, in_use: Option<InUse> },
}

fn init(secret: InitSecret, servers: u32, primary: Option<(Invitation, Vec<String>)>) -> Entry {
    Entry::Init(Init { secret: Some(secret), servers, token_lifetime: Duration::from_hours(1), primary })
}

fn server_ports(servers: impl IntoIterator<Item = u8>) -> Vec<String> {
    servers.into_iter().map(|server| format!("{}:8300", ip(server))).collect()
}

/// The settings of a machine, before it has joined.
fn settings(host: &Host, number: u8) -> (Config, ClusterConfig) {
    let mut config = world::config(number, Registry::default());
    let mut cluster = world::cluster(host, number);
    if number == WEST {
        config.datacenter = "west".to_owned();
        config.consensus = world::config(1, Registry::default()).consensus;
        cluster.retry_join.addresses.clear();
    }
    let kept = text_file::read(&*host.disk, "/kept/cluster".as_ref(), 64).unwrap();
    cluster.cluster = kept.map(|id| id.parse().unwrap());
    let disk = host.disk.clone();
    cluster.keep_cluster = Arc::new(move |id| {
        text_file::replace(&*disk, "/kept".as_ref(), "cluster", &id.to_string())?;
        disk.sync_directory("/".as_ref())
    });
    (config, cluster)
}

/// What the program does with a node.
async fn run(host: Host, number: u8, plan: Plan, started: watch::Sender<Option<Handle>>) {
    let (config, mut cluster) = settings(&host, number);
    let Plan::Joined { entry, in_use } = plan else {
        let (node, _cluster) = start_cluster(config, cluster, Vec::new(), &host).await.expect("it starts");
        started.send_replace(Some(node));
        return std::future::pending().await;
    };
    let issuing = Issuing { is_for_joining: true, lifetime: LIFETIME, ..Issuing::new("consul".to_owned()) };
    let joiner = Arc::new(Joiner::new(config.consensus.is_some(), cluster.bind, Some(entry), issuing.clone()));
    let enrolment = Enrolment {
        host: host.clone(),
        tls: cluster.tls.clone(),
        datacenter: config.datacenter.clone(),
        names: CertificateNames { node: config.name.clone(), ..CertificateNames::default() },
        servers: if number == WEST { Vec::new() } else { server_ports(SERVERS) },
        discovery: Vec::new(),
        fallback: None,
        credential: Credential::Joining(joiner.clone()),
        files: files(),
        in_use: in_use.map(|in_use| InUse { id: cluster.cluster, ..in_use }),
    };
    let due = enrolment.begin(&Caller::anonymous()).await.expect("it is admitted");
    let membership = joiner.membership();
    cluster.expected = (membership.is_bootstrapping() && !membership.is_open()).into();
    cluster.gossip.managed_keys = Some(membership.keyring());
    cluster.wan = Some(WanConfig {
        gossip: quorate_gossip::Settings { bind: (ip(number), 8302).into(), ..cluster.gossip.clone() },
        is_allowed: cluster.is_allowed.clone(),
        join: Joining { addresses: Vec::new(), ..cluster.retry_join.clone() },
        extension: None,
        source: None,
    });
    let config = Config {
        acl: Some(AclConfig { default_policy: DefaultPolicy::Deny, replicates_tokens: true, ..AclConfig::default() }),
        starts_relaxed: enrolment.admits_anonymous(),
        issuing: Some(issuing),
        primary_datacenter: membership.primary().map(str::to_owned),
        ..config
    };
    let (node, _cluster) = start_cluster(config, cluster, Vec::new(), &host).await.expect("it starts");
    enrolment.bootstrap(node.identities()).await.expect("it makes the cluster");
    enrolment.finish_bootstrap().await.expect("the disk works");
    started.send_replace(Some(node.clone()));
    enrolment.keep(node.identities().clone(), due, |_| {}).await;
}

fn for_each_seed(story: impl AsyncFn(Site)) {
    for seed in 1..=std::env::var("JOINING_SEEDS").map_or(2, |count| count.parse().unwrap()) {
        println!("seed {seed}");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async { story(Site::new(seed)).await });
    }
}

#[test]
fn nodes_join_renew_and_rotate_under_faults() {
    for_each_seed(async |mut site| {
        site.heal();
        site.suffer().await;
        let before = site.settle().await;
        site.ask(5, calls::rotate_agent_root()).await.expect("a whole cluster rotates");
        assert_ne!(site.settle().await, before);
    });
}

#[test]
fn a_datacenter_joins_and_both_rotate_under_faults() {
    for_each_seed(async |mut site| {
        site.heal();
        site.settle().await;
        site.add_west().await;
        site.suffer().await;
        site.settle().await;
        site.until_federated().await;
        // Each replaces its keys while the other can't hear of it.
        MACHINES.into_iter().for_each(|number| site.isolate(WEST, number));
        for number in [1, WEST] {
            site.ask(number, calls::rotate_agent_root()).await.expect("it needs no other datacenter");
        }
        sleep(4 * LIFETIME).await;
        site.heal();
        site.until_federated().await;
    });
}

#[test]
fn a_cluster_in_use_is_secured_under_faults() {
    for_each_seed(async |mut site| {
        site.start_open().await;
        for number in MACHINES {
            site.secure(number);
            // The operator has the tokens only once the first server is ready.
            if number == 1 {
                site.until("the cluster is made", async |site| site.ask(1, calls::cluster_overview()).await.is_some())
                    .await;
            }
            sleep(Duration::from_millis(site.random.below(2_000))).await;
            site.do_harm().await;
        }
        site.suffer().await;
        site.settle().await;
        for number in MACHINES {
            assert!(site.is_writable_without_token(number).await);
        }
        let (host, _life) = world::power_on(&site.network, &site.wall, 9, &FaultyDisk::simulated(9));
        let cluster = ClusterConfig { join: vec![format!("{}:8301", ip(1))], ..world::cluster(&host, 9) };
        assert!(start_cluster(world::config(9, Registry::default()), cluster, Vec::new(), &host).await.is_err());
    });
}

#[tokio::test(start_paused = true)]
async fn a_server_that_has_restarted_lends_its_keys_for_a_quorum() {
    let mut site = Site::new(1);
    site.start_open().await;
    site.secure(1);
    site.until("the cluster is made", async |site| site.ask(1, calls::cluster_overview()).await.is_some()).await;
    // It has no state until there is a leader, and the others don't vote until they have keys.
    site.kill(1);
    [2, 3, 4, 5].into_iter().for_each(|number| site.secure(number));
    site.start(1);
    site.settle().await;
}

#[tokio::test(start_paused = true)]
async fn only_its_own_servers_report_for_a_datacenter() {
    let mut site = Site::new(1);
    site.heal();
    site.settle().await;
    site.add_west().await;
    site.until_federated().await;
    let report =
        DatacenterReport { name: "west".into(), roots: Vec::new(), servers: Vec::new(), version: NodeId::nil() };
    let request = message::encode_request(&calls::report_datacenter(report.into()).to("dc1").split().0, 20).unwrap();
    let server = site.machine(1).node.borrow().clone().unwrap();
    for asker in [Asker::Client(ip(4)), Asker::Remote(ip(9))] {
        let reply = message::decode_reply(&server.serve_bytes(&request, asker).await).unwrap();
        assert!(matches!(reply, Err(Refusal::Denied(_))), "{reply:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_has_missed_a_rotation_completes_a_majority() {
    let mut site = Site::new(1);
    site.heal();
    site.settle().await;
    // Now all three vote.
    sleep(LIFETIME).await;
    site.kill(3);
    site.ask(1, calls::rotate_agent_root()).await.unwrap();
    sleep(2 * LIFETIME).await;
    assert_ne!(gossip_keys(&site.machine(2).disk), gossip_keys(&site.machine(3).disk));
    // The one that is left has no state until there is a leader.
    site.kill(1);
    site.kill(2);
    site.start(2);
    site.start(3);
    sleep(3 * LIFETIME).await;
    assert!(site.ask(3, calls::cluster_overview()).await.is_some());
}
