//! Whatever others send, in whatever order, a member keeps its place in its pool, and its tables within their bounds.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use quorate_gossip::swim::{Config, Effect, Owner, Swim, bytes_max};
use quorate_gossip::wire::codec;
use quorate_gossip::wire::message::{
    Alive, Claim, Condition, Exchange, IndirectPing, Message, Name, NodeState, Ping, Source,
};
use quorate_gossip::wire::packet::MESSAGE_OVERHEAD;

/// Few names, so that messages are often about the same member. The first is the one that is tested.
const NAMES: [&str; 6] = ["me", "b", "c", "d", "a-longer-name.example.org", ""];

fn name() -> impl Strategy<Value = Name> {
    prop::sample::select(&NAMES[..]).prop_map(Name::from)
}

fn address() -> impl Strategy<Value = SocketAddr> {
    prop_oneof![
        (1_u8..5).prop_map(|host| SocketAddr::from(([10, 0, 0, host], 8301))),
        any::<([u8; 16], u16)>().prop_map(SocketAddr::from),
    ]
}

fn incarnation() -> impl Strategy<Value = u32> {
    prop_oneof![0_u32..4, any::<u32>()]
}

fn source() -> impl Strategy<Value = Option<Source>> {
    prop::option::of((address(), name()).prop_map(|(address, node)| Source { address, node }))
}

fn alive() -> impl Strategy<Value = Alive> {
    let versions = prop_oneof![Just([1, 5, 2, 2, 5, 4]), any::<[u8; 6]>()];
    (incarnation(), name(), address(), vec(any::<u8>(), 0..520), versions).prop_map(
        |(incarnation, node, address, meta, versions)| Alive {
            incarnation,
            node,
            address,
            meta: meta.into(),
            versions,
        },
    )
}

fn claim() -> impl Strategy<Value = Claim> {
    (incarnation(), name(), name()).prop_map(|(incarnation, node, from)| Claim { incarnation, node, from })
}

fn message() -> impl Strategy<Value = Message> {
    let bytes = || vec(any::<u8>(), 0..300).prop_map(Bytes::from);
    let ping = (any::<u32>(), name(), source()).prop_map(|(sequence, node, source)| Ping { sequence, node, source });
    let request = (any::<u32>(), address(), name(), any::<bool>(), source()).prop_map(
        |(sequence, target, node, wants_nack, source)| IndirectPing { sequence, target, node, wants_nack, source },
    );
    prop_oneof![
        ping.prop_map(Message::Ping),
        request.prop_map(Message::IndirectPing),
        (any::<u32>(), bytes()).prop_map(|(sequence, payload)| Message::Ack { sequence, payload }),
        any::<u32>().prop_map(|sequence| Message::Nack { sequence }),
        claim().prop_map(Message::Suspect),
        alive().prop_map(Message::Alive),
        claim().prop_map(Message::Dead),
        bytes().prop_map(Message::User),
        ".{0,40}".prop_map(Message::Error),
    ]
}

fn exchange() -> impl Strategy<Value = Exchange> {
    let conditions = [Condition::Alive, Condition::Suspect, Condition::Dead, Condition::Left];
    let state = (alive(), prop::sample::select(conditions.to_vec()));
    let states = vec(state.prop_map(|(node, condition)| NodeState { node, condition }), 0..6);
    (any::<bool>(), states).prop_map(|(is_join, nodes)| Exchange { is_join, nodes, user_state: Bytes::new() })
}

#[derive(Clone, Debug)]
enum Step {
    Receive(Vec<Message>),
    Merge(Exchange),
    /// Milliseconds, in which it is called in time.
    Pass(u64),
    /// Milliseconds, in which it is not.
    Sleep(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        vec(message(), 1..5).prop_map(Step::Receive),
        exchange().prop_map(Step::Merge),
        (0_u64..5_000).prop_map(Step::Pass),
        (0_u64..100_000).prop_map(Step::Sleep),
    ]
}

fn perform(swim: &mut Swim, now: &mut Duration, step: Step) {
    match step {
        Step::Receive(messages) => swim.receive(*now, ([10, 0, 0, 2], 8301).into(), &messages),
        // Some are refused.
        Step::Merge(remote) => drop(swim.merge(*now, &remote)),
        Step::Sleep(ms) => *now += Duration::from_millis(ms),
        Step::Pass(ms) => {
            let end = *now + Duration::from_millis(ms);
            while let Some(deadline) = swim.deadline().filter(|deadline| *deadline <= end) {
                *now = deadline.max(*now);
                swim.tick(*now);
            }
            *now = end;
        }
    }
}

/// What a message takes in a datagram.
fn bytes(message: &Message) -> usize {
    codec::encode(message).len() + MESSAGE_OVERHEAD
}

proptest! {
    #[test]
    fn a_member_stays_in_its_pool(steps in vec(step(), 1..60), seed: u64) {
        let me = Alive {
            incarnation: 1,
            node: "me".into(),
            address: ([10, 0, 0, 1], 8301).into(),
            meta: Bytes::new(),
            versions: [1, 5, 2, 2, 5, 4],
        };
        let config = Arc::new(Config::default());
        let mut swim = Swim::new(config, Arc::new(Owner::default()), &me, seed, Duration::ZERO).unwrap();
        let (mut now, mut incarnation) = (Duration::ZERO, 1);
        for step in steps {
            perform(&mut swim, &mut now, step);
            while let Some(effect) = swim.next_effect() {
                if let Effect::Spread { messages, .. } = &effect {
                    let bytes: usize = messages.iter().map(bytes).sum();
                    prop_assert!(!messages.is_empty() && bytes <= 1_400);
                }
            }
            let itself = swim.member("me").unwrap();
            prop_assert_eq!((itself.condition, itself.profile.address), (Condition::Alive, me.address));
            prop_assert!(itself.incarnation >= incarnation);
            incarnation = itself.incarnation;
            prop_assert!(swim.present() >= 1 && swim.members().len() < NAMES.len());
        }
    }

    #[test]
    fn no_message_takes_more_bytes_than_expected(message in message()) {
        let bytes = bytes(&message);
        let expected = bytes_max(&message);
        prop_assert!(bytes <= expected && expected <= bytes + 60, "{bytes} of {expected}: {message:?}");
    }
}
