//! What messages promise: every request and reply is read back, damage is refused, and version 1 never changes.
//! `v1.txt` was written by its own encoder, one message per line, and never changes: while a cluster is upgraded,
//! servers of two releases talk to each other.

mod added;
mod doctor;
mod dry_run;
mod feed;
mod inspect;
mod onsets;
mod values;

use std::path::Path;

use quorate_state::{Operation, Registration, Service};
use quorate_transcript::frozen;

use super::*;
use crate::codec::FORMAT_FIRST;
use crate::codec::tests::fixture;
use crate::{Ask, Body, Denial, Event, EventList, Proposal, RateLimited, calls};
use values::{replies, requests};

const FIXTURES: &str = include_str!("v1.txt");

/// The encoded messages of version 1.
fn messages() -> impl Iterator<Item = (&'static str, String, Bytes)> {
    let request = |request: Request| encode_request(&request, FORMAT_FIRST).expect("format 1 can express it");
    let requests = requests().into_iter().map(move |(name, value)| ("request", name, request(value)));
    requests.chain(replies().into_iter().map(|(name, value)| ("reply", name, encode_reply(&value, FORMAT_FIRST))))
}

#[test]
fn messages_of_version_1_are_written_as_before() {
    let mut count = 0;
    for (kind, name, bytes) in messages() {
        assert_eq!(bytes[..], fixture(FIXTURES, kind, &name), "{kind} {name}");
        count += 1;
    }
    assert_eq!(count, FIXTURES.lines().filter(|line| !line.starts_with('#')).count(), "every fixture is used");
}

#[test]
fn an_older_server_never_takes_a_borrowed_token_for_an_ordinary_one() {
    let request = Request::by(crate::Caller::with_token("s").borrowed(), Body::Counts);
    assert_eq!(decode_request(&encode_request(&request, 15).unwrap()), Ok((request.clone(), 15)));
    assert!(matches!(encode_request(&request, 14), Err(Unsendable::NeedsNewerFormat(_))));
}

#[test]
fn requests_of_version_1_are_read_as_before() {
    for (name, request) in requests() {
        let bytes = fixture(FIXTURES, "request", &name);
        assert_eq!(decode_request(&bytes), Ok((request, FORMAT_FIRST)), "{name}");
    }
}

#[test]
fn replies_of_version_1_are_read_as_before() {
    for (name, reply) in replies() {
        let bytes = fixture(FIXTURES, "reply", &name);
        let read = decode_reply(&bytes).expect("a reply");
        // Replies can't be compared, because one may contain an archive. Their debug output shows everything else.
        assert_eq!(format!("{read:?}"), format!("{reply:?}"), "{name}");
    }
}

/// What later formats added, each in a file of its own: the first has only what format 1 can express.
#[test]
fn messages_with_values_of_later_formats_are_read_and_written_as_before() {
    (3..=FORMAT_NEWEST).for_each(check_additions);
}

fn check_additions(format: Format) {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let mut text = String::new();
    for (name, request) in added::requests(format) {
        let bytes = encode_request(&request, format).expect("the format can express it");
        text += &format!("request {name} {}\n", hex(&bytes));
        assert_eq!(decode_request(&bytes), Ok((request, format)), "{name}");
    }
    for (name, reply) in added::replies(format) {
        let bytes = encode_reply(&Ok(reply), format);
        text += &format!("reply {name} {}\n", hex(&bytes));
        let read = decode_reply(&bytes).expect("a reply").expect("no refusal");
        assert_eq!(hex(&encode_reply(&Ok(read), format)), hex(&bytes), "{name}");
    }
    let name = format!("src/message/tests/v1-format{format}.txt");
    frozen(&Path::new(env!("CARGO_MANIFEST_DIR")).join(name), text.as_bytes());
}

#[test]
fn a_request_about_databases_is_read_and_written_as_before_and_needs_format_8() {
    const FROZEN: &[u8] = b"\x01\x08\0\0\0\0\x17\x03\x05asked";
    let request = Request::local(Body::Failover(crate::Access::Write, "asked".into()));
    assert_eq!(encode_request(&request, 8), Ok(FROZEN.into()));
    assert_eq!(encode_request(&request, 7), Err(NeedsNewerFormat { needed: 8, format: 7 }.into()));
    assert_eq!(decode_request(FROZEN), Ok((request, 8)));
}

#[test]
fn prepared_queries_are_not_sent_to_older_servers_and_their_tokens_are_not_printed() {
    for (name, request) in added::requests(4) {
        assert_eq!(encode_request(&request, 3), Err(NeedsNewerFormat { needed: 4, format: 3 }.into()), "{name}");
        assert!(!format!("{request:?}").contains("sesame"), "{name}");
    }
}

#[test]
fn an_older_server_can_read_whatever_it_is_sent_instead_of_a_newer_reply() {
    for (name, reply) in added::replies(5) {
        assert!(decode_reply(&encode_reply(&Ok(reply), 4)).is_ok(), "{name}");
    }
}

