//! What only real agents show about `/v1/changes`.

use crate::running::Agent;

/// The name and the id of the event that a long poll gets.
fn poll(agent: &Agent, cursor: &str) -> (String, String) {
    let answer = agent.ask("GET", &format!("/v1/changes?prefix=app/&wait=10ms&index={cursor}"), "");
    let last = |name| answer.lines().filter_map(|line| line.strip_prefix(name)).next_back().expect(&answer).to_owned();
    (last("event: "), last("id: "))
}

#[test]
fn a_cursor_of_a_different_cluster_gets_a_snapshot() {
    let [old, rebuilt] = ["old", "rebuilt"].map(|key| {
        let agent = Agent::start(&["-dev"]);
        assert!(agent.ask("PUT", &format!("/v1/kv/app/{key}"), "1").ends_with("true\n"));
        agent
    });
    let (_, own) = poll(&rebuilt, "0");
    assert_eq!(poll(&rebuilt, &own).0, "progress");
    // What the old cluster would have given out at the same index, in the same second.
    let (position, _) = own.rsplit_once('-').unwrap();
    let (_, other) = poll(&old, "0");
    let (_, scope) = other.rsplit_once('-').unwrap();
    assert_eq!(poll(&rebuilt, &format!("{position}-{scope}")).0, "snapshot");
}
