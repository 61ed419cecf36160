//! The rules of the table, one at a time. The simulator tries them together.

use std::time::Duration;

use super::*;
use crate::cluster::LocalAffinity;
use crate::cluster::host::homes::name_of;
use crate::cluster::host::messages::Handover;
use crate::cluster::membership::{Standing, View};

const LEASE: Duration = Duration::from_secs(2);

/// A member whose id is also its address. What it holds of an actor is the epoch.
struct Host {
    table: Table<Epoch>,
    id: &'static str,
    now: Instant,
}

fn member(id: &str) -> Member {
    Member { id: id.into(), node: id.into(), kinds: vec!["plain".into(), "near".into()], ..Member::default() }
}

fn view(number: u64, ids: &[&str]) -> View {
    View { number, epoch: number * 10, members: ids.iter().copied().map(member).collect(), ..View::default() }
}

/// A name whose homes in these views are these members.
fn name(kind: &str, homes: &[(&View, &str)]) -> Name {
    let homes: Vec<_> = homes.iter().map(|(view, id)| (Homes::new(Arc::new((*view).clone())), id)).collect();
    let mut names = (0..).map(|number: u32| name_of(kind, &number.to_string()));
    names.find(|name| homes.iter().all(|(homes, id)| homes.is_home(name, id))).unwrap()
}

impl Host {
    fn new(id: &'static str, view: &View) -> Self {
        let now = Instant::now();
        let near = Arc::new(LocalAffinity) as Arc<dyn Placement>;
        let mut host = Self { table: Table::new(now, [("near".to_owned(), near)].into()), id, now };
        host.enter(view);
        host
    }

    fn enter(&mut self, view: &View) -> Vec<Epoch> {
        let standing =
            Standing { me: member(self.id), view: Arc::new(view.clone()), lease_until: self.now + 9 * LEASE };
        self.table.renew(standing.lease_until, self.now);
        self.table.enter(&standing, LEASE, self.now)
    }

    /// Returns the number of pages.
    fn fetch_from(&mut self, other: &Self) -> usize {
        let mut request = self.table.handover_request(&member(other.id));
        let mut pages = 0;
        while let Handover::Page(page) = other.table.report(&request, other.now) {
            let next = page.next;
            self.table.learn(&request, page, self.now);
            pages += 1;
            let Some(next) = next else { break };
            request.offset = next;
        }
        pages
    }

    /// Delivers all notices, which must be for `other`. Returns the number of messages.
    fn notify(&mut self, other: &mut Self) -> usize {
        let all = self.table.take_notices();
        let messages = all.len();
        for (node, notices) in all {
            assert_eq!(node, other.id);
            other.table.take_in(notices);
        }
        messages
    }

    fn decide(&mut self, name: &Name, origin: &str, note: Note) -> Decision<Epoch> {
        let decision = self.table.decide(name, &Trail { origin: origin.into(), view: 0, hops: 1, note }, self.now);
        if let Decision::Activate(grant) = decision {
            self.table.insert(name.clone(), grant.epoch, grant);
        }
        decision
    }

    fn activates(&mut self, name: &Name) -> bool {
        matches!(self.decide(name, self.id, Note::None), Decision::Activate(_))
    }
}

fn settled_pair(view: &View) -> (Host, Host) {
    let mut a = Host::new("a", view);
    let mut b = Host::new("b", view);
    a.fetch_from(&b);
    b.fetch_from(&a);
    (a, b)
}

