//! The commands of the binary, against a real agent.

use std::ffi::OsStr;
use std::io::{BufReader, ErrorKind, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::running::commands::{run, text};
use crate::running::requests::ask_at;
use crate::running::{Agent, QUORATE, Scratch, lines_up_to, runs, signal, wait_until};
use nix::sys::signal::Signal;

#[test]
fn under_the_name_of_consul_it_does_the_same() {
    let scratch = Scratch::new("symlink");
    let consul = scratch.0.join("consul");
    std::os::unix::fs::symlink(QUORATE, &consul).unwrap();
    for arguments in [&["version"][..], &["kv", "get", "-h"], &["kv", "get"], &["kv"], &[]] {
        let ours = run(QUORATE, arguments);
        let theirs = run(&consul, arguments);
        // The help uses the name that it was called by.
        let renamed = |output: &[u8]| text(output).replace("quorate ", "consul ");
        let output = renamed(&ours.stdout);
        let errors = renamed(&ours.stderr);
        assert_eq!((ours.status, output, errors), (theirs.status, text(&theirs.stdout), text(&theirs.stderr)));
    }
    let help = text(&run(&consul, &["--help", "members"]).stdout);
    assert!(help.contains("Usage: consul members"), "{help}");
    let version = text(&run(&consul, &["version"]).stdout);
    assert!(version.starts_with("Consul v1.13.9\nQuorate v"), "{version}");
}

#[test]
fn version_members_and_the_agent_name_the_same_build() {
    let agent = Agent::start_in_memory(&[]);
    let version = agent.tell(&["version", "-format=json"], b"");
    let version: serde_json::Value = quorate_json::value(version.as_bytes()).unwrap();
    let revision = version["Revision"].as_str().unwrap();
    assert_eq!(revision, env!("QUORATE_REVISION"));
    let build = [env!("CARGO_PKG_VERSION"), revision].join("+");
    let members = agent.tell(&["members"], b"");
    assert_eq!(members.split_whitespace().last(), Some(build.trim_end_matches('+')), "{members}");
    let info = agent.tell(&["info"], b"");
    assert!(info.contains(&format!("\trevision = {revision}\n")), "{info}");
}

#[test]
fn a_tree_is_not_deleted_with_recurse_false() {
    let agent = Agent::start_in_memory(&[]);
    for key in ["user/1", "user/10"] {
        agent.tell(&["kv", "put", key], b"");
    }
    ask_at(agent.address(), "DELETE", "/v1/kv/user/1?recurse=false");
    assert_eq!(agent.tell(&["kv", "get", "-keys", "user/"], b""), "user/10\n");
}

#[test]
fn a_flag_after_an_argument_is_refused() {
    let agent = Agent::start_in_memory(&[]);
    assert!(agent.outcome(&["kv", "put", "a", "-token=secret"]).2.starts_with("-token comes too late"));
    assert_eq!(agent.tell(&["kv", "get", "-keys"], b""), "");
    assert_eq!(agent.outcome(&["kv", "put", "--", "a", "-token=secret"]).2, "");
    assert_eq!(agent.outcome(&["lock", "a", "true", "-verbose"]).2, "");
}

#[test]
fn keys_move_from_one_server_to_another() {
    let scratch = Scratch::new("move");
    let from = Agent::start_in_memory(&[]);
    let to = Agent::start_in_memory(&[]);
    assert_eq!(
        from.tell(&["kv", "put", "-flags=7", "config/limit", "5"], b""),
        "Success! Data written to: config/limit\n"
    );
    from.tell(&["kv", "put", "config/motd", "-"], "<h\u{e9}llo>\n".as_bytes());

    let exported = from.tell(&["kv", "export", "config/"], b"");
    assert_eq!(to.tell(&["kv", "import", "-"], exported.as_bytes()), "Imported: config/limit\nImported: config/motd\n");
    assert_eq!(to.tell(&["kv", "export", "config/"], b""), exported);
    assert_eq!(to.tell(&["kv", "get", "config/motd"], b""), "<h\u{e9}llo>\n\n");
    // Keys in the format of the HTTP API, and names that the path of a URL would change.
    let raw = br#"[{"LockIndex":0,"Key":"raw//key","Flags":7,"Value":"YQ=="},{"Key":"raw/key","Value":"Yg=="}]"#;
    assert_eq!(to.tell(&["kv", "import", "-"], raw), "Imported: raw//key\nImported: raw/key\n");
    assert_eq!(to.tell(&["kv", "get", "-recurse", "raw/"], b""), "raw//key:a\nraw/key:b\n");

    let archive = scratch.path("state.snap");
    // An attempt that was killed left this, readable by everybody.
    scratch.file("state.snap.unverified", "");
    assert!(from.tell(&["snapshot", "save", &archive], b"").starts_with("Saved and verified snapshot to index "));
    assert!(!Path::new(&format!("{archive}.unverified")).exists());
    assert_eq!(std::fs::metadata(&archive).unwrap().permissions().mode() & 0o777, 0o600);
    let inspected = from.tell(&["snapshot", "inspect", "-kvdetails", &archive], b"");
    assert!(inspected.contains("\n config/limit      1 ") && inspected.contains("\n KVS "), "{inspected}");
    to.tell(&["kv", "delete", "-recurse", "config/"], b"");
    assert_eq!(to.tell(&["snapshot", "restore", "-force", &archive], b""), "Restored snapshot\n");
    assert_eq!(to.tell(&["kv", "get", "-keys", "config/"], b""), "config/limit\nconfig/motd\n");

    let peers = to.tell(&["operator", "raft", "list-peers"], b"");
    assert_eq!(peers.lines().next().unwrap().split_whitespace().last(), Some("RaftProtocol"));
    assert!(peers.contains("leader"), "{peers}");
}

/// An archive of Consul 1.13.9 with entries that Quorate has no place for yet.
const CONSUL_ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../server/archive/tests/consul-1.13.snap");

#[test]
fn what_a_snapshot_of_consul_loses_is_printed() {
    let agent = Agent::start_in_memory(&[]);
    let lost = "1 nodes, services and checks of peered clusters";
    let inspected = agent.tell(&["snapshot", "inspect", CONSUL_ARCHIVE], b"");
    assert!(inspected.ends_with(&format!("\n\n Not restored by Quorate yet: {lost}\n")), "{inspected}");
    assert_eq!(
        agent.tell(&["snapshot", "restore", CONSUL_ARCHIVE], b""),
        format!("Restored snapshot\nNot restored, because Quorate does not support them yet: {lost}\n")
    );
    agent.tell(&["kv", "get", "none"], b"");
}

#[test]
fn usage_counts_instances_by_kind() {
    let agent = Agent::start_in_memory(&[]);
    for service in [r#""Service":"web""#, r#""Service":"gate","Kind":"mesh-gateway","Port":1"#] {
        agent.ask("PUT", "/v1/catalog/register", &format!(r#"{{"Node":"a","Address":"a","Service":{{{service}}}}}"#));
    }
    let usage = |flags: &[&str]| agent.tell(&[&["operator", "usage", "instances"], flags].concat(), b"");
    let billable = usage(&["-billable"]);
    let in_mesh = usage(&["-connect"]);
    assert!(
        billable.starts_with("Billable Service Instances Total: 1\ndc1 Billable Service Instances: 1\n"),
        "{billable}"
    );
    assert!(in_mesh.starts_with("Connect Services\n") && in_mesh.contains("\nmesh-gateway         1\n"), "{in_mesh}");
    assert!(usage(&[]).ends_with(&in_mesh) && !billable.contains("Connect"));
    assert!(usage(&["-all-datacenters"]).contains("\ndc1         mesh-gateway         1\n"));
}

#[test]
fn round_trip_times_are_estimated_from_coordinates() {
    let agent = Agent::start_in_memory(&["-node=here"]);
    for (node, segment, seconds) in [("here", "", 0.0), ("there", "", 0.0125), ("apart", "x", 1.0)] {
        agent.ask("PUT", "/v1/catalog/register", &format!(r#"{{"Node":"{node}","SkipNodeUpdate":true}}"#));
        let coordinate = format!(r#"{{"Vec":[{seconds},0,0,0,0,0,0,0]}}"#);
        let update = format!(r#"{{"Node":"{node}","Segment":"{segment}","Coord":{coordinate}}}"#);
        assert!(agent.ask("PUT", "/v1/coordinate/update", &update).starts_with("HTTP/1.1 200 OK"));
    }
    let estimated = |names: &str| format!("Estimated {names} rtt: 12.500 ms (using LAN coordinates)\n");
    assert_eq!(agent.tell(&["rtt", "THERE"], b""), estimated("THERE <-> here"));
    assert_eq!(agent.tell(&["rtt", "here", "there"], b""), estimated("here <-> there"));
    let between_servers = "Estimated here.dc1 <-> here.dc1 rtt: 0.000 ms (using WAN coordinates)\n";
    assert_eq!(agent.tell(&["rtt", "-wan", "here.dc1"], b""), between_servers);
    for (line, said) in [
        (&["rtt"][..], "One or two node names must be specified\n"),
        (&["rtt", "a", "b", "c"], "One or two node names must be specified\n"),
        (&["rtt", "nope"], "Could not find a coordinate for node \"nope\"\n"),
        // They have no segment in common.
        (&["rtt", "apart", "there"], "Could not find a coordinate for node \"apart\"\n"),
        (&["rtt", "-wan", "here"], "Node names must be specified as <node name>.<datacenter> with -wan\n"),
        (&["rtt", "-wan", "here.dc2"], "Could not find a coordinate for node \"here.dc2\"\n"),
    ] {
        assert_eq!(agent.outcome(line), (Some(1), String::new(), said.to_owned()), "{line:?}");
    }
}

#[test]
fn a_flag_changes_one_setting_of_autopilot() {
    let agent = Agent::start_in_memory(&[]);
    let autopilot = |arguments: &[&str]| agent.tell(&[&["operator", "autopilot"], arguments].concat(), b"");
    let configuration = |quorum: u8, threshold: &str| {
        format!(
            "CleanupDeadServers = true\nLastContactThreshold = {threshold}\nMaxTrailingLogs = 250\n\
             MinQuorum = {quorum}\nServerStabilizationTime = 10s\nRedundancyZoneTag = \"\"\n\
             DisableUpgradeMigration = false\nUpgradeVersionTag = \"\"\n"
        )
    };
    assert_eq!(autopilot(&["get-config"]), configuration(0, "200ms"));
    // A change is a check-and-set, which would lose against the leader's own first write.
    wait_until("the leader has stored its settings", || {
        !agent.ask("GET", "/v1/operator/autopilot/configuration", "").replace(' ', "").contains(r#""ModifyIndex":0"#)
    });
    assert_eq!(autopilot(&["set-config", "-min-quorum=3"]), "Configuration updated!\n");
    assert_eq!(autopilot(&["set-config", "-last-contact-threshold", "90s"]), "Configuration updated!\n");
    assert_eq!(autopilot(&["get-config", "-stale"]), configuration(3, "1m30s"));
}

#[test]
fn a_slash_before_a_key_is_dropped() {
    let agent = Agent::start_in_memory(&[]);
    agent.tell(&["kv", "put", "wk", "x"], b"");
    let watched = agent.tell(&["watch", "-type=key", "-key=wk"], b"");
    assert_eq!(agent.tell(&["watch", "-type=key", "-key=/wk"], b""), watched);
    assert_eq!(
        agent.tell(&["watch", "-type=keyprefix", "-prefix=/w"], b""),
        agent.tell(&["watch", "-type=keyprefix", "-prefix=w"], b"")
    );
    assert_eq!(agent.tell(&["kv", "get", "/wk"], b""), "x\n");
    assert_eq!(agent.outcome(&["kv", "get", "//wk"]).2, "Error! No key exists at: /wk\n");
    for (line, failed) in [
        (&["maint", "-enable", "-service=/x"][..], "Error enabling service maintenance"),
        (&["services", "deregister", "-id=/x"], "Error deregistering service \"\""),
    ] {
        let (code, _, said) = agent.outcome(line);
        let unknown = "Unexpected response code: 404 (Unknown service ID \"/x\".";
        assert!(code == Some(1) && said.starts_with(&format!("{failed}: {unknown}")), "{said}");
    }
}

/// Servers redirect a path with an empty part, `.` or `..` to the clean one, which names a different key.
#[test]
fn commands_act_on_the_key_that_they_are_given() {
    let agent = Agent::start_in_memory(&[]);
    for (odd, clean) in [("dd//x", "dd/x"), ("ee/./x", "ee/x"), ("ff/../x", "x"), ("g/..", "g"), (".", "..")] {
        agent.tell(&["kv", "put", clean, "clean"], b"");
        assert_eq!(agent.outcome(&["kv", "get", odd]).2, format!("Error! No key exists at: {odd}\n"));
        assert_eq!(agent.tell(&["kv", "delete", odd], b""), format!("Success! Deleted key: {odd}\n"));
        assert_eq!(agent.tell(&["kv", "get", clean], b""), "clean\n", "after {odd} was deleted");
        agent.tell(&["kv", "put", odd, "odd"], b"");
        let values = [odd, clean].map(|key| agent.tell(&["kv", "get", key], b""));
        assert_eq!(values, ["odd\n", "clean\n"], "{odd}");
    }
}

#[test]
fn an_import_says_which_keys_were_refused() {
    let agent = Agent::start_in_memory(&["-hcl=limits { kv_max_value_size = 600000 }"]);
    // Too many keys and too much data for one transaction. The last value needs a request of its own.
    let entry = |key: &str, bytes: usize| format!(r#"{{"key":"{key}","value":"{}"}}"#, "A".repeat(bytes / 3 * 4));
    let mut entries: Vec<String> = (0..150).map(|number| entry(&format!("many/{number:03}"), 3)).collect();
    entries.extend([entry("large/a", 300_000), entry("large/b", 599_997)]);
    let json = |entries: &[String]| format!("[{}]", entries.join(","));
    let output = agent.tell(&["kv", "import", "-"], json(&entries).as_bytes());
    assert_eq!(output.lines().count(), 152);
    assert!(output.ends_with("Imported: many/149\nImported: large/a\nImported: large/b\n"), "{output}");
    assert_eq!(agent.tell(&["kv", "get", "large/b"], b"").len(), 599_998);
    let scratch = Scratch::new("import-refused");
    let file = scratch.file("keys", &json(&[entry("huge/a", 900_000), entry("fine", 0), entry("huge/b", 900_000)]));
    let (code, output, errors) = agent.outcome(&["kv", "import", &format!("@{file}")]);
    assert_eq!((code, output.as_str()), (Some(1), ""));
    assert!(errors.starts_with("Error! Nothing was imported: key huge/b: "), "{errors}");
    // No URL can have this key, so its size can't be checked beforehand.
    let file = scratch.file("keys", &json(&[entry(r"huge\t", 900_000), entry("fine", 0)]));
    let (code, output, errors) = agent.outcome(&["kv", "import", &format!("@{file}")]);
    assert_eq!((code, output.as_str()), (Some(1), "Imported: fine\n"));
    assert!(errors.starts_with("Error! Failed writing data for key huge"), "{errors}");
    assert!(errors.ends_with("\n1 of 2 keys were imported: the first 2, except for those above\n"), "{errors}");
}

#[test]
fn a_reload_prints_what_needs_a_restart() {
    let scratch = Scratch::new("reload");
    let file = scratch.file("agent.hcl", "");
    let agent = Agent::start_in_memory(&[&format!("-config-file={file}")]);
    let reloaded = |errors: &str| (Some(0), "Configuration reload triggered\n".to_owned(), errors.to_owned());
    assert_eq!(agent.outcome(&["reload"]), reloaded(""));
    scratch.file("agent.hcl", "log_level = \"warn\" datacenter = \"dc2\"");
    assert_eq!(agent.outcome(&["reload"]), reloaded("Changes that need a restart: datacenter\n"));
}

#[test]
fn a_gossip_key_has_32_random_bytes() {
    let [one, other] = [(); 2].map(|()| text(&run(QUORATE, &["keygen"]).stdout));
    assert!(one.len() == 45 && one.ends_with("=\n") && one != other, "{one}{other}");
}

#[test]
fn a_command_whose_reader_is_gone_exits_cleanly() {
    let agent = Agent::start_in_memory(&[]);
    let full = || Stdio::from(std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap());
    let closed = || {
        let (reader, mut writer) = std::io::pipe().unwrap();
        drop(reader);
        // A process that another test is just starting may still have a copy of the reader.
        wait_until("no reader", || writer.write_all(b"x").is_err_and(|error| error.kind() == ErrorKind::BrokenPipe));
        Stdio::from(writer)
    };
    agent.tell(&["kv", "put", "k", "v"], b"");
    for line in [&["version"][..], &["--help"], &["kv", "get", "k"], &["kv", "get", "-recurse", "k"]] {
        let ended = agent.spawn(line, closed(), Stdio::piped()).wait_with_output().unwrap();
        assert_eq!((ended.status.code(), text(&ended.stderr).as_str()), (Some(141), ""), "{line:?}");
        let ended = agent.spawn(line, full(), Stdio::piped()).wait_with_output().unwrap();
        let said = "Error writing the output: No space left on device (os error 28)\n";
        assert_eq!((ended.status.code(), text(&ended.stderr).as_str()), (Some(1), said), "{line:?}");
    }
    for (line, code) in
        [(&["kv"][..], 1), (&["nope"], 127), (&["kv", "get", "none"], 1), (&["lock", "zz", "exit 3"], 2)]
    {
        for errors in [full(), closed()] {
            let ended = agent.spawn(line, Stdio::null(), errors).wait().unwrap();
            assert_eq!(ended.code(), Some(code), "{line:?}");
        }
    }
    assert_eq!(agent.tell(&["kv", "get", "-keys", "zz"], b""), "");
}

#[test]
fn a_monitor_ends_with_the_agent_or_by_a_signal() {
    let mut agent = Agent::start_in_memory(&[]);
    let monitor = |agent: &Agent| {
        let mut process = agent.spawn(&["monitor"], Stdio::piped(), Stdio::piped());
        let mut output = BufReader::new(process.stdout.take().unwrap());
        let (sender, first) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            lines_up_to(&mut output, "configuration reloaded");
            let _ = sender.send(());
            let _ = std::io::copy(&mut output, &mut std::io::sink());
        });
        // Nobody knows when it starts to follow the log, so something is logged until it prints that.
        let printed = (0..100).any(|_| {
            agent.tell(&["reload"], b"");
            first.recv_timeout(Duration::from_millis(200)).is_ok()
        });
        assert!(printed, "the monitor printed nothing");
        process
    };
    let mut signalled = monitor(&agent);
    signal(&signalled, Signal::SIGTERM);
    assert_eq!(signalled.wait().unwrap().code(), Some(0));
    let left = monitor(&agent);
    agent.process.kill().unwrap();
    agent.process.wait().unwrap();
    let left = left.wait_with_output().unwrap();
    let said = "\nRemote side ended the monitor! This usually means that the\nremote side has exited or crashed.\n";
    assert_eq!((left.status.code(), text(&left.stderr).as_str()), (Some(1), said));
}

#[test]
fn errors_end_a_command_immediately() {
    let scratch = Scratch::new("flags");
    let agent = Agent::start_in_memory(&[]);
    for script in [&[][..], &["true"]] {
        let (code, _, said) = agent.outcome(&[&["watch", "-type=nodes", "-datacenter=dc9"], script].concat());
        let expected = "Error querying Consul agent: Unexpected response code: 500 (No path to datacenter)\n";
        assert_eq!((code, said.as_str()), (Some(1), expected));
    }
    let (_, port) = agent.address().split_once(':').unwrap();
    assert_eq!(
        agent.tell(&["kv", "put", &format!("-http-addr=:{port}"), "k", "v"], b""),
        "Success! Data written to: k\n"
    );
    assert_eq!(agent.outcome(&["members", "-wan"]), (Some(2), String::new(), String::new()));

    let service = scratch.file("s.hcl", "service { name = \"from-file\" }");
    let (code, _, said) = agent.outcome(&["services", "register", "-name=x", &service]);
    assert_eq!((code, said.as_str()), (Some(1), "Service registration requires arguments or -name, not both.\n"));
    assert_eq!(agent.tell(&["catalog", "services"], b""), "consul\n");
    let none = scratch.file("none.hcl", "");
    let refused = format!("Error: {none} defines no service\n");
    assert_eq!(agent.outcome(&["services", "register", &none]), (Some(1), String::new(), refused));
}

#[test]
fn everything_that_a_command_started_ends_with_its_watch() {
    let scratch = Scratch::new("watch-started");
    let agent = Agent::start_in_memory(&[]);
    let script = scratch.detached_sleep("process", "") + " wait";
    let mut watch = agent.spawn(&["watch", "-type=key", "-key=k", &script], Stdio::null(), Stdio::null());
    let process = scratch.lines("process", 1).remove(0);
    assert!(runs(&process));
    signal(&watch, Signal::SIGTERM);
    assert!(watch.wait().unwrap().success());
    wait_until("the end of what the command started", || !runs(&process));
}

#[test]
fn a_watch_runs_its_command_once_for_each_change() {
    let scratch = Scratch::new("watch");
    let agent = Agent::start_in_memory(&[]);
    let mut watch = Command::new(QUORATE)
        .args(["watch", "-type=key", "-key=k", &format!("cat >>{}", scratch.path("marks"))])
        .env("CONSUL_HTTP_ADDR", agent.address())
        .spawn()
        .unwrap();
    assert_eq!(scratch.lines("marks", 1), ["null"]);
    agent.tell(&["kv", "put", "other", "x"], b"");
    agent.tell(&["kv", "put", "k", "one"], b"");
    assert!(scratch.lines("marks", 2)[1].contains("\"Value\":\"b25l\""));
    agent.tell(&["kv", "delete", "k"], b"");
    let all = scratch.lines("marks", 3);
    assert_eq!((all.len(), all[2].as_str()), (3, "null"));
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert_eq!(agent.tell(&["watch", "-type=key", "-key=k"], b""), "null\n");
    let failing = run(QUORATE, &["watch", "-http-addr", agent.address(), "-type=nodes", "exit 3"]);
    assert_eq!(
        (failing.status.code(), text(&failing.stderr).as_str()),
        (Some(1), "Error executing handler: exit status 3\n")
    );
}

/// A text as editors on Windows and PowerShell save it.
fn saved_on_windows(text: &str) -> [Vec<u8>; 2] {
    let text = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
    [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

#[test]
fn files_from_windows_are_read() {
    let scratch = Scratch::new("windows");
    let secret = "6e2f7a52-9d4b-4c1e-8a37-0b5c1d2e3f40";
    let acl = format!(
        r#"-hcl=acl {{ enabled = true default_policy = "deny" tokens {{ initial_management = "{secret}" }} }}"#
    );
    let agent = Agent::start_in_memory(&[&acl]);
    let token = format!("-token-file={}", scratch.path("token"));
    let file = scratch.path("s.json");
    std::fs::write(scratch.path("token"), secret).unwrap();
    wait_until("the token exists", || agent.outcome(&["acl", "token", "read", &token, "-self"]).0 == Some(0));
    for encoding in 0..2 {
        let saved = |text: &str| saved_on_windows(text)[encoding].clone();
        std::fs::write(scratch.path("token"), saved(secret)).unwrap();
        assert_eq!(
            agent.tell(&["kv", "import", &token, "-"], &saved("[\n{\"key\":\"café\",\"value\":\"\"}]")),
            "Imported: café\n"
        );
        agent.tell(&["kv", "put", &token, "-base64", "k", "-"], &saved("YQ=="));
        assert_eq!(agent.tell(&["kv", "get", &token, "k"], b""), "a\n");
        // A value is data, not text.
        agent.tell(&["kv", "put", &token, "k", "-"], &saved("a"));
        let stored =
            agent.spawn(&["kv", "get", &token, "k"], Stdio::piped(), Stdio::null()).wait_with_output().unwrap();
        assert_eq!(stored.stdout, [saved("a"), b"\n".to_vec()].concat());
        let name = format!("-name=p{encoding}");
        let rules = "key \"é\" {\n  policy = \"Read\"\n}";
        let policy = agent.tell(&["acl", "policy", "create", &token, &name, "-rules=-"], &saved(rules));
        assert!(policy.contains("Rules:\nkey \"é\" {\r\n"), "{policy}");
        std::fs::write(&file, saved(r#"{"service": {"name": "web"}}"#)).unwrap();
        assert_eq!(agent.tell(&["services", "register", &token, &file], b""), "Registered service: web\n");
    }
    // With ACLs, no release of Consul has deregistered an unknown id without an error.
    let answer = agent.ask("PUT", &format!("/v1/agent/service/deregister/none?token={secret}"), "");
    assert!(answer.starts_with("HTTP/1.1 404"), "{answer}");
}

#[test]
fn text_that_is_not_unicode_is_refused() {
    let scratch = Scratch::new("latin");
    let agent = Agent::start_in_memory(&[]);
    std::fs::write(scratch.path("keys"), b"[{\"key\":\"a\"},\n{\"key\":\"caf\xe9\"}]").unwrap();
    let refused = "Error! Cannot read the data: line 2 is not UTF-8; save the text as UTF-8\n";
    assert_eq!(
        agent.outcome(&["kv", "import", &format!("@{}", scratch.path("keys"))]),
        (Some(1), String::new(), refused.into())
    );
    assert!(agent.outcome(&["kv", "import", &scratch.path("keys")]).2.contains(", write @"));
    let mut import = Command::new(QUORATE);
    import.args(["kv", "import"]).arg(OsStr::from_bytes(b"-prefix=caf\xe9")).arg(r#"[{"key":"a"}]"#);
    let said = text(&import.env("CONSUL_HTTP_ADDR", agent.address()).output().unwrap().stderr);
    assert_eq!(said, "invalid value \"caf\\xE9\" for flag -prefix: it is not UTF-8\n");
    assert_eq!(agent.tell(&["kv", "get", "-keys"], b""), "");
}

#[test]
fn a_file_numbers_the_checks_of_a_service_as_consul_does() {
    let scratch = Scratch::new("numbers");
    let agent = Agent::start_in_memory(&[]);
    let service = r#"service { name = "web" weights { passing = 3 }
        check { name = "single" ttl = "1m" token = "t" } checks = [{ name = "listed" ttl = "1m" }] }"#;
    agent.tell(&["services", "register", &scratch.file("web.hcl", service)], b"");
    let checks = agent.ask("GET", "/v1/agent/checks", "");
    for check in [r#""CheckID":"service:web:1","Name":"listed""#, r#""CheckID":"service:web:2","Name":"single""#] {
        assert!(checks.replace([' ', '\n'], "").contains(check), "{checks}");
    }
    let service = agent.ask("GET", "/v1/agent/service/web", "").replace([' ', '\n'], "");
    assert!(service.contains(r#""Weights":{"Passing":3,"Warning":1}"#), "{service}");
}

#[test]
fn the_errors_of_a_service_file_have_a_line_each() {
    let scratch = Scratch::new("lines");
    let file = scratch.file("web.hcl", "service {\n a = 1\n b = 2\n}");
    let said = text(&run(QUORATE, &["services", "register", &file]).stderr);
    assert_eq!(said.lines().count(), 2, "{said}");
}

#[test]
fn without_acls_an_unknown_id_counts_as_deregistered() {
    let agent = Agent::start_in_memory(&[]);
    for kind in ["service", "check"] {
        for (id, status) in [("none", "HTTP/1.1 200"), ("none?must-exist", "HTTP/1.1 404"), ("", "HTTP/1.1 404")] {
            let answer = agent.ask("PUT", &format!("/v1/agent/{kind}/deregister/{id}"), "");
            assert!(answer.starts_with(status), "{kind} {id}: {answer}");
        }
        agent.log_up_to("nothing to deregister");
    }
}

#[test]
fn names_can_neither_forge_lines_nor_control_a_terminal() {
    const NAME: &str = "a\nforged\u{1b}[2K";
    let agent = Agent::start_in_memory(&[&format!("-node={NAME}")]);
    agent.tell(&["maint", "-enable", &format!("-reason={NAME}")], b"");
    agent.tell(&["services", "register", &format!("-name={NAME}"), "-id=s"], b"");
    let imported = agent.tell(&["kv", "import", &serde_json::json!([{"key": NAME, "value": ""}]).to_string()], b"");
    assert_eq!(imported, "Imported: a\\nforged\\u{1b}[2K\n");
    for line in [
        "members",
        "maint",
        "catalog nodes",
        "catalog services",
        "operator raft list-peers",
        "operator autopilot state",
        "kv get -keys",
    ] {
        let mut output = String::new();
        wait_until(line, || {
            output = agent.outcome(&line.split(' ').collect::<Vec<_>>()).1;
            output.contains("forged")
        });
        assert!(output.contains(r"a\nforged\u{1b}[2K") && !output.contains("\nforged"), "{line}: {output}");
    }
}
