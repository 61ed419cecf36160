//! Streams.

use std::task::{Context, Poll, Waker};

use proptest::prelude::*;
use quorate_base::Account;
use quorate_base::account::Charge;
use quorate_base::metrics::Registry;
use quorate_gossip::keyring::{Key, Keyring};
use quorate_gossip::wire::message::Exchange;
use quorate_gossip::wire::stream::{BYTES_MAX, Frame, ReceiveError, Turn, receive, seal};
use quorate_gossip::wire::{Dropped, Label, Malformed, Options, Unsendable};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};

use crate::wire::any;

const NONCE: [u8; 12] = [1; 12];

fn charge(bytes_max: usize) -> Charge {
    Account::new(bytes_max, &Registry::default()).open(None)
}

/// Receives from a stream that never has to be waited for.
fn received<S: AsyncRead + Unpin>(
    mut stream: S,
    turn: Turn,
    keyring: &Keyring,
    options: &Options,
) -> Result<Frame, ReceiveError> {
    let mut charge = charge(usize::MAX);
    let mut receiving = std::pin::pin!(receive(&mut stream, turn, keyring, options, &mut charge));
    match receiving.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(sealed) => Ok(sealed?.open(keyring, options)?),
        Poll::Pending => panic!("it waits"),
    }
}

fn refusal(bytes: &[u8], keyring: &Keyring, options: &Options) -> Dropped {
    match received(bytes, Turn::Request, keyring, options) {
        Err(ReceiveError::Dropped(reason)) => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_frame_is_complete_before_the_stream_ends_however_it_is_cut() {
    let keyring = Keyring::default();
    let options = Options { compress: false, ..Options::default() };
    let frame = Frame::User("a message".into());
    let bytes = seal(&frame, Turn::Request, NONCE, &keyring, &options).unwrap();
    let (mut ours, mut theirs) = tokio::io::duplex(1);
    let mut charge = charge(usize::MAX);
    let (received, ()) = tokio::join!(receive(&mut ours, Turn::Request, &keyring, &options, &mut charge), async {
        theirs.write_all(&bytes).await.unwrap();
    });
    assert_eq!(received.unwrap().open(&keyring, &options).unwrap(), frame);
}

#[tokio::test]
async fn what_has_arrived_is_paid_for() {
    let keyring = Keyring::default();
    let options = Options { compress: false, ..Options::default() };
    let bytes = seal(&Frame::User(vec![0; 50_000].into()), Turn::Request, NONCE, &keyring, &options).unwrap();
    let received = receive(&mut &bytes[..], Turn::Request, &keyring, &options, &mut charge(20_000)).await;
    assert!(matches!(received, Err(ReceiveError::NoRoom(_))));
}

#[test]
fn only_a_long_frame_is_compressed() {
    let keyring = Keyring::default();
    let options = Options { compress: true, ..Options::default() };
    for (length, is_compressed) in [(200_000, false), (300_000, true)] {
        let user_state = b"0123456789".repeat(length / 10).into();
        let frame = Frame::Exchange(Exchange { is_join: false, nodes: Vec::new(), user_state });
        let bytes = seal(&frame, Turn::Request, NONCE, &keyring, &options).unwrap();
        assert_eq!(bytes.len() < length, is_compressed);
        assert_eq!(received(&bytes[..], Turn::Request, &keyring, &options).unwrap(), frame);
    }
}

#[test]
fn announced_lengths_do_not_take_memory() {
    let keyring = Keyring::default();
    let options = Options::default();
    let ends = |bytes: &[u8]| {
        let error = received(bytes, Turn::Request, &keyring, &options).unwrap_err();
        matches!(error, ReceiveError::Stream(error) if error.kind() == std::io::ErrorKind::UnexpectedEof)
    };
    assert!(ends(b"\x06\x82\xa4Join\xc3\xa5Nodes\xcf\x7f\xff\xff\xff\xff\xff\xff\xff"), "members");
    assert!(ends(b"\x08\x81\xaaUserMsgLen\xce\x01\x00\x00\x00"), "bytes of a message");
    assert!(ends(b"\x00\x81\xa4Node\xdb\xff\xff\xff\xff"), "bytes of a name");
    assert!(ends(b""));

    let too_long = Dropped::Malformed(Malformed::TooLong(BYTES_MAX));
    assert_eq!(refusal(b"\x06\x81\xacUserStateLen\xce\xff\xff\xff\xff", &keyring, &options), too_long);
    let with_key = Keyring::new(Key::new(&[1; 16]).unwrap());
    assert_eq!(refusal(b"\x0a\xff\xff\xff\xff", &with_key, &options), too_long);
    // Nor does a stream that never ends.
    let endless = (&b"\x00\x81\xa4Node\xdb\xff\xff\xff\xff"[..]).chain(tokio::io::repeat(0));
    let received = received(endless, Turn::Request, &keyring, &options);
    assert!(matches!(received, Err(ReceiveError::Dropped(reason)) if reason == too_long));
}

#[test]
fn whoever_does_not_belong_here_is_refused_after_the_first_bytes() {
    let none = Keyring::default();
    let some = Keyring::new(Key::new(&[1; 16]).unwrap());
    let options = Options::default();
    let labelled = Options { label: Label::new("a label of 19 bytes").unwrap(), ..Options::default() };
    assert_eq!(refusal(&[0], &some, &options), Dropped::NotEncrypted);
    assert_eq!(refusal(&[10], &none, &options), Dropped::UnknownKey);
    assert_eq!(refusal(&[4], &none, &options), Dropped::Malformed(Malformed::Kind(4)));
    assert_eq!(refusal(&[0], &none, &labelled), Dropped::Label);
    assert_eq!(refusal(&[244, 1], &none, &labelled), Dropped::Label);
    assert_eq!(refusal(&[244], &none, &options), Dropped::Label);
}

#[test]
fn a_frame_that_nobody_would_read_is_not_sent() {
    let frame = Frame::User(vec![0; BYTES_MAX].into());
    let sealed = seal(&frame, Turn::Answer, NONCE, &Keyring::default(), &Options::default());
    assert!(matches!(sealed, Err(Unsendable::TooLong(length)) if length > BYTES_MAX));
}

proptest! {
    #[test]
    fn what_is_sent_is_read((keyring, options) in any::pool(), frame in any::frame(), is_request: bool) {
        let turn = if is_request { Turn::Request } else { Turn::Answer };
        let bytes = seal(&frame, turn, NONCE, &keyring, &options).unwrap();
        prop_assert_eq!(received(&bytes[..], turn, &keyring, &options).unwrap(), frame);
        for length in [0, 1, bytes.len() / 2, bytes.len() - 1] {
            prop_assert!(received(&bytes[..length], turn, &keyring, &options).is_err());
        }
    }

    #[test]
    fn any_bytes_are_read_or_refused((keyring, options) in any::pool(), kind in 0_u8..14, bytes: Vec<u8>) {
        let _ = received(&bytes[..], Turn::Request, &keyring, &options);
        let bytes = [&[kind], &bytes[..]].concat();
        let _ = received(&bytes[..], Turn::Answer, &Keyring::default(), &Options::default());
    }
}
