//! User events as they travel through the pool: named and encoded as Consul's agents do, so that tools which read
//! theirs read ours.

use quorate_base::msgpack::{Malformed, Value, put_map, put_text, put_unsigned};
use quorate_gossip::wire::serf;
use uuid::Uuid;

use super::Event;
use crate::Refusal;

/// The name prefix that distinguishes user events from the pool's other events.
const PREFIX: &str = "consul:event:";

/// The version of the encoding. Later ones add fields.
const VERSION: u64 = 1;

/// The largest event, with its prefix and all filters. It is Consul's limit; a datagram would have room for more.
const BYTES_MAX: usize = 512;

/// Why an event of the pool is not a user event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// It is a different kind of event.
    #[error("its name does not begin with {PREFIX:?}")]
    OtherKind,
    /// It is not MessagePack.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// It has no id to distinguish it from other events.
    #[error("it has no valid id")]
    Id,
}

/// An event for the pool; an error, in Consul's wording, if it is too large.
pub fn to_gossip(event: &Event) -> Result<serf::Event, Refusal> {
    let id = event.id.to_string();
    let optional = [
        ("p", &event.payload[..]),
        ("nf", event.node_filter.as_bytes()),
        ("sf", event.service_filter.as_bytes()),
        ("tf", event.tag_filter.as_bytes()),
    ];
    let given = optional.into_iter().filter(|(_, value)| !value.is_empty());
    let mut payload = Vec::with_capacity(BYTES_MAX);
    put_map(&mut payload, 3 + given.clone().count());
    for (field, value) in [("ID", id.as_bytes()), ("n", event.name.as_bytes())].into_iter().chain(given) {
        put_text(&mut payload, field.as_bytes());
        put_text(&mut payload, value);
    }
    put_text(&mut payload, b"v");
    put_unsigned(&mut payload, VERSION);
    let name = format!("{PREFIX}{}", event.name);
    if name.len() + payload.len() > BYTES_MAX {
        return Err(Refusal::Rejected(format!(
            "error broadcasting event: user event exceeds configured limit of {BYTES_MAX} bytes before encoding"
        )));
    }
    Ok(serf::Event { name, payload: payload.into() })
}

/// The event that the pool reports, with its Lamport time.
pub fn from_gossip(lamport_time: u64, event: &serf::Event) -> Result<Event, Unreadable> {
    let name = event.name.strip_prefix(PREFIX).ok_or(Unreadable::OtherKind)?;
    Ok(Event { lamport_time, ..from_payload(name, &event.payload)? })
}

/// An event that is encoded for the pool, but not fired yet.
pub fn from_payload(name: &str, payload: &[u8]) -> Result<Event, Unreadable> {
    let value = Value::read(payload)?;
    let field = |wanted: &str| value.fields().find_map(|(name, value)| (name == wanted.as_bytes()).then_some(value));
    let text = |wanted| field(wanted).map(Value::text).unwrap_or_default();
    Ok(Event {
        id: Uuid::try_parse(&text("ID")).map_err(|_| Unreadable::Id)?,
        name: name.to_owned(),
        payload: field("p").map(|payload| payload.bytes().to_vec()).unwrap_or_default(),
        node_filter: text("nf"),
        service_filter: text("sf"),
        tag_filter: text("tf"),
        lamport_time: 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event() -> Event {
        Event {
            id: Uuid::from_u128(0x1111_2222_3333_4444_5555_6666_7777_8888),
            name: "deploy".into(),
            payload: vec![0, 255],
            node_filter: "^web".into(),
            service_filter: "api".into(),
            tag_filter: "v[0-9]".into(),
            lamport_time: 7,
        }
    }

    #[test]
    fn an_event_is_read_back() {
        let bare = Event { payload: Vec::new(), node_filter: String::new(), ..event() };
        for event in [event(), bare] {
            assert_eq!(from_gossip(7, &to_gossip(&event).unwrap()), Ok(event));
        }
    }

    /// What Consul 1.13.9 encodes for `consul event -name=n -node=x p`.
    #[test]
    fn an_event_of_consul_is_read() {
        let id = &b"\x85\xa2ID\xd9\x2411112222-3333-4444-5555-666677778888"[..];
        let payload = [id, b"\xa1n\xa1n\xa2nf\xa1x\xa1p\xc4\x01p\xa1v\x01"].concat();
        let read = from_gossip(3, &serf::Event { name: "consul:event:n".into(), payload: payload.into() });
        let expected = Event {
            name: "n".into(),
            payload: b"p".to_vec(),
            node_filter: "x".into(),
            service_filter: String::new(),
            tag_filter: String::new(),
            lamport_time: 3,
            ..event()
        };
        assert_eq!(read, Ok(expected));
    }

    #[test]
    fn what_is_no_user_event_is_refused() {
        let read = |name: &str, payload: &'static [u8]| {
            from_gossip(1, &serf::Event { name: name.into(), payload: payload.into() }).unwrap_err()
        };
        assert_eq!(read("consul:new-leader", b""), Unreadable::OtherKind);
        assert_eq!(read("consul:event:n", b"\x81\xa2ID\xa1x"), Unreadable::Id);
        assert!(matches!(read("consul:event:n", b"\x81"), Unreadable::Malformed(_)));
    }

    #[test]
    fn a_large_event_is_refused() {
        let of = |bytes| Event { payload: vec![0; bytes], ..event() };
        assert!(to_gossip(&of(300)).is_ok());
        assert!(
            to_gossip(&of(500))
                .unwrap_err()
                .to_string()
                .ends_with("exceeds configured limit of 512 bytes before encoding")
        );
    }
}
