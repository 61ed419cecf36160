//! Commands that would change or print something else than what was asked for fail instead.

use crate::running::{Agent, Scratch};

const MANAGEMENT: &str = "5ec2e700-0000-4000-8000-00000000000a";
const WEAK: &str = "5ec2e700-0000-4000-8000-00000000000b";

/// The words of a line, in which `''` is an empty one.
fn words(line: &str) -> Vec<&str> {
    line.split(' ').map(|word| if word == "''" { "" } else { word }).collect()
}

fn tell(agent: &Agent, line: &str) -> String {
    agent.tell(&words(line), b"")
}

#[track_caller]
fn assert_refused(agent: &Agent, line: &str, reason: &str) {
    let (code, output, errors) = agent.outcome(&words(line));
    assert!(code == Some(1) && output.is_empty() && errors.contains(reason), "{line}: {code:?} {output} {errors}");
}

#[test]
fn a_key_changes_only_as_the_line_says() {
    let agent = Agent::start_in_memory(&[]);
    tell(&agent, "kv put a/b old");
    for (line, reason) in [
        ("kv put -modify-index=1 a/b new", "works only with -cas"),
        ("kv put a/b -modify-index=1", "comes too late"),
        ("kv put a/b -cass", "comes too late"),
        ("kv put -ca-file=ca.pem a/b new", "https://"),
        ("kv delete -modify-index=0 a/b", "without -cas"),
        ("kv delete -recurse", "use -all"),
        ("kv delete -recurse ''", "use -all"),
        ("kv delete -recurse /", "use -all"),
        ("kv delete -all a/", "takes no prefix"),
        ("kv delete -datacenter= a/b", "-datacenter is empty"),
        ("kv delete -http-addr= a/b", "-http-addr is empty"),
        (r#"kv import [{"key":"c","value":""},{"key":"a/b","valeu":"YQ=="}]"#, r#"did you mean "value"?"#),
        (r#"kv import [{"key":"a/b"}]"#, "missing field `value`"),
        (r#"kv import [{"key":"a/b","value":""},{"key":"a/b","value":"YQ=="}]"#, "two different values"),
        ("lock '' true", "the prefix is empty"),
    ] {
        assert_refused(&agent, line, reason);
        assert_eq!(tell(&agent, "kv get -recurse"), "a/b:old\n", "{line}");
    }
    tell(&agent, "kv put -- a/c -cas");
    assert_eq!(tell(&agent, "kv get -keys -recurse"), "a/b\na/c\n");
    tell(&agent, "kv delete -recurse -all");
    assert_eq!(tell(&agent, "kv get -keys"), "");
}

#[test]
fn a_negative_duration_is_refused() {
    let agent = Agent::start_in_memory(&[]);
    for (route, body) in [
        ("session/create", r#"{"LockDelay":"-1s"}"#),
        ("operator/autopilot/configuration", r#"{"LastContactThreshold":"-1s"}"#),
        ("operator/history", r#"{"MaxAge":"-1h"}"#),
    ] {
        let answer = agent.ask("PUT", &format!("/v1/{route}"), body);
        assert!(answer.starts_with("HTTP/1.1 400 ") && answer.ends_with("must not be negative"), "{answer}");
    }
}

#[test]
fn a_dry_run_lists_the_keys_and_deletes_none() {
    const END: &str = "Nothing was changed: this is a dry run\n";
    let agent = Agent::start_in_memory(&[]);
    for key in ["a/b", "a/c/d", "e"] {
        tell(&agent, &format!("kv put {key} 1"));
    }
    assert_eq!(
        tell(&agent, "kv delete -dry-run -recurse a/"),
        format!("Would delete: a/b\nWould delete: a/c/d\n{END}")
    );
    assert_eq!(tell(&agent, "kv delete -dry-run e"), format!("Would delete: e\n{END}"));
    assert_eq!(tell(&agent, "kv delete -dry-run a"), END);
    assert_refused(&agent, "kv delete -dry-run -cas -modify-index=1 e", "CAS failed");
    assert_eq!(tell(&agent, "kv get -recurse"), "a/b:1\na/c/d:1\ne:1\n");
}

#[test]
fn a_command_for_the_agent_itself_takes_no_other_datacenter() {
    let agent = Agent::start_in_memory(&[]);
    for line in ["leave", "maint -enable", "services register -name=web", "members", "info", "reload"] {
        assert_refused(&agent, &format!("{line} -datacenter=dc2"), "which is in dc1");
    }
    assert_refused(&agent, "maint -enable false", "Too many arguments");
    assert_eq!(tell(&agent, "maint -datacenter=dc1"), "");
    assert_eq!(tell(&agent, "catalog services"), "consul\n");
}

#[test]
fn a_service_is_not_registered_without_the_check_beside_it() {
    let agent = Agent::start_in_memory(&[]);
    let scratch = Scratch::new("check-beside");
    let text = "service { name = \"web\" }\ncheck { name = \"up\" service_id = \"web\" ttl = \"1m\" }";
    let line = format!("services register {}", scratch.file("web.hcl", text));
    assert_refused(&agent, &line, "web.hcl:2: this check is not part of a service");
    assert_eq!(tell(&agent, "catalog services"), "consul\n");
}

#[test]
fn no_service_of_a_file_is_registered_if_one_is_not_valid() {
    let agent = Agent::start_in_memory(&[]);
    let scratch = Scratch::new("second-invalid");
    let text = r#"services = [{ name = "web" }, { name = "db" check { ttl = "0s" } }]"#;
    assert_refused(&agent, &format!("services register {}", scratch.file("both.hcl", text)), "TTL must be > 0");
    assert_eq!(tell(&agent, "catalog services"), "consul\n");
}

/// An agent with the keys `app/open` and `app/secret`, the second of which [`WEAK`] may not read.
fn start_closed(default_policy: &str) -> Agent {
    let tokens = format!("tokens {{ initial_management = \"{MANAGEMENT}\" }}");
    let agent = Agent::start_in_memory(&[&format!(
        "-hcl=acl {{ enabled = true default_policy = \"{default_policy}\" {tokens} }}"
    )]);
    let rules = r#"-rules={"key_prefix":{"":{"policy":"write"},"app/s":{"policy":"deny"}}}"#;
    for line in [
        format!("kv put -token={MANAGEMENT} app/open 1"),
        format!("kv put -token={MANAGEMENT} app/secret 2"),
        format!("acl policy create -token={MANAGEMENT} -name=weak {rules}"),
        format!("acl token create -token={MANAGEMENT} -policy-name=weak -secret={WEAK}"),
    ] {
        tell(&agent, &line);
    }
    agent
}

#[test]
fn an_answer_that_acls_have_cut_is_never_taken_for_the_whole() {
    let agent = start_closed("deny");
    assert_refused(&agent, &format!("kv export -token={WEAK} app/"), "ACLs hide some results from this token");
    assert_refused(&agent, &format!("kv export -token={WEAK} app/s"), "ACLs hide some results from this token");
    assert_refused(&agent, &format!("kv export -token={WEAK} -as-of=0s app/"), "Permission denied");
    assert_refused(&agent, "kv export app/", "the request has no token");
    assert_refused(&agent, &format!("kv delete -token={WEAK} -dry-run -recurse app/"), "Permission denied");
    assert!(tell(&agent, &format!("kv export -token={WEAK} app/o")).contains("app/open"));
    assert!(tell(&agent, &format!("kv export -token={MANAGEMENT}")).contains("app/secret"));
    for line in ["kv export -partial", "kv get -recurse", "kv get -keys -recurse"] {
        let (code, output, errors) = agent.outcome(&words(&format!("{line} -token={WEAK}")));
        assert!(code == Some(0) && output.contains("app/open") && !output.contains("secret"), "{line}: {output}");
        assert_eq!(errors, "Warning: ACLs hide some results from this token\n", "{line}");
    }
    for line in ["kv get -recurse", "catalog nodes", "catalog services", "members", "intention list"] {
        assert!(agent.outcome(&words(line)).2.starts_with("Warning: ACLs may hide some results"), "{line}");
        assert!(!agent.outcome(&words(&format!("{line} -token={MANAGEMENT}"))).2.contains("ACLs"), "{line}");
    }
    let target = Agent::start_in_memory(&["-node=target"]);
    tell(
        &agent,
        &format!(
            "acl policy create -token={MANAGEMENT} -name=agent -rules={}",
            r#"{"agent_prefix":{"":{"policy":"read"}}}"#
        ),
    );
    tell(&agent, &format!("acl token update -token={MANAGEMENT} -id=anonymous -policy-name=weak -policy-name=agent"));
    let (code, _, errors) = target.outcome(&["import", "-prefix=app/", agent.address()]);
    assert!(code == Some(2) && errors.contains("The copy may be incomplete"), "{code:?} {errors}");
}

#[test]
fn an_export_without_a_token_works_where_nothing_can_be_hidden() {
    let agent = start_closed("allow");
    assert!(tell(&agent, "kv export").contains("app/secret"));
    tell(&agent, &format!("acl token update -token={MANAGEMENT} -id=anonymous -policy-name=weak"));
    assert_refused(&agent, "kv export", "the request has no token");
    tell(&agent, &format!("acl set-agent-token -token={MANAGEMENT} default {WEAK}"));
    assert_refused(&agent, "kv export", "from this token");
}
