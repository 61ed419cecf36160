//! Members with their sockets, files and tasks, on a network that loses, repeats and delays, over virtual time.

mod keys;
mod machine;

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_fakes::{MemoryNetwork, Weather};
use quorate_gossip::pool::{Ask, CLUSTER_TAG, ID_TAG};
use quorate_gossip::wire::serf::{Filter, Status, Tags};
use quorate_gossip::{Response, Settings};
use tokio::time::{Instant, sleep};

use self::machine::{Machine, event, pool, wait};

const BAD: Weather = Weather { lost_per_mille: 50, repeated_per_mille: 50, slow_per_mille: 50, slow_ms: 200 };

#[tokio::test(start_paused = true)]
async fn events_reach_all_exactly_once_whatever_happens() {
    let network = MemoryNetwork::new(1);
    network.set_weather(BAD);
    let mut machines = pool(&network, 30, |_| {}).await;

    let mut fired: Vec<String> = (0..20).map(|number| format!("event-{number}")).collect();
    for (number, name) in fired.iter().enumerate() {
        machines[number].gossip().fire(event(name)).unwrap();
        sleep(Duration::from_millis(20)).await;
    }
    wait("all have heard all", || machines.iter().all(|machine| fired.iter().all(|name| machine.has_heard(name))))
        .await;

    // Five are cut off, and the last five crash.
    for one in &machines[..5] {
        for other in &machines[5..] {
            network.cut(one.ip(), other.ip());
            network.cut(other.ip(), one.ip());
        }
    }
    sleep(Duration::from_secs(10)).await;
    machines[25..].iter_mut().for_each(Machine::crash);
    for (number, name) in [(1, "here"), (7, "there")] {
        machines[number].gossip().fire(event(name)).unwrap();
        fired.push(name.to_owned());
    }
    let runs = |machine: &Machine| machine.number <= 25;
    wait("the others are missed", || {
        machines[..5].iter().all(|machine| machine.count(Status::Failed) == 25)
            && machines[5..25].iter().all(|machine| machine.count(Status::Failed) == 10)
    })
    .await;

    network.mend();
    // Nobody tells them whom to join.
    for machine in machines.iter_mut().filter(|machine| !runs(machine)) {
        let settings = machine.settings();
        machine.start(settings);
    }
    wait("everyone is back", || machines.iter().all(|machine| machine.count(Status::Alive) == 30)).await;
    wait("all have heard all", || machines.iter().all(|machine| fired.iter().all(|name| machine.has_heard(name))))
        .await;

    sleep(Duration::from_mins(1)).await;
    for machine in &machines {
        let mut heard = machine.events.lock().unwrap().clone();
        heard.sort();
        fired.sort();
        assert_eq!(heard, fired, "node-{}", machine.number);
    }
}

