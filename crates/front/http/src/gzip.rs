//! Compressed answers, for clients that accept them.
//!
//! Most clients written in Go always do, so the fastest level is used: on loopback and within a data centre, time is
//! worth more than the bytes saved.

use std::io::Write as _;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::HeaderMap;
use hyper::header::ACCEPT_ENCODING;

/// Smaller bodies are not compressed. The limit is Consul's, the size of a packet.
pub(crate) const BYTES_MIN: usize = 1_400;

/// Longer bodies are compressed on a different thread: they take 2 ms or more, and everything else would wait.
pub(crate) const LONG_BYTES: usize = 256 << 10;

/// Whether the client accepts gzip.
pub(crate) fn is_accepted(headers: &HeaderMap) -> bool {
    let texts = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    texts.flat_map(|text| text.split(',')).any(|coding| {
        let (name, parameters) = coding.split_once(';').unwrap_or((coding, ""));
        let quality = parameters.split(';').find_map(|parameter| parameter.trim().strip_prefix("q="));
        let refused = quality.is_some_and(|quality| quality.trim().parse::<f32>().is_ok_and(|quality| quality <= 0.0));
        name.trim().eq_ignore_ascii_case("gzip") && !refused
    })
}

/// Compresses a body.
pub(crate) fn compress(body: &[u8]) -> Bytes {
    compress_at(body, Compression::fast())
}

/// Compresses a body that is sent many times.
pub(crate) fn compress_well(body: &[u8]) -> Bytes {
    compress_at(body, Compression::best())
}

fn compress_at(body: &[u8], level: Compression) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::with_capacity(body.len() / 4), level);
    match encoder.write_all(body).and_then(|()| encoder.finish()) {
        Ok(compressed) => compressed.into(),
        Err(error) => unreachable!("writing to memory does not fail: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_ask_in_several_ways() {
        for (text, accepted) in [
            ("gzip", true),
            ("deflate, gzip;q=1.0, *;q=0.5", true),
            ("GZIP ; q=0.1", true),
            ("gzip;q=0", false),
            ("deflate", false),
            ("", false),
        ] {
            let headers = [(ACCEPT_ENCODING, text.parse().unwrap())].into_iter().collect();
            assert_eq!(is_accepted(&headers), accepted, "{text}");
        }
        assert!(!is_accepted(&HeaderMap::new()));
    }

    #[test]
    fn compressed_bodies_can_be_decompressed() {
        use std::io::Read as _;
        let body = b"quorate ".repeat(1_000);
        let mut back = Vec::new();
        flate2::read::GzDecoder::new(&compress(&body)[..]).read_to_end(&mut back).unwrap();
        assert_eq!(back, body);
    }
}
