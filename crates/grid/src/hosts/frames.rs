//! The way of a frame to its subsystem. Within one process, it is neither encoded nor copied.

use std::sync::LazyLock;

use quorate_actor::remote::{Codec, CodecError, Encoded, Incoming, MessageType, Payload, Protocol};

use super::channel::Outbox;
use super::messages::{Body, Frame, Route};
use super::post::{Letter, Post};

/// Room for the fields around the items of a frame, so that its buffer need not grow.
const FIELDS_BYTES: usize = 512;

static CODEC: LazyLock<Codec<Frame>> = LazyLock::new(|| Codec::message_pack("quorate.grid.Frame"));

/// Unlike a derived one, this does not read each frame back. A frame has nothing that MessagePack could change.
impl Protocol for Frame {
    fn message_types() -> Vec<MessageType> {
        vec![MessageType::of(&*CODEC)]
    }

    fn encode(self) -> Result<Encoded, CodecError> {
        let items_bytes = if let Body::Data(data) = &self.body { data.size() } else { 0 };
        let type_name = CODEC.name().clone();
        let mut body = Vec::with_capacity(FIELDS_BYTES + items_bytes);
        match rmp_serde::encode::write_named(&mut body, &self) {
            Ok(()) => Ok(Payload { type_name, format: CODEC.format(), body: body.into() }.into()),
            Err(error) => Err(CodecError::Encode(type_name, error.to_string())),
        }
    }

    fn decode(incoming: &Incoming<'_>) -> Result<Self, CodecError> {
        incoming.read(&*CODEC)?.ok_or_else(|| incoming.unexpected::<Self>())
    }
}

impl Post {
    /// Delivers the frames for this host, and [sends](Self::send) the others.
    pub(super) async fn dispatch(&self, mut outbox: Outbox) {
        let here: &str = self.remote.node().as_ref();
        outbox.extract_if(.., |(node, _)| node == here).for_each(|(node, frame)| self.accept(node, frame));
        self.send(outbox).await;
    }

    /// Takes a frame that comes from this node.
    pub(super) fn accept(&self, node: String, frame: Frame) {
        // From now on the callee ignores earlier starts of its caller, so they must learn that they are replaced.
        if matches!(frame.body, Body::Open(_)) {
            self.register(&frame.from, &Route { generation: frame.session.caller, node: node.clone() });
        }
        self.deliver(&frame.to.clone(), Letter::Frame(node, frame));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::packed::Packed;
    use crate::hosts::digest::Digest;
    use crate::hosts::items::Piece;
    use crate::hosts::messages::{Data, Open};

    #[test]
    fn a_frame_has_the_bytes_that_its_codec_would_write() {
        let pieces = vec![Piece::Packed(Packed::of(1, &vec![7_u64; 20]).unwrap()), Piece::Items(vec![7; 9].into())];
        let data = Data { bytes: vec![7; 300].into(), pieces, digest_since: Some(3), ..Data::default() };
        let open = Open { digest: Some(Digest::new(3)), ..Open::default() };
        for body in [Body::Data(data), Body::Open(open), Body::Lost] {
            let frame = Frame { from: "/".into(), to: Default::default(), session: Default::default(), body };
            let expected = CODEC.encode(&frame).unwrap();
            assert_eq!(frame.encode().unwrap().into_payload(), expected);
        }
    }
}
