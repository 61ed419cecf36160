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
        ("kv delete -token= a/b", "-token is empty"),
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

#[track_caller]
fn assert_answer(agent: &Agent, line: &str, body: &str, status: u16, reason: &str) {
    let (method, route) = line.split_once(' ').unwrap();
    let answer = agent.ask(method, &format!("/v1/{route}"), body);
    assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")) && answer.contains(reason), "{line} {body}: {answer}");
}

#[test]
fn an_empty_field_neither_widens_a_deregistration_nor_drops_a_check() {
    let agent = Agent::start_in_memory(&[]);
    let register = |fields: &str| format!(r#"{{"Node":"x","Address":"10.0.0.1",{fields}}}"#);
    let db = register(r#""Service":{"Service":"db"}"#);
    assert_answer(&agent, "PUT catalog/register", &db, 200, "true");
    for ids in [r#""ServiceID":null"#, r#""checkid":null"#, r#""ServiceID":"""#, r#""ServiceID":"","CheckID":null"#] {
        assert_answer(&agent, "PUT catalog/deregister", &register(ids), 400, "is empty");
    }
    for (fields, reason) in [
        (r#""Service":{"Service":"","Port":80}"#, "needs a name"),
        (r#""Checks":[{"Name":"up","Status":"critical"},{"Name":"up","Status":"passing"}]"#, "Two different checks"),
        (r#""Check":{"CheckID":"UP"},"Checks":[{"Name":"up","Status":"passing"}]"#, "Two different checks"),
    ] {
        assert_answer(&agent, "PUT catalog/register", &register(fields), 400, reason);
    }
    let nameless = r#"[{"Service":{"Verb":"set","Node":"x","Service":{"Port":80}}}]"#;
    assert_answer(&agent, "PUT txn", nameless, 409, "needs a name");
    for check in [r#"{"HTTP":""}"#, r#"{"tcp":null}"#, r#"{"Args":[]}"#, r#"{"TTL":null}"#, r#"{"AliasService":""}"#] {
        assert_answer(&agent, "PUT agent/service/register", &format!(r#"{{"Name":"a","Check":{check}}}"#), 400, "TTL");
    }
    let scratch = Scratch::new("empty-target");
    let file = scratch.file("a.hcl", r#"service { name = "a" check { http = "" } }"#);
    assert_refused(&agent, &format!("services register {file}"), "no target");
    assert!(agent.outcome(&["validate", "-data-dir=/nowhere", &file]).2.contains("no target"));
    assert_eq!(tell(&agent, "catalog services"), "consul\ndb\n");
    // This is how the clients for Go and for .NET remove a node.
    for ids in [r#""ServiceID":"","CheckID":"""#, r#""ServiceID":null,"CheckID":null"#] {
        assert_answer(&agent, "PUT catalog/register", &db, 200, "true");
        assert_answer(&agent, "PUT catalog/deregister", &register(ids), 200, "true");
        assert_eq!(tell(&agent, "catalog services"), "consul\n");
    }
}

#[test]
fn a_transaction_deletes_only_what_all_its_names_agree_on() {
    const ID: &str = "aaaaaaaa-1111-4111-8111-111111111111";
    let agent = Agent::start_in_memory(&[]);
    let parts = r#""Service":{"ID":"db1","Service":"db"},"Check":{"CheckID":"up","ServiceID":"db1"}"#;
    let node = format!(r#"{{"Node":"x","ID":"{ID}","Address":"10.0.0.1",{parts}}}"#);
    assert_answer(&agent, "PUT catalog/register", &node, 200, "true");
    let deletions = |service_id: &str, service: &str, id: &str| {
        [
            format!(
                r#"[{{"Check":{{"Verb":"delete","Check":{{"Node":"x","CheckID":"up","ServiceID":"{service_id}"}}}}}}]"#
            ),
            format!(r#"[{{"Service":{{"Verb":"delete","Node":"x","Service":{{"ID":"db1","Service":"{service}"}}}}}}]"#),
            format!(r#"[{{"Node":{{"Verb":"delete","Node":{{"Node":"x","ID":"{id}"}}}}}}]"#),
        ]
    };
    for wrong in deletions("web1", "web", &ID.replace('a', "b")) {
        assert_answer(&agent, "PUT txn", &wrong, 409, "does not have");
        assert_answer(&agent, "PUT txn?dry-run", &wrong, 409, "does not have");
    }
    assert_answer(&agent, "GET health/checks/db", "", 200, r#""up""#);
    for right in deletions("db1", "db", ID) {
        assert_answer(&agent, "PUT txn", &right, 200, "");
        assert_answer(&agent, "PUT txn", &right, 200, "");
    }
    assert!(!tell(&agent, "catalog nodes").contains("10.0.0.1"));
}

#[test]
fn no_new_key_begins_with_a_slash() {
    const REASON: &str = "begin with a slash";
    let agent = Agent::start_in_memory(&[]);
    tell(&agent, "kv put app/a old");
    for (verb, key) in [("set", "/app/a"), ("delete", "/app/a"), ("delete-tree", "/app/"), ("get-tree", "/app/")] {
        assert_answer(&agent, "PUT txn", &format!(r#"[{{"KV":{{"Verb":"{verb}","Key":"{key}"}}}}]"#), 409, REASON);
    }
    assert_answer(&agent, "PUT kv/%2Fapp/a", "new", 500, REASON);
    assert_answer(&agent, "DELETE kv/%2Fapp/?recurse", "", 500, REASON);
    assert_refused(&agent, r#"kv import [{"key":"b","value":""},{"key":"/app/a","value":"bmV3"}]"#, REASON);
    assert_eq!(tell(&agent, "kv get -recurse"), "app/a:old\n");
    tell(&agent, r#"kv import -prefix=/app [{"key":"/a","value":"bmV3"}]"#);
    assert_eq!(tell(&agent, "kv get -recurse"), "app/a:new\n");
}

#[test]
fn a_command_with_several_writes_finds_a_refusal_before_the_first() {
    let agent = start_closed("allow");
    let scratch = Scratch::new("several-writes");
    let keys = |key: &str, value: &str| format!(r#"[{{"key":"a","value":""}},{{"key":"{key}","value":"{value}"}}]"#);
    let large = scratch.file("large.json", &keys("b", &"A".repeat(800_000)));
    assert_refused(&agent, &format!("kv import @{large}"), "othing was imported");
    assert_refused(&agent, &format!("kv import -token={WEAK} {}", keys("app/secret", "")), "othing was imported");
    let twice = r#"kv import -prefix=p [{"key":"a","value":""},{"key":"/a","value":"YQ=="}]"#;
    assert_refused(&agent, twice, "two different values");
    assert_eq!(tell(&agent, "kv get -keys"), "app/\n");
    // This value fits only without base64.
    tell(&agent, &format!("kv import @{}", scratch.file("fits.json", &keys("b", &"A".repeat(600_000)))));

    let rules = r#"-rules={"service":{"db":{"policy":"read"}}}"#;
    tell(&agent, &format!("acl policy update -token={MANAGEMENT} -name=weak {rules}"));
    for (second, reason) in [
        (r#"name = "b" check { args = ["true"] interval = "5s" }"#, "Scripts are disabled"),
        (r#"name = "db""#, "Permission denied"),
        (r#"name = "b" id = "a""#, "two services have the ID"),
    ] {
        let file = scratch.file("both.hcl", &format!(r#"service {{ name = "a" }} service {{ {second} }}"#));
        assert_refused(&agent, &format!("services register -token={WEAK} {file}"), reason);
        assert_answer(&agent, "GET agent/service/a", "", 404, "");
    }
}

#[test]
fn a_command_does_not_claim_to_have_deleted_what_was_not_there() {
    const ID: &str = "11111111-1111-4111-8111-111111111111";
    let agent = start_closed("deny");
    let by_id = ["token", "policy", "role", "binding-rule"].map(|kind| (format!("acl {kind}"), format!("-id={ID}")));
    let by_name = [("acl auth-method", "-name=m"), ("config", "-kind=service-defaults -name=a"), ("intention", "a b")];
    for (command, rest) in by_id.iter().map(|(command, rest)| (&**command, &**rest)).chain(by_name) {
        assert_refused(&agent, &format!("{command} delete -token={MANAGEMENT} {rest}"), "does not exist");
    }
    assert_answer(&agent, &format!("DELETE acl/token/{ID}?token={MANAGEMENT}"), "", 200, "true");
}

#[test]
fn a_secret_is_not_taken_for_an_accessor_and_not_repeated() {
    let agent = start_closed("deny");
    let answer = agent.ask("DELETE", &format!("/v1/acl/token/{WEAK}?token={MANAGEMENT}"), "");
    assert!(answer.starts_with("HTTP/1.1 500 ") && answer.contains("SecretID") && !answer.contains(WEAK), "{answer}");
    for (secret, reason) in [(WEAK, "SecretID"), ("hunter2", "No such token")] {
        let (code, _, errors) = agent.outcome(&words(&format!("acl token delete -token={MANAGEMENT} -id={secret}")));
        assert!(code == Some(1) && errors.contains(reason) && !errors.contains(secret), "{errors}");
    }
    tell(&agent, &format!("acl set-agent-token -token={MANAGEMENT} dns root"));
    assert!(!agent.log_up_to("Updated agent's ACL token").contains(WEAK));
}

#[test]
fn what_a_template_leaves_is_no_secret() {
    let agent = start_closed("deny");
    let validate = |secret: &str| {
        let scratch = Scratch::new("secret");
        let text = format!(r#"server = true acl {{ enabled = true tokens {{ initial_management = "{secret}" }} }}"#);
        agent.outcome(&["validate", "-data-dir=/nowhere", &scratch.file("acl.hcl", &text)]).2
    };
    for secret in ["$(uuidgen)", "<no value>", "<your-token>", "null", "None", "%TOKEN%", "$token", "`uuidgen`"] {
        assert!(validate(secret).contains("placeholder"), "{secret}");
        let route = format!("PUT agent/token/agent_recovery?token={MANAGEMENT}");
        assert_answer(&agent, &route, &format!(r#"{{"Token":"{secret}"}}"#), 400, "placeholder");
    }
    for secret in ["root", "secret", "p@ssw0rd!", "+a/b_c-d==", MANAGEMENT] {
        assert!(!validate(secret).contains("placeholder"), "{secret}");
    }
}

#[test]
fn an_empty_setting_sends_no_snapshot_to_the_working_directory() {
    let agent = Agent::start_in_memory(&[]);
    let scratch = Scratch::new("empty-bucket");
    let run = |flag: &str| {
        let mut command = std::process::Command::new(crate::running::QUORATE);
        command.args(["snapshot", "agent", "-interval=0", "-http-addr", agent.address(), flag]);
        command.current_dir(&scratch.0).output().unwrap()
    };
    let file = |text: &str| format!("-config-file={}", scratch.file("s.hcl", &format!("snapshot_agent {{ {text} }}")));
    let assert_is_empty = |flag: &str| {
        let ended = run(flag);
        assert!(!ended.status.success() && String::from_utf8_lossy(&ended.stderr).contains("is empty"), "{ended:?}");
    };
    ["-aws-s3-bucket=", "-gcs-bucket= ", "-azure-blob-container-name="].into_iter().for_each(assert_is_empty);
    for text in [
        r#"aws_storage { s3_bucket = "" }"#,
        r#"local_storage { path = "." } google_storage { bucket = "" }"#,
        r#"local_storage { path = "" }"#,
        r#"login { auth_method = "" }"#,
    ] {
        assert_is_empty(&file(text));
    }
    assert_eq!(std::fs::read_dir(&scratch.0).unwrap().count(), 1);
    // Consul's sample file has all blocks.
    let sample = r#"token = "" local_storage { path = "kept" } aws_storage { s3_region = "" s3_bucket = "" }"#;
    std::fs::create_dir(scratch.path("kept")).unwrap();
    assert!(run(&file(sample)).status.success());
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
