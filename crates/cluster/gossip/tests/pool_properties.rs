//! Whatever the members of a pool say, in whatever order, each one keeps its place, and what it knows fits together.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use quorate_gossip::pool::{Ask, Config, Effect, Identity, Pool, Report, SavedState};
use quorate_gossip::wire::message::{Alive, Claim, Condition, Exchange, Message, Name, NodeState};
use quorate_gossip::wire::serf::{self, Event, EventsAt, Filter, Query, Response, State, Status, Tags, encode_tags};

/// Few names and times, so that messages are often about the same thing. The first is the one that is tested.
const NAMES: [&str; 4] = ["me", "b", "c", "d"];

fn name() -> impl Strategy<Value = Name> {
    prop::sample::select(&NAMES[..]).prop_map(Name::from)
}

fn time() -> impl Strategy<Value = u64> {
    prop_oneof![9 => 0_u64..20, 1 => any::<u64>()]
}

fn address_of(name: &str) -> SocketAddr {
    ([10, 0, 0, name.as_bytes()[0]], 8301).into()
}

fn event() -> impl Strategy<Value = Event> {
    "[xy]".prop_map(|name| Event { name, payload: Bytes::new() })
}

fn serf_message() -> impl Strategy<Value = serf::Message> {
    use serf::Message;
    let query = (time(), 0_u32..3, name(), prop::sample::select(vec!["q", "_serf_ping", "_serf_conflict", "_serf_x"]));
    let response = (time(), any::<u32>(), name(), any::<bool>());
    prop_oneof![
        (time(), name(), any::<bool>()).prop_map(|(time, node, prune)| Message::Leave { time, node, prune }),
        (time(), name()).prop_map(|(time, node)| Message::Join { time, node }),
        (time(), event()).prop_map(|(time, event)| Message::Event { time, event, coalesce: false }),
        query.prop_map(|(time, id, source, name)| Message::Query(Query {
            time,
            id,
            address: address_of(&source),
            source: source.clone(),
            filters: vec![Filter::Nodes(vec!["me".into()])],
            wants_ack: true,
            no_broadcast: false,
            relay_factor: 1,
            timeout: Duration::from_secs(3),
            name: name.to_owned(),
            payload: source.as_bytes().to_vec().into(),
        })),
        response.prop_map(|(time, id, from, is_ack)| Message::Response(Response {
            time,
            id,
            from,
            is_ack,
            payload: Bytes::new()
        })),
        (name(), name()).prop_map(|(to, node)| Message::Relay { to: address_of(&to), node, message: Bytes::new() }),
    ]
}

fn alive() -> impl Strategy<Value = Alive> {
    (0_u32..4, name(), name(), "[uv]?").prop_map(|(incarnation, node, at, value)| {
        let meta = encode_tags(&Tags::from([("tag".to_owned(), value)]));
        Alive { incarnation, node, address: address_of(&at), meta, versions: [1, 5, 2, 2, 5, 4] }
    })
}

fn message() -> impl Strategy<Value = Message> {
    let claim = || (0_u32..4, name(), name()).prop_map(|(incarnation, node, from)| Claim { incarnation, node, from });
    prop_oneof![
        alive().prop_map(Message::Alive),
        claim().prop_map(Message::Suspect),
        claim().prop_map(Message::Dead),
        serf_message().prop_map(|message| Message::User(message.encode())),
        vec(any::<u8>(), 0..9).prop_map(|bytes| Message::User(bytes.into())),
    ]
}

fn exchange() -> impl Strategy<Value = Exchange> {
    let conditions = vec![Condition::Alive, Condition::Suspect, Condition::Dead, Condition::Left];
    let node = (alive(), prop::sample::select(conditions)).prop_map(|(node, condition)| NodeState { node, condition });
    let events = (time(), vec(event(), 0..3)).prop_map(|(time, events)| EventsAt { time, events });
    let state = (any::<[u8; 3]>(), vec((name(), time()), 0..4), vec(name(), 0..3), vec(events, 0..3));
    (any::<bool>(), vec(node, 0..4), state).prop_map(
        |(is_join, nodes, ([time, event_time, query_time], changes, left, events))| {
            let [time, event_time, query_time] = [time, event_time, query_time].map(u64::from);
            let state = State { time, changes, left, event_time, events, query_time };
            Exchange { is_join, nodes, user_state: state.encode() }
        },
    )
}

