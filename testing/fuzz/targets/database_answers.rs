//! The packets and answers of database servers, and sets of GTIDs: what is read reaches the leader unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_mysql::{Answers, Naming, ReplicaSearch};
use quorate_topology::{Gtids, Instance};

fuzz_target!(|bytes: &[u8]| {
    quorate_mysql::read_packets(&bytes.split(|byte| *byte == b'|').collect::<Vec<_>>());
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(gtids) = Gtids::parse(text) {
        assert_eq!(Gtids::parse(&gtids.to_string()).as_ref(), Ok(&gtids));
        assert_eq!(gtids.beyond(&gtids), 0);
    }
    if let Ok(instance) = Answers::from_recording(text).instance(Naming::ReportHost, ReplicaSearch::Reported) {
        let sent = serde_json::to_string(&instance).unwrap();
        assert_eq!(quorate_json::from_str::<Instance>(&sent).unwrap(), instance);
    }
});
