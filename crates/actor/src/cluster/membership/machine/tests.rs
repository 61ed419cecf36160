//! Machines with the default settings in a made-up world, where time moves in steps and messages take none.

use proptest::prelude::*;

use super::*;

mod cuts;

const STEP: Duration = Duration::from_millis(50);
/// How long an announcement counts.
const ANNOUNCEMENT: Duration = Duration::from_secs(3);
/// The register's place among the nodes, for cuts.
const REGISTER: usize = usize::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Process {
    Running,
    Frozen,
    Killed,
}

struct Node {
    machine: Machine,
    process: Process,
    announced: Option<(Member, Instant)>,
    evictions: Vec<Reason>,
    /// The latest eviction that it has seen, and when.
    eviction_seen: (u64, Instant),
}

struct World {
    now: Instant,
    outage: Outage,
    nodes: Vec<Node>,
    register: View,
    cuts: BTreeSet<(usize, usize)>,
    foreigners: Vec<Member>,
    started: u64,
}

impl World {
    fn new(size: usize, outage: Outage) -> Self {
        let now = Instant::now();
        let register = View::default();
        let mut world = Self { now, outage, nodes: vec![], register, cuts: [].into(), foreigners: vec![], started: 0 };
        world.nodes = (0..size).map(|index| world.start(index)).collect();
        world.run(3_000);
        assert_eq!(world.members().len(), size);
        world
    }

    fn start(&mut self, index: usize) -> Node {
        self.started += 1;
        let me = Member { node: index.to_string(), kinds: vec!["kind".into()], ..Member::default() };
        let machine = Machine::new(self.now, Settings::default(), self.outage, self.started, me);
        Node { machine, process: Process::Running, announced: None, evictions: vec![], eviction_seen: (0, self.now) }
    }

    fn cut(&mut self, these: &[usize], those: &[usize]) {
        self.cuts.extend(these.iter().flat_map(|&a| those.iter().flat_map(move |&b| [(a, b), (b, a)])));
    }

    fn members(&self) -> Vec<usize> {
        let mut nodes: Vec<_> = self.register.natives().map(|member| member.node.parse().unwrap()).collect();
        nodes.sort_unstable();
        nodes
    }

    fn leased(&self) -> Vec<usize> {
        let has_lease = |node: &Node| node.process != Process::Killed && self.now < node.machine.standing.lease_until;
        (0..self.nodes.len()).filter(|&index| has_lease(&self.nodes[index])).collect()
    }

    fn run(&mut self, milliseconds: u64) {
        let end = self.now + Duration::from_millis(milliseconds);
        while self.now < end {
            self.now += STEP;
            for index in 0..self.nodes.len() {
                if self.nodes[index].process == Process::Running {
                    self.step(index);
                }
            }
            self.check_leases();
        }
    }

    fn step(&mut self, index: usize) {
        let mut discovered = None;
        if !self.cuts.contains(&(index, REGISTER)) {
            self.nodes[index].announced = self.nodes[index].machine.announced().map(|me| (me.clone(), self.now));
            let announced = self.nodes.iter().filter_map(|node| node.announced.clone());
            let alive = announced.filter(|(_, at)| self.now - *at < ANNOUNCEMENT).map(|(member, _)| member);
            discovered = Some(alive.chain(self.foreigners.clone()).collect());
        }
        self.feed(index, Event::Discovered(discovered));
    }

    fn feed(&mut self, index: usize, event: Event) {
        let mut events = VecDeque::from([(index, event)]);
        while let Some((index, event)) = events.pop_front() {
            let node = &mut self.nodes[index];
            let before = Arc::clone(&node.machine.standing.view);
            node.machine.handle_event(self.now, event);
            let view = &node.machine.standing.view;
            assert!(view.follows(&before), "the view went back");
            if view.last_eviction != node.eviction_seen.0 {
                node.eviction_seen = (view.last_eviction, self.now);
            }
            while let Some(effect) = self.nodes[index].machine.poll_effect() {
                events.extend(self.perform(index, effect));
            }
        }
    }

    fn perform(&mut self, index: usize, effect: Effect) -> Option<(usize, Event)> {
        match effect {
            Effect::Read | Effect::Swap { .. } if self.cuts.contains(&(index, REGISTER)) => {
                Some((index, Event::Failed))
            }
            Effect::Read => {
                Some((index, Event::Read(Stored { version: self.register.epoch, view: self.register.clone() })))
            }
            Effect::Swap { version, view } => {
                if version == self.register.epoch {
                    self.register = view;
                }
                Some((index, Event::Swapped))
            }
            Effect::Send { node, heartbeat } => {
                let to: usize = node.parse().unwrap();
                match self.nodes[to].process {
                    _ if self.cuts.contains(&(index, to)) => None,
                    Process::Running => Some((to, Event::Heartbeat(heartbeat))),
                    Process::Frozen => None,
                    Process::Killed => Some((index, Event::Refused(node))),
                }
            }
            Effect::Evicted(evicted) => {
                self.nodes[index].evictions.push(evicted.reason);
                None
            }
            Effect::Changed(_) => None,
        }
    }

