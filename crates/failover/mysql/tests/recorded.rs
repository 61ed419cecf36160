//! What is read from the answers of real servers. `answers/` has the recordings, `transcripts/` the results.

use std::path::Path;

use quorate_mysql::{Answers, Naming, ReadingError, ReplicaSearch};
use quorate_topology::Instance;

fn recording(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/answers").join(name)).unwrap()
}

fn read(recording: &str) -> Result<Instance, ReadingError> {
    Answers::from_recording(recording).instance(Naming::ReportHost, ReplicaSearch::Reported)
}

#[test]
fn each_release_is_read() {
    let names = quorate_transcript::files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/answers"));
    assert!(!names.is_empty());
    for name in names {
        let instance = serde_json::to_string_pretty(&read(&recording(&name)).unwrap()).unwrap();
        let transcript = quorate_transcript::folder(env!("CARGO_MANIFEST_DIR")).join(name);
        quorate_transcript::settle(&transcript, &(instance + "\n"));
    }
}

#[test]
fn an_applier_with_a_blocked_worker_is_not_idle() {
    for release in ["mariadb-10.11", "mysql-5.7", "mysql-8.4"] {
        let is_idle = |name| read(&recording(&format!("{release}-{name}.txt"))).unwrap().channels[0].is_applier_idle;
        assert_eq!([is_idle("intermediate"), is_idle("blocked-worker")], [true, false], "{release}");
    }
}

#[test]
fn a_replica_that_reports_no_name_is_found_in_the_process_list() {
    let instance = read(
        "## variables\nname\tvalue\nserver_id\t1\nport\t3307\n\
         ## replicas\nHost\tPort\ndb2\t3308\n\t3306\n\
         ## sessions\nHost\tCommand\ndb2:50001\tBinlog Dump\n10.0.0.3:50002\tBinlog Dump GTID\n10.0.0.4:50003\tQuery\n",
    );
    assert_eq!(format!("{:?}", instance.unwrap().replicas), "[10.0.0.3:3307, db2:3308]");
}

#[test]
fn gtids_that_cannot_be_read_are_not_taken_for_none() {
    assert!(read("## variables\nname\tvalue\nserver_id\t1\n## gtids\nexecuted\n0-1\n").is_err());
}
