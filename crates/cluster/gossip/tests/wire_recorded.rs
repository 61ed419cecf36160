//! What real agents sent each other is read, and written again as the same bytes. `recorded/README.md` says where it is
//! from.

use std::collections::BTreeSet;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_gossip::keyring::{Key, Keyring};
use quorate_gossip::wire::message::Message;
use quorate_gossip::wire::serf::{self, Filter, KeyAnswer, NamedMember, Question};
use quorate_gossip::wire::stream::{self, Frame, ReceiveError, Turn};
use quorate_gossip::wire::{Label, Options, codec, packet};

/// A line of a recording.
struct Line {
    kind: &'static str,
    bytes: Vec<u8>,
}

fn lines(text: &'static str) -> impl Iterator<Item = Line> {
    text.lines().map(|line| {
        let [kind, _, digits] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
        Line { kind, bytes: (0..digits.len()).step_by(2).map(byte).collect() }
    })
}

fn options(label: &str, compress: bool) -> Options {
    Options { label: Label::new(label).unwrap(), compress, ..Options::default() }
}

/// Reads a frame of which all bytes are there.
fn receive(bytes: &[u8], turn: Turn, keyring: &Keyring, options: &Options) -> Result<Frame, ReceiveError> {
    let mut rest = bytes;
    let mut charge = Account::new(bytes.len(), &Registry::default()).open(None);
    let mut receiving = std::pin::pin!(stream::receive(&mut rest, turn, keyring, options, &mut charge));
    match receiving.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(sealed) => Ok(sealed?.open(keyring, options)?),
        Poll::Pending => panic!("it waits for more"),
    }
}

/// Reads all lines. Returns the kinds of everything in them.
fn read(text: &'static str, keyring: &Keyring, options: &Options) -> String {
    let mut kinds = BTreeSet::new();
    for line in lines(text) {
        match line.kind {
            "datagram" => read_datagram(&line.bytes, keyring, options, &mut kinds),
            "request" => read_frame(&line.bytes, Turn::Request, keyring, options, &mut kinds),
            _ => read_frame(&line.bytes, Turn::Answer, keyring, options, &mut kinds),
        }
    }
    kinds.into_iter().collect::<Vec<_>>().join(", ")
}

fn read_datagram(bytes: &[u8], keyring: &Keyring, options: &Options, kinds: &mut BTreeSet<String>) {
    let opened = packet::open(bytes, keyring, options).unwrap();
    assert_eq!(opened.malformed, 0);
    assert!(!opened.messages.is_empty());
    if keyring.is_empty() {
        assert_same_datagram(&opened.messages, bytes, options);
    }
    opened.messages.iter().for_each(|message| look_into(message, kinds));
}

/// Real members leave the checksum out while they do not know the receiver.
fn assert_same_datagram(messages: &[Message], bytes: &[u8], options: &Options) {
    let messages: Vec<Bytes> = messages.iter().map(codec::encode).collect();
    let again = packet::seal(&messages, [0; 12], &Keyring::default(), options).unwrap();
    // The overhead consists of the label, the checksum with its kind, and two bytes for several messages.
    let label = packet::overhead(&Keyring::default(), options) - 5 - 2;
    let without_checksum = [&again[..label], &again[label + 5..]].concat();
    assert!(again == bytes || without_checksum == bytes, "{messages:?}");
}

fn read_frame(bytes: &[u8], turn: Turn, keyring: &Keyring, options: &Options, kinds: &mut BTreeSet<String>) {
    let frame = match receive(bytes, turn, keyring, options) {
        Ok(frame) => frame,
        Err(error) => {
            kinds.insert(format!("refused: {error}"));
            return;
        }
    };
    kinds.insert(format!("stream: {}", name(&frame)));
    // Real members compress even what becomes longer by it.
    if keyring.is_empty() && !options.compress {
        assert_eq!(stream::seal(&frame, turn, [0; 12], keyring, options).unwrap(), bytes);
    }
    let Frame::Exchange(exchange) = frame else { return };
    exchange.nodes.iter().for_each(|node| assert_same_tags(&node.node.meta));
    if exchange.user_state != "state" {
        let state = serf::State::decode(&exchange.user_state).unwrap();
        assert!(!state.changes.is_empty());
        assert_eq!(serf::State::decode(&state.encode()), Ok(state));
    }
}

/// The name of an enum's variant.
fn name(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}").split(|character: char| !character.is_alphanumeric()).next().unwrap().to_owned()
}