#[test]
fn no_request_about_acls_prints_a_secret() {
    for (name, request) in added::requests(5) {
        assert!(!format!("{request:?}").contains("sesame"), "{name}");
    }
}

#[test]
fn an_older_server_gets_a_query_without_the_wish_for_an_order() {
    let (_, request) = added::requests(3).remove(0);
    let Body::Ask(ask) = &request.body else { panic!("a query") };
    assert!(ask.near.is_some());
    let bytes = encode_request(&request, 2).expect("format 2 can express the rest");
    let (read, _) = decode_request(&bytes).expect("a request");
    assert_eq!(read.body, Body::Ask(Ask { near: None, ..ask.clone() }));
}

#[test]
fn values_are_read_back_in_every_format() {
    for format in FORMAT_FIRST..=FORMAT_NEWEST {
        for (name, request) in requests() {
            let bytes = encode_request(&request, format).expect("format 1 can express it");
            assert_eq!(decode_request(&bytes), Ok((request, format)), "{name}");
        }
    }
}

#[test]
fn a_message_cut_anywhere_or_too_long_is_refused() {
    for (kind, name, bytes) in messages() {
        let is_refused = |bytes: &[u8]| match kind {
            "request" => decode_request(bytes).is_err(),
            _ => decode_reply(bytes).is_err(),
        };
        for length in 0..bytes.len() {
            assert!(is_refused(&bytes[..length]), "{kind} {name} cut to {length}");
        }
        assert!(is_refused(&[&bytes[..], &[0]].concat()), "{kind} {name} with one byte more");
    }
}

#[test]
fn an_unknown_version_or_format_is_refused() {
    let (_, _, bytes) = messages().next().expect("there are messages");
    let with = |place: usize, value| {
        let mut bytes = bytes.to_vec();
        bytes[place] = value;
        decode_request(&bytes)
    };
    assert_eq!(with(0, 2), Err(Malformed::Message(2)));
    assert_eq!(with(1, FORMAT_NEWEST + 1), Err(Malformed::Newer { found: FORMAT_NEWEST + 1 }));
}

#[test]
fn a_message_over_the_limit_is_not_sent() {
    let event = Event { payload: vec![0; MESSAGE_BYTES_MAX], ..Event::default() };
    let fire = Request::local(Body::Fire(event.clone()));
    assert!(matches!(encode_request(&fire, FORMAT_FIRST), Err(Unsendable::TooLong { .. })));
    let reply = Ok(Reply::Events(EventList { index: 1, events: vec![event], is_filtered: false }));
    let Ok(Err(Refusal::Unsendable(reason))) = decode_reply(&encode_reply(&reply, FORMAT_FIRST)) else {
        panic!("a reply that is too long becomes an error")
    };
    assert!(reason.contains("the limit is 67108864"), "{reason}");
}

#[test]
fn a_short_request_cannot_take_more_memory_than_a_long_one() {
    let with_tags = |count| {
        let service = Some(Service { tags: vec![String::new(); count].into(), ..Service::default() });
        let operation = Operation::Register(Registration { service, ..Registration::default() }.into());
        let request = Request::local(Body::Propose(Proposal { operation, term: None }));
        decode_request(&encode_request(&request, FORMAT_FIRST).unwrap()).map(drop)
    };
    assert_eq!(with_tags(100_000), Ok(()));
    assert_eq!(with_tags(MESSAGE_BYTES_MAX / size_of::<String>() + 1), Err(Malformed::Bloated));
}

#[test]
fn refusals_without_a_tag_travel_as_text_and_keep_their_kind() {
    let unconfirmed = "Permission denied: token with AccessorID 'primary-dc-down' lacks permission 'key:read'";
    let refusals = [
        Refusal::ConnectDisabled,
        NeedsNewerFormat { needed: 9, format: 8 }.into(),
        Refusal::nothing_to_remove("service", "web"),
        Refusal::RateLimited(RateLimited::RetryElsewhere),
        Refusal::RateLimited(RateLimited::RetryLater),
        Refusal::Other("anything else".to_owned()),
        Refusal::unknown_token(),
        Refusal::Denied(Denial::UnconfirmedToken(unconfirmed.to_owned())),
        Refusal::denied("a reason"),
    ];
    for refusal in refusals {
        let as_released = match &refusal {
            Refusal::Denied(denial) => Refusal::Denied(Denial::Other(denial.to_string())),
            other => Refusal::Other(other.to_string()),
        };
        let bytes = encode_reply(&Err(refusal.clone()), FORMAT_NEWEST);
        assert_eq!(bytes, encode_reply(&Err(as_released), FORMAT_NEWEST));
        assert_eq!(decode_reply(&bytes).unwrap().unwrap_err(), refusal);
    }
}

#[test]
fn a_call_refuses_a_reply_of_the_wrong_kind() {
    let (_, reader) = calls::read_index(crate::Consistency::Default).split();
    assert_eq!(reader.read(Reply::ReadIndex(7)), Ok(7));
    assert_eq!(reader.read(Reply::Done), Err(Refusal::wrong_reply()));
}
