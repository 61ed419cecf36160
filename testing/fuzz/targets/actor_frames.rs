//! What one node of `quorate-actor` sends to another. Whatever can be read is written and read again unchanged, and
//! no frame that is written is longer than its cost allows.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_actor::remote::wire::{Decoder, Encoder};

const BYTES_MAX: usize = 1 << 16;

fuzz_target!(|bytes: &[u8]| {
    let (mut rest, mut decoder) = (bytes, Decoder::new(BYTES_MAX));
    let (mut encoder, mut second_decoder) = (Encoder::default(), Decoder::new(2 * BYTES_MAX));
    while let Ok(Some((frame, length))) = decoder.read(rest) {
        let mut again = Vec::new();
        encoder.put(&mut again, &frame);
        assert!(frame.packet().is_none() || again.len() <= frame.cost());
        // Two failures of an actor are never equal, but their texts are.
        let expected = format!("{:?}", (frame, again.len()));
        assert_eq!(format!("{:?}", second_decoder.read(&again).unwrap().unwrap()), expected);
        rest = &rest[length..];
    }
});