    /// The promise: one lease after a member has seen an eviction, nobody that its view has dropped has a lease.
    fn check_leases(&self) {
        let leased: Vec<_> = self.leased().into_iter().map(|index| &self.nodes[index]).collect();
        for node in leased.iter().filter(|node| self.now - node.eviction_seen.1 >= Settings::default().lease) {
            for other in &leased {
                let id = &other.machine.standing.me.id;
                let is_evicted = node.machine.standing.view.eviction(id).is_some();
                assert!(!is_evicted, "{id} still has a lease");
            }
        }
    }
}

#[test]
fn a_killed_member_is_evicted_with_the_next_heartbeat() {
    for size in 2..=5 {
        let mut world = World::new(size, Outage::Stop);
        world.nodes[0].process = Process::Killed;
        world.run(250);
        assert_eq!(world.members(), Vec::from_iter(1..size));
        assert_eq!(world.register.evicted[0].reason, Reason::Refused);
        assert_eq!(world.register.last_eviction, world.register.number);
    }
}

#[test]
fn a_frozen_member_is_evicted_within_two_seconds_and_returns_after_its_block() {
    let mut world = World::new(3, Outage::Stop);
    let id = world.nodes[0].machine.standing.me.id.clone();
    world.nodes[0].process = Process::Frozen;
    world.run(1_500);
    assert_eq!(world.members(), [1, 2]);
    world.nodes[0].process = Process::Running;
    world.run(4_000);
    assert_eq!((world.members(), world.leased()), (vec![1, 2], vec![1, 2]));
    assert_eq!(world.nodes[0].evictions, [Reason::Silent]);
    world.run(1_500);
    assert_eq!((world.members(), world.leased()), (vec![0, 1, 2], vec![0, 1, 2]));
    assert!(world.register.member(&id).is_none() && world.register.blocks().next().is_none());
}

#[test]
fn nobody_is_evicted_when_all_were_frozen() {
    let mut world = World::new(3, Outage::Stop);
    world.nodes.iter_mut().for_each(|node| node.process = Process::Frozen);
    world.run(10_000);
    for index in 0..3 {
        world.nodes[index].process = Process::Running;
        world.run(400);
    }
    world.run(5_000);
    assert_eq!(world.register.evicted, []);
}

#[test]
fn nobody_is_evicted_when_the_whole_network_was_down() {
    let mut world = World::new(3, Outage::Stop);
    world.cut(&[0, 1, 2], &[0, 1, 2, REGISTER]);
    world.run(10_000);
    assert_eq!(world.leased(), [0; 0]);
    world.cuts.retain(|&(a, b)| a == 2 || b == 2);
    world.run(1_000);
    world.cuts.clear();
    world.run(5_000);
    assert_eq!((world.register.evicted.len(), world.leased()), (0, vec![0, 1, 2]));
}

#[test]
fn a_member_that_hears_nobody_is_the_one_to_go() {
    let mut world = World::new(3, Outage::Stop);
    world.cut(&[0], &[1, 2]);
    world.run(30_000);
    assert!(world.register.evicted.iter().all(|eviction| eviction.node == "0"));
    assert!(!world.nodes[0].evictions.is_empty());
}

#[test]
fn the_side_of_the_first_member_wins_an_even_split() {
    let mut world = World::new(4, Outage::Stop);
    world.cut(&[0, 3], &[1, 2]);
    world.run(2_000);
    assert_eq!(world.members(), [0, 3]);
}

#[test]
fn a_minority_goes_on_once_the_provider_misses_the_others_too() {
    let mut world = World::new(3, Outage::Stop);
    world.cut(&[0, 1], &[2, REGISTER]);
    world.run(2_500);
    assert_eq!((world.members(), world.leased()), (vec![0, 1, 2], vec![2]));
    world.run(1_000);
    assert_eq!(world.members(), [2]);
}

#[test]
fn a_member_that_is_heard_stays_though_the_provider_misses_it() {
    let mut world = World::new(3, Outage::Stop);
    for _ in 0..100 {
        world.now += STEP;
        (0..3).for_each(|index| world.feed(index, Event::Discovered(Some(vec![]))));
    }
    assert_eq!(world.register.evicted, []);
}

