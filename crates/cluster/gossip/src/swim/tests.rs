//! One member, what it hears, and what it does then. Everything is text: see `Table`.

mod table;

use super::{Class, Config, MEMBERS_MAX, Owner};
use crate::wire::message::{Alive, Condition, Exchange, NodeState};
use table::{Table, address, alive};

#[test]
fn only_news_counts() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.expect(&[
        ("alive x/1", "joined x; spreads alive x/1"),
        ("alive x/1", ""),
        ("suspect x/0 by b", ""),
        ("suspect x/1 by b", "spreads suspect x/1 by b"),
        ("suspect x/1 by b", ""),
        ("suspect x/1 by c", "spreads suspect x/1 by c"),
        ("alive x/1", ""),
        ("alive x/2", "spreads alive x/2"),
        ("dead x/1 by b", ""),
        ("dead x/2 by b", "failed x; spreads dead x/2 by b"),
        ("dead x/2 by c", ""),
        ("suspect x/2 by c", ""),
        ("alive x/2", ""),
        ("alive x/3", "joined x; spreads alive x/3"),
        ("alive x/4 tags", "changed x; spreads alive x/4 tags"),
        ("dead x/4 by x", "left x; spreads dead x/4 by x"),
        ("dead stranger/1 by b", ""),
        ("suspect stranger/1 by b", ""),
    ]);
}

#[test]
fn a_member_contradicts_what_is_said_about_it() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.expect(&[
        ("suspect me/1 by b", "spreads alive me/2"),
        ("suspect me/1 by c", ""),
        ("dead me/7 by c", "spreads alive me/8"),
        // Somebody remembers it from before it last started.
        ("alive me/9 tags", "spreads alive me/10"),
        // It could not go beyond the highest incarnation.
        ("dead me/4294967295 by c", "spreads alive me/11"),
        ("dead b/4294967295 by c", ""),
        ("alive x/4294967295", ""),
    ]);
    // A member that still believes old claims has missed the last refutation.
    table.pass(6_000);
    table.expect(&[("suspect me/1 by b", "spreads alive me/11")]);
}

#[test]
fn a_name_has_one_address_until_its_owner_is_gone() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.expect(&[
        ("alive b/9 elsewhere", "b is at 10.0.0.98:8301 and at 10.0.0.122:8301"),
        ("alive me/9 elsewhere", "me is at 10.0.0.109:8301 and at 10.0.0.122:8301"),
        ("dead b/1 by c", "failed b; spreads dead b/1 by c"),
        ("alive b/9 elsewhere", "b is at 10.0.0.98:8301 and at 10.0.0.122:8301"),
        ("dead c/1 by c", "left c; spreads dead c/1 by c"),
        // It has forgotten its incarnation.
        ("alive c/0 elsewhere", "joined c; spreads alive c/0 elsewhere"),
    ]);
    table.pass(31_000);
    table.expect(&[("alive b/1 elsewhere", "joined b; spreads alive b/1 elsewhere")]);
}

#[test]
fn a_name_is_refused_to_whoever_joins_with_it_elsewhere() {
    let mut table = Table::with(&["b", "c", "d"]);
    let node = Alive { address: address("z"), ..alive("b", 7) };
    let mut exchange = Exchange {
        is_join: true,
        nodes: vec![NodeState { node, condition: Condition::Alive }],
        user_state: Default::default(),
    };
    let refused = table.swim.merge(table.now, &exchange).unwrap_err();
    let expected = "member \"b\" at 10.0.0.122:8301 is not accepted: its name is taken by \
        the member at 10.0.0.98:8301, which is alive or was until recently";
    assert_eq!(refused.to_string(), expected);
    // Members must not stop talking to each other because of it.
    exchange.is_join = false;
    assert_eq!(table.swim.merge(table.now, &exchange), Ok(()));
    table.expect(&[("dead b/1 by b", "b is at 10.0.0.98:8301 and at 10.0.0.122:8301; left b; spreads dead b/1 by b")]);
    exchange.is_join = true;
    assert_eq!(table.swim.merge(table.now, &exchange), Ok(()));
}

