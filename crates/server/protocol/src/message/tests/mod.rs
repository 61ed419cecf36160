//! What messages promise: every request and reply is read back, damage is refused, and released bytes never change.
//!
//! `v1-baseline17.txt` has every message of the baseline, and `v1-formatN.txt` what format N added. Of the formats
//! before the baseline, only requests are still read.

mod added;
mod doctor;
mod dry_run;
mod feed;
mod inspect;
mod onsets;
mod permissions;
mod refusals;
mod survey;
mod values;

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use quorate_state::{Operation, Registration, Service};
use quorate_transcript::frozen;

use super::*;
use crate::codec::FORMAT_FIRST;
use crate::codec::tests::fixture;
use crate::{Body, Event, EventList, Proposal, calls};
use values::{replies, requests};

fn read_fixtures(name: &str) -> String {
    std::fs::read_to_string(path_of(name)).expect("the fixtures are there")
}

fn path_of(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/message/tests").join(name)
}

fn requests_of(format: Format) -> Vec<(String, Request)> {
    match format {
        FORMAT_FIRST => requests(),
        2 | 21 | 23 => Vec::new(),
        _ => added::requests(format),
    }
}

fn replies_of(format: Format) -> Vec<(String, Result<Reply, Refusal>)> {
    match format {
        FORMAT_FIRST => replies(),
        2 => Vec::new(),
        22 => {
            let replies = crate::codec::tests::rollbacks::replies().into_iter().chain(added::replies(format));
            replies.map(|(name, reply)| (name.to_owned(), Ok(reply))).chain(permissions::replies()).collect()
        }
        21 => refusals::added().into_iter().map(|(name, refusal)| (name.to_owned(), Err(refusal))).collect(),
        _ => added::replies(format).into_iter().map(|(name, reply)| (name.to_owned(), Ok(reply))).collect(),
    }
}

/// Encodes the messages that some formats have added in the last of them, and checks that each is read back.
fn messages(formats: RangeInclusive<Format>) -> Vec<(&'static str, String, Bytes)> {
    let format = *formats.end();
    let requests = formats.clone().flat_map(requests_of).map(|(name, request)| {
        let bytes = encode_request(&request, format).expect("the format can express it");
        assert_eq!(decode_request(&bytes), Ok((request, format)), "{name}");
        ("request", name, bytes)
    });
    let replies = formats.flat_map(replies_of).map(|(name, reply)| {
        let bytes = encode_reply(&reply, format);
        // Replies can't be compared, because one may contain an archive. Their debug output shows everything else.
        assert_eq!(format!("{:?}", decode_reply(&bytes).expect("a reply")), format!("{reply:?}"), "{name}");
        ("reply", name, bytes)
    });
    requests.chain(replies).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn check_frozen(file: &str, formats: RangeInclusive<Format>) {
    let lines = messages(formats).into_iter().map(|(kind, name, bytes)| format!("{kind} {name} {}\n", hex(&bytes)));
    frozen(&path_of(file), lines.collect::<String>().as_bytes());
}

#[test]
fn messages_are_read_and_written_as_before() {
    check_frozen(&format!("v1-baseline{FORMAT_BASELINE}.txt"), FORMAT_FIRST..=FORMAT_BASELINE);
    for format in FORMAT_BASELINE..=FORMAT_NEWEST {
        check_frozen(&format!("v1-format{format}.txt"), format..=format);
    }
}

#[test]
fn the_doctors_conditions_are_read_and_written_as_before() {
    let lines = survey::conditions().into_iter().map(|(name, reply)| {
        let reply = Ok(reply);
        let bytes = encode_reply(&reply, 22);
        assert_eq!(format!("{:?}", decode_reply(&bytes).expect("a reply")), format!("{reply:?}"), "{name}");
        format!("reply {name} {}\n", hex(&bytes))
    });
    frozen(&path_of("v1-format22-conditions.txt"), lines.collect::<String>().as_bytes());
}

#[test]
fn a_request_in_an_older_format_is_read_and_answered_in_the_baseline() {
    for format in FORMAT_FIRST..FORMAT_BASELINE {
        for (name, request) in requests_of(format) {
            let file = if format == FORMAT_FIRST { "v1.txt".to_owned() } else { format!("v1-format{format}.txt") };
            let bytes = fixture(&read_fixtures(&file), "request", &name);
            assert_eq!(decode_request(&bytes), Ok((request, FORMAT_BASELINE)), "{name}");
        }
    }
}

/// That is how release 0.1.3 refuses a request that it can't read.
#[test]
fn a_refusal_in_the_first_format_is_read() {
    let bytes = fixture(&read_fixtures("v1.txt"), "reply", "refusal-other");
    assert_eq!(decode_reply(&bytes).unwrap().unwrap_err().to_string(), "words");
}

#[test]
fn a_borrowed_token_is_not_taken_for_an_ordinary_one() {
    let request = Request::by(crate::Caller::with_token("s").borrowed(), Body::Counts);
    let bytes = encode_request(&request, FORMAT_BASELINE).unwrap();
    assert_eq!(decode_request(&bytes), Ok((request, FORMAT_BASELINE)));
}

#[test]
fn a_request_about_databases_is_read_and_written_as_before() {
    const FROZEN: &[u8] = b"\x01\x11\0\0\0\0\x17\x03\x05asked";
    let request = Request::local(Body::Failover(crate::Access::Write, "asked".into()));
    assert_eq!(encode_request(&request, 17), Ok(FROZEN.into()));
    assert_eq!(decode_request(FROZEN), Ok((request, 17)));
}

#[test]
fn a_dry_run_is_not_sent_to_the_previous_release() {
    let (_, request) = added::requests(18).remove(0);
    assert_eq!(encode_request(&request, 17), Err(NeedsNewerFormat { needed: 18, format: 17 }.into()));
}

#[test]
fn no_request_about_prepared_queries_or_acls_prints_a_secret() {
    for (name, request) in (4..=5).flat_map(added::requests) {
        assert!(!format!("{request:?}").contains("sesame"), "{name}");
    }
}

#[test]
fn values_are_read_back_in_every_format() {
    for format in FORMAT_BASELINE..=FORMAT_NEWEST {
        assert!(!messages(FORMAT_FIRST..=format).is_empty());
    }
}

#[test]
fn a_message_cut_anywhere_or_too_long_is_refused() {
    for (kind, name, bytes) in messages(FORMAT_FIRST..=FORMAT_NEWEST) {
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
    let (_, _, bytes) = messages(FORMAT_FIRST..=FORMAT_BASELINE).remove(0);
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
    assert!(matches!(encode_request(&fire, FORMAT_BASELINE), Err(Unsendable::TooLong { .. })));
    let reply = Ok(Reply::Events(EventList { index: 1, events: vec![event], is_filtered: false }));
    let Ok(Err(Refusal::Unsendable(reason))) = decode_reply(&encode_reply(&reply, FORMAT_BASELINE)) else {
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
        decode_request(&encode_request(&request, FORMAT_BASELINE).unwrap()).map(drop)
    };
    assert_eq!(with_tags(100_000), Ok(()));
    assert_eq!(with_tags(MESSAGE_BYTES_MAX / size_of::<String>() + 1), Err(Malformed::Bloated));
}

#[test]
fn a_call_refuses_a_reply_of_the_wrong_kind() {
    let (_, reader) = calls::read_index(crate::Consistency::Default).split();
    assert_eq!(reader.read(Reply::ReadIndex(7)), Ok(7));
    assert_eq!(reader.read(Reply::Done), Err(Refusal::wrong_reply()));
}
