//! A restore is planned, guarded and reversible, and a new cluster has something to restore.

use serde_json::{Value, json};

use crate::filled::{MANAGEMENT, ask, configuration, manage};
use crate::running::{Agent, Scratch, wait_until};

const AS_OPERATOR: &str = "-token=5ec2e700-0000-4000-8000-00000000000a";

fn with_keys(keys: &[&str], flags: &[&str]) -> Agent {
    let agent = Agent::start_in_memory(flags);
    for key in keys {
        agent.tell(&["kv", "put", key, key], b"");
    }
    agent
}

fn keys(agent: &Agent) -> String {
    agent.tell(&["kv", "get", "-keys", "-separator=", ""], b"").replace('\n', " ")
}

fn save(agent: &Agent, scratch: &Scratch, name: &str) -> String {
    let path = scratch.path(name);
    agent.tell(&["snapshot", "save", AS_OPERATOR, &path], b"");
    path
}

/// Runs a subcommand of `snapshot` that must succeed, and returns all that it prints, with single spaces.
fn snapshot(agent: &Agent, command: &str, arguments: &[&str]) -> String {
    let (code, output, errors) = agent.outcome(&[&["snapshot", command, AS_OPERATOR], arguments].concat());
    assert_eq!(code, Some(0), "{errors}");
    Vec::from_iter((errors + &output).split_whitespace()).join(" ")
}

/// A new token's accessor and secret.
fn token(agent: &Agent, grants: Value) -> (String, String) {
    let token = manage(agent, "PUT", "/v1/acl/token", grants);
    ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap().to_owned()).into()
}

fn with_policy(agent: &Agent, name: &str, rules: &str) -> (String, String) {
    manage(agent, "PUT", "/v1/acl/policy", json!({"Name": name, "Rules": rules}));
    token(agent, json!({"Description": name, "Policies": [{"Name": name}]}))
}

fn works(agent: &Agent, (_, secret): &(String, String)) -> bool {
    ask(agent, secret, "GET", "/v1/acl/token/self", "").0 == 200
}

fn sees_nodes(agent: &Agent, (_, secret): &(String, String)) -> bool {
    ask(agent, secret, "GET", "/v1/catalog/nodes", "").1.contains("Address")
}

