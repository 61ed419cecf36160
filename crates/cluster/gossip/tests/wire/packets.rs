//! Datagrams.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use quorate_gossip::keyring::{Key, Keyring};
use quorate_gossip::wire::message::Message;
use quorate_gossip::wire::packet::{MESSAGE_OVERHEAD, MESSAGES_MAX, open, overhead, seal};
use quorate_gossip::wire::{Dropped, Label, Malformed, Options, Unsendable, codec};

use crate::wire::any;

const NONCE: [u8; 12] = [1; 12];

fn keyring(byte: u8) -> Keyring {
    Keyring::new(Key::new(&[byte; 16]).unwrap())
}

fn nack(sequence: u32) -> Message {
    Message::Nack { sequence }
}

fn sealed(keyring: &Keyring, options: &Options) -> Vec<u8> {
    seal(&[codec::encode(&nack(7))], NONCE, keyring, options).unwrap()
}

#[test]
fn encryption_is_turned_on_in_three_steps_without_losing_a_packet() {
    let step = |verify_incoming, verify_outgoing| {
        (keyring(1), Options { verify_incoming, verify_outgoing, ..Options::default() })
    };
    let steps = [(Keyring::default(), Options::default()), step(false, false), step(false, true), step(true, true)];
    let hears = |to: usize, from: usize| open(&sealed(&steps[from].0, &steps[from].1), &steps[to].0, &steps[to].1);
    for (to, from) in [(0, 0), (0, 1), (1, 0), (1, 1), (1, 2), (2, 1), (2, 2), (2, 3), (3, 2), (3, 3)] {
        assert_eq!(hears(to, from).unwrap().messages, [nack(7)], "{to} from {from}");
    }
    // Whoever skips a step is not heard, and the reason says what to do.
    assert_eq!(hears(0, 2), Err(Dropped::UnknownKey));
    assert_eq!(hears(3, 1), Err(Dropped::NotEncrypted));
    assert_eq!(open(&sealed(&keyring(2), &steps[3].1), &steps[3].0, &steps[3].1), Err(Dropped::UnknownKey));
}

#[test]
fn pools_with_different_labels_do_not_hear_each_other() {
    let labels = ["", "a", "b", "ab"].map(|label| Options { label: Label::new(label).unwrap(), ..Options::default() });
    for keyring in [Keyring::default(), keyring(1)] {
        for (to, from) in labels.iter().flat_map(|to| labels.iter().map(move |from| (to, from))) {
            let opened = open(&sealed(&keyring, from), &keyring, to);
            assert_eq!(
                opened.map(|opened| opened.messages),
                if to == from { Ok(vec![nack(7)]) } else { Err(Dropped::Label) }
            );
        }
    }
    // The label can't be replaced on the way.
    let mut moved = sealed(&keyring(1), &labels[1]);
    moved[2] = b'b';
    assert_eq!(open(&moved, &keyring(1), &labels[2]), Err(Dropped::UnknownKey));
    assert!(Label::new(&"a".repeat(255)).is_ok());
    assert_eq!(
        Label::new(&"a".repeat(256)).unwrap_err().to_string(),
        "a gossip label has at most 255 bytes, but this one has 256"
    );
}

#[test]
fn messages_that_a_release_does_not_know_do_not_hide_the_others() {
    let messages = [codec::encode(&nack(1)), Bytes::from_static(&[99, 1]), Bytes::new(), codec::encode(&nack(2))];
    let (keyring, options) = (Keyring::default(), Options::default());
    let opened = open(&seal(&messages, NONCE, &keyring, &options).unwrap(), &keyring, &options).unwrap();
    assert_eq!(opened.messages, [nack(1), nack(2)]);
    assert_eq!(opened.malformed, 2);
    assert_eq!(codec::decode(&messages[1]), Err(Malformed::Kind(99)));
}

#[test]
fn a_datagram_that_was_cut_off_or_damaged_is_noticed() {
    let messages = [codec::encode(&nack(1)), codec::encode(&nack(2))];
    let (keyring, options) = (Keyring::default(), Options::default());
    let mut bytes = seal(&messages, NONCE, &keyring, &options).unwrap();
    // Older members send no checksum.
    let opened = open(&bytes[5..bytes.len() - 1], &keyring, &options).unwrap();
    assert_eq!((&opened.messages[..], opened.malformed), (&[nack(1)][..], 1));
    bytes[9] ^= 1;
    assert_eq!(open(&bytes, &keyring, &options), Err(Dropped::Checksum));
}

#[test]
fn more_than_fits_is_refused() {
    let (keyring, options) = (Keyring::default(), Options::default());
    let seal = |messages: &[Bytes]| seal(messages, NONCE, &keyring, &options).map(|bytes| bytes.len());
    let message = Bytes::from_static(&[8]);
    assert!(seal(&vec![message.clone(); MESSAGES_MAX]).is_ok());
    assert_eq!(seal(&vec![message.clone(); MESSAGES_MAX + 1]), Err(Unsendable::TooMany(256)));
    assert_eq!(seal(&[message, vec![8; 1 << 16].into()]), Err(Unsendable::TooLong(1 << 16)));
}

proptest! {
    #[test]
    fn what_is_sent_is_read((keyring, options) in any::pool(), messages in vec(any::message(), 1..9)) {
        let encoded: Vec<Bytes> = messages.iter().map(codec::encode).collect();
        let bytes = seal(&encoded, NONCE, &keyring, &options).unwrap();
        let opened = open(&bytes, &keyring, &options).unwrap();
        prop_assert_eq!(opened.malformed, 0);
        prop_assert_eq!(opened.messages, messages);
        // A sender that counts like this never exceeds its datagrams.
        let counted: usize = encoded.iter().map(|message| message.len() + MESSAGE_OVERHEAD).sum();
        let length = overhead(&keyring, &options) + counted;
        prop_assert!(bytes.len() <= length);
        prop_assert!(encoded.len() == 1 || bytes.len() == length);
    }

    #[test]
    fn any_bytes_are_read_or_refused((keyring, options) in any::pool(), kind in 0_u8..14, bytes: Vec<u8>) {
        let _ = open(&bytes, &keyring, &options);
        let _ = open(&[&[kind], &bytes[..]].concat(), &Keyring::default(), &Options::default());
    }

    #[test]
    fn a_changed_byte_never_passes_the_encryption(at in 0_usize..40, bit in 0..8) {
        let options = Options::default();
        let mut bytes = sealed(&keyring(1), &options);
        let at = at % bytes.len();
        bytes[at] ^= 1_u8 << bit;
        prop_assert!(open(&bytes, &keyring(1), &options).is_err());
    }
}
