//! Commands and records, the content of log entries and snapshots. Whatever can be read is written and read again
//! unchanged. What was written is compared, because coordinates may contain NaN, which equals nothing.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_protocol::codec::{FORMAT_FIRST, FORMAT_NEWEST, decode_command, decode_record, encode_command, encode_record};

fuzz_target!(|bytes: &[u8]| {
    if let Ok(command) = decode_command(bytes) {
        // The activation of an unknown format can be read but not written.
        if let Ok(again) = encode_command(&command, bytes[0]) {
            let read = decode_command(&again).expect("what was written can be read");
            assert_eq!(encode_command(&read, bytes[0]), Ok(again));
        }
    }
    for format in FORMAT_FIRST..=FORMAT_NEWEST {
        if let Ok(record) = decode_record(bytes, format) {
            let written = |record| {
                let mut bytes = Vec::new();
                encode_record(record, format, &mut bytes).expect("what was read in a format can be written in it");
                bytes
            };
            let again = written(&record);
            assert_eq!(written(&decode_record(&again, format).expect("what was written can be read")), again);
        }
    }
});
