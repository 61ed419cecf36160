//! The messages of serf.

use proptest::prelude::*;
use quorate_base::Coordinate;
use quorate_gossip::keyring::{KEYS_MAX, Key, Keyring};
use quorate_gossip::wire::Malformed;
use quorate_gossip::wire::serf::{
    EVENT_BYTES_MAX, Event, KeyAnswer, Message, NamedMember, Question, State, Tags, decode_coordinate, decode_key,
    decode_tags, encode_coordinate, encode_key, encode_tags,
};

use crate::wire::any;

#[test]
fn the_first_releases_had_one_tag() {
    assert_eq!(decode_tags(b"web"), Ok(Tags::from([("role".into(), "web".into())])));
    assert_eq!(decode_tags(b""), Ok(Tags::from([("role".into(), String::new())])));
    assert_eq!(decode_tags(&[255, 0x90]), Err(Malformed::Field("tags")));
}

#[test]
fn questions_have_the_names_of_serf() {
    assert_eq!(Question::of("_serf_install-key"), Some(Question::InstallKey));
    assert_eq!(Question::ListKeys.name(), "_serf_list-keys");
    assert_eq!(Question::of("_serf_later"), None);
}

#[test]
fn all_keys_fit_into_a_response() {
    let mut keyring = Keyring::default();
    for byte in 0..KEYS_MAX {
        keyring.install(Key::new(&[byte as u8; 32]).unwrap()).unwrap();
    }
    let response = quorate_gossip::wire::serf::Response {
        time: u64::MAX,
        id: u32::MAX,
        from: "a.name.with.one.hundred.and.twenty.eight.bytes.".repeat(3)[..128].into(),
        is_ack: false,
        payload: KeyAnswer::listing(&keyring).encode(),
    };
    let length = Message::Response(response).encode().len();
    assert!(length <= 1_024, "{length} bytes");
}

#[test]
fn an_event_is_as_long_as_serf_allows() {
    let event = |length| {
        let event = Event { name: "name".into(), payload: vec![0; length - 4].into() };
        Message::decode(&Message::Event { time: 1, event, coalesce: false }.encode())
    };
    assert!(event(EVENT_BYTES_MAX).is_ok());
    assert_eq!(event(EVENT_BYTES_MAX + 1), Err(Malformed::TooLong(EVENT_BYTES_MAX)));
}

#[test]
fn a_coordinate_is_finite() {
    let coordinate = Coordinate { position: [0.5; 8], error: 1.5, adjustment: -0.25, height: 1e-5 };
    assert_eq!(decode_coordinate(&encode_coordinate(&coordinate)), Ok(coordinate));
    let endless = Coordinate { height: f64::INFINITY, ..coordinate };
    assert_eq!(decode_coordinate(&encode_coordinate(&endless)), Err(Malformed::Field("Height")));
    let nowhere = Coordinate { position: [f64::NAN; 8], ..coordinate };
    assert_eq!(decode_coordinate(&encode_coordinate(&nowhere)), Err(Malformed::Field("Vec")));
}

/// Reads the bytes as everything that serf sends.
fn read_as_all(bytes: &[u8]) {
    let _ = Message::decode(bytes);
    let _ = State::decode(bytes);
    let _ = (decode_tags(bytes), decode_key(bytes), KeyAnswer::decode(bytes), NamedMember::decode(bytes));
    let _ = decode_coordinate(bytes);
}

proptest! {
    #[test]
    fn messages_are_read_again(message in any::serf_message()) {
        prop_assert_eq!(Message::decode(&message.encode()), Ok(message));
    }

    #[test]
    fn states_are_read_again(state in any::state()) {
        prop_assert_eq!(State::decode(&state.encode()), Ok(state));
    }

    #[test]
    fn answers_are_read_again(member in any::named_member(), is_done: bool, message: String, key: [u8; 24]) {
        prop_assert_eq!(NamedMember::decode(&NamedMember::encode(member.as_ref())), Ok(member));
        let key = Key::new(&key).unwrap();
        prop_assert_eq!(decode_key(&encode_key(Some(&key))), Ok(Some(key.clone())));
        let answer = KeyAnswer { is_done, message, keys: vec![key.clone()], primary: Some(key) };
        prop_assert_eq!(KeyAnswer::decode(&answer.encode()), Ok(answer));
    }

    #[test]
    fn tags_are_read_again(tags in any::tags()) {
        prop_assert_eq!(decode_tags(&encode_tags(&tags)), Ok(tags));
    }

    #[test]
    fn any_bytes_are_read_or_refused(kind in 0_u8..10, bytes: Vec<u8>) {
        read_as_all(&bytes);
        read_as_all(&[&[kind], &bytes[..]].concat());
    }
}
