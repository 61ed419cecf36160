//! What a node of Proto.Actor sends: gRPC's frames, and batches in both dialects.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| quorate_actor::remote::protoactor::check_round_trip(bytes));