#[test]
fn a_restarted_member_does_not_announce_the_pool_to_itself() {
    // Datagrams have named two members before the first exchange ends. Pools of a few members merge by gossip.
    for (members, spreads) in [(400, false), (3, true)] {
        let mut table = Table::with(&["b", "c"]);
        let state = |number| NodeState { node: alive(&format!("node-{number}"), 1), condition: Condition::Alive };
        let nodes = (0..members).map(state).collect();
        table.swim.merge(table.now, &Exchange { is_join: true, nodes, user_state: Default::default() }).unwrap();
        assert_eq!(table.pass(1_000).iter().any(|line| line.contains("alive node-")), spreads);
        assert_eq!(table.swim.present(), members + 3);
    }
}

#[test]
fn a_silent_member_is_asked_in_every_way_and_then_accused() {
    let mut table = Table::with(&["b", "c", "d", "e"]);
    table.silence("b");
    let log = table.until("suspect b/1 by me");
    let about_b: Vec<&str> = log.iter().map(String::as_str).filter(|line| line.contains('b')).collect();
    let expected = [
        "745 ms: to b: ping b",
        "1245 ms: stream to b",
        "1345 ms: to d: ask b",
        "1345 ms: to c: ask b",
        "1345 ms: to e: ask b",
        "1745 ms: to c: ping c, suspect b/1 by me",
    ];
    assert_eq!(about_b, expected);
    // It is the first to hear of it when it is next asked.
    let log = table.until("to b: ping b");
    assert!(log.last().unwrap().contains("to b: ping b, suspect b/1 by me"), "{log:?}");
}

#[test]
fn silence_at_an_old_address_does_not_count_against_a_member_that_has_moved() {
    let mut table = Table::with(&["b", "c", "d", "e"]);
    table.silence("b");
    table.until("to b: ping b");
    table.hear("b", "dead b/1 by b");
    table.hear("c", "alive b/1 elsewhere");
    // The probe of the old address ends in this time, and none of the new one does.
    table.pass(1_100);
    assert_eq!(table.condition("b"), Some(Condition::Alive));
}

#[test]
fn a_member_asks_for_others_and_forms_an_opinion() {
    let mut table = Table::with(&["b", "c", "d", "e"]);
    assert_eq!(table.hear("c", "ask b"), ["to b: ping b", "to c: ack"]);
    assert_eq!(table.hear("c", "ask b at d"), ["to c: nack"], "b can't vouch for an address that it has left");
    assert_eq!(table.hear("c", "ask stranger"), [""; 0]);

    table.silence("b");
    table.hear("c", "ask b");
    let log = table.until("suspect b/1 by me");
    let about_b: Vec<&str> =
        log.iter().map(String::as_str).filter(|line| line.contains("b") || line.contains("nack")).collect();
    let expected =
        ["300 ms: to c: nack", "300 ms: to b: ping b", "300 ms: stream to b", "810 ms: spreads suspect b/1 by me"];
    assert_eq!(about_b, expected);
}

#[test]
fn a_suspect_dies_sooner_if_others_agree() {
    // The number of confirmations, and the milliseconds until the death is announced.
    for (agreeing, expected) in [(0, 26_410), (1, 12_529), (2, 4_410)] {
        let mut table = Table::with(&["b", "c", "d", "e", "f", "g", "h", "i", "j", "k"]);
        table.hear("c", "suspect b/1 by c");
        for accuser in ["d", "e"].into_iter().take(agreeing) {
            table.hear("c", &format!("suspect b/1 by {accuser}"));
        }
        let log = table.until("spreads dead b/1 by me");
        assert_eq!(log.last().unwrap(), &format!("{expected} ms: spreads dead b/1 by me"));
    }
}

#[test]
fn time_without_this_member_does_not_count_against_others() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.hear("b", "alive x/1");
    for accuser in ["b", "c", "d"] {
        table.hear(accuser, &format!("suspect x/1 by {accuser}"));
    }
    let log = table.be_absent(60_000);
    // It may have missed a lot.
    assert!(log.iter().any(|line| line.starts_with("exchange")), "{log:?}");
    assert_eq!(table.condition("x"), Some(Condition::Suspect));
    table.hear("b", "alive x/2");
    assert_eq!(table.condition("x"), Some(Condition::Alive));
}

#[test]
fn who_is_thought_dead_hears_so_when_asking() {
    let mut table = Table::with(&["b", "c", "d"]);
    assert_eq!(table.hear("b", "ping me"), ["to b: ack"]);
    assert_eq!(table.hear("b", "ping somebody"), [""; 0]);
    table.expect(&[("dead b/1 by c", "failed b; spreads dead b/1 by c")]);
    table.pass(20_000);
    assert_eq!(table.hear("b", "ping me"), ["to b: ack, dead b/1 by me"]);
}

