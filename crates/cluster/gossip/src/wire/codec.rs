//! The messages of memberlist as bytes: the kind, then the fields. A message from the layer above is just the kind and
//! its bytes.

use bytes::Bytes;
use quorate_base::msgpack::put_map;

use super::fields::{
    Fields, Malformed, put_bytes_field, put_flag_field, put_head, put_host_field, put_number_field, put_text_field,
};
use super::kind;
use super::message::{Alive, Claim, Condition, IndirectPing, Message, NodeState, Ping, Source};

/// The longest [`Message::Error`], in bytes. They are sentences.
const ERROR_BYTES_MAX: usize = 4 << 10;

/// The bytes of a message, as a packet has them.
pub fn encode(message: &Message) -> Bytes {
    let mut out = Vec::with_capacity(128);
    match message {
        Message::Ping(ping) => put_ping(&mut out, ping),
        Message::IndirectPing(ping) => put_indirect_ping(&mut out, ping),
        Message::Ack { sequence, payload } => put_ack(&mut out, *sequence, payload),
        Message::Nack { sequence } => {
            put_head(&mut out, kind::NACK, 1);
            put_number_field(&mut out, "SeqNo", *sequence);
        }
        Message::Suspect(claim) => put_claim(&mut out, kind::SUSPECT, claim),
        Message::Alive(alive) => put_alive(&mut out, alive),
        Message::Dead(claim) => put_claim(&mut out, kind::DEAD, claim),
        Message::User(content) => {
            out.push(kind::USER);
            out.extend_from_slice(content);
        }
        Message::Error(text) => put_error(&mut out, text),
    }
    out.into()
}

/// Reads a message. Its parts are copies: they keep nothing else of the packet in memory.
pub fn decode(bytes: &[u8]) -> Result<Message, Malformed> {
    let (&kind, content) = bytes.split_first().ok_or(Malformed::Short)?;
    if kind == kind::USER {
        return Ok(Message::User(Bytes::copy_from_slice(content)));
    }
    let is_known = matches!(kind, kind::PING..=kind::DEAD | kind::NACK | kind::ERROR);
    if !is_known {
        return Err(Malformed::Kind(kind));
    }
    let fields = Fields::read(content)?;
    Ok(match kind {
        kind::PING => Message::Ping(ping(&fields)?),
        kind::INDIRECT_PING => Message::IndirectPing(indirect_ping(&fields)?),
        kind::ACK => Message::Ack { sequence: fields.number("SeqNo")?, payload: fields.payload("Payload")? },
        kind::NACK => Message::Nack { sequence: fields.number("SeqNo")? },
        kind::SUSPECT => Message::Suspect(claim(&fields)?),
        kind::ALIVE => Message::Alive(alive(&fields, "Node")?),
        kind::DEAD => Message::Dead(claim(&fields)?),
        _ => Message::Error(error(&fields)?),
    })
}

fn ping(fields: &Fields<'_>) -> Result<Ping, Malformed> {
    Ok(Ping { sequence: fields.number("SeqNo")?, node: fields.name("Node")?, source: source(fields)? })
}

fn indirect_ping(fields: &Fields<'_>) -> Result<IndirectPing, Malformed> {
    Ok(IndirectPing {
        sequence: fields.number("SeqNo")?,
        target: fields.address("Target", "Port")?,
        node: fields.name("Node")?,
        wants_nack: fields.is_true("Nack")?,
        source: source(fields)?,
    })
}

/// Without an address and a port, the sender of the packet is the source.
fn source(fields: &Fields<'_>) -> Result<Option<Source>, Malformed> {
    if fields.bytes("SourceAddr")?.is_empty() || fields.number::<u16>("SourcePort")? == 0 {
        return Ok(None);
    }
    let address = fields.address("SourceAddr", "SourcePort")?;
    Ok(Some(Source { address, node: fields.name("SourceNode")? }))
}

fn claim(fields: &Fields<'_>) -> Result<Claim, Malformed> {
    Ok(Claim { incarnation: fields.number("Incarnation")?, node: fields.subject("Node")?, from: fields.name("From")? })
}