fn look_into(message: &Message, kinds: &mut BTreeSet<String>) {
    kinds.insert(name(message));
    match message {
        Message::Alive(alive) => assert_same_tags(&alive.meta),
        Message::Ack { payload, .. } if !payload.is_empty() => {
            assert_eq!(serf::encode_coordinate(&serf::decode_coordinate(payload).unwrap()), payload);
        }
        Message::User(content) if content != "a datagram" => look_into_serf(content, kinds),
        _ => {}
    }
}

fn look_into_serf(content: &Bytes, kinds: &mut BTreeSet<String>) {
    let message = serf::Message::decode(content).unwrap();
    assert_eq!(message.encode(), content);
    kinds.insert(format!("serf: {}", name(&message)));
    match message {
        serf::Message::Relay { message, .. } => look_into_serf(&message, kinds),
        serf::Message::Query(query) => {
            kinds.extend(query.filters.iter().map(|filter| format!("serf: filter by {}", name(filter))));
            assert!(!query.filters.iter().any(|filter| matches!(filter, Filter::Unknown(_))));
            let Some(question) = Question::of(&query.name) else { return };
            kinds.insert(format!("serf: {}", question.name()));
            if !matches!(question, Question::Ping | Question::Conflict) {
                assert_eq!(serf::encode_key(serf::decode_key(&query.payload).unwrap().as_ref()), query.payload);
            }
        }
        serf::Message::Response(response) => match response.payload.first() {
            Some(6) => {
                let member = NamedMember::decode(&response.payload).unwrap();
                assert_eq!(NamedMember::decode(&NamedMember::encode(member.as_ref())), Ok(member));
                kinds.insert("serf: who has a name".to_owned());
            }
            Some(8) => {
                let answer = KeyAnswer::decode(&response.payload).unwrap();
                assert_eq!(answer.encode(), response.payload);
                kinds.insert(format!("serf: keys, {}", if answer.is_done { "done" } else { "refused" }));
            }
            _ => {}
        },
        _ => {}
    }
}

/// Go writes maps in any order.
fn assert_same_tags(meta: &Bytes) {
    let tags = serf::decode_tags(meta).unwrap();
    assert!(tags.contains_key("role"));
    assert_eq!(serf::decode_tags(&serf::encode_tags(&tags)), Ok(tags));
}

#[test]
fn plain_agents() {
    let found = read(include_str!("recorded/serf_plain.txt"), &Keyring::default(), &options("", false));
    let expected = "Ack, Alive, Dead, IndirectPing, Nack, Ping, Suspect, User, \
        serf: Event, serf: Join, serf: Leave, serf: Query, serf: Relay, serf: Response, \
        serf: _serf_conflict, serf: filter by Nodes, serf: filter by Tag, serf: who has a name, \
        stream: Ack, stream: Exchange, stream: Ping";
    assert_eq!(found, expected);
}

#[test]
fn agents_that_encrypt_and_compress_through_a_change_of_keys() {
    let mut keyring = Keyring::new(Key::from_base64("EBESExQVFhcYGRobHB0eHyAhIiMkJSYnKCkqKywtLi8=").unwrap());
    keyring.install(Key::from_base64("AAECAwQFBgcICQoLDA0ODw==").unwrap()).unwrap();
    let found = read(include_str!("recorded/serf_encrypted.txt"), &keyring, &options("", true));
    let expected = "Ack, Alive, Dead, Ping, User, \
        serf: Event, serf: Join, serf: Leave, serf: Query, serf: Relay, serf: Response, \
        serf: _serf_install-key, serf: _serf_list-keys, serf: _serf_remove-key, serf: _serf_use-key, \
        serf: filter by Nodes, serf: filter by Tag, serf: keys, done, serf: keys, refused, stream: Exchange";
    assert_eq!(found, expected);
}

#[test]
fn members_with_a_label_that_compress() {
    let found = read(include_str!("recorded/memberlist_plain.txt"), &Keyring::default(), &options("here", true));
    let expected = "Ack, Alive, Ping, User, refused: it is encrypted with a key that this member does not have, \
        stream: Error, stream: Exchange, stream: User";
    assert_eq!(found, expected);
}

#[test]
fn members_with_a_label_and_the_first_version_of_the_encryption() {
    let keyring = Keyring::new(Key::new(b"a key of 24 bytes, yes..").unwrap());
    let found = read(include_str!("recorded/memberlist_encrypted.txt"), &keyring, &options("here", true));
    let expected = "Ack, Alive, Ping, User, refused: it is not encrypted, but this member has a gossip key, \
        stream: Error, stream: Exchange, stream: User";
    assert_eq!(found, expected);
}
