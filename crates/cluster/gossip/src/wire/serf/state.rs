//! What serf adds to a full state exchange: its clocks, when each member's condition last changed, and recent events.

use bytes::Bytes;
use quorate_base::msgpack::{Value, put_list, put_map, put_text, put_unsigned};

use super::codec::{STATE, event, put_event};
use super::{Event, LamportTime};
use crate::wire::fields::{self, Fields, Malformed, entries, put_head, put_name, put_number_field};
use crate::wire::message::Name;

/// Serf's part of an exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The clock of members that join and leave.
    pub time: LamportTime,
    /// When each member last joined or left.
    pub changes: Vec<(Name, LamportTime)>,
    /// The members that have left, and did not die.
    pub left: Vec<Name>,
    /// The clock of events.
    pub event_time: LamportTime,
    /// The recent events.
    pub events: Vec<EventsAt>,
    /// The clock of queries.
    pub query_time: LamportTime,
}

/// The events of one time. There are several if members fired them without knowing of each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventsAt {
    pub time: LamportTime,
    pub events: Vec<Event>,
}

impl State {
    /// Returns its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(128);
        put_head(&mut out, STATE, 6);
        put_number_field(&mut out, "EventLTime", self.event_time);
        put_name(&mut out, "Events");
        put_list(&mut out, self.events.len());
        self.events.iter().for_each(|events| put_events(&mut out, events));
        put_number_field(&mut out, "LTime", self.time);
        put_name(&mut out, "LeftMembers");
        put_list(&mut out, self.left.len());
        self.left.iter().for_each(|node| put_text(&mut out, node.as_bytes()));
        put_number_field(&mut out, "QueryLTime", self.query_time);
        put_name(&mut out, "StatusLTimes");
        put_map(&mut out, self.changes.len());
        for (node, time) in &self.changes {
            put_text(&mut out, node.as_bytes());
            put_unsigned(&mut out, *time);
        }
        out.into()
    }

    /// Decodes it from bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut fields = Fields::after(STATE, bytes)?;
        let left = fields.list("LeftMembers")?.iter().map(fields::member).collect::<Option<_>>();
        let change = |(node, time): &(Value<'_>, Value<'_>)| Some((fields::member(node)?, fields::number(time)?));
        let changes = entries(fields.value("StatusLTimes")).and_then(|all| all.iter().map(change).collect());
        // Serf sends its whole buffer, in which most places are empty.
        let events = fields.list("Events")?.into_iter().filter(|events| *events != Value::Nil).map(events_at);
        let events = events.collect::<Result<_, _>>()?;
        Ok(Self {
            time: fields.number("LTime")?,
            changes: changes.ok_or(Malformed::Field("StatusLTimes"))?,
            left: left.ok_or(Malformed::Field("LeftMembers"))?,
            event_time: fields.number("EventLTime")?,
            events,
            query_time: fields.number("QueryLTime")?,
        })
    }
}

fn put_events(out: &mut Vec<u8>, EventsAt { time, events }: &EventsAt) {
    put_map(out, 2);
    put_name(out, "Events");
    put_list(out, events.len());
    for event in events {
        put_map(out, 2);
        put_event(out, event);
    }
    put_number_field(out, "LTime", *time);
}

fn events_at(value: Value<'_>) -> Result<EventsAt, Malformed> {
    let mut fields = Fields::of(value)?;
    let events = fields.list("Events")?.into_iter().map(|value| event(&Fields::of(value)?));
    Ok(EventsAt { time: fields.number("LTime")?, events: events.collect::<Result<_, _>>()? })
}