fn note_of(decision: Decision<Epoch>, to: &str) -> Note {
    match decision {
        Decision::Forward(node, note) if node == to => note,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_new_home_activates_only_after_the_old_activation_has_ended() {
    let one = view(1, &["a"]);
    let two = view(2, &["a", "b"]);
    let (mut a, mut b, moving) = (Host::new("a", &one), Host::new("b", &two), name("plain", &[(&two, "b")]));
    assert!(a.activates(&moving));
    assert_eq!(b.fetch_from(&a), 0, "a has not seen the view, and could go on activating");
    assert_eq!(b.decide(&moving, "c", Note::None), Decision::AwaitChange);

    let [old] = a.enter(&two)[..] else { panic!("it has to move") };
    b.fetch_from(&a);
    let grant = note_of(b.decide(&moving, "c", Note::None), "a");
    assert_eq!(a.decide(&moving, "c", grant.clone()), Decision::AwaitEnd(old));
    a.table.remove(&moving);
    let released = note_of(a.decide(&moving, "c", grant), "b");
    assert!(matches!(b.decide(&moving, "c", released), Decision::Activate(new) if new.epoch > old));
}

#[test]
fn after_an_eviction_only_the_identities_of_the_evicted_wait() {
    let one = view(1, &["a", "b"]);
    let two = View { last_eviction: 2, ..view(2, &["a"]) };
    let (mut a, _) = settled_pair(&one);
    a.enter(&two);
    assert!(a.activates(&name("plain", &[(&one, "a")])));
    let orphan = name("plain", &[(&one, "b")]);
    a.now += LEASE;
    assert!(!a.activates(&orphan));
    a.now += LEASE / 16;
    assert!(a.activates(&orphan));
}

#[test]
fn after_a_missed_view_all_identities_wait() {
    let one = view(1, &["a", "b"]);
    let three = view(3, &["a", "b"]);
    let (mut a, _) = settled_pair(&one);
    a.enter(&three);
    assert!(!a.activates(&name("plain", &[(&one, "a")])));
}

#[test]
fn a_newcomer_does_not_wait_for_an_eviction_of_long_ago() {
    let one = View { last_eviction: 1, ..view(1, &["a"]) };
    let two = View { last_eviction: 1, ..view(2, &["a", "b"]) };
    let mut a = Host::new("a", &one);
    let mut b = Host::new("b", &two);
    a.now += 2 * LEASE;
    a.enter(&two);
    b.fetch_from(&a);
    assert!(b.activates(&name("plain", &[(&two, "b")])));
}

#[test]
fn a_grant_is_good_once_and_only_in_its_view() {
    let one = view(1, &["a", "b"]);
    let two = view(2, &["a", "b"]);
    let ((mut a, mut b), near) = (settled_pair(&one), name("near", &[(&one, "a")]));
    let grant = note_of(a.decide(&near, "b", Note::None), "b");
    assert!(matches!(b.decide(&near, "b", grant.clone()), Decision::Activate(_)));
    b.table.remove(&near);
    let released = note_of(b.decide(&near, "b", grant), "a");

    let late = note_of(a.decide(&near, "b", released.clone()), "b");
    assert_eq!(note_of(a.decide(&near, "a", released), "b"), late, "an old release ends no newer grant");
    b.enter(&two);
    assert!(matches!(note_of(b.decide(&near, "b", late), "a"), Note::Released(_)));
}

#[test]
fn nothing_is_activated_or_delivered_without_a_lease() {
    let mut a = Host::new("a", &view(1, &["a"]));
    let [running, other] = ["x", "y"].map(|it| name_of("plain", it));
    assert!(a.activates(&running));
    a.now += 9 * LEASE;
    assert_eq!(
        [running, other].map(|it| a.decide(&it, "a", Note::None)),
        [Decision::AwaitChange, Decision::AwaitChange]
    );
}

#[test]
fn a_report_lists_each_moving_activation_once_in_bounded_pages() {
    let (mut a, two) = (Host::new("a", &view(1, &["a"])), view(2, &["a", "b"]));
    assert!((0..20_000).all(|number| a.activates(&name_of("plain", &number.to_string()))));
    let moving = a.enter(&two).len();
    let mut b = Host::new("b", &two);
    assert_eq!(b.fetch_from(&a), 6);
    assert_eq!(b.table.placed.len(), moving);

    a.table.hosted.keys().cloned().collect::<Vec<_>>().iter().for_each(|name| _ = a.table.remove(name));
    a.notify(&mut b);
    assert!(b.table.placed.is_empty());
}

#[test]
fn a_report_makes_the_home_forget_what_has_ended_without_notice() {
    let one = view(1, &["a", "b"]);
    let two = view(2, &["a", "b"]);
    let (mut a, mut b) = settled_pair(&one);
    note_of(a.decide(&name("near", &[(&one, "a")]), "b", Note::None), "b");
    a.enter(&two);
    b.enter(&two);
    assert_eq!(a.table.placed.len(), 1);
    a.fetch_from(&b);
    assert!(a.table.placed.is_empty());
}

#[test]
fn a_sender_learns_where_a_placed_actor_is_and_forgets_when_that_member_goes() {
    let one = view(1, &["a", "b"]);
    let ((mut a, mut b), near) = (settled_pair(&one), name("near", &[(&one, "a")]));
    let mut client = Host::new("c", &one);
    let grant = note_of(a.decide(&near, "b", Note::None), "b");
    b.decide(&near, "b", grant.clone());
    b.decide(&near, "c", grant);
    let next_node = |client: &mut Host| client.table.decide(&near, &Trail::new("c".into()), client.now);
    assert_eq!(next_node(&mut client), Decision::Forward("a".into(), Note::None));
    b.notify(&mut client);
    assert_eq!(next_node(&mut client), Decision::Forward("b".into(), Note::None));
    client.enter(&view(2, &["a"]));
    assert_eq!(next_node(&mut client), Decision::Forward("a".into(), Note::None));
}

#[test]
fn a_sender_replaces_the_way_to_an_actor_that_has_moved() {
    let one = view(1, &["a", "b", "c"]);
    let ([mut a, mut b, mut c], near) = (["a", "b", "c"].map(|id| Host::new(id, &one)), name("near", &[(&one, "a")]));
    a.fetch_from(&b);
    a.fetch_from(&c);
    let mut client = Host::new("d", &one);
    let next_node = |client: &mut Host| client.table.decide(&near, &Trail::new("d".into()), client.now);
    let grant = note_of(a.decide(&near, "b", Note::None), "b");
    b.decide(&near, "b", grant.clone());
    b.decide(&near, "d", grant);
    b.notify(&mut client);

    b.table.remove(&near);
    b.notify(&mut a);
    let grant = note_of(a.decide(&near, "c", Note::None), "c");
    assert!(matches!(c.decide(&near, "c", grant), Decision::Activate(_)));

    note_of(next_node(&mut client), "b");
    let note = note_of(b.decide(&near, "d", Note::None), "a");
    let grant = note_of(a.decide(&near, "d", note), "c");
    assert!(matches!(c.decide(&near, "d", grant), Decision::Deliver(_)));
    c.notify(&mut client);
    note_of(next_node(&mut client), "c");
}

/// What it takes to hand half of so many activations to a newcomer, from the new view until all run there.
fn cost_of_a_join(activations: usize) -> [(&'static str, u64); 3] {
    let (mut a, two) = (Host::new("a", &view(1, &["a"])), view(2, &["a", "b"]));
    let mut names = Vec::from_iter((0..activations).map(|number| name_of("plain", &format!("{number:06}"))));
    assert!(names.iter().all(|name| a.activates(name)));
    let mut b = Host::new("b", &two);
    let mut messages = 0;
    names.retain(|name| b.table.homes.is_home(name, "b"));
    let memory = allocation_counter::measure(|| {
        assert_eq!(a.enter(&two).len(), names.len());
        messages += b.fetch_from(&a);
        names.iter().for_each(|name| _ = a.table.remove(name));
        messages += a.notify(&mut b);
        assert!(names.iter().all(|name| b.activates(name)));
    });
    [("messages", messages as u64), ("allocations", memory.count_total), ("allocated bytes", memory.bytes_total)]
}

#[test]
fn a_hand_over_costs_no_more_per_activation_when_there_are_more() {
    const FEW: u64 = 6_000;
    // A power of two, so that the tables are equally full at both sizes.
    const FACTOR: u64 = 16;
    let [few, many] = [FEW, FACTOR * FEW].map(|activations| cost_of_a_join(activations as usize));
    for ((what, few), (_, many)) in few.into_iter().zip(many) {
        // The hash gives the newcomer only roughly half, so a tenth more is allowed.
        assert!(few > 0 && many <= few * FACTOR * 11 / 10, "{what}: {few}, and {many} for {FACTOR} times as many");
    }
    assert!(many[0].1 < FACTOR * FEW / 1_000, "activations share messages: {many:?}");
}

#[test]
fn when_two_clusters_merge_the_earlier_of_two_placed_activations_stops() {
    let merged = view(3, &["a", "b", "c"]);
    for home in ["a", "b", "c"] {
        let near = name("near", &[(&merged, home)]);
        let mut hosts = [Host::new("a", &view(1, &["a"])), Host::new("b", &view(2, &["b"])), Host::new("c", &merged)];
        assert!(hosts[..2].iter_mut().all(|host| host.activates(&near) && host.enter(&merged).is_empty()));
        hosts.sort_by_key(|host| host.id != home);
        let [first, others @ ..] = &mut hosts;
        others.iter().for_each(|other| _ = first.fetch_from(other));

        let [(node, notices)] = first.table.take_notices().try_into().unwrap();
        assert_eq!(node, "a");
        let earlier = hosts.iter_mut().find(|host| host.id == "a").unwrap();
        assert_eq!(earlier.table.take_in(notices), [Epoch { view: 10, serial: 1 }]);
    }
}
