//! Messages of Raft between servers. Whatever can be read is written and read again unchanged.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use quorate_consensus::wire::{decode_reply, decode_request, encode_reply, encode_request};

fuzz_target!(|bytes: &[u8]| {
    let bytes = Bytes::copy_from_slice(bytes);
    if let Ok(request) = decode_request(&bytes) {
        assert_eq!(decode_request(&encode_request(&request)), Ok(request));
    }
    if let Ok(reply) = decode_reply(&bytes) {
        assert_eq!(decode_reply(&encode_reply(&reply)), Ok(reply));
    }
});
