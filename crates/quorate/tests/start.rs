//! The real binary while it starts: signals at each moment, what it prints and reports to systemd, and what it refuses.

use crate::running;
use std::io::{BufRead, BufReader, Read};
use std::net::TcpListener;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Command, ExitStatus, Stdio};

use crate::running::commands::{run, text};
use crate::running::{Agent, QUORATE, RUNNING, Scratch, TIMEOUT, free_port, ports_for_nodes};
use nix::sys::signal::Signal;

/// An agent that reports its state to a socket, as it does with systemd.
struct Watched {
    process: Child,
    socket: UnixDatagram,
    _scratch: Scratch,
}

impl Watched {
    /// Also returns the lines of its log.
    fn start(name: &str, hcl: &str) -> (Self, impl Iterator<Item = String> + use<>) {
        let scratch = Scratch::new(&format!("start-{name}"));
        let path = scratch.path("notify");
        let file = scratch.file("agent.hcl", hcl);
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut process = Command::new(QUORATE)
            .args(["agent", "-dev", "-log-level=INFO", "-dns-port=-1", &format!("-http-port={}", free_port())])
            .args(ports_for_nodes())
            .arg(format!("-config-file={file}"))
            .env("NOTIFY_SOCKET", &path)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let log = BufReader::new(process.stdout.take().unwrap()).lines().map_while(Result::ok);
        (Self { process, socket, _scratch: scratch }, log)
    }

    fn send(&self, signal: Signal) {
        running::signal(&self.process, signal);
    }

    /// Waits until it reports this.
    fn until(&self, state: &str) {
        while !self.next_report(state).starts_with(state) {}
    }

    /// Its next report. `awaited` is for the message if none comes.
    fn next_report(&self, awaited: &str) -> String {
        let mut message = [0; 200];
        let length =
            self.socket.recv(&mut message).unwrap_or_else(|error| panic!("it never reported {awaited}: {error}"));
        text(&message[..length])
    }

