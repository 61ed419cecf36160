//! Requests and replies between servers. Whatever can be read is written and read again unchanged.
//! What was written is compared, because coordinates may contain NaN, which equals nothing.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_protocol::codec::{FORMAT_BASELINE, FORMAT_NEWEST};
use quorate_protocol::message::{decode_reply, decode_request, encode_reply, encode_request};
use quorate_protocol::migration::{MigrationReply, MigrationRequest};

fuzz_target!(|bytes: &[u8]| {
    if let Ok((request, format)) = decode_request(bytes) {
        let again = encode_request(&request, format).expect("what was read can be sent");
        let (read, its_format) = decode_request(&again).expect("what was sent can be read");
        assert_eq!((encode_request(&read, its_format), its_format), (Ok(again), format));
    }
    if let Ok(request) = MigrationRequest::decode(bytes) {
        assert_eq!(MigrationRequest::decode(&request.encode()), Ok(request));
    }
    if let Ok(reply) = MigrationReply::decode(bytes) {
        assert_eq!(MigrationReply::decode(&reply.encode()), Ok(reply));
    }
    if let Ok(reply) = decode_reply(bytes) {
        for format in FORMAT_BASELINE..=FORMAT_NEWEST {
            let once = encode_reply(&reply, format);
            let twice = encode_reply(&decode_reply(&once).expect("what was written can be read"), format);
            assert_eq!(once, twice);
        }
    }
});
