//! Memberlist's compression: LZW as Go's `compress/lzw` writes it, in a struct that names the algorithm.

use quorate_base::msgpack::put_map;
use weezl::{BitOrder, LzwStatus, decode, encode};

use super::fields::{Fields, Malformed, put_bytes_field, put_number_field};
use super::kind;

/// The only algorithm that there has ever been.
const LZW: u8 = 0;
/// The width of what is compressed, in bits.
const WIDTH: u8 = 8;
/// Decompressed content grows by at least this much, in bytes.
const STEP_BYTES: usize = 4 << 10;

/// The compressed form of `content`, or `content` itself if that is not longer.
pub(super) fn shorten(content: Vec<u8>) -> Vec<u8> {
    // Compressing fails only for narrower widths.
    let Ok(compressed) = encode::Encoder::new(BitOrder::Lsb, WIDTH).encode(&content) else { return content };
    let mut out = Vec::with_capacity(compressed.len() + 16);
    out.push(kind::COMPRESSED);
    put_map(&mut out, 2);
    put_number_field(&mut out, "Algo", LZW);
    put_bytes_field(&mut out, "Buf", &compressed);
    if out.len() < content.len() { out } else { content }
}

/// Decompresses what follows the byte for the kind, if that gives at most `bytes_max` bytes. A few bytes can stand for
/// thousands.
pub(super) fn expand(bytes: &[u8], bytes_max: usize) -> Result<Vec<u8>, Malformed> {
    let fields = Fields::read(bytes)?;
    if fields.number::<u8>("Algo")? != LZW {
        return Err(Malformed::Field("Algo"));
    }
    let mut compressed = fields.bytes("Buf")?;
    let mut decoder = decode::Decoder::new(BitOrder::Lsb, WIDTH);
    let mut out = Vec::new();
    let mut length = 0;
    loop {
        if length > bytes_max {
            return Err(Malformed::Compressed);
        }
        if length == out.len() {
            // One more than allowed, to see whether it would go on.
            out.resize((2 * length).max(STEP_BYTES).min(bytes_max + 1), 0);
        }
        let step = decoder.decode_bytes(compressed, &mut out[length..]);
        compressed = &compressed[step.consumed_in..];
        length += step.consumed_out;
        match step.status {
            Ok(LzwStatus::Done) => break,
            Ok(LzwStatus::Ok) => {}
            Ok(LzwStatus::NoProgress) | Err(_) => return Err(Malformed::Compressed),
        }
    }
    out.truncate(length);
    if length > bytes_max { Err(Malformed::Compressed) } else { Ok(out) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// More than fits into the table of LZW, so it starts again.
    fn numbers() -> Vec<u8> {
        (0..3_000).map(|number| format!("{number},")).collect::<String>().into_bytes()
    }

    fn expand_lzw(bytes: &[u8]) -> Result<Vec<u8>, Malformed> {
        let mut out = Vec::new();
        put_map(&mut out, 1);
        put_bytes_field(&mut out, "Buf", bytes);
        expand(&out, 1 << 20)
    }

    #[test]
    fn what_go_has_compressed_is_restored() {
        assert!(expand_lzw(include_bytes!("../../tests/recorded/numbers.lzw")).unwrap() == numbers());
    }

    #[test]
    fn nothing_becomes_longer() {
        assert_eq!(shorten(b"short".to_vec()), b"short");
    }

    #[test]
    fn the_decompressed_size_is_limited() {
        let content = vec![0; 1 << 20];
        let length = 1 << 20;
        let compressed = shorten(content.clone());
        assert!(compressed.len() < 3_000);
        assert!(expand(&compressed[1..], length).unwrap() == content);
        assert_eq!(expand(&compressed[1..], length - 1), Err(Malformed::Compressed));
        assert_eq!(expand(&compressed[1..], 0), Err(Malformed::Compressed));
    }

    #[test]
    fn damaged_content_is_refused() {
        let compressed = include_bytes!("../../tests/recorded/numbers.lzw");
        let without_end = &compressed[..compressed.len() - 2];
        assert_eq!(expand_lzw(without_end), Err(Malformed::Compressed));
        assert_eq!(expand_lzw(&[]), Err(Malformed::Compressed));
        assert_eq!(expand(&[0x81, 0xa4, b'A', b'l', b'g', b'o', 1], 9), Err(Malformed::Field("Algo")));
    }

    proptest! {
        #[test]
        fn what_was_compressed_is_restored(content in prop::collection::vec(0_u8..4, 0..5_000)) {
            let compressed = shorten(content.clone());
            if compressed != content {
                prop_assert_eq!(expand(&compressed[1..], content.len()), Ok(content));
            }
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) {
            let _ = expand_lzw(&bytes);
        }
    }
}
