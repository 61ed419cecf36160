//! The body of the fuzz target `protoactor`, here because it needs the private decoders.

use bytes::BytesMut;
use prost::Message;

use super::batch::{self, Batch, Dialect, Letter};
use super::grpc::{self, BATCH_BYTES_MAX};
use super::messages::{Content, RemoteMessage};

/// Reads the bytes as a stream of messages, and as one message. Panics unless whatever can be read is written and read
/// again unchanged, in both dialects.
pub fn check_round_trip(bytes: &[u8]) {
    let mut arrived = BytesMut::from(bytes);
    while let Ok(Some(message)) = grpc::unframe(&mut arrived, BATCH_BYTES_MAX) {
        check_message(&message);
    }
    check_message(bytes);
}

fn check_message(bytes: &[u8]) {
    let Ok(message) = RemoteMessage::decode(bytes) else { return };
    let again = grpc::unframe(&mut grpc::frame(&message).into(), usize::MAX).unwrap().unwrap();
    assert_eq!(RemoteMessage::decode(again).as_ref(), Ok(&message));
    let Some(Content::Batch(bytes)) = message.content else { return };
    let Ok(batch) = Batch::read(bytes) else { return };
    let letters: Vec<Letter> = batch.flatten().filter(|letter| batch::can_name(&letter.target)).collect();
    for dialect in [Dialect::Old, Dialect::New] {
        let written = batch::write(dialect, "a:1", letters.clone());
        let again = Batch::read(written).unwrap();
        assert_eq!(again.dialect, letters.first().map(|_| dialect));
        assert_eq!(again.collect::<Result<Vec<_>, _>>().unwrap(), letters);
    }
}
