//! `quorate failover` against a server that gives prepared answers: what it asks, prints and exits with.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc;

use serde_json::{Value, json};

/// A status that stands for closing the connection without an answer.
const HANG_UP: u16 = 0;

/// A server that gives its answers in order, and then refuses connections.
struct Stub {
    url: String,
    heads: mpsc::Receiver<Vec<String>>,
}

impl Stub {
    fn start(answers: Vec<(u16, Value)>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (sender, heads) = mpsc::channel();
        std::thread::spawn(move || {
            for (status, body) in answers {
                let (mut stream, _) = listener.accept().unwrap();
                let head = BufReader::new(&stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
                sender.send(head.collect()).unwrap();
                if status != HANG_UP {
                    let body = body.to_string();
                    write!(stream, "HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
                }
            }
        });
        Self { url, heads }
    }

    /// The method and the target of each request so far.
    fn requests(&self) -> Vec<String> {
        self.heads.try_iter().map(|head| head[0].replace(" HTTP/1.1", "")).collect()
    }
}

/// The exit code, the output and the errors.
fn run(api: &str, line: &str, environment: &[(&str, &str)]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.arg("failover").args(line.split_whitespace()).env_clear().env("ORCHESTRATOR_API", api);
    let output = command.envs(environment.iter().copied()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn key(host: &str) -> Value {
    json!({"Hostname": host, "Port": 3306})
}

fn server(host: &str, state: u8, error: &str) -> Value {
    json!({
        "Key": key(host), "MasterKey": key("top"), "DataCenter": format!("dc{state}"), "LastSQLError": error,
        "ReplicationSQLThreadState": state, "ReplicationIOThreadState": state,
    })
}

fn ok(details: Value) -> Value {
    json!({"Code": "OK", "Message": "true", "Details": details})
}

#[test]
fn commands_ask_their_route_and_print_their_form() {
    let (a, all) = (server("a", 1, ""), json!([server("a", 1, ""), server("b", 0, "boom"), server("c", 0, "")]));
    let finding = |code| {
        json!({"AnalyzedInstanceKey": key("a"), "ClusterDetails": {"ClusterName": "top:3306"}, "Analysis": code,
            "StructureAnalysis": ["Odd"]})
    };
    #[rustfmt::skip]
    let cases = [
        ("relocate -i a -d top:7", "POST /api/relocate/a/3306/top/7", ok(a.clone()), "a:3306<top:3306\n"),
        ("-i a -c move-gtid -s b -D 9", "POST /api/move-below-gtid/a/9/b/9", ok(a.clone()), "a:3306<top:3306\n"),
        ("--command stop-slave -i a", "POST /api/stop-replica/a/3306", ok(a.clone()), "a:3306\n"),
        ("move-up-replicas -i a -pattern ^b", "POST /api/move-up-replicas/a/3306?pattern=%5Eb", ok(json!([])), ""),
        ("which-replicas -i top", "GET /api/instance-replicas/top/3306", all.clone(), "a:3306\nb:3306\nc:3306\n"),
        ("which-broken-replicas -i top", "GET /api/instance-replicas/top/3306", all.clone(), "b:3306\n"),
        ("dominant-dc", "GET /api/masters", all, "dc0\n"),
        ("which-master -i a", "GET /api/instance/a/3306", a.clone(), "top:3306\n"),
        ("is-replicating -i a", "GET /api/instance/a/3306", a.clone(), "a:3306\n"),
        ("is-replication-stopped -i a", "GET /api/instance/a/3306", a, ""),
        ("can-replicate-from -i a -d b", "GET /api/can-replicate-from/a/3306/b/3306", ok(key("b")), "b:3306\n"),
        ("topology -i a:1", "GET /api/topology/a:1", ok(json!("top\n+ a")), "top\n+ a\n"),
        ("clusters-alias", "GET /api/clusters-info", json!([{"ClusterName": "n", "ClusterAlias": "s"}]), "n,s\n"),
        ("tag -i a -t k=v", "POST /api/tag/a/3306?tag=k%3Dv", ok(key("a")), "a:3306\n"),
        ("begin-downtime -i a -o me -r a/b", "POST /api/begin-downtime/a/3306/me/a%2Fb/10m", ok(key("a")), "a:3306\n"),
        ("graceful-master-takeover -a s", "POST /api/graceful-master-takeover/s",
            ok(json!({"SuccessorKey": key("b")})), "b:3306\n"),
        ("replication-analysis", "GET /api/replication-analysis", ok(json!([finding("Dead"), finding("NoProblem")])),
            "a:3306 (cluster top:3306): Dead\na:3306 (cluster top:3306): Odd\n"),
        ("api -path /audit?x=1", "GET /api/audit?x=1", json!([1]), "[1]\n"),
    ];
    for (line, request, answer, printed) in cases {
        let stub = Stub::start(vec![(200, answer)]);
        assert_eq!(run(&stub.url, line, &[]), (0, printed.to_owned(), String::new()), "{line}");
        assert_eq!(stub.requests(), [request]);
    }
}

#[test]
fn an_error_goes_to_standard_error_and_its_details_to_the_output() {
    let stub = Stub::start(vec![(500, json!({"Code": "ERROR", "Message": "not now", "Details": ["x"]}))]);
    assert_eq!(run(&stub.url, "recover -i a", &[]), (1, "[\"x\"]\n".to_owned(), "not now\n".to_owned()));
}

#[test]
fn errors_are_found_before_anything_is_sent() {
    let stub = Stub::start(vec![(200, ok(Value::Null))]);
    for (line, message) in [
        ("", "no command given"),
        ("relocat", "unknown command \"relocat\"; did you mean \"relocate\"?"),
        ("relocate -i a", "-destination must be provided"),
        ("forget a", "unexpected argument \"a\""),
        ("force-master-failover -a s -d b", "force-master-failover does not take -destination"),
        ("disable-global-recoveries -a s", "disable-global-recoveries does not take -alias"),
        ("untag-all -t k=v -i a", "untag-all does not take -instance"),
        ("clusters -client-cert c.pem", "a client certificate needs its key"),
        ("relocate -i a -d b -reason c", "relocate does not take -reason"),
        ("register-candidate -i a -R prefer -u 1h", "register-candidate does not take -duration"),
        ("clusters -alias s", "clusters does not take -alias"),
        ("graceful-master-takeover-auto -a s -d=", "-destination is empty"),
        ("relocate-replicas -i a -d b -pattern=", "-pattern is empty"),
        ("take-siblings -i a -pattern b", "take-siblings does not take -pattern"),
    ] {
        let (code, _, errors) = run(&stub.url, line, &[]);
        assert!(code == 1 && errors.starts_with(message), "{line}: {errors}");
    }
    assert!(stub.requests().is_empty());
}

#[test]
fn a_read_is_repeated_but_a_change_never() {
    let answers = || vec![(HANG_UP, Value::Null), (200, json!([]))];
    let read = Stub::start(answers());
    let changed = Stub::start(answers());
    assert_eq!((run(&read.url, "clusters", &[]).0, read.requests().len()), (0, 2));
    let (code, _, errors) = run(&changed.url, "skip-query -i a", &[]);
    assert_eq!((code, changed.requests().len()), (1, 1));
    assert!(errors.contains("may have been made"), "{errors}");
}

#[test]
fn of_several_servers_the_leader_is_used_or_else_one_that_reaches_it() {
    let chosen = |first: &[u16], second: &[u16]| {
        let stubs = [first, second].map(|all| Stub::start(all.iter().map(|status| (*status, Value::Null)).collect()));
        let (_, output, errors) = run(&format!("{}/api/ {}", stubs[0].url, stubs[1].url), "which-api", &[]);
        let chosen = stubs.iter().position(|stub| output == format!("{}/api\n", stub.url));
        assert_eq!(chosen.is_none(), errors.starts_with("Cannot determine leader"), "{errors}");
        (chosen, stubs[0].requests().join(", "))
    };
    let both = "GET /api/leader-check, GET /api/routed-leader-check".to_owned();
    assert_eq!(chosen(&[404, 200], &[200]), (Some(1), "GET /api/leader-check".to_owned()));
    assert_eq!(chosen(&[404, 200], &[404]), (Some(0), both.clone()));
    assert_eq!(chosen(&[404, 500], &[404, 500]), (None, both));
}

#[test]
fn credentials_are_sent_and_never_shown() {
    let basic = [("ORCHESTRATOR_AUTH_USER", "u"), ("ORCHESTRATOR_AUTH_PASSWORD", "p")];
    let cases: [(&str, &[_], &str); 5] = [
        ("clusters", &[], "authorization: Basic aW46c2VjcmV0"),
        ("clusters", &basic, "authorization: Basic dTpw"),
        ("clusters -token t", &basic, "authorization: Bearer t"),
        ("clusters", &[("QUORATE_FAILOVER_TOKEN", "e")], "authorization: Bearer e"),
        ("clusters -e X-User:me", &[], "x-user: me"),
    ];
    for (line, environment, header) in cases {
        let stub = Stub::start(vec![(401, json!("who?"))]);
        let (code, _, errors) = run(&stub.url.replace("//", "//in:secret@"), line, environment);
        assert!(code == 1 && errors.contains("401") && !errors.contains("secret"), "{errors}");
        assert!(stub.heads.recv().unwrap().iter().any(|sent| sent == header), "{header}");
    }
}

#[test]
fn a_maintenance_lasts_as_long_as_was_asked() {
    let stub = Stub::start(vec![(200, json!({"Code": "OK", "Details": key("a")}))]);
    assert_eq!(run(&stub.url, "begin-maintenance -i a -o ann -r disk -u 2h", &[]).0, 0);
    assert_eq!(stub.requests(), ["POST /api/begin-maintenance/a/3306/ann/disk/2h"]);
}
