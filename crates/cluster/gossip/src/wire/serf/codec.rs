//! The bytes of a [`Message`]: the kind, then the fields.

use std::time::Duration;

use bytes::Bytes;
use quorate_base::msgpack::{Value, put_list, put_map, put_text};

use super::{EVENT_BYTES_MAX, Event, Filter, Message, Query, Response};
use crate::wire::fields::{
    self, Fields, Malformed, next_value, put_bytes, put_bytes_field, put_flag_field, put_head, put_host_field,
    put_name, put_nil, put_number_field, put_text_field,
};

const LEAVE: u8 = 0;
const JOIN: u8 = 1;
pub(super) const STATE: u8 = 2;
const EVENT: u8 = 3;
const QUERY: u8 = 4;
const RESPONSE: u8 = 5;
/// The next three are in [`super::questions`].
pub(super) const CONFLICT_ANSWER: u8 = 6;
pub(super) const KEY: u8 = 7;
pub(super) const KEY_ANSWER: u8 = 8;
const RELAY: u8 = 9;

/// For [`Query`] and [`Response`]: requests or marks an ack.
const FLAG_ACK: u32 = 1;
/// For [`Query`].
const FLAG_NO_BROADCAST: u32 = 2;

const FILTER_NODES: u8 = 0;
const FILTER_TAG: u8 = 1;

impl Message {
    /// Returns its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(128);
        match self {
            Self::Leave { time, node, prune } => {
                put_head(&mut out, LEAVE, 3);
                put_number_field(&mut out, "LTime", *time);
                put_text_field(&mut out, "Node", node);
                put_flag_field(&mut out, "Prune", *prune);
            }
            Self::Join { time, node } => {
                put_head(&mut out, JOIN, 2);
                put_number_field(&mut out, "LTime", *time);
                put_text_field(&mut out, "Node", node);
            }
            Self::Event { time, event, coalesce } => {
                put_head(&mut out, EVENT, 4);
                put_flag_field(&mut out, "CC", *coalesce);
                put_number_field(&mut out, "LTime", *time);
                put_event(&mut out, event);
            }
            Self::Query(query) => put_query(&mut out, query),
            Self::Response(response) => put_response(&mut out, response),
            Self::Relay { to, node, message } => {
                put_head(&mut out, RELAY, 2);
                put_name(&mut out, "DestAddr");
                put_map(&mut out, 3);
                put_host_field(&mut out, "IP", to.ip());
                put_number_field(&mut out, "Port", to.port());
                put_text_field(&mut out, "Zone", "");
                put_text_field(&mut out, "DestName", node);
                out.extend_from_slice(message);
            }
        }
        out.into()
    }

    /// Decodes it from bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let (&kind, mut rest) = bytes.split_first().ok_or(Malformed::Short)?;
        if !matches!(kind, LEAVE | JOIN | EVENT | QUERY | RESPONSE | RELAY) {
            return Err(Malformed::Kind(kind));
        }
        let mut fields = Fields::next(&mut rest)?;
        Ok(match kind {
            LEAVE => Self::Leave {
                time: fields.number("LTime")?,
                node: fields.subject("Node")?,
                prune: fields.is_true("Prune")?,
            },
            JOIN => Self::Join { time: fields.number("LTime")?, node: fields.subject("Node")? },
            EVENT => {
                let time = fields.number("LTime")?;
                let coalesce = fields.is_true("CC")?;
                Self::Event { time, event: event(&fields)?, coalesce }
            }
            QUERY => Self::Query(query(&mut fields)?),
            RESPONSE => Self::Response(response(&fields)?),
            _ => {
                let to = Fields::of(fields.take("DestAddr"))?.address("IP", "Port")?;
                Self::Relay { to, node: fields.name("DestName")?, message: Bytes::copy_from_slice(rest) }
            }
        })
    }
}

pub(super) fn put_event(out: &mut Vec<u8>, event: &Event) {
    put_text_field(out, "Name", &event.name);
    put_bytes_field(out, "Payload", &event.payload);
}

pub(super) fn event(fields: &Fields<'_>) -> Result<Event, Malformed> {
    let event = Event { name: fields.text("Name")?.to_owned(), payload: fields.payload("Payload")? };
    let length = event.name.len() + event.payload.len();
    if length > EVENT_BYTES_MAX { Err(Malformed::TooLong(EVENT_BYTES_MAX)) } else { Ok(event) }
}

