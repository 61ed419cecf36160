//! Answers of gRPC health services, framed as on the wire.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_agent::run::read_health_reply;

fuzz_target!(|body: &[u8]| {
    let _ = read_health_reply(body);
    // Also try the input in a valid frame, since a fuzzer seldom finds the length.
    let mut framed = vec![0];
    framed.extend_from_slice(&(body.len() as u32).to_be_bytes());
    framed.extend_from_slice(body);
    let _ = read_health_reply(&framed);
});
