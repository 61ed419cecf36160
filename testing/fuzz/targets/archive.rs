//! Archives for `snapshot restore`, as they are and packed so that the fuzzer reaches their entries; as a whole and byte
//! by byte.

#![no_main]

use std::io::Write as _;

use libfuzzer_sys::fuzz_target;
use quorate_archive::{ArchiveDecoder, Decoded};
use quorate_protocol::archive::{ArchiveError, ArchiveReader, Next};
use quorate_state::Record;

type Read = (Vec<Next>, Vec<Record>, Option<ArchiveError>);

fuzz_target!(|bytes: &[u8]| {
    assert_eq!(read(bytes, bytes.len().max(1)), read(bytes, 1));
    let packed = packed(bytes);
    assert_eq!(read(&packed, packed.len()), read(&packed, 7));
    assert_eq!(decode(&packed, packed.len()), decode(&packed, 7));
});

/// What `snapshot decode` prints of an archive that arrives in chunks.
fn decode(bytes: &[u8], piece: usize) -> (Vec<u8>, Option<ArchiveError>) {
    let (mut decoder, mut pieces, mut lines) = (ArchiveDecoder::default(), bytes.chunks(piece), Vec::new());
    loop {
        match decoder.next(&mut lines) {
            Ok(Decoded::Line) => {}
            Ok(Decoded::Starved) => match pieces.next() {
                Some(piece) => decoder.feed(piece),
                None => decoder.end_input(),
            },
            end => return (lines, end.err()),
        }
    }
}

/// Reads an archive that arrives in chunks.
fn read(bytes: &[u8], piece: usize) -> Read {
    let mut reader = ArchiveReader::default();
    let (mut seen, mut records) = (Vec::new(), Vec::new());
    let mut pieces = bytes.chunks(piece);
    loop {
        match reader.next(&mut records) {
            Ok(Next::Starved) => match pieces.next() {
                Some(piece) => reader.feed(piece),
                None => reader.end_input(),
            },
            Ok(Next::End) => return (seen, records, None),
            Ok(next) => seen.push(next),
            Err(error) => return (seen, records, Some(error)),
        }
    }
}

/// An archive whose `state.bin` is the bytes. Its checksums are not right, so its end is never reached.
fn packed(state: &[u8]) -> Vec<u8> {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    for (name, content) in [("meta.json", &b"{}"[..]), ("state.bin", state)] {
        let mut head = tar::Header::new_ustar();
        head.set_path(name).expect("the name is short");
        head.set_size(content.len() as u64);
        head.set_cksum();
        gzip.write_all(head.as_bytes()).expect("writing to memory never fails");
        gzip.write_all(content).expect("writing to memory never fails");
        gzip.write_all(&vec![0; content.len().next_multiple_of(512) - content.len()])
            .expect("writing to memory never fails");
    }
    gzip.finish().expect("writing to memory never fails")
}
