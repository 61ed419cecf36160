//! The files in which our agent and Consul's keep registrations. Whatever can be read is written and read again unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_agent::store::{Record, consul};

fuzz_target!(|bytes: &[u8]| {
    for record in consul::decode(bytes).unwrap_or_default() {
        Record::decode(&record.encode()).expect("what was taken over can be stored");
        let file = consul::encode(&record, &Default::default(), &Default::default());
        assert_eq!(file.is_none(), matches!(record, Record::Proxy { .. }), "what was taken over can be handed back");
    }
    if let Ok(record) = Record::decode(bytes) {
        let again = Record::decode(&record.encode()).expect("what was written can be read");
        // Anything that is not kept (a token) is gone after the first time.
        assert_eq!(Record::decode(&again.encode()), Ok(again));
    }
});