fn alive(fields: &Fields<'_>, name: &'static str) -> Result<Alive, Malformed> {
    Ok(Alive {
        incarnation: fields.number("Incarnation")?,
        node: fields.subject(name)?,
        address: fields.address("Addr", "Port")?,
        meta: fields.meta()?,
        versions: fields.versions()?,
    })
}

fn error(fields: &Fields<'_>) -> Result<String, Malformed> {
    let text = String::from_utf8_lossy(fields.bytes("Error")?);
    if text.len() > ERROR_BYTES_MAX { Err(Malformed::TooLong(ERROR_BYTES_MAX)) } else { Ok(text.into_owned()) }
}

/// A member in an exchange. It has the fields of [`Alive`], but uses a different key for the name.
pub(super) fn node_state(fields: &Fields<'_>) -> Result<NodeState, Malformed> {
    let condition = match fields.number("State")? {
        0_u8 => Condition::Alive,
        1 => Condition::Suspect,
        2 => Condition::Dead,
        3 => Condition::Left,
        _ => return Err(Malformed::Field("State")),
    };
    Ok(NodeState { node: alive(fields, "Name")?, condition })
}

pub(super) fn put_ping(out: &mut Vec<u8>, ping: &Ping) {
    put_head(out, kind::PING, 2 + source_fields(ping.source.as_ref()));
    put_text_field(out, "Node", &ping.node);
    put_number_field(out, "SeqNo", ping.sequence);
    put_source(out, ping.source.as_ref());
}

fn put_indirect_ping(out: &mut Vec<u8>, ping: &IndirectPing) {
    put_head(out, kind::INDIRECT_PING, 5 + source_fields(ping.source.as_ref()));
    put_flag_field(out, "Nack", ping.wants_nack);
    put_text_field(out, "Node", &ping.node);
    put_number_field(out, "Port", ping.target.port());
    put_number_field(out, "SeqNo", ping.sequence);
    put_source(out, ping.source.as_ref());
    put_host_field(out, "Target", ping.target.ip());
}

/// How many fields [`put_source`] writes. An empty name is left out.
fn source_fields(source: Option<&Source>) -> usize {
    source.map_or(0, |source| if source.node.is_empty() { 2 } else { 3 })
}

fn put_source(out: &mut Vec<u8>, source: Option<&Source>) {
    let Some(source) = source else { return };
    put_host_field(out, "SourceAddr", source.address.ip());
    if !source.node.is_empty() {
        put_text_field(out, "SourceNode", &source.node);
    }
    put_number_field(out, "SourcePort", source.address.port());
}

pub(super) fn put_ack(out: &mut Vec<u8>, sequence: u32, payload: &[u8]) {
    put_head(out, kind::ACK, 2);
    put_bytes_field(out, "Payload", payload);
    put_number_field(out, "SeqNo", sequence);
}

fn put_claim(out: &mut Vec<u8>, kind: u8, claim: &Claim) {
    put_head(out, kind, 3);
    put_text_field(out, "From", &claim.from);
    put_number_field(out, "Incarnation", claim.incarnation);
    put_text_field(out, "Node", &claim.node);
}

fn put_alive(out: &mut Vec<u8>, alive: &Alive) {
    put_head(out, kind::ALIVE, 6);
    put_host_field(out, "Addr", alive.address.ip());
    put_number_field(out, "Incarnation", alive.incarnation);
    put_bytes_field(out, "Meta", &alive.meta);
    put_text_field(out, "Node", &alive.node);
    put_number_field(out, "Port", alive.address.port());
    put_bytes_field(out, "Vsn", &alive.versions);
}

pub(super) fn put_node_state(out: &mut Vec<u8>, NodeState { node, condition }: &NodeState) {
    put_map(out, 7);
    put_host_field(out, "Addr", node.address.ip());
    put_number_field(out, "Incarnation", node.incarnation);
    put_bytes_field(out, "Meta", &node.meta);
    put_text_field(out, "Name", &node.node);
    put_number_field(out, "Port", node.address.port());
    put_number_field(out, "State", *condition as u8);
    put_bytes_field(out, "Vsn", &node.versions);
}

pub(super) fn put_error(out: &mut Vec<u8>, text: &str) {
    put_head(out, kind::ERROR, 1);
    put_text_field(out, "Error", text);
}
