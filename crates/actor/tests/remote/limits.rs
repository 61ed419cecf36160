//! Peers that ask for more stack, sockets, endpoints or actors than a node gives.

use quorate_actor::remote::{Codec, Network, Packet, Payload, RemoteSpawnError, ReplyTo, Settings};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;

use crate::remote::*;

#[derive(Debug, Serialize, Deserialize)]
enum Rule {
    Not(Box<Rule>),
    Always,
}

#[test]
fn a_recursive_enum_can_not_overflow_the_stack() {
    let codec = Codec::<Rule>::message_pack("Rule");
    let nested = |depth| {
        let body = [b"\x81\xa3Not".repeat(depth), b"\xa6Always".to_vec()].concat().into();
        codec.decode(&Payload { body, ..codec.encode(&Rule::Always).unwrap() })
    };
    nested(128).unwrap();
    for depth in [129, 200_000] {
        assert_eq!(nested(depth).unwrap_err().to_string(), "can't decode Rule: it nests more than 128 levels deep");
    }
}

#[test]
fn no_kind_of_value_hides_nesting_or_is_taken_for_it() {
    /// serde reads all of a value, of whatever kind, before it looks for a variant.
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Buffered {
        Number(u8),
    }
    let codec = Codec::message_pack("Any");
    // Each value, with data that looks like the start of arrays.
    let heads: [(&[u8], usize); 14] = [
        (b"\xc0", 0),
        (b"\xa3", 3),
        (b"\xd9\x91", 0x91),
        (b"\xdb\0\0\x01\0", 256),
        (b"\xc5\x01\0", 256),
        (b"\xc7\x02", 3),
        (b"\xd8", 17),
        (b"\xca", 4),
        (b"\xcb", 8),
        (b"\xcc", 1),
        (b"\xd3", 8),
        (b"\xdc\0\x01\xcd", 2),
        (b"\xdf\0\0\0\x01\0\xd2", 4),
        (b"\x81\x90\x80", 0),
    ];
    for (head, data) in heads {
        let is_too_deep = |depth| {
            let body = [b"\x92", head, &vec![0x91; data + depth], b"\0"].concat().into();
            let outcome = codec.decode(&Payload { body, ..codec.encode(&Buffered::Number(0)).unwrap() });
            outcome.is_err_and(|error| error.to_string().contains("levels deep"))
        };
        assert_eq!((is_too_deep(127), is_too_deep(128)), (false, true), "{head:x?}");
    }
}

#[test]
fn silent_connections_do_not_keep_a_node_out() {
    with_two_nodes(async |world, a, _| {
        let (start_time, mut silent) = (Instant::now(), Vec::new());
        for _ in 0..600 {
            silent.push(world.connect("b:1").await.unwrap());
        }
        ping(&echo_on(&a, "b:1")).await.unwrap();
        assert_eq!(silent[0].read_to_end(&mut Vec::new()).await.unwrap(), 0);
        assert!(start_time.elapsed() < SECOND / 10);
    });
}

#[test]
fn invented_askers_do_not_crowd_out_real_peers() {
    with_two_nodes(async |world, a, b| {
        let request = |asker: String| {
            let reply_to = Some(ReplyTo { asker: ActorId::new(asker, "$reply"), request: 1 });
            Packet { reply_to, ..Packet::new("nobody", Codec::message_pack("Note.Number").encode(&1).unwrap()) }
        };
        for number in 0..5000 {
            b.send("b:1", request(format!("invented:{number}"))).await.unwrap_err();
        }
        assert_eq!(b.peers().len(), 256);
        ping(&echo_on(&a, "b:1")).await.unwrap();

        // Their places come back.
        testkit::advance(10 * SECOND).await;
        let c = start(world.node("c:1")).await;
        b.send("b:1", request("c:1".into())).await.unwrap_err();
        testkit::advance(SECOND).await;
        assert_eq!(c.statistics().connections, 1);
    });
}

#[test]
fn other_nodes_can_spawn_only_so_many_actors() {
    with_two_nodes(async |world, a, _| {
        start(world.node("c:1").settings(Settings { spawned_actors_max: 1, ..Settings::default() })).await;
        let first = a.spawn_named::<Note>("c:1", "echo", "first").await.unwrap();
        assert!(matches!(a.spawn::<Note>("c:1", "echo").await, Err(RemoteSpawnError::Refused(_))));
        assert!(matches!(a.spawn_named::<Note>("c:1", "echo", "first").await, Err(RemoteSpawnError::NameTaken(_))));
        first.pid().stop();
        first.pid().terminated().await;
        a.spawn::<Note>("c:1", "echo").await.unwrap();
    });
}

#[test]
fn an_answer_that_is_too_large_fails_its_ask_on_the_same_node_too() {
    with_two_nodes(async |_, a, _| {
        let answer = echo_on(&a, "a:1").ask(|reply| Note::Long(a.settings().message_bytes_max, reply)).await;
        assert_eq!(answer.map(|text| text.len()), Err(quorate_actor::AskError::Unanswered));
        assert_eq!(count_dead_letters(&a), 1);
    });
}

#[test]
fn a_peer_cannot_spawn_an_actor_under_a_name_that_a_service_takes() {
    with_two_nodes(async |_, a, b| {
        let node = b.clone();
        let _serving = b.serve("jobs/", move |_, packet| node.deliver_to(&echo_on(&node, "b:1"), packet)).unwrap();
        let spawned = a.spawn_named::<Note>("b:1", "echo", "jobs/1").await;
        assert!(matches!(spawned, Err(RemoteSpawnError::Refused(_))), "{spawned:?}");
    });
}
