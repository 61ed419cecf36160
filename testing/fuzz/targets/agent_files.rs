//! The files in which an agent keeps registrations. Whatever can be read is written and read again unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_agent::store::Record;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(record) = Record::decode(bytes) {
        let again = Record::decode(&record.encode()).expect("what was written can be read");
        // Anything that is not kept (a token) is gone after the first time.
        assert_eq!(Record::decode(&again.encode()), Ok(again));
    }
});
