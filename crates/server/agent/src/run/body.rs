//! Receives the body of an answer: decompresses it, keeps its end, and stops at a limit.

use std::io::{self, Write as _};

use flate2::write::MultiGzDecoder;

use super::output::Tail;

/// What to do with a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BodyMode {
    /// Don't read it.
    Nothing,
    /// Keep it as it is.
    AsItIs,
    /// Decompress it with gzip.
    Unpacked,
}

/// The part of a body that has arrived.
pub(super) enum Body {
    AsItIs(Sink),
    Unpacked(Box<MultiGzDecoder<Sink>>),
}

impl Body {
    /// An empty body. It accepts up to `bytes_max` bytes after decompression, and keeps the last `kept_max`.
    pub(super) fn new(mode: BodyMode, bytes_max: usize, kept_max: usize) -> Self {
        let sink = Sink { tail: Tail::new(kept_max), left: bytes_max };
        match mode {
            BodyMode::Unpacked => Self::Unpacked(Box::new(MultiGzDecoder::new(sink))),
            BodyMode::Nothing | BodyMode::AsItIs => Self::AsItIs(sink),
        }
    }

    /// Takes more of the body. An error means that the rest is useless: the body is too large, or not gzip as
    /// announced.
    pub(super) fn push(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::AsItIs(sink) => sink.write_all(bytes),
            Self::Unpacked(decoder) => decoder.write_all(bytes),
        }
    }

    /// The end of what has arrived.
    pub(super) fn into_tail(self) -> Tail {
        match self {
            Self::AsItIs(sink) => sink.tail,
            Self::Unpacked(mut decoder) => {
                // A truncated body counts as far as it can be decompressed.
                let _ = decoder.flush();
                std::mem::replace(&mut decoder.get_mut().tail, Tail::new(0))
            }
        }
    }
}

/// Keeps the end of what is written to it, and fails at the limit.
pub(super) struct Sink {
    tail: Tail,
    /// How many more bytes it takes.
    left: usize,
}

impl io::Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.left == 0 && !bytes.is_empty() {
            return Err(io::Error::other("the body is too large"));
        }
        let taken = bytes.len().min(self.left);
        self.tail.push(&bytes[..taken]);
        self.left -= taken;
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    fn packed(text: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn truncated_bodies_are_decompressed_as_far_as_possible() {
        let packed = packed(b"zipped text");
        let mut whole = Body::new(BodyMode::Unpacked, 100, 4);
        packed.chunks(3).for_each(|chunk| whole.push(chunk).unwrap());
        assert_eq!(whole.into_tail().text(), "text");
        let mut cut = Body::new(BodyMode::Unpacked, 100, 100);
        cut.push(&packed[..packed.len() - 8]).unwrap();
        assert_eq!(cut.into_tail().text(), "zipped text");
        let mut not_packed = Body::new(BodyMode::Unpacked, 100, 100);
        assert!(not_packed.push(b"no gzip at all").is_err());
    }

    #[test]
    fn bodies_stop_at_the_limit() {
        for mode in [BodyMode::AsItIs, BodyMode::Unpacked] {
            let text = vec![b'x'; 1 << 20];
            let mut body = Body::new(mode, 1000, 10);
            let sent = if mode == BodyMode::Unpacked { packed(&text) } else { text };
            assert!(body.push(&sent).is_err(), "{mode:?}");
            assert_eq!(body.into_tail().summary(), "Captured 10 of 1000 bytes\n...\nxxxxxxxxxx");
        }
    }
}