    fn wait(&mut self) -> ExitStatus {
        self.process.wait().unwrap()
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A key that causes a warning, which is logged before anything is started.
const WARNED: &str = "raft_snapshot_threshold = 8192\n";

/// Watches, which take some time to start.
fn watches() -> String {
    let watches = (0..200).map(|number| format!("{{type = \"key\" key = \"k{number}\" args = [\"/bin/true\"]}}, "));
    format!("watches = [{}]", watches.collect::<String>())
}

#[test]
fn a_reload_right_after_the_start_happens() {
    let (agent, log) = Watched::start("ready", &watches());
    std::thread::spawn(move || log.count());
    agent.until("READY=1");
    agent.send(Signal::SIGHUP);
    agent.until("RELOADING=1");
    agent.until("READY=1");
}

#[test]
fn a_reload_during_the_start_happens_after_it() {
    let (agent, mut log) = Watched::start("early", WARNED);
    assert!(log.any(|line| line.contains("raft_snapshot_threshold")));
    agent.send(Signal::SIGHUP);
    std::thread::spawn(move || log.count());
    agent.until("READY=1");
    agent.until("RELOADING=1");
}

#[test]
fn a_signal_during_the_start_stops_it() {
    let (mut agent, mut log) = Watched::start("stop", WARNED);
    assert!(log.any(|line| line.contains("raft_snapshot_threshold")));
    agent.send(Signal::SIGTERM);
    std::thread::spawn(move || log.count());
    assert_eq!(agent.wait().code(), Some(0));
}

#[test]
fn systemd_knows_the_state_of_the_agent() {
    let (mut agent, log) = Watched::start("systemd", "");
    std::thread::spawn(move || log.count());
    let reports = |agent: &Watched, state: &str| assert_eq!(agent.next_report(state), state);
    reports(&agent, "READY=1");
    agent.send(Signal::SIGHUP);
    let reloading = "RELOADING=1\nMONOTONIC_USEC=";
    assert!(agent.next_report(reloading).starts_with(reloading));
    reports(&agent, "READY=1");
    agent.send(Signal::SIGTERM);
    assert!(agent.wait().success());
    reports(&agent, "STOPPING=1");
}

/// Starts a server that must refuse to start, and returns what it prints.
fn refusal(flags: &[&str]) -> String {
    let mut process = Command::new(QUORATE)
        .args(["agent", "-dns-port=-1"])
        .args(ports_for_nodes())
        .args(flags)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut said = String::new();
    process.stderr.take().unwrap().read_to_string(&mut said).unwrap();
    assert_eq!(process.wait().unwrap().code(), Some(1), "{said}");
    said
}

#[test]
fn a_check_of_a_service_that_nobody_knows_stops_the_start() {
    let scratch = Scratch::new("start-check");
    let file = scratch.file("check.hcl", "check {\n  name = \"a\"\n  ttl = \"1h\"\n  service_id = \"web\"\n}\n");
    let data = format!("-data-dir={}", scratch.path("data"));
    let with_file = format!("-config-file={file}");
    let server = ["-server", "-bootstrap-expect=1", &data];
    let line = format!("{file}:4: \"check.service_id\": ServiceID \"web\" does not exist\n");
    assert_eq!(refusal(&[&server[..], &[&with_file]].concat()), line);
    // With an existing data directory, the service may have been registered by request. The agent knows that only after it has
    // read the directory.
    let agent = Agent::start(&server);
    assert!(agent.stop().success());
    let output = run(QUORATE, &["validate", &data, &file]);
    let warning = format!("{file}:4: \"check.service_id\": no file defines the service \"web\"");
    assert!(output.status.success() && text(&output.stderr).contains(&warning), "{output:?}");
    let http = "-http-port=-1";
    assert_eq!(refusal(&[&server[..], &[&with_file, http]].concat()), format!("==> {line}"));
    let agent = Agent::start(&server);
    let answer = agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"web"}"#);
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    assert!(agent.stop().success());
    let agent = Agent::start(&[&server[..], &[&with_file]].concat());
    let checks = agent.ask("GET", "/v1/agent/checks", "");
    assert!(checks.contains("\"ServiceID\": \"web\"") || checks.contains("\"ServiceID\":\"web\""), "{checks}");
}

#[test]
fn errors_are_a_line_each_and_exit_code_1_and_nothing_starts() {
    let scratch = Scratch::new("mistakes");
    let data = scratch.0.join("data");
    let file = scratch.file("agent.json", "{\n\"datcenter\": \"x\",\n\"node_id\": 5\n}");
    let data_flag = format!("-data-dir={}", data.display());
    let file_flag = format!("-config-file={file}");
    let errors = [
        format!("{file}:2: unknown key \"datcenter\"; did you mean \"datacenter\"?"),
        format!("{file}:3: \"node_id\" must be a string"),
    ];
    for (flags, messages) in [
        (&["-bootstrap-expect=-1"][..], ["-bootstrap-expect: -1 is below 0".to_owned()].as_slice()),
        (&[file_flag.as_str()], &errors),
        (&["-http-prot=1"], &["flag provided but not defined: -http-prot; did you mean -http-port?".to_owned()]),
    ] {
        let output = run(QUORATE, &[&["agent", "-server", &data_flag], flags].concat());
        let said = text(&output.stderr);
        let is_said = said.lines().zip(messages).all(|(line, message)| line.starts_with(message));
        assert!(is_said && said.lines().count() == messages.len(), "{flags:?}: {said}");
        assert_eq!((output.status.code(), output.stdout), (Some(1), vec![]), "{flags:?}");
    }
    assert!(!data.exists());
}

#[test]
fn a_file_that_was_cut_off_starts_nothing() {
    let scratch = Scratch::new("cut");
    let data = scratch.0.join("data");
    let data_flag = format!("-data-dir={}", data.display());
    let whole = "{\"server\": true, \"bootstrap_expect\": 1, \"ports\": {\"dns\": -1}}\n";
    for length in 1..whole.len() - 1 {
        let file = scratch.file("agent.json", &whole[..length]);
        let output =
            run(QUORATE, &["agent", "-server", "-bootstrap-expect=1", &data_flag, &format!("-config-file={file}")]);
        let said = text(&output.stderr);
        assert!(said.starts_with(&format!("{file}:1:")), "{length}: {said}");
        assert_eq!((output.status.code(), said.lines().count()), (Some(1), 1), "{length}: {said}");
    }
    let checked = |name: &str, content: &str| {
        let file = scratch.file(name, content);
        let output = run(QUORATE, &["validate", &file]);
        (output.status.code(), text(&output.stderr))
    };
    // Templates leave empty files.
    for content in ["", " \n", "\u{feff}"] {
        let file = scratch.file("blank.json", content);
        let output = run(QUORATE, &["validate", "-dev", &file]);
        let skipped = format!("{file}: it is empty\n");
        assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), skipped));
    }
    // An empty text of HCL has no keys, in Consul as well.
    for content in ["", "\n", "# nothing\n"] {
        let (_, said) = checked("empty.hcl", content);
        assert!(!said.contains("empty.hcl:"), "{said}");
    }
    assert!(!data.exists());
}

