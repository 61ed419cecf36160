//! The statuses with which Consul starts its registered checks.

use std::fs;

use quorate_agent::store::consul::stand_in;
use quorate_base::Host;
use serde_json::{Value, json};

const NAME: &str = "0123456789abcdef0123456789abcdef";

/// How long Consul may take to start.
const START_S: u64 = 20;

/// Asks for the status `passing`. Returns the status in Consul's report, and how many stand-ins there are.
fn kept(test: &str, how: &Value, report: Option<Value>) -> (Value, usize) {
    let host = Host::real();
    let directory = std::env::temp_dir().join(format!("quorate-agent-{test}-{}", std::process::id()));
    let checks = directory.join("checks");
    let states = checks.join("state");
    fs::create_dir_all(&checks).unwrap();
    fs::write(checks.join(NAME), json!({"Check": {"CheckID": "c", "Name": "c"}, "ChkType": how}).to_string()).unwrap();
    if let Some(report) = report {
        fs::create_dir(&states).unwrap();
        fs::write(states.join(NAME), report.to_string()).unwrap();
    }

    let started_s = host.wall.now_ms() / 1_000;
    let statuses = [("c".to_owned(), ("passing".to_owned(), String::new()))].into();
    stand_in::replace(&host, &directory, &statuses).unwrap();

    let state = quorate_json::value(fs::read(states.join(NAME)).unwrap()).unwrap();
    assert!(state["Expires"].as_u64() > Some(started_s + START_S), "{state}");
    let stand_ins = stand_in::originals(&host, &directory).unwrap().len();
    fs::remove_dir_all(directory).unwrap();
    (state["Status"].clone(), stand_ins)
}

#[test]
fn a_check_gets_a_stand_in_where_consul_never_had_a_report() {
    assert_eq!(kept("stand-in", &json!({"TCP": "a:1", "Interval": "1s", "TTL": 0}), None), (json!("passing"), 1));
}

#[test]
fn a_ttl_check_gets_a_report_unless_it_has_a_valid_one() {
    let report = |expires: u64| Some(json!({"CheckID": "c", "Status": "critical", "Expires": expires}));
    for how in [json!({"TTL": "1s"}), json!({"TTL": 3_600_000_000_000_u64})] {
        for (report, status) in [(None, "passing"), (report(1), "passing"), (report(u64::MAX), "critical")] {
            assert_eq!(kept("report", &how, report), (json!(status), 0));
        }
    }
}

#[test]
fn a_report_does_not_expire_while_consul_starts() {
    let soon = Host::real().wall.now_ms() / 1_000 + START_S;
    let report = json!({"CheckID": "c", "Status": "warning", "Expires": soon});
    assert_eq!(kept("soon", &json!({"TTL": "1m"}), Some(report)), (json!("warning"), 0));
}