#[tokio::test(start_paused = true)]
async fn a_watcher_of_some_members_is_not_woken_by_the_others() {
    let machines = pool(&MemoryNetwork::new(1), 2, |_| {}).await;
    let gossip = machines[0].gossip();
    let other = machines[1].gossip();
    let mut changes = gossip.changes_of(|member| member.has_tag("role", "server"));
    assert!(changes.borrow_and_update().has_changed());
    for (role, is_woken) in [("web", false), ("server", true), ("web", true), ("db", false)] {
        other.set_tags(Tags::from([("role".to_owned(), role.to_owned())])).unwrap();
        wait("the tag has arrived", || gossip.member(other.name()).unwrap().has_tag("role", role)).await;
        assert_eq!(changes.borrow_and_update().has_changed(), is_woken, "{role}");
    }
    gossip.stop().await;
    assert!(changes.changed().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_query_reaches_those_it_concerns() {
    let network = MemoryNetwork::new(2);
    network.set_weather(BAD);
    let machines = pool(&network, 12, |settings| {
        let role = if settings.name.ends_with('2') { "db" } else { "web" };
        settings.tags = Tags::from([("role".to_owned(), role.to_owned())]);
    })
    .await;
    let filters = vec![Filter::Tag { tag: "role".to_owned(), expression: "^d.$".to_owned() }];
    let (name, payload) = ("echo".to_owned(), "hello".into());
    let ask = Ask { name, payload, filters, wants_ack: true, relay_factor: 3, ..Ask::default() };
    let begun = Instant::now();
    let mut responses = machines[4].gossip().ask(ask.clone()).unwrap();
    let mut heard = Vec::new();
    while let Some(response) = responses.next().await {
        heard.push(match response {
            Response::Received(node) => format!("{node} has it"),
            Response::Answered(node, payload) => format!("{node} says {payload:?}"),
        });
    }
    heard.sort();
    let expected = ["node-12 has it", "node-12 says b\"hello\"", "node-2 has it", "node-2 says b\"hello\""];
    assert_eq!(heard, expected);
    // In a pool of this size.
    assert_eq!(begun.elapsed().as_secs_f64().round(), 6.0);

    let too_long = machines[4].gossip().ask(Ask { payload: vec![0; 2_000].into(), ..ask }).unwrap_err().to_string();
    assert!(too_long.ends_with("fit into a datagram"), "{too_long}");
}

#[tokio::test(start_paused = true)]
async fn changes_are_noticed_and_distances_learned() {
    let network = MemoryNetwork::new(3);
    let machines = pool(&network, 3, |_| {}).await;
    let [one, two] = [0, 1].map(|number: usize| machines[number].gossip().clone());
    let mut changes = two.changes();
    changes.changed().await.unwrap();
    let tags = Tags::from([("version".to_owned(), "2".to_owned())]);
    one.set_tags(tags.clone()).unwrap();
    changes.changed().await.unwrap();
    assert_eq!(two.member("node-1").unwrap().tags(), tags);

    sleep(Duration::from_mins(5)).await;
    let time = one.coordinate_of("node-2").unwrap().distance_to(&one.coordinate_of("node-3").unwrap());
    // Each way takes up to 3 ms.
    assert!((1..6).contains(&time.as_millis()), "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn a_member_leaves_in_order_and_is_not_missed() {
    let network = MemoryNetwork::new(4);
    let mut machines = pool(&network, 5, |_| {}).await;
    machines[4].gossip().leave(Duration::from_secs(10)).await.unwrap();
    assert!(machines[..4].iter().all(|machine| machine.count(Status::Left) == 1));
    let problem = machines[4].gossip().join(machines[0].address()).await.unwrap_err().to_string();
    assert!(problem.ends_with("this member has left its pool; start it again"), "{problem}");
    machines[4].gossip().stop().await;

    let settings = machines[4].settings();
    machines[4].start(settings);
    sleep(Duration::from_mins(1)).await;
    assert_eq!(machines[4].gossip().members().len(), 1, "it stays alone");
    machines[4].gossip().join(machines[0].address()).await.unwrap();
    wait("it is back", || machines.iter().all(|machine| machine.count(Status::Alive) == 5)).await;
}

#[tokio::test(start_paused = true)]
async fn old_news_that_a_member_has_left_does_not_count_when_it_is_back() {
    let network = MemoryNetwork::new(10);
    let mut machines = pool(&network, 3, |_| {}).await;
    machines[2].gossip().leave(Duration::from_secs(10)).await.unwrap();
    // The second one misses its return with a higher incarnation.
    let [mut back, outdated] = [machines.pop().unwrap(), machines.pop().unwrap()];
    back.crash();
    machines[0].crash();
    let mut witness = Machine::new(&network, 4);
    witness.start(witness.settings());
    back.disk = quorate_fakes::FaultyDisk::simulated(0);
    back.start(back.settings());
    for version in 0..5 {
        back.gossip().set_tags(Tags::from([("version".to_owned(), version.to_string())])).unwrap();
    }
    back.gossip().join(witness.address()).await.unwrap();
    outdated.gossip().join(witness.address()).await.unwrap();
    assert_eq!(witness.gossip().member("node-3").unwrap().status, Status::Alive);
}

#[tokio::test(start_paused = true)]
async fn whoever_can_not_join_hears_why() {
    let network = MemoryNetwork::new(5);
    let machines = pool(&network, 2, |_| {}).await;
    let mut stranger = Machine::new(&network, 9);
    let join = async |stranger: &Machine, to| stranger.gossip().join(to).await.unwrap_err().to_string();
    let first = machines[0].address();

    let settings = stranger.settings();
    stranger.start(Settings { tags: Tags::from([("dc".to_owned(), "dc2".to_owned())]), ..settings });
    let expected = "can't join the pool of 10.0.0.1:8301: it refused: member \"node-9\" at 10.0.0.9:8301 is not \
        accepted: it is in dc2";
    assert_eq!(join(&stranger, first).await, expected);
    assert_eq!(machines[0].gossip().member("node-9"), None);

    let settings = stranger.settings();
    stranger.start(Settings { name: "node-2".to_owned(), ..settings });
    let expected = "its name is taken by the member at 10.0.0.2:8301, which is alive or was until recently";
    assert!(join(&stranger, first).await.ends_with(expected));

    let settings = stranger.settings();
    stranger.start(settings);
    let itself = stranger.address();
    assert!(join(&stranger, itself).await.ends_with("that is this member itself"));
    assert!(join(&stranger, "10.0.0.1:1".parse().unwrap()).await.contains("can't connect: connection refused"));
    assert!(join(&stranger, "10.0.0.77:8301".parse().unwrap()).await.ends_with("no answer within 10 s"));
}

/// A member that is alone and has one tag.
fn tagged(network: &MemoryNetwork, number: u8, tag: &str, value: &str) -> Machine {
    let mut machine = Machine::new(network, number);
    machine.start(Settings { tags: Tags::from([(tag.to_owned(), value.to_owned())]), ..machine.settings() });
    machine
}

#[tokio::test(start_paused = true)]
async fn a_clone_is_refused_while_the_original_lives() {
    let network = MemoryNetwork::new(8);
    let [first, mut original, clone] =
        [(1, "a"), (2, "b"), (3, "b")].map(|(number, id)| tagged(&network, number, ID_TAG, id));
    original.gossip().join(first.address()).await.unwrap();
    let refusal = clone.gossip().join(first.address()).await.unwrap_err().to_string();
    assert!(
        refusal.contains(r#"10.0.0.3:8301 is not accepted: its id b is taken by "node-2" at 10.0.0.2"#),
        "{refusal}"
    );
    original.crash();
    wait("the original is missed", || first.count(Status::Failed) == 1).await;
    clone.gossip().join(first.address()).await.unwrap();
}

fn start_with_id(machine: &mut Machine, name: &str, id: &str) {
    let tags = Tags::from([(ID_TAG.to_owned(), id.to_owned())]);
    machine.start(Settings { name: name.to_owned(), tags, yields_to_original: true, ..machine.settings() });
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_has_met_the_original_never_takes_its_place() {
    for name in ["original", "clone"] {
        let network = MemoryNetwork::new(8);
        let first = tagged(&network, 1, ID_TAG, "a");
        let [mut original, mut clone] = [2, 3].map(|number| Machine::new(&network, number));
        start_with_id(&mut original, "original", "b");
        original.gossip().join(first.address()).await.unwrap();
        start_with_id(&mut clone, name, "b");
        clone.gossip().join(first.address()).await.unwrap_err();
        original.crash();
        wait("the original is missed", || first.count(Status::Failed) == 1).await;
        start_with_id(&mut clone, name, "b");
        let refusal = clone.gossip().join(first.address()).await.unwrap_err().to_string();
        assert!(refusal.ends_with("so one is a copy of the other"), "{refusal}");

        clone.disk.lose("/data/serf/duplicate".as_ref());
        start_with_id(&mut clone, name, "b");
        clone.gossip().join(first.address()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_does_not_get_in_through_its_original() {
    let network = MemoryNetwork::new(8);
    let first = tagged(&network, 1, ID_TAG, "a");
    let [mut original, mut clone] = [2, 3].map(|number| Machine::new(&network, number));
    start_with_id(&mut original, "original", "b");
    original.gossip().join(first.address()).await.unwrap();
    start_with_id(&mut clone, "original", "b");
    clone.gossip().join(original.address()).await.unwrap_err();
    assert_eq!(clone.count(Status::Alive), 1);
    original.crash();
    wait("the original is missed", || first.count(Status::Failed) == 1).await;
    clone.gossip().join(first.address()).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_member_that_has_moved_is_no_clone_whoever_has_its_old_address() {
    let network = MemoryNetwork::new(8);
    let first = tagged(&network, 1, ID_TAG, "a");
    let [mut before, mut after] = [2, 3].map(|number| Machine::new(&network, number));
    start_with_id(&mut before, "moving", "b");
    before.gossip().join(first.address()).await.unwrap();
    start_with_id(&mut before, "successor", "c");
    before.gossip().join(first.address()).await.unwrap();
    start_with_id(&mut after, "moving", "b");
    after.gossip().join(first.address()).await.unwrap_err();
    wait("its old address is missed", || first.count(Status::Failed) == 1).await;
    after.gossip().join(first.address()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn members_without_a_cluster_are_no_bridge_between_two() {
    let network = MemoryNetwork::new(9);
    let [mut old, new] = [(1, "old"), (2, "new")].map(|(number, id)| tagged(&network, number, CLUSTER_TAG, id));
    let [one, other] = [3, 4].map(|number| tagged(&network, number, "role", "node"));
    one.gossip().join(old.address()).await.unwrap();
    other.gossip().join(new.address()).await.unwrap();
    let refusal = one.gossip().join(other.address()).await.unwrap_err().to_string();
    assert!(refusal.contains("it belongs to a different cluster (old)"), "{refusal}");
    old.crash();
    wait("the old cluster is missed", || one.count(Status::Failed) == 1).await;
    one.gossip().join(other.address()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_loser_of_a_conflict_learns_it() {
    let network = MemoryNetwork::new(6);
    let machines = pool(&network, 4, |_| {}).await;
    for other in &machines[1..] {
        network.cut(machines[0].ip(), other.ip());
        network.cut(other.ip(), machines[0].ip());
    }
    sleep(Duration::from_mins(1)).await;
    let mut twin = Machine::new(&network, 9);
    let settings = Settings { name: "node-1".to_owned(), ..twin.settings() };
    twin.start(settings);
    twin.gossip().join(machines[1].address()).await.unwrap();
    network.mend();
    wait("the first one knows", || machines[0].watcher.has_lost_its_name.load(Ordering::Relaxed)).await;
    assert!(!twin.watcher.has_lost_its_name.load(Ordering::Relaxed));
    assert_eq!(machines[1].gossip().member("node-1").unwrap().address(), twin.address());
}

#[tokio::test(start_paused = true)]
async fn only_a_member_that_was_in_a_pool_hears_earlier_events() {
    let network = MemoryNetwork::new(7);
    let machines = pool(&network, 2, |_| {}).await;
    // Together they are longer than what is encoded without a thread of its own.
    for number in 0..60 {
        let payload = format!("{number}").repeat(400).into();
        let event = quorate_gossip::wire::serf::Event { name: format!("event-{number}"), payload };
        machines[0].gossip().fire(event).unwrap();
    }
    let mut elsewhere = Machine::new(&network, 7);
    let settings = elsewhere.settings();
    elsewhere.start(settings);
    for (number, expected) in [(8, 0), (9, 60)] {
        let mut newcomer = Machine::new(&network, number);
        let settings = newcomer.settings();
        newcomer.start(settings);
        if expected > 0 {
            newcomer.gossip().join(elsewhere.address()).await.unwrap();
        }
        newcomer.gossip().join(machines[0].address()).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert_eq!(newcomer.events.lock().unwrap().len(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn members_are_counted_and_filtered() {
    let network = MemoryNetwork::new(1);
    let mut machines = pool(&network, 3, |_| {}).await;
    let crashed = machines[2].gossip().name().clone();
    machines[2].crash();
    wait("it is missed", || machines[0].count(Status::Failed) == 1).await;
    let gossip = machines[0].gossip();
    assert_eq!(gossip.member_count(), 3);
    assert_eq!(gossip.members_where(|member| member.is_gone()), [gossip.member(&crashed).unwrap()]);
}
