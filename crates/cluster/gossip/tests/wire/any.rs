//! Any message that members may send.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use quorate_gossip::keyring::{Key, Keyring};
use quorate_gossip::wire::message::{
    Alive, Claim, Condition, Exchange, IndirectPing, Message, Name, NodeState, Ping, Source,
};
use quorate_gossip::wire::serf::{self, Event, EventsAt, Filter, NamedMember, Query, Response, State, Status, Tags};
use quorate_gossip::wire::stream::Frame;
use quorate_gossip::wire::{Label, Options};

fn name() -> impl Strategy<Value = Name> {
    "[a-zä]{1,20}".prop_map(Name::from)
}

fn name_or_none() -> impl Strategy<Value = Name> {
    "[a-z]{0,3}".prop_map(Name::from)
}

fn address() -> impl Strategy<Value = SocketAddr> {
    // Other forms of the same address are read as this one.
    (any::<IpAddr>(), 1..=u16::MAX).prop_map(|(ip, port)| SocketAddr::new(ip.to_canonical(), port))
}

fn payload() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..300).prop_map(Bytes::from)
}

fn source() -> impl Strategy<Value = Option<Source>> {
    option::of((address(), name_or_none()).prop_map(|(address, node)| Source { address, node }))
}

fn ping() -> impl Strategy<Value = Ping> {
    (any::<u32>(), name_or_none(), source()).prop_map(|(sequence, node, source)| Ping { sequence, node, source })
}

fn indirect_ping() -> impl Strategy<Value = IndirectPing> {
    let fields = (any::<u32>(), address(), name_or_none(), any::<bool>(), source());
    fields.prop_map(|(sequence, target, node, wants_nack, source)| IndirectPing {
        sequence,
        target,
        node,
        wants_nack,
        source,
    })
}

fn claim() -> impl Strategy<Value = Claim> {
    (any::<u32>(), name(), name_or_none()).prop_map(|(incarnation, node, from)| Claim { incarnation, node, from })
}

fn alive() -> impl Strategy<Value = Alive> {
    (any::<u32>(), name(), address(), payload(), any::<[u8; 6]>())
        .prop_map(|(incarnation, node, address, meta, versions)| Alive { incarnation, node, address, meta, versions })
}

pub(crate) fn message() -> impl Strategy<Value = Message> {
    prop_oneof![
        ping().prop_map(Message::Ping),
        indirect_ping().prop_map(Message::IndirectPing),
        (any::<u32>(), payload()).prop_map(|(sequence, payload)| Message::Ack { sequence, payload }),
        any::<u32>().prop_map(|sequence| Message::Nack { sequence }),
        claim().prop_map(Message::Suspect),
        alive().prop_map(Message::Alive),
        claim().prop_map(Message::Dead),
        payload().prop_map(Message::User),
        ".{0,40}".prop_map(Message::Error),
    ]
}

fn node_state() -> impl Strategy<Value = NodeState> {
    let conditions = [Condition::Alive, Condition::Suspect, Condition::Dead, Condition::Left];
    (alive(), proptest::sample::select(conditions.to_vec())).prop_map(|(node, condition)| NodeState { node, condition })
}

fn exchange() -> impl Strategy<Value = Exchange> {
    (any::<bool>(), vec(node_state(), 0..20), payload()).prop_map(|(is_join, nodes, user_state)| Exchange {
        is_join,
        nodes,
        user_state,
    })
}

pub(crate) fn frame() -> impl Strategy<Value = Frame> {
    prop_oneof![
        ping().prop_map(Frame::Ping),
        any::<u32>().prop_map(|sequence| Frame::Ack { sequence }),
        exchange().prop_map(Frame::Exchange),
        payload().prop_map(Frame::User),
        ".{0,40}".prop_map(Frame::Error),
    ]
}

