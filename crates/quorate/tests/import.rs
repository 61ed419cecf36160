//! `quorate import`: from one agent to another.

use crate::running::Agent;

/// The rows of a summary, by kind: copied, already here, different and kept, refused.
fn counts(summary: &str) -> Vec<(String, [u64; 4])> {
    let row = |line: &str| {
        let mut words = line.split_whitespace();
        let kind = words.next().filter(|kind| ["keys", "nodes", "services", "checks"].contains(kind))?;
        let numbers: Vec<u64> = words.map_while(|word| word.parse().ok()).collect();
        Some((kind.to_owned(), numbers.try_into().ok()?))
    };
    summary.lines().filter_map(row).collect()
}

fn put(agent: &Agent, target: &str, body: &str) -> String {
    let answer = agent.ask("PUT", target, body);
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{target}: {answer}");
    answer.rsplit("\r\n\r\n").next().unwrap().to_owned()
}

/// An answer without its indexes, to compare two agents.
fn content(agent: &Agent, target: &str) -> serde_json::Value {
    let answer = agent.ask("GET", target, "");
    let mut content: serde_json::Value = quorate_json::from_str(answer.rsplit("\r\n\r\n").next().unwrap()).unwrap();
    without_indexes(&mut content);
    content
}

fn without_indexes(value: &mut serde_json::Value) {
    match value {
        serde_json::Value::Array(list) => list.iter_mut().for_each(without_indexes),
        serde_json::Value::Object(fields) => {
            fields.retain(|name, _| !name.ends_with("Index"));
            fields.values_mut().for_each(without_indexes);
        }
        _ => {}
    }
}