#[test]
fn a_different_clusters_snapshot_needs_force_and_can_be_rolled_back() {
    let scratch = Scratch::new("restore-foreign");
    let staging = save(&with_keys(&["both", "staging"], &["-datacenter=staging"]), &scratch, "staging");
    let production = with_keys(&["both", "production"], &[]);
    let inspected = production.tell(&["snapshot", "inspect", "-format=json", &staging], b"");
    let meta = &quorate_json::from_str::<Value>(&inspected).unwrap()["Meta"];
    assert!(meta["Datacenter"] == "staging" && meta["Time"].as_str().unwrap().starts_with("20"), "{meta}");

    let (code, _, refusal) = production.outcome(&["snapshot", "restore", &staging]);
    let origin = format!(r#"a different cluster, {} in datacenter "staging""#, meta["Cluster"].as_str().unwrap());
    assert!(code == Some(1) && refusal.contains(&origin) && refusal.contains("-force"), "{refusal}");
    assert_eq!(production.outcome(&["snapshot", "restore", "-dry-run", &staging]).0, Some(1));
    let plan = snapshot(&production, "restore", &["-dry-run", "-force", &staging]);
    assert!(plan.contains(r#"remove keys: 1 "production" add keys: 1 "staging""#), "{plan}");
    assert!(production.outcome(&["snapshot", "rollback"]).2.contains("nothing to roll back"));
    assert_eq!(keys(&production), "both production ");

    assert!(snapshot(&production, "restore", &["-force", &staging]).contains(r#"remove keys: 1 "production""#));
    production.tell(&["kv", "put", "since", ""], b"");
    assert_eq!(keys(&production), "both since staging ");
    snapshot(&production, "rollback", &["-dry-run"]);
    assert_eq!(keys(&production), "both since staging ");
    snapshot(&production, "rollback", &[]);
    assert_eq!(keys(&production), "both production ");
    snapshot(&production, "rollback", &[]);
    assert_eq!(keys(&production), "both since staging ");
    snapshot(&production, "rollback", &["-discard"]);
    assert_eq!(production.outcome(&["snapshot", "rollback"]).0, Some(1));

    let empty = with_keys(&[], &[]);
    snapshot(&empty, "restore", &[&staging]);
    assert_eq!(keys(&empty), "both staging ");
}

#[test]
fn a_repeated_restore_and_a_restart_leave_the_way_back() {
    let scratch = Scratch::new("restore-repeated");
    let data = format!("-data-dir={}", scratch.path("data"));
    let start = || Agent::start_until(&["cluster leadership acquired"], &["-server", "-bootstrap", &data]);
    let agent = start();
    let old = save(&agent, &scratch, "old");
    snapshot(&agent, "restore", &[&old]);
    for _ in 0..20 {
        agent.tell(&["kv", "put", "-flags=1", "precious", ""], b"");
        agent.tell(&["kv", "put", "precious", ""], b"");
    }
    let reports = [(); 4].map(|()| snapshot(&agent, "restore", &[&old]));
    assert_eq!(reports.map(|report| report.contains("is dropped")), [false, false, true, true]);
    agent.stop();
    let agent = start();
    let plan = snapshot(&agent, "rollback", &["-dry-run"]);
    let earlier = plan.split([' ', ',']).find(|word| word.starts_with("-before=")).unwrap();
    snapshot(&agent, "rollback", &[earlier]);
    assert_eq!(keys(&agent), "precious ");
}

#[test]
fn a_repeated_restore_keeps_a_state_with_fewer_writes_than_earlier_ones() {
    let scratch = Scratch::new("restore-small");
    let agent = Agent::start_in_memory(&[]);
    let empty = save(&agent, &scratch, "empty");
    for (key, writes) in [("first", 20), ("second", 20), ("orders", 1), ("", 0)] {
        for write in 0..writes {
            agent.ask("PUT", &format!("/v1/kv/{key}"), &write.to_string());
        }
        snapshot(&agent, "restore", &[&empty]);
    }
    let plan = snapshot(&agent, "rollback", &["-dry-run"]);
    snapshot(&agent, "rollback", &[plan.split([' ', ',']).rfind(|word| word.starts_with("-before=")).unwrap()]);
    assert_eq!(keys(&agent), "orders ");
}

#[test]
fn revived_tokens_are_deleted_again_by_a_rollback() {
    let scratch = Scratch::new("restore-revived");
    let agent = Agent::start_in_memory(&[&configuration("")]);
    let admin = token(&agent, json!({"Policies": [{"Name": "global-management"}]}));
    let tokens = [admin, with_policy(&agent, "app", r#"key "a" { policy = "read" }"#)];
    let backup = save(&agent, &scratch, "backup");
    for (accessor, _) in &tokens {
        manage(&agent, "DELETE", &format!("/v1/acl/token/{accessor}"), Value::Null);
    }
    let steps: [(_, &[&str], _); 3] =
        [("restore", &["-revive-tokens", &backup], true), ("rollback", &[], false), ("restore", &[&backup], false)];
    for (command, arguments, are_valid) in steps {
        snapshot(&agent, command, arguments);
        assert_eq!(tokens.each_ref().map(|token| works(&agent, token)), [are_valid; 2], "{command} {arguments:?}");
    }
}

#[test]
fn what_a_different_cluster_grants_to_everybody_goes_with_the_rollback() {
    const ANONYMOUS: &str = "/v1/acl/token/00000000-0000-0000-0000-000000000002";
    let scratch = Scratch::new("restore-anonymous");
    let [staging, production] = [(); 2].map(|()| Agent::start_in_memory(&[&configuration("")]));
    let open = |description| json!({"Description": description, "Policies": [{"Name": "global-management"}]});
    manage(&staging, "PUT", ANONYMOUS, open("open"));
    snapshot(&production, "restore", &["-force", &save(&staging, &scratch, "staging")]);
    manage(&production, "PUT", ANONYMOUS, open("edited"));
    snapshot(&production, "rollback", &[]);
    assert_eq!(ask(&production, "anonymous", "GET", "/v1/acl/tokens", "").0, 403);
}

#[test]
fn its_own_snapshot_changes_nothing_in_a_cluster_with_one_of_everything() {
    let scratch = Scratch::new("restore-same");
    let filled = crate::filled::Filled::start();
    let plan = snapshot(&filled.agent, "restore", &["-dry-run", &save(&filled.agent, &scratch, "now")]);
    assert!(plan.contains("is from this cluster") && plan.contains("already has the same data"), "{plan}");
}

#[test]
fn deleted_tokens_stay_deleted_and_agents_keep_theirs() {
    let scratch = Scratch::new("restore-tokens");
    let agent = Agent::start_in_memory(&[&configuration("")]);
    let leaked = with_policy(&agent, "leaked", r#"key_prefix "" { policy = "write" }"#);
    let demoted = token(&agent, json!({"Policies": [{"Name": "global-management"}]}));
    let backup = save(&agent, &scratch, "backup");
    manage(&agent, "DELETE", &format!("/v1/acl/token/{}", leaked.0), Value::Null);
    manage(&agent, "PUT", &format!("/v1/acl/token/{}", demoted.0), json!({"Policies": []}));
    let of_application = with_policy(&agent, "application", r#"key_prefix "" { policy = "read" }"#);
    let of_agents = [
        token(&agent, json!({"NodeIdentities": [{"NodeName": agent_name(&agent), "Datacenter": "dc1"}]})),
        token(&agent, json!({"TemplatedPolicies": [{"TemplateName": "builtin/dns"}]})),
        with_policy(&agent, "dns", r#"node_prefix "" { policy = "read" }"#),
    ];
    let later = save(&agent, &scratch, "later");

    // The second time, the token may also be missing because of the first.
    for _ in 0..2 {
        let report = snapshot(&agent, "restore", &[&backup]);
        assert!(report.contains(&format!(r#"deleted since: 1 "{} leaked""#, leaked.0)), "{report}");
        assert!(!works(&agent, &leaked) && !works(&agent, &of_application));
        assert!(works(&agent, &demoted) && !sees_nodes(&agent, &demoted));
        assert!(of_agents.iter().all(|token| sees_nodes(&agent, token)));
    }
    snapshot(&agent, "restore", &[&later]);
    assert!(works(&agent, &of_application), "only a restore had removed it");
    snapshot(&agent, "restore", &["-revive-tokens", &backup]);
    assert!(works(&agent, &leaked) && sees_nodes(&agent, &demoted));
    manage(&agent, "DELETE", &format!("/v1/acl/token/{}", of_application.0), Value::Null);
    manage(&agent, "DELETE", &format!("/v1/acl/token/{}", of_agents[0].0), Value::Null);
    snapshot(&agent, "rollback", &[]);
    assert!(!works(&agent, &of_agents[0]) && !works(&agent, &leaked));
}

fn agent_name(agent: &Agent) -> Value {
    manage(agent, "GET", "/v1/agent/self", Value::Null)["Config"]["NodeName"].clone()
}

#[test]
fn a_backup_from_before_acls_locks_out_no_operator_and_allows_no_bootstrap() {
    let scratch = Scratch::new("restore-open");
    let backup = save(&with_keys(&["old"], &[]), &scratch, "open");
    let agent = Agent::start_in_memory(&[r#"-hcl=acl { enabled = true default_policy = "deny" }"#]);
    let (_, first) = ask(&agent, "", "PUT", "/v1/acl/bootstrap", "");
    let secret = quorate_json::from_str::<Value>(&first).unwrap()["SecretID"].as_str().unwrap().to_owned();
    agent.tell(&["snapshot", "restore", "-token", &secret, &backup], b"");
    assert_eq!(ask(&agent, "", "PUT", "/v1/acl/bootstrap", "").0, 403);
    assert_eq!(ask(&agent, &secret, "GET", "/v1/kv/old?raw", ""), (200, "old".to_owned()));
}

#[test]
fn a_different_clusters_tokens_go_with_the_rollback() {
    let scratch = Scratch::new("restore-imported");
    let [staging, production] = [(); 2].map(|()| Agent::start_in_memory(&[&configuration("")]));
    let rules = r#"node_prefix "" { policy = "write" }"#;
    let [of_staging, of_production] = [&staging, &production].map(|agent| with_policy(agent, "agents", rules));
    snapshot(&production, "restore", &["-force", &save(&staging, &scratch, "staging")]);
    assert!(sees_nodes(&production, &of_production) && works(&production, &of_staging));
    snapshot(&production, "rollback", &[]);
    assert!(sees_nodes(&production, &of_production) && !works(&production, &of_staging));
    assert_eq!(ask(&production, MANAGEMENT, "GET", "/v1/acl/policy/name/agents", "").0, 200);
}

#[test]
fn a_lock_that_a_restore_ends_has_its_delay() {
    let scratch = Scratch::new("restore-lock");
    let agent = Agent::start_in_memory(&[]);
    let session = || manage(&agent, "PUT", "/v1/session/create", json!({}))["ID"].as_str().unwrap().to_owned();
    let acquire = |id: &str| manage(&agent, "PUT", &format!("/v1/kv/leader?acquire={id}"), Value::Null);
    let waiting = session();
    let backup = save(&agent, &scratch, "backup");
    assert_eq!(acquire(&session()), true);
    snapshot(&agent, "restore", &[&backup]);
    assert_eq!(acquire(&waiting), false);
}

#[test]
fn a_cluster_from_init_backs_itself_up_and_keeps_only_so_many() {
    let scratch = Scratch::new("restore-automatic");
    let backups = |data: &str| {
        let files = std::fs::read_dir(scratch.path(&format!("{data}/backups"))).into_iter().flatten();
        let mut paths = Vec::from_iter(files.map(|file| file.unwrap().path().display().to_string()));
        paths.retain(|path| path.ends_with(".snap"));
        paths.sort();
        paths
    };
    let data = |name: &str| format!("-data-dir={}", scratch.path(name));
    let first = Agent::start_until(&["backup saved"], &["-server", "-init", "-bind=127.0.0.1", &data("first")]);
    let inspected = first.tell(&["snapshot", "inspect", &backups("first")[0]], b"");
    assert!(inspected.contains("ACLToken"), "{inspected}");

    let schedule = r#"-hcl=backups { interval = "1s" retain = 1 }"#;
    let agent = Agent::start_until(&["backup saved"], &["-server", "-bootstrap", schedule, &data("other")]);
    assert!(!agent.outcome(&["doctor"]).1.contains("no-backup"));
    agent.tell(&["kv", "put", "precious", ""], b"");
    let earlier = backups("other");
    wait_until("a later backup has replaced these", || {
        matches!(&backups("other")[..], [only] if !earlier.contains(only)
            && agent.outcome(&["snapshot", "inspect", only]).1.contains("KVS"))
    });
}