fn put_query(out: &mut Vec<u8>, query: &Query) {
    let flags = if query.wants_ack { FLAG_ACK } else { 0 } | if query.no_broadcast { FLAG_NO_BROADCAST } else { 0 };
    // Go has 63 bits for a duration: 292 years.
    let timeout = query.timeout.as_nanos().min(i64::MAX as u128) as u64;
    put_head(out, QUERY, 11);
    put_host_field(out, "Addr", query.address.ip());
    put_name(out, "Filters");
    if query.filters.is_empty() {
        put_nil(out)
    } else {
        put_list(out, query.filters.len())
    }
    query.filters.iter().for_each(|filter| put_filter(out, filter));
    put_number_field(out, "Flags", flags);
    put_number_field(out, "ID", query.id);
    put_number_field(out, "LTime", query.time);
    put_text_field(out, "Name", &query.name);
    put_bytes_field(out, "Payload", &query.payload);
    put_number_field(out, "Port", query.address.port());
    put_number_field(out, "RelayFactor", query.relay_factor);
    put_text_field(out, "SourceNode", &query.source);
    put_number_field(out, "Timeout", timeout);
}

fn query(fields: &mut Fields<'_>) -> Result<Query, Malformed> {
    let flags: u32 = fields.number("Flags")?;
    let timeout: i64 = fields.number("Timeout")?;
    let filters = fields.list("Filters")?;
    let filters = filters.iter().map(|filter| fields::bytes(filter).map(self::filter));
    Ok(Query {
        time: fields.number("LTime")?,
        id: fields.number("ID")?,
        address: fields.address("Addr", "Port")?,
        source: fields.name("SourceNode")?,
        filters: filters.collect::<Option<_>>().ok_or(Malformed::Field("Filters"))?,
        wants_ack: flags & FLAG_ACK != 0,
        no_broadcast: flags & FLAG_NO_BROADCAST != 0,
        relay_factor: fields.number("RelayFactor")?,
        timeout: Duration::from_nanos(timeout.unsigned_abs()),
        name: fields.text("Name")?.to_owned(),
        payload: fields.payload("Payload")?,
    })
}

/// Writes a filter, which is a message of its own inside a text.
fn put_filter(out: &mut Vec<u8>, filter: &Filter) {
    let mut content = Vec::new();
    match filter {
        Filter::Nodes(nodes) => {
            content.push(FILTER_NODES);
            put_list(&mut content, nodes.len());
            nodes.iter().for_each(|node| put_text(&mut content, node.as_bytes()));
        }
        Filter::Tag { tag, expression } => {
            put_head(&mut content, FILTER_TAG, 2);
            put_text_field(&mut content, "Expr", expression);
            put_text_field(&mut content, "Tag", tag);
        }
        Filter::Unknown(bytes) => content.extend_from_slice(bytes),
    }
    put_bytes(out, &content);
}

fn filter(bytes: &[u8]) -> Filter {
    let known = match bytes {
        [FILTER_NODES, rest @ ..] => nodes_filter(rest),
        [FILTER_TAG, rest @ ..] => tag_filter(rest).ok(),
        _ => None,
    };
    known.unwrap_or_else(|| Filter::Unknown(Bytes::copy_from_slice(bytes)))
}

fn nodes_filter(mut bytes: &[u8]) -> Option<Filter> {
    match next_value(&mut bytes).ok()? {
        Value::List(nodes) => nodes.iter().map(fields::member).collect::<Option<_>>().map(Filter::Nodes),
        _ => None,
    }
}

fn tag_filter(bytes: &[u8]) -> Result<Filter, Malformed> {
    let fields = Fields::read(bytes)?;
    Ok(Filter::Tag { tag: fields.text("Tag")?.to_owned(), expression: fields.text("Expr")?.to_owned() })
}

fn put_response(out: &mut Vec<u8>, response: &Response) {
    put_head(out, RESPONSE, 5);
    put_number_field(out, "Flags", if response.is_ack { FLAG_ACK } else { 0 });
    put_text_field(out, "From", &response.from);
    put_number_field(out, "ID", response.id);
    put_number_field(out, "LTime", response.time);
    put_bytes_field(out, "Payload", &response.payload);
}

fn response(fields: &Fields<'_>) -> Result<Response, Malformed> {
    Ok(Response {
        time: fields.number("LTime")?,
        id: fields.number("ID")?,
        from: fields.subject("From")?,
        is_ack: fields.number::<u32>("Flags")? & FLAG_ACK != 0,
        payload: fields.payload("Payload")?,
    })
}