/// Keys of every kind: more than one transaction has, names that a path would change, large and empty values, and a lock.
fn fill_keys(agent: &Agent) {
    let set = |key: &str| format!(r#"{{"KV":{{"Verb":"set","Key":{key:?},"Value":"aGk=","Flags":7}}}}"#);
    let odd = ["a//b", "a/b", "./dot", "a/../up", "sp ace/é?#%", "q\"uote\\"].map(set);
    put(agent, "/v1/txn", &format!("[{}]", odd.join(",")));
    for hundred in 0..2 {
        let many: Vec<String> = (0..100).map(|number| set(&format!("many/{hundred}/{number}"))).collect();
        put(agent, "/v1/txn", &format!("[{}]", many.join(",")));
    }
    put(agent, "/v1/kv/large", &"x".repeat(500_000));
    put(agent, "/v1/kv/empty", "");
    let session = put(agent, "/v1/session/create", r#"{"Name":"holder"}"#);
    let session = session.split('"').nth(3).unwrap();
    assert_eq!(put(agent, &format!("/v1/kv/locked?acquire={session}"), "mine").trim(), "true");
}

const KEYS: u64 = 6 + 200 + 3;

#[test]
fn keys_are_copied_once_and_differences_are_kept() {
    let from = Agent::start_in_memory(&[]);
    let to = Agent::start_in_memory(&[]);
    fill_keys(&from);
    let url = format!("http://{}", from.address());
    let import = |flags: &[&str]| {
        let (code, output, errors) = to.outcome(&[&["import"], flags, &[url.as_str()]].concat());
        assert_eq!(errors, "");
        let keys = counts(&output).into_iter().find(|(kind, _)| kind == "keys").unwrap().1;
        (code, keys, output)
    };
    let (code, keys, output) = import(&["-dry-run"]);
    assert_eq!((code, keys), (Some(0), [KEYS, 0, 0, 0]), "{output}");
    assert_eq!(to.tell(&["kv", "get", "-keys", ""], b""), "");
    assert_eq!(import(&["-prefix=many/1/"]).1, [100, 0, 0, 0]);
    assert_eq!(import(&["-prefix=a//"]).1, [1, 0, 0, 0]);
    assert_eq!(import(&["-prefix=/many/1/"]).1, [0, 100, 0, 0], "a slash before the prefix is dropped, as in `kv get`");

    let (code, keys, output) = import(&[]);
    assert_eq!((code, keys), (Some(0), [KEYS - 101, 101, 0, 0]), "{output}");
    for line in ["locks: 1 (their keys", "sessions: 1 (holder)"] {
        assert!(output.contains(line), "{line}: {output}");
    }
    assert_eq!(from.tell(&["kv", "export"], b""), to.tell(&["kv", "export"], b""));
    let with_indexes = || to.tell(&["kv", "get", "-recurse", "-detailed", ""], b"");
    let before = with_indexes();
    assert_eq!(import(&[]).1, [0, KEYS, 0, 0]);
    assert_eq!(with_indexes(), before, "a second copy changes nothing");

    put(&to, "/v1/kv/empty", "newer");
    put(&from, "/v1/kv/fresh", "x");
    let (code, keys, output) = import(&[]);
    assert_eq!((code, keys), (Some(2), [1, KEYS - 1, 1, 0]), "{output}");
    assert!(output.contains("-overwrite replaces them:\n  keys: 1 (empty)\n"), "{output}");
    assert_eq!(to.tell(&["kv", "get", "empty"], b""), "newer\n");
    let (code, keys, _) = import(&["-overwrite"]);
    assert_eq!((code, keys), (Some(0), [1, KEYS, 0, 0]));
    assert_eq!(to.tell(&["kv", "get", "empty"], b""), "\n");
}

#[test]
fn nodes_are_copied_with_their_services_and_checks() {
    let from = Agent::start_in_memory(&[]);
    // Its ID begins with the name of a node that is copied.
    let to = Agent::start_in_memory(&["-node-id=db1c6f2e-0d6b-4a51-9d0e-3f6f5f0f7c01"]);
    let register = |agent: &Agent, body: &str| put(agent, "/v1/catalog/register", body);
    register(
        &from,
        r#"{"Node":"db1","Address":"10.0.0.1","NodeMeta":{"rack":"7"},
            "Service":{"ID":"pg1","Service":"pg","Port":5432,"Tags":["primary"],"Meta":{"a":"b"},"Weights":{"Passing":5,"Warning":1}},
            "Checks":[{"CheckID":"node","Name":"node","Status":"passing"},
                {"CheckID":"pg","Name":"pg","Status":"critical","ServiceID":"pg1","Output":"down",
                 "Definition":{"TCP":"10.0.0.1:5432","Interval":"10s"}}]}"#,
    );
    // A node with an agent that gossips, and one whose agent has failed.
    for (node, status) in [("member", "passing"), ("failed", "critical")] {
        register(
            &from,
            &format!(
                r#"{{"Node":"{node}","Address":"10.0.0.2","Service":{{"Service":"web"}},
                    "Check":{{"CheckID":"serfHealth","Name":"Serf Health Status","Status":"{status}"}}}}"#
            ),
        );
    }
    put(&from, "/v1/agent/service/register", r#"{"Name":"local"}"#);
    let url = format!("http://{}", from.address());
    let import = |flags: &[&str]| to.outcome(&[&["import"], flags, &[url.as_str()]].concat());
    let expected = |nodes, services, checks| {
        let named = [("keys", [0; 4]), ("nodes", nodes), ("services", services), ("checks", checks)];
        named.map(|(kind, counts)| (kind.to_owned(), counts)).to_vec()
    };
    let (code, output, errors) = import(&[]);
    assert_eq!((code, errors.as_str()), (Some(0), ""), "{output}");
    assert_eq!(counts(&output), expected([2, 0, 0, 0], [2, 0, 0, 0], [2, 0, 0, 0]), "{output}");
    for line in [
        "registered again: 1 (local)",
        "nodes that have failed: 1 (failed)",
        "until you update them:\n  nodes: 1 (member)",
    ] {
        assert!(output.contains(line), "{line}: {output}");
    }
    for target in ["/v1/health/service/pg", "/v1/catalog/node/db1", "/v1/health/node/db1", "/v1/catalog/service/pg"] {
        assert_eq!(content(&from, target), content(&to, target), "{target}");
    }
    let (code, output, _) = import(&[]);
    assert_eq!(counts(&output), expected([0, 2, 0, 0], [0, 2, 0, 0], [0, 2, 0, 0]), "{output}");
    assert_eq!(code, Some(0));

    register(&to, r#"{"Node":"db1","SkipNodeUpdate":true,"Service":{"ID":"pg1","Service":"pg","Port":1}}"#);
    let (code, output, _) = import(&[]);
    assert_eq!((code, &counts(&output)[2].1), (Some(2), &[0, 1, 1, 0]), "{output}");
    let (code, output, _) = import(&["-overwrite"]);
    assert_eq!((code, &counts(&output)[2].1), (Some(0), &[1, 1, 0, 0]), "{output}");
    assert_eq!(content(&from, "/v1/catalog/service/pg"), content(&to, "/v1/catalog/service/pg"));
}

#[test]
fn a_copy_that_makes_no_sense_or_breaks_off_says_so() {
    let agent = Agent::start_in_memory(&[]);
    let address = agent.address();
    let same = format!("{address} is the agent to copy from; name the new one with -http-addr\n");
    assert_eq!(agent.outcome(&["import", &format!("http://{address}")]), (Some(1), String::new(), same));
    let (code, output, errors) = agent.outcome(&["import", "http://127.0.0.1:1"]);
    assert_eq!((code, output.as_str()), (Some(1), ""));
    assert!(errors.starts_with("Error querying the agent at 127.0.0.1:1: "), "{errors}");
    let usage = "Give the old Consul's address, such as http://old-consul:8500\n".to_owned();
    assert_eq!(agent.outcome(&["import"]), (Some(1), String::new(), usage));
}