#[test]
fn who_comes_back_without_its_memory_is_told_to_contradict() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.expect(&[("alive b/5", "spreads alive b/5"), ("dead b/5 by c", "failed b; spreads dead b/5 by c")]);
    // Old news of a recent death.
    assert_eq!(table.hear("c", "alive b/5"), [""; 0]);
    table.pass(31_000);
    assert_eq!(table.hear("c", "alive b/1"), ["to b: dead b/5 by me"]);
    table.expect(&[("alive b/6", "joined b; spreads alive b/6")]);
}

#[test]
fn an_outdated_death_does_not_shorten_the_time_to_contradict() {
    // What an exchange says about a suspect with incarnation 1, and the milliseconds until it is declared dead.
    for (dead, expected) in [(0, 26_400), (1, 4_400)] {
        let mut table = Table::with(&["b", "c", "d", "e", "f", "g", "h", "i", "j", "k"]);
        table.hear("c", "suspect b/1 by c");
        let state = NodeState { node: alive("b", dead), condition: Condition::Dead };
        table
            .swim
            .merge(table.now, &Exchange { is_join: false, nodes: vec![state], user_state: Default::default() })
            .unwrap();
        let log = table.until("spreads dead b/1 by me");
        let after: u64 = log.last().unwrap().split_once(' ').unwrap().0.parse().unwrap();
        assert!((expected..expected + 100).contains(&after), "{after}");
    }
}

#[test]
fn the_gone_are_remembered_until_the_layer_above_forgets_them() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.expect(&[
        ("dead b/1 by c", "failed b; spreads dead b/1 by c"),
        ("dead c/1 by c", "left c; spreads dead c/1 by c"),
    ]);
    table.pass(30_000);
    table.expect(&[("alive b/1", ""), ("alive c/1", "")]);
    table.swim.set_left(table.now, "b");
    table.swim.forget(table.now, "b");
    table.swim.forget(table.now, "d");
    assert!(table.swim.member("d").is_some(), "it is alive");
    table.expect(&[("alive b/1", "left b; reaped b; joined b; spreads alive b/1")]);
}

#[test]
fn a_full_table_has_room_only_in_place_of_the_gone() {
    let mut table = Table::with(&[]);
    let state = |number| NodeState { node: alive(&format!("node-{number}"), 1), condition: Condition::Alive };
    let nodes = (0..MEMBERS_MAX).map(state).collect();
    table.swim.merge(table.now, &Exchange { is_join: true, nodes, user_state: Default::default() }).unwrap();
    assert_eq!(table.swim.present(), MEMBERS_MAX);
    assert_eq!(table.hear("b", "alive x/1").last().unwrap(), "no room for x");
    table.hear("b", "dead node-7/1 by b");
    table.hear("b", "dead node-8/1 by b");
    assert!(table.hear("b", "alive x/1").ends_with(&["reaped node-7".into(), "joined x".into()]));
    assert_eq!(table.swim.members().len(), MEMBERS_MAX);
}

#[test]
fn a_foreign_pool_is_refused_before_anything_changes() {
    let admit = |alive: &Alive, _: crate::swim::Others<'_>| {
        if *alive.node == *"foreign" { Err("it is in dc2".into()) } else { Ok(()) }
    };
    let owner = Owner { admit: Box::new(admit), ..Owner::default() };
    let mut table = Table::new(Config::default(), owner, &["b"]);
    let state = |node: &str, condition| NodeState { node: alive(node, 1), condition };
    let mut nodes = vec![state("new", Condition::Alive), state("foreign", Condition::Alive)];
    let exchange = |nodes: &[_]| Exchange { is_join: true, nodes: nodes.to_vec(), user_state: Default::default() };
    let refused = table.swim.merge(table.now, &exchange(&nodes)).unwrap_err();
    assert_eq!(refused.to_string(), "member \"foreign\" at 10.0.0.102:8301 is not accepted: it is in dc2");
    assert_eq!(table.condition("new"), None);
    table.expect(&[("alive foreign/1", "")]);

    // A foreign member that is gone will not join.
    nodes[1].condition = Condition::Left;
    table.swim.merge(table.now, &exchange(&nodes)).unwrap();
    assert_eq!((table.condition("new"), table.condition("foreign")), (Some(Condition::Alive), None));

    let mut old = state("old", Condition::Alive);
    old.node.versions = [1, 1, 1, 2, 5, 4];
    let refused = table.swim.merge(table.now, &exchange(&[old])).unwrap_err();
    let expected = "its protocol versions are [1, 1, 1, 2, 5, 4], which do not fit [1, 5, 2, 2, 5, 4]";
    assert_eq!(refused.reason.to_string(), expected);
}