#[test]
fn validate_refuses_what_a_start_would() {
    let scratch = Scratch::new("validate");
    let good = scratch.file("good.hcl", "server = true bootstrap = true data_dir = \"/nowhere\" ui = true");
    let output = run(QUORATE, &["validate", &good]);
    assert_eq!((output.status.code(), text(&output.stdout).as_str()), (Some(0), "Configuration is valid!\n"));
    assert!(
        text(&output.stderr).contains(&format!("{good}:1: \"ui\": this is an old name")),
        "{}",
        text(&output.stderr)
    );
    let quiet = run(QUORATE, &["validate", "-quiet", &good]);
    assert_eq!((quiet.status.code(), quiet.stdout, quiet.stderr), (Some(0), vec![], vec![]));
    let broken = scratch.file("broken.json", "{\n\"datcenter\": 1}");
    let output = run(QUORATE, &["validate", &broken]);
    let said =
        format!("Config validation failed:\n{broken}:2: unknown key \"datcenter\"; did you mean \"datacenter\"?\n");
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(1), said));
    assert_eq!(run(QUORATE, &["validate"]).status.code(), Some(1));
    // Settings that the start gets from flags.
    let part = scratch.file("part.hcl", "service { name = \"web\" }");
    let client = scratch.file("client.hcl", "server = false bootstrap = true data_dir = \"/nowhere\"");
    let output = run(QUORATE, &["validate", &client]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output.stderr));
    let output = run(QUORATE, &["validate", "-server", "-bootstrap-expect=1", "-data-dir=/nowhere", &part]);
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), String::new()));
    let output = run(QUORATE, &["validate", "-data-dir=/nowhere", &part]);
    assert!(output.status.success() && text(&output.stderr).starts_with("a new agent would not start"));
    let output = run(QUORATE, &["validate", "-data-dir=/nowhere", &part, &scratch.file("open.hcl", "insecure = true")]);
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), String::new()));
    let secure = scratch.file("tls.hcl", "tls { https {\ncert_file = \"/nope\"\nkey_file = \"/nope.key\" } }");
    let output = run(QUORATE, &["validate", "-dev", &secure]);
    let said = format!("Config validation failed:\n{secure}:2: \"tls.https.cert_file\": /nope: ");
    assert!(text(&output.stderr).starts_with(&said), "{}", text(&output.stderr));
    // One error, although HTTPS and the connections between nodes both have it.
    let secure = scratch.file("tls.hcl", "tls { defaults {\ncert_file = \"/nope\"\nkey_file = \"/nope.key\" } }");
    let output = run(QUORATE, &["validate", "-dev", &secure]);
    let said = format!("Config validation failed:\n{secure}:2: \"tls.defaults.cert_file\": /nope: ");
    assert!(text(&output.stderr).starts_with(&said), "{}", text(&output.stderr));
    assert_eq!(text(&output.stderr).lines().count(), 2, "{}", text(&output.stderr));
}

#[test]
fn validate_reports_missing_directories_together() {
    let scratch = Scratch::new("validate-missing");
    let place = scratch.path("missing");
    let files = format!("log_file = \"{place}/logs/\"\npid_file = \"{place}/pid\"\n");
    let file = scratch.file("agent.hcl", &format!("server = true\ndata_dir = \"{place}\"\n{files}"));
    let output = run(QUORATE, &["validate", &file]);
    let said = format!(
        "Config validation failed:\n\
         log file {place}/logs/consul.log: No such file or directory (os error 2)\n\
         pid file {place}/pid: No such file or directory (os error 2)\n"
    );
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(1), said));
    // What the start command has as a flag, `validate` takes as well.
    let file = scratch.file("agent.hcl", &format!("server = true\ndata_dir = \"{place}\"\n"));
    assert_eq!(run(QUORATE, &["validate", "-bootstrap-expect=1", &file]).status.code(), Some(0));
}

#[test]
fn a_port_in_use_ends_the_start_before_the_disk_is_touched() {
    let scratch = Scratch::new("port");
    let data = scratch.0.join("data");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let data_flag = format!("-data-dir={}", data.display());
    let port_flag = format!("-http-port={port}");
    let output = run(QUORATE, &["agent", "-server", "-bootstrap-expect=1", &data_flag, &port_flag, "-dns-port=-1"]);
    let said = text(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains(&format!("127.0.0.1:{port}")), "{said}");
    assert!(!data.exists());
}

/// Creates a data directory as Consul leaves it, and returns its path.
fn consul_directory(scratch: &Scratch) -> String {
    let raft = scratch.0.join("data/raft");
    std::fs::create_dir_all(&raft).unwrap();
    std::fs::write(raft.join("raft.db"), "BoltDB").unwrap();
    scratch.path("data")
}