#[derive(Clone, Debug)]
enum Step {
    Receive(Vec<Message>),
    Merge(Exchange),
    Fire(Event),
    Ask,
    ForceLeave(Name, bool),
    /// Seconds.
    Pass(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => vec(message(), 1..5).prop_map(Step::Receive),
        2 => exchange().prop_map(Step::Merge),
        1 => event().prop_map(Step::Fire),
        1 => Just(Step::Ask),
        1 => (name(), any::<bool>()).prop_map(|(node, prune)| Step::ForceLeave(node, prune)),
        2 => (0_u64..60).prop_map(Step::Pass),
    ]
}

/// Some steps are refused.
fn perform(pool: &mut Pool, now: &mut Duration, step: Step) {
    match step {
        Step::Receive(messages) => pool.receive(*now, address_of("b"), &messages),
        Step::Merge(remote) => drop(pool.merge(*now, &remote)),
        Step::Fire(event) => drop(pool.fire(*now, event)),
        Step::Ask => drop(pool.ask(*now, Ask { name: "q".to_owned(), ..Ask::default() })),
        Step::ForceLeave(node, prune) => drop(pool.force_leave(*now, &node, prune)),
        Step::Pass(seconds) => {
            let end = *now + Duration::from_secs(seconds);
            while let Some(deadline) = pool.deadline().filter(|deadline| *deadline <= end) {
                *now = deadline.max(*now);
                pool.tick(*now);
            }
            *now = end;
        }
    }
}

proptest! {
    #[test]
    fn all_members_of_a_small_pool_hear_of_a_leave_directly(others in 1_u8..60, seed: u64) {
        let now = Duration::ZERO;
        let me = Identity { name: "me".into(), address: address_of("me"), tags: Tags::new() };
        let mut pool = Pool::new(Config::default(), me, Box::new(|_| Ok(())), SavedState::default(), seed, now).unwrap();
        let mut unaware: Vec<SocketAddr> = (0..others).map(|number| ([10, 0, 1, number], 8301).into()).collect();
        for &address in &unaware {
            let node = Name::from(address.to_string());
            let meta = encode_tags(&Tags::new());
            let alive = Alive { incarnation: 1, node, address, meta, versions: [1, 5, 2, 2, 5, 4] };
            pool.receive(now, address, &[Message::Alive(alive)]);
        }
        pool.leave(now);
        let is_intent = |message: &Message| match message {
            Message::User(bytes) => matches!(serf::Message::decode(bytes), Ok(serf::Message::Leave { .. })),
            _ => false,
        };
        while let Some(effect) = pool.next_effect() {
            if let Effect::Send { to, messages } = effect && messages.iter().any(is_intent) {
                unaware.retain(|address| *address != to);
            }
        }
        prop_assert_eq!(unaware, []);
    }

    #[test]
    fn a_member_keeps_its_place_and_agrees_with_itself(steps in vec(step(), 1..50), seed: u64) {
        let me = Identity { name: "me".into(), address: address_of("me"), tags: Tags::new() };
        let saved = SavedState::default();
        let mut pool = Pool::new(Config::default(), me, Box::new(|_| Ok(())), saved, seed, Duration::ZERO).unwrap();
        let mut now = Duration::ZERO;
        for step in steps {
            perform(&mut pool, &mut now, step);
            while let Some(effect) = pool.next_effect() {
                if let Effect::Report(Report::Asked(query)) = effect {
                    pool.answer(now, query, Bytes::new()).unwrap();
                }
            }
            let itself = pool.member("me").unwrap();
            prop_assert_eq!((itself.status, itself.address()), (Status::Alive, address_of("me")));
            prop_assert_eq!(pool.members().len(), pool.swim().members().len());
            for member in pool.members() {
                let below = pool.swim().member(member.name()).unwrap();
                prop_assert_eq!(member.address(), below.profile.address);
                let expected = match below.condition {
                    Condition::Alive | Condition::Suspect => [Status::Alive, Status::Leaving],
                    Condition::Dead => [Status::Failed; 2],
                    Condition::Left => [Status::Left; 2],
                };
                prop_assert!(expected.contains(&member.status), "{member:?} is {:?}", below.condition);
            }
            let saved = pool.saved_state();
            prop_assert_eq!(SavedState::from_text(&saved.to_text()), Ok(saved));
            prop_assert!(State::decode(&pool.exchange(false).user_state).is_ok());
        }
    }
}
