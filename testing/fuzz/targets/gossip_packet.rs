//! Datagrams of memberlist, with the messages of serf in them. Whatever can be read is written and read again
//! unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_gossip::keyring::Keyring;
use quorate_gossip::wire::message::Message;
use quorate_gossip::wire::packet::{Opened, open, seal};
use quorate_gossip::wire::serf::{self, KeyAnswer, NamedMember};
use quorate_gossip::wire::{Options, codec};

fuzz_target!(|bytes: &[u8]| {
    let (keyring, options) = (Keyring::default(), Options::default());
    let Ok(opened) = open(bytes, &keyring, &options) else { return };
    opened.messages.iter().for_each(look_into);
    let encoded: Vec<_> = opened.messages.iter().map(codec::encode).collect();
    // The new messages may be longer, and then not fit.
    if let Ok(again) = seal(&encoded, [0; 12], &keyring, &options) {
        let expected = Opened { messages: opened.messages, ..Opened::default() };
        assert_eq!(open(&again, &keyring, &options), Ok(expected));
    }
});

fn look_into(message: &Message) {
    match message {
        Message::Alive(alive) => {
            if let Ok(tags) = serf::decode_tags(&alive.meta) {
                assert_eq!(serf::decode_tags(&serf::encode_tags(&tags)), Ok(tags));
            }
        }
        Message::Ack { payload, .. } => {
            if let Ok(coordinate) = serf::decode_coordinate(payload) {
                let again = serf::encode_coordinate(&coordinate);
                // NaN equals nothing, so what was written is compared.
                let read = serf::decode_coordinate(&again).expect("what was written can be read");
                assert_eq!(serf::encode_coordinate(&read), again);
            }
        }
        Message::User(content) => {
            let Ok(message) = serf::Message::decode(content) else { return };
            assert_eq!(serf::Message::decode(&message.encode()).as_ref(), Ok(&message));
            match message {
                serf::Message::Query(query) => drop(serf::decode_key(&query.payload)),
                serf::Message::Response(response) => look_into_response(&response.payload),
                _ => {}
            }
        }
        _ => {}
    }
}

fn look_into_response(payload: &[u8]) {
    if let Ok(answer) = KeyAnswer::decode(payload) {
        assert_eq!(KeyAnswer::decode(&answer.encode()), Ok(answer));
    }
    if let Ok(member) = NamedMember::decode(payload) {
        assert_eq!(NamedMember::decode(&NamedMember::encode(member.as_ref())), Ok(member));
    }
}