#[test]
fn the_data_directory_of_consul_is_refused_with_the_way_to_move_over() {
    let scratch = Scratch::new("consul-data");
    let data = consul_directory(&scratch);
    let data_flag = format!("-data-dir={data}");
    let said = refusal(&["-server", "-bootstrap-expect=1", &data_flag, "-http-port=-1"]);
    for part in [data.as_str(), "consul snapshot save", "quorate snapshot restore", "quorate import"] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let file = scratch.file("agent.hcl", "server = true bootstrap = true");
    let output = run(QUORATE, &["validate", &data_flag, &file]);
    assert!(output.status.code() == Some(1) && text(&output.stderr).contains("consul snapshot save"));
    assert_eq!(std::fs::read_dir(scratch.0.join("data")).unwrap().count(), 1, "something was written");
}

#[test]
fn a_start_prints_who_the_agent_is_and_what_programs_wait_for() {
    let (mut agent, log) = Watched::start("banner", "datacenter = \"east\"\n");
    let mut missing = vec![
        "==> Starting Quorate agent...",
        "       Datacenter: 'east'",
        "   Data directory: in memory: nothing is kept",
        " [INFO]  agent: Consul agent running!",
        " [INFO]  agent.server: cluster leadership acquired",
        " [INFO]  agent.server: New leader elected: payload=",
    ];
    for line in log {
        missing.retain(|words| !line.contains(words));
        if missing.is_empty() {
            break;
        }
    }
    assert!(missing.is_empty(), "{missing:?}");
    agent.send(Signal::SIGTERM);
    assert!(agent.wait().success());
}

#[test]
fn the_banner_says_how_nodes_talk_to_each_other() {
    let scratch = Scratch::new("banner-nodes");
    let data = format!("-data-dir={}", scratch.path("data"));
    let key = "-encrypt=pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=";
    // The last start finds the key in the data directory.
    for (flags, is_encrypted) in [(&[][..], false), (&[key], true), (&[], true)] {
        let encryption = format!("Gossip Encryption: {is_encrypted}");
        let words =
            ["Server Addr: 127.0.0.1:", "Gossip Addr: 127.0.0.1:", "TLS between nodes: off", &encryption, RUNNING];
        Agent::start_until(&words, &[&["-server", "-bind=127.0.0.1", &data], flags].concat());
    }
}

#[test]
fn validate_refuses_a_damaged_cluster_id_or_keyring() {
    let scratch = Scratch::new("validate-damaged");
    std::fs::create_dir_all(scratch.path("data/gossip")).unwrap();
    let file = scratch.file("agent.hcl", &format!("server = true data_dir = {:?}", scratch.path("data")));
    for name in ["data/cluster-id", "data/gossip/local.keyring"] {
        let damaged = scratch.file(name, "nonsense");
        let output = run(QUORATE, &["validate", &file]);
        assert!(output.status.code() == Some(1) && text(&output.stderr).contains(&damaged), "{output:?}");
        std::fs::remove_file(damaged).unwrap();
    }
}

#[test]
fn nobody_else_can_read_the_data_whatever_the_umask() {
    use std::os::unix::fs::PermissionsExt as _;
    let scratch = Scratch::new("private");
    let data = scratch.path("data");
    let log_file = format!("-log-file={}/", scratch.path("logs"));
    std::fs::create_dir(scratch.path("logs")).unwrap();
    let flags = ["-server", "-bootstrap-expect=1", &format!("-data-dir={data}"), &log_file];
    let agent = Agent::start_without_umask(&flags);
    agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"web"}"#);
    assert!(agent.stop().success());
    assert_eq!(std::fs::metadata(&data).unwrap().permissions().mode() & 0o777, 0o700);
    let mut directories = vec![scratch.0.join("data"), scratch.0.join("logs")];
    let mut files = 0;
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(&directory).unwrap() {
            let entry = entry.unwrap();
            let mode = entry.metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o077, 0, "{} has {mode:o}", entry.path().display());
            files += 1;
            if entry.file_type().unwrap().is_dir() {
                directories.push(entry.path());
            }
        }
    }
    assert!(files > 6, "{files}");
    // An earlier release left them open.
    std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o755)).unwrap();
    let warning = format!("{data}: other users could read what is there; now only its owner can");
    assert!(Agent::start_until(&[&warning, RUNNING], &flags).stop().success());
    assert_eq!(std::fs::metadata(&data).unwrap().permissions().mode() & 0o777, 0o700);
}