#[test]
fn a_member_that_cannot_reach_the_register_is_evicted() {
    let mut world = World::new(3, Outage::Stop);
    world.cut(&[0], &[REGISTER]);
    world.run(4_000);
    assert_eq!((world.members(), world.register.evicted[0].reason), (vec![1, 2], Reason::NoLease));
}

#[test]
fn a_restarted_node_replaces_its_former_self_immediately() {
    let mut world = World::new(1, Outage::Stop);
    world.nodes[0] = world.start(0);
    world.run(50);
    assert_eq!((world.leased(), world.register.evicted[0].reason), (vec![0], Reason::Replaced));
}

#[test]
fn leaving_is_no_eviction() {
    let mut world = World::new(2, Outage::Stop);
    world.feed(0, Event::BeginLeave);
    assert!(world.register.members[0].is_leaving && world.leased() == [0, 1]);
    world.feed(0, Event::Leave);
    assert!(world.nodes[0].machine.has_left());
    assert_eq!((world.members(), world.leased(), world.register.last_eviction), (vec![1], vec![1], 0));
}

#[test]
fn a_lease_starts_when_its_read_began() {
    let mut world = World::new(1, Outage::Stop);
    let began = world.now + STEP;
    let machine = &mut world.nodes[0].machine;
    machine.handle_event(began, Event::Refresh);
    machine.handle_event(began + 10 * STEP, Event::Read(Stored { version: 1, view: world.register }));
    assert_eq!(machine.standing.lease_until, began + Settings::default().lease);
}

#[test]
fn members_renew_each_others_leases_only_while_all_hear_each_other() {
    let mut world = World::new(3, Outage::GoOn);
    world.cut(&[0, 1, 2], &[REGISTER]);
    world.run(10_000);
    assert_eq!(world.leased(), [0, 1, 2]);
    world.nodes[2].process = Process::Killed;
    world.run(10_000);
    assert_eq!(world.leased(), [0, 1]);
    world.cut(&[0], &[1]);
    world.run(2_000);
    assert_eq!(world.leased(), [0; 0]);
}

#[test]
fn a_register_that_has_lost_the_view_is_restored() {
    let mut world = World::new(3, Outage::GoOn);
    let lost = std::mem::take(&mut world.register);
    world.run(500);
    assert!(world.register.follows(&lost));
    assert_eq!((&world.register.members, world.leased()), (&lost.members, vec![0, 1, 2]));
}

#[test]
fn a_foreign_member_survives_one_late_refresh() {
    let mut world = World::new(2, Outage::Stop);
    let foreigner = Member { id: "go".into(), node: "go:1".into(), is_foreign: true, ..Member::default() };
    for _ in 0..2 {
        world.foreigners = vec![foreigner.clone()];
        world.run(500);
        world.foreigners.clear();
        world.run(2_500);
        assert_eq!(world.register.member("go"), Some(&foreigner));
    }
    world.run(1_000);
    assert_eq!((world.register.member("go"), world.register.last_eviction), (None, 0));
}

#[derive(Clone, Debug)]
enum Fault {
    Set(usize, Process),
    Cut(Vec<usize>),
    Heal,
}

fn fault() -> impl Strategy<Value = Fault> {
    let process = prop::sample::select(&[Process::Running, Process::Frozen, Process::Killed][..]);
    prop_oneof![
        (0..5usize, process).prop_map(|(index, process)| Fault::Set(index, process)),
        prop::sample::subsequence(vec![0, 1, 2, 3, 4, REGISTER], 1..4).prop_map(Fault::Cut),
        Just(Fault::Heal),
    ]
}

impl World {
    fn suffer(&mut self, fault: Fault) {
        match fault {
            Fault::Set(index, process) => {
                if self.nodes[index].process == Process::Killed {
                    self.nodes[index] = self.start(index);
                }
                self.nodes[index].process = process;
            }
            Fault::Cut(side) => {
                let rest: Vec<_> = (0..5).chain([REGISTER]).filter(|index| !side.contains(index)).collect();
                self.cut(&side, &rest);
            }
            Fault::Heal => self.cuts.clear(),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn leases_end_in_time_and_all_return(faults in prop::collection::vec((fault(), 0..4_000u64), 1..8)) {
        let mut world = World::new(5, Outage::Stop);
        for (fault, milliseconds) in faults {
            world.suffer(fault);
            world.run(milliseconds);
            prop_assert!(!world.members().is_empty());
        }
        world.suffer(Fault::Heal);
        (0..5).for_each(|index| world.suffer(Fault::Set(index, Process::Running)));
        // The faults are over too soon for a block of more than 20 s.
        world.run(23_000);
        prop_assert_eq!(world.leased(), [0, 1, 2, 3, 4]);
        prop_assert!(world.nodes.iter().all(|node| *node.machine.standing.view == world.register));
    }
}
