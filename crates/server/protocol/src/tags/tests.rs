//! Tags are read as they were meant, by both programs.

use uuid::Uuid;

use super::names::{CLIENT, DATACENTER, PROGRAM};
use super::*;

fn own(server: Option<OwnServer>) -> Own {
    Own {
        id: Uuid::from_u128(7),
        datacenter: "dc1".into(),
        version: "0.2.0".into(),
        revision: String::new(),
        consul_version: "1.13.9".into(),
        format_newest: quorate_state::FORMAT_NEWEST,
        server,
        standing: None,
        has_served: false,
        allows_consul_agents: false,
        others: Tags::new(),
    }
}

fn member(own: &Own) -> Member {
    let address = "10.0.0.1:8301".parse().unwrap();
    Member { name: "n1".into(), address, presence: Presence::Alive, tags: own.tags(), versions: [1, 5, 2, 2, 5, 4] }
}

#[test]
fn a_server_is_recognised_by_its_tags() {
    let facts = OwnServer { port: 8300, expected: 3, cluster: Some(Uuid::from_u128(9)), is_read_replica: false };
    let server = member(&own(Some(facts))).server().expect("a server");
    assert_eq!((server.id, server.cluster), (Uuid::from_u128(7), Some(Uuid::from_u128(9))));
    assert_eq!((server.address, server.expected), ("10.0.0.1:8300".parse().unwrap(), 3));
    assert_eq!(member(&own(None)).server(), None);
    for expected in [0, 1, 5] {
        let server = member(&own(Some(OwnServer { expected, ..facts }))).server();
        assert_eq!(server.map(|server| server.expected), Some(expected));
    }
}

#[test]
fn only_client_agents_can_look_like_consuls() {
    let server = own(Some(OwnServer { port: 8300, expected: 3, cluster: None, is_read_replica: false }));
    for kind in [None, Some(PoolKind::Quorate), Some(PoolKind::Consul)] {
        let tags = own(None).tags_in(kind);
        assert_eq!(PoolKind::of(&tags), kind);
        assert_eq!(tags[DATACENTER] == "dc1", kind != Some(PoolKind::Quorate), "Consul goes by this");
        assert_eq!(tags.contains_key(PROGRAM), kind != Some(PoolKind::Consul), "earlier releases go by this");
        assert_eq!(server.tags_in(kind), server.tags());
    }
    assert_eq!(member(&server).consul_server(), None);
}

#[test]
fn consul_takes_a_server_that_migrates_for_a_client_agent() {
    let usual = own(Some(OwnServer { port: 8300, expected: 3, cluster: None, is_read_replica: false }));
    for standing in [Standing::Empty, Standing::Waiting, Standing::Serving(7)].map(Some) {
        let tags = Own { standing, ..usual.clone() }.server_tags();
        assert_eq!((&*tags[ROLE], PoolKind::of(&tags)), (CLIENT, Some(PoolKind::Consul)));
        assert_eq!(Member { tags, ..member(&usual) }.standing(), standing);
    }
}

#[test]
fn strangers_are_refused_with_the_reason() {
    let cluster = |id| {
        own(Some(OwnServer { port: 8300, expected: 3, cluster: Some(Uuid::from_u128(id)), is_read_replica: false }))
    };
    let admit = |tags: &Tags| {
        cluster(1).admit(
            (PoolKind::Quorate, Welcome::Nobody),
            "n2",
            [10, 0, 0, 2].into(),
            tags,
            Some(Uuid::from_u128(1)),
        )
    };
    let refusal = |tags: &Tags| admit(tags).unwrap_err();
    assert_eq!((admit(&own(None).tags()), admit(&cluster(1).tags())), (Ok(()), Ok(())));
    assert!(refusal(&cluster(2).tags()).to_string().contains("belongs to a different cluster"));
    let elsewhere = Own { datacenter: "dc2".into(), ..own(None) };
    assert!(refusal(&elsewhere.tags()).to_string().contains("in datacenter \"dc2\""));
    let [previous, outdated] = [17, 12].map(|format_newest| Own { format_newest, ..cluster(1) });
    assert_eq!((admit(&previous.tags()), wan_datacenter("n2", &previous.wan_tags(None))), (Ok(()), Ok("dc1")));
    for refusal in [refusal(&outdated.tags()), wan_datacenter("n2", &outdated.wan_tags(None)).unwrap_err()] {
        assert!(
            refusal.to_string().starts_with("\"n2\" runs a Quorate before 0.1.3; upgrade all agents to 0.1.3"),
            "{refusal}"
        );
    }
    assert_eq!(admit(&Tags::from([("role".into(), "web".into())])), Ok(()), "serf agents may join");
    let consul = Tags::from([("role".into(), "consul".into()), ("build".into(), "1.13.9:a".into())]);
    assert_eq!(refusal(&consul).to_string(), "\"n2\" at 10.0.0.2 is an agent of Consul; each needs a pool of its own");
}

#[test]
fn raft_exclusion_changes_nothing_for_quorate() {
    for expected in [0, 1, 3] {
        let usual = own(Some(OwnServer { port: 8300, expected, cluster: None, is_read_replica: false }));
        let mut tags = usual.tags();
        raft_exclusion::apply(&mut tags, usual.id);
        assert!(tags.contains_key("bootstrap") && tags["raft_vsn"] == "1" && tags["id"].len() > 36);
        let excluded = Member { tags: tags.clone(), ..member(&usual) };
        assert_eq!(excluded.server(), member(&usual).server(), "earlier releases read them as they are");
        raft_exclusion::undo(&mut tags);
        assert_eq!(tags, usual.tags());
    }
}

#[test]
fn consuls_agents_see_a_server_from_the_first_switch_on() {
    let usual = own(Some(OwnServer { port: 8300, expected: 3, cluster: None, is_read_replica: false }));
    let waiting = Own { standing: Some(Standing::Waiting), allows_consul_agents: true, ..usual };
    assert_eq!(waiting.server_tags()[ROLE], CLIENT);
    assert_eq!(Own { has_served: true, ..waiting }.server_tags()[ROLE], SERVER);
}

#[test]
fn open_editions_from_1_8_on_pass() {
    let versions = ["1.8.7", "1.13.9dev", "1.13.9+ent", "1.7.9", "1.19.0", "1.130.0", "2.0.0", "1.13", ""];
    let passed: Vec<_> = versions.into_iter().filter(|version| check_release("n1", version).is_ok()).collect();
    assert_eq!(passed, ["1.8.7", "1.13.9dev", "1.19.0", "1.130.0", "2.0.0"]);
    assert_eq!(Vec::from_iter(passed.into_iter().filter(|version| is_tested(version))), ["1.8.7", "1.13.9dev"]);
}

#[test]
fn builds_are_told_apart() {
    let build = |tags: &[(&str, &str)]| {
        let tags: Tags = tags.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        quorate_build(&tags).map(|build| build.to_string())
    };
    assert_eq!(build(&[("build", "1.13.9:abc")]), None);
    assert_eq!(build(&[("build", "1.13.9:abc"), ("quorate_agent", "0.1.3")]).unwrap(), "0.1.3+abc");
}
