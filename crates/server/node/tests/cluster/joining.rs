//! Nodes join with tokens, renew their certificates and rotate the keys, while machines crash and the network fails.
//!
//! A seed chooses the faults. `JOINING_SEEDS=100` tries more of them.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::Random;
use quorate_base::memory_network::Weather;
use quorate_base::metrics::Registry;
use quorate_base::{Host, MemoryDisk, MemoryNetwork};
use quorate_ca::InitSecret;
use quorate_node::*;
use quorate_protocol::*;
use quorate_state::Rotation;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::cluster::world::{self, Life, Power, SERVERS, Wall, ip};

const MACHINES: [u8; 5] = [1, 2, 3, 4, 5];
/// Several certificates expire during each run.
const LIFETIME: Duration = Duration::from_secs(20);
const FAULTS: usize = 12;

struct Machine {
    disk: MemoryDisk,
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
        let machine = |number: u8| Machine {
            disk: MemoryDisk::simulated(seed + u64::from(number)),
            life: None,
            node: watch::channel(None).1,
        };
        Self {
            network: MemoryNetwork::new(seed),
            wall: Wall::start(),
            random: Host::seeded(seed).random,
            secret: InitSecret::generate().unwrap(),
            machines: MACHINES.map(machine).into(),
        }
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
        host.clone().spawn(run(host, number, self.secret.clone(), started));
        *self.machine(number) = Machine { disk, life: Some(life), node };
    }

    fn kill(&mut self, number: u8) {
        let Some(life) = self.machine(number).life.take() else { return };
        life.set(Power::Off);
        self.network.crash(ip(number));
        self.machine(number).disk.crash();
    }

    async fn ask<R>(&mut self, number: u8, call: Call<R>) -> Option<R> {
        let machine = self.machine(number);
        let node = machine.node.borrow().clone().filter(|_| machine.life.is_some())?;
        let call = call.by(Caller::with_token(&self.secret.management_token().exposed));
        timeout(Duration::from_secs(2), node.call(call)).await.ok()?.ok()
    }

    async fn do_harm(&mut self) {
        let [one, other] = [(); 2].map(|()| 1 + self.random.below(5) as u8);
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
        MACHINES.into_iter().for_each(|number| self.start(number));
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
            let keys = Vec::from_iter(self.machines.iter().map(|machine| gossip_keys(&machine.disk)));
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

fn gossip_keys(disk: &MemoryDisk) -> Vec<String> {
    let kept = Membership::load(disk, &files()).expect("a crash never damages it");
    kept.iter().flat_map(|kept| Vec::from_iter(kept.keyring().keys().iter().map(|key| key.to_base64()))).collect()
}

/// What the program does with a node.
async fn run(host: Host, number: u8, secret: InitSecret, started: watch::Sender<Option<Handle>>) {
    let is_server = SERVERS.contains(&number);
    let entry = match number {
        1 => Entry::Init(Init { secret: Some(secret), servers: 3, token_lifetime: Duration::from_hours(1) }),
        _ => Entry::Join(secret.invitation(is_server)),
    };
    let issuing = Issuing { is_for_joining: true, lifetime: LIFETIME, ..Issuing::new("consul".to_owned()) };
    let joiner = Arc::new(Joiner::new(is_server, (ip(number), 8300).into(), Some(entry), issuing.clone()));
    let mut cluster = world::cluster(&host, number);
    let enrolment = Enrolment {
        host: host.clone(),
        tls: cluster.tls.clone(),
        datacenter: "dc1".to_owned(),
        names: CertificateNames { node: format!("n{number}"), ..CertificateNames::default() },
        servers: SERVERS.map(|server| format!("{}:8300", ip(server))).into(),
        discovery: Vec::new(),
        fallback: None,
        credential: Credential::Joining(joiner.clone()),
        files: files(),
    };
    let due = enrolment.begin(&Caller::anonymous()).await.expect("it is admitted");
    let membership = joiner.membership();
    cluster.expected = membership.is_founding().into();
    cluster.gossip.key = membership.keyring().primary().cloned();
    cluster.gossip.other_keys = membership.keyring().keys().to_vec();
    cluster.gossip.manages_keys = true;
    cluster.cluster =
        quorate_base::text_file::read(&*host.disk, "/kept/cluster".as_ref(), 64).unwrap().map(|id| id.parse().unwrap());
    let disk = host.disk.clone();
    cluster.keep_cluster = Arc::new(move |id| {
        quorate_base::text_file::replace(&*disk, "/kept".as_ref(), "cluster", &id.to_string())?;
        disk.sync_directory("/".as_ref())
    });
    let acl = Some(AclConfig { default_policy: DefaultPolicy::Deny, ..AclConfig::default() });
    let config = Config { acl, issuing: Some(issuing), ..world::config(number, Registry::default()) };
    let (node, _cluster) = start_cluster(config, cluster, Vec::new(), &host).await.expect("it starts");
    enrolment.found(node.identities()).await.expect("it makes the cluster");
    enrolment.founded().await.expect("the disk works");
    started.send_replace(Some(node.clone()));
    enrolment.keep(node.identities().clone(), due, |_| {}).await;
}

async fn survives(seed: u64) {
    println!("seed {seed}");
    let mut site = Site::new(seed);
    site.heal();
    for fault in 0..FAULTS {
        // The first ones hit nodes while they join.
        let pause_ms_max = if fault < FAULTS / 3 { 1_000 } else { LIFETIME.as_millis() as u64 };
        sleep(Duration::from_millis(site.random.below(pause_ms_max))).await;
        site.do_harm().await;
    }
    site.heal();
    let before = site.settle().await;
    site.ask(5, calls::rotate_agent_root()).await.expect("a whole cluster rotates");
    assert_ne!(site.settle().await, before);
}

#[test]
fn nodes_join_renew_and_rotate_under_faults() {
    for seed in 1..=std::env::var("JOINING_SEEDS").map_or(3, |count| count.parse().unwrap()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(survives(seed));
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