/// Keys and options of a pool. There are keys of each length.
pub(crate) fn pool() -> impl Strategy<Value = (Keyring, Options)> {
    let keyring = proptest::sample::select(vec![0, 16, 24, 32]).prop_map(|length| match length {
        0 => Keyring::default(),
        length => Keyring::new(Key::new(&vec![7; length]).unwrap()),
    });
    let flags = any::<[bool; 3]>();
    (keyring, "[a-z]{0,9}", flags).prop_map(|(keyring, label, [compress, verify_incoming, verify_outgoing])| {
        // Nobody can hear a pool that wants encryption and does not encrypt.
        let verify_incoming = verify_incoming && verify_outgoing;
        (keyring, Options { label: Label::new(&label).unwrap(), compress, verify_incoming, verify_outgoing })
    })
}

fn event() -> impl Strategy<Value = Event> {
    (".{0,9}", payload()).prop_map(|(name, payload)| Event { name, payload })
}

fn filter() -> impl Strategy<Value = Filter> {
    prop_oneof![
        vec(name(), 0..4).prop_map(Filter::Nodes),
        (".{0,9}", ".{0,9}").prop_map(|(tag, expression)| Filter::Tag { tag, expression }),
        vec(any::<u8>(), 0..9).prop_map(|bytes| Filter::Unknown([&[9], &bytes[..]].concat().into())),
    ]
}

fn query() -> impl Strategy<Value = Query> {
    let who = (address(), name_or_none(), vec(filter(), 0..4), any::<[bool; 2]>(), any::<u8>());
    // Go has 63 bits for a time-out.
    let what = (any::<u64>(), any::<u32>(), 0..=i64::MAX as u64, event());
    (who, what).prop_map(|((address, source, filters, [wants_ack, no_broadcast], relay_factor), what)| {
        let (time, id, timeout, Event { name, payload }) = what;
        let timeout = Duration::from_nanos(timeout);
        Query { time, id, address, source, filters, wants_ack, no_broadcast, relay_factor, timeout, name, payload }
    })
}

fn response() -> impl Strategy<Value = Response> {
    (any::<u64>(), any::<u32>(), name(), any::<bool>(), payload())
        .prop_map(|(time, id, from, is_ack, payload)| Response { time, id, from, is_ack, payload })
}

pub(crate) fn serf_message() -> impl Strategy<Value = serf::Message> {
    use serf::Message;
    prop_oneof![
        (any::<u64>(), name(), any::<bool>()).prop_map(|(time, node, prune)| Message::Leave { time, node, prune }),
        (any::<u64>(), name()).prop_map(|(time, node)| Message::Join { time, node }),
        (any::<u64>(), event(), any::<bool>()).prop_map(|(time, event, coalesce)| Message::Event {
            time,
            event,
            coalesce
        }),
        query().prop_map(Message::Query),
        response().prop_map(Message::Response),
        (address(), name_or_none(), payload()).prop_map(|(to, node, message)| Message::Relay { to, node, message }),
    ]
}

pub(crate) fn state() -> impl Strategy<Value = State> {
    let events = (any::<u64>(), vec(event(), 0..4)).prop_map(|(time, events)| EventsAt { time, events });
    let members = (vec((name(), any::<u64>()), 0..20), vec(name(), 0..4));
    (any::<[u64; 3]>(), members, vec(events, 0..4)).prop_map(
        |([time, event_time, query_time], (changes, left), events)| State {
            time,
            changes,
            left,
            event_time,
            events,
            query_time,
        },
    )
}

pub(crate) fn tags() -> impl Strategy<Value = Tags> {
    btree_map(".{0,9}", ".{0,9}", 0..4)
}

pub(crate) fn named_member() -> impl Strategy<Value = Option<NamedMember>> {
    let status = proptest::sample::select(vec![Status::Alive, Status::Leaving, Status::Left, Status::Failed]);
    let fields = (name(), address(), tags(), option::of(status), any::<[u8; 6]>());
    option::of(fields.prop_map(|(node, address, tags, status, versions)| NamedMember {
        node,
        address,
        tags,
        status,
        versions,
    }))
}