#[test]
fn a_member_leaves_when_the_others_know() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.swim.leave(table.now);
    let log = table.until("departed");
    assert_eq!(log[0], "10 ms: spreads dead me/1 by me");
    table.expect(&[("dead me/1 by b", ""), ("suspect me/5 by b", "")]);
    table.swim.set_meta(table.now, "tags".into()).unwrap();
    assert_eq!(table.pass(5_000), [""; 0]);
    assert!(table.swim.exchange(false).nodes.iter().any(|state| state.condition == Condition::Left));

    let mut alone = Table::with(&[]);
    alone.swim.leave(alone.now);
    assert_eq!(alone.until("departed").len(), 1);
}

#[test]
fn the_layer_above_can_tell_one_or_all() {
    let mut table = Table::with(&["b", "c", "d"]);
    table.swim.broadcast(table.now, Class::Event, None, "deploy".into()).unwrap();
    table.swim.broadcast(table.now, Class::Intent, Some("x".into()), "join x".into()).unwrap();
    table.swim.broadcast(table.now, Class::Intent, Some("x".into()), "leave x".into()).unwrap();
    assert_eq!((table.swim.waiting(Class::Intent), table.swim.waiting(Class::Event)), (1, 1));
    assert_eq!(table.until("spreads").last().unwrap(), "10 ms: spreads b\"leave x\", b\"deploy\"");
    table.swim.set_ack_payload("coordinate".into());
    table.swim.set_meta(table.now, "tags".into()).unwrap();
    assert!(table.hear("b", "ping me")[0].starts_with("to b: ack, alive me/2 tags"));
    table.swim.tell(address("c"), "hi".into()).unwrap();
    let log = table.hear("b", "hello");
    assert!(log[0].starts_with("to c: b\"hi\""), "{log:?}");
    assert_eq!(log[1], "hears b\"hello\"");

    let error = table.swim.tell(address("c"), vec![0; 1_400].into()).unwrap_err();
    assert_eq!(error.to_string(), "the message has 1400 bytes, and 1366 fit into a datagram");
    let error = table.swim.set_meta(table.now, vec![0; 513].into()).unwrap_err();
    assert_eq!(error.to_string(), "the length of the encoded tags is 513, but must be from 0 to 512");
}

#[test]
fn a_member_that_is_alone_sleeps() {
    let mut table = Table::with(&[]);
    assert_eq!(table.swim.deadline(), None);
    table.expect(&[("alive b/1", "joined b; spreads alive b/1")]);
    assert!(table.swim.deadline().is_some());
}

#[test]
fn one_round_probes_every_member() {
    let names: Vec<String> = (0..40).map(|number| format!("node-{number}")).collect();
    let mut table = Table::with(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let log = table.pass(41_000);
    for name in names {
        assert!(log.contains(&format!("to n: ping {name}")), "{name} was skipped");
    }
}

#[test]
fn exchanges_are_frequent_only_while_gossip_is_behind() {
    let mut table = Table::with(&["b"]);
    let exchanges = |log: Vec<String>| log.iter().filter(|line| line.starts_with("exchange")).count();
    for number in 0..2_000 {
        table.hear("b", &format!("alive node-{number}/1"));
    }
    table.until("exchange");
    for number in 0..2_000 {
        table.hear("b", &format!("alive node-{number}/2"));
    }
    assert!(exchanges(table.pass(30_000)) > 0);
    table.pass(90_000);
    assert_eq!(exchanges(table.pass(600_000)), 0);
}

#[test]
fn a_large_merge_does_not_crowd_out_a_refutation() {
    let mut table = Table::with(&["b"]);
    let state = |number| NodeState { node: alive(&format!("node-{number}"), 1), condition: Condition::Alive };
    let mut nodes = vec![NodeState { node: alive("me", 1), condition: Condition::Dead }];
    nodes.extend((0..5_000).map(state));
    table.swim.merge(table.now, &Exchange { is_join: false, nodes, user_state: Default::default() }).unwrap();
    assert!(table.pass(100).iter().any(|line| line.contains("alive me/2")));
}
