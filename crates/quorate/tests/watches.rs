//! Watches in the configuration of a real agent.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::time::Duration;

use crate::running::{Agent, Scratch, runs, until, wait_until};
use nix::sys::signal::Signal;

/// A directory with a configuration file and what handlers write.
struct WatchDir(Scratch);

impl WatchDir {
    fn new(name: &str) -> Self {
        Self(Scratch::new(&format!("watches-{name}")))
    }

    fn path(&self, name: &str) -> String {
        self.0.path(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    fn lines(&self, name: &str, count: usize) -> Vec<String> {
        self.0.lines(name, count)
    }

    /// Configures these watches: what each of them watches, and its script.
    fn configure(&self, watches: &[(&str, String)]) {
        let watches = watches.iter().map(|(what, script)| {
            let script = serde_json::to_string(script).unwrap();
            format!("  {{ {what} args = [\"sh\", \"-c\", {script}] }},\n")
        });
        let text = format!("watches = [\n{}]\n", watches.collect::<String>());
        std::fs::write(self.path("agent.hcl"), text).unwrap();
    }

    fn start(&self) -> Agent {
        Agent::start(&["-dev", &format!("-config-file={}", self.path("agent.hcl"))])
    }

    /// A script that appends its input to a file.
    fn appends_to(&self, name: &str) -> String {
        format!("cat >>{}", self.path(name))
    }
}

/// Whether a line shows a key with this value, in base64.
fn has_value(line: &str, value: &str) -> bool {
    line.contains(&format!("\"Value\":\"{value}\""))
}

fn reload(agent: &Agent) {
    let answer = agent.ask("PUT", "/v1/agent/reload", "");
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");
}

#[test]
fn a_script_runs_for_the_first_answer_and_then_for_changes_only() {
    let dir = WatchDir::new("script");
    let script = format!("echo \"index $CONSUL_INDEX\" >>{0}; cat >>{0}", dir.path("out"));
    dir.configure(&[("type = \"key\" key = \"k\"", script)]);
    let agent = dir.start();
    let first = dir.lines("out", 2);
    assert_eq!(first[1], "null");
    let index = |line: &str| line.strip_prefix("index ").unwrap().parse::<u64>().unwrap();
    agent.ask("PUT", "/v1/kv/other", "x");
    agent.ask("PUT", "/v1/kv/k", "one");
    let lines = dir.lines("out", 4);
    assert!(index(&lines[2]) > index(&lines[0]), "{lines:?}");
    assert!(lines[3].starts_with("{\"Key\":\"k\",\"CreateIndex\":") && has_value(&lines[3], "b25l"), "{lines:?}");
    agent.ask("DELETE", "/v1/kv/k", "");
    let lines = dir.lines("out", 6);
    assert_eq!((lines.len(), lines[5].as_str()), (6, "null"));
}

#[test]
fn each_type_has_its_first_answer() {
    let dir = WatchDir::new("types");
    let types = [
        ("key", "key = \"k\"", "null"),
        ("keyprefix", "prefix = \"p/\"", "null"),
        ("services", "stale = true", "{"),
        ("nodes", "", "["),
        ("service", "service = \"web\" tag = [\"a\", \"b\"] passingonly = true", "[]"),
        ("checks", "state = \"critical\"", "[]"),
        ("event", "name = \"deploy\"", "[]"),
    ];
    let words = types.map(|(kind, words, _)| format!("type = \"{kind}\" {words}"));
    let watches: Vec<_> =
        words.iter().zip(types).map(|(words, (kind, ..))| (words.as_str(), dir.appends_to(kind))).collect();
    dir.configure(&watches);
    // The old way to configure a script: one line for a shell.
    let more = format!("{} {{ type = \"checks\" handler = \"tr -d ' ' >>'{}'\" }}]\n", "watches = [", dir.path("old"));
    std::fs::write(dir.path("more.hcl"), more).unwrap();
    let flags = ["agent.hcl", "more.hcl"].map(|name| format!("-config-file={}", dir.path(name)));
    let agent = Agent::start(&["-dev", &flags[0], &flags[1]]);
    for (kind, _, answer) in types {
        let line = dir.lines(kind, 1).remove(0);
        assert!(line.starts_with(answer), "{kind}: {line}");
    }
    assert!(dir.lines("old", 1)[0].starts_with('['));
    agent.ask("PUT", "/v1/event/fire/other", "x");
    agent.ask("PUT", "/v1/event/fire/deploy", "v1");
    let events = dir.lines("event", 2);
    assert!(events[1].contains("\"Name\":\"deploy\"") && events[1].contains("\"Payload\":\"djE=\""), "{events:?}");
    let web = r#"{"Name":"web","Tags":["a","b"],"Port":80}"#;
    agent.ask("PUT", "/v1/agent/service/register", web);
    let instances = dir.lines("service", 2);
    assert!(instances[1].contains("\"Tags\":[\"a\",\"b\"]"), "{instances:?}");
}

#[test]
fn a_service_of_this_agent_is_watched_by_its_hash() {
    let dir = WatchDir::new("agent-service");
    let script = format!("echo \"index $CONSUL_INDEX\" >>{0}; cat >>{0}", dir.path("out"));
    // The service exists before the first query. Otherwise the watch would retry only after 5 s.
    let text = format!(
        "service {{ name = \"web\" port = 80 check {{ id = \"w\" ttl = \"1h\" }} }}\n\
         watches = [{{ type = \"agent_service\" service_id = \"web\" args = [\"sh\", \"-c\", {}] }}]\n",
        serde_json::to_string(&script).unwrap()
    );
    std::fs::write(dir.path("agent.hcl"), &text).unwrap();
    let agent = dir.start();
    let first = dir.lines("out", 2);
    let begin = "{\"ID\":\"web\",\"Service\":\"web\",\"Tags\":[],\"Meta\":{},\"Port\":80,";
    assert!(first[0] == "index 0" && first[1].starts_with(begin), "{first:?}");
    assert!(first[1].contains("\"ContentHash\":\"") && first[1].ends_with("\"Datacenter\":\"dc1\"}"), "{first:?}");
    // A different service or a check of this one is no change.
    agent.ask("PUT", "/v1/agent/check/pass/w", "");
    agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"other"}"#);
    agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"web","Port":81}"#);
    let lines = dir.lines("out", 4);
    assert!(lines.len() == 4 && lines[3].contains("\"Port\":81,"), "{lines:?}");
    // The service disappears, and the watch retries after a while. If it comes back unchanged, the script does not run.
    let mut log = agent.send("GET", "/v1/agent/monitor?loglevel=warn", "");
    until(&mut log, "200 OK");
    agent.ask("PUT", "/v1/agent/service/deregister/web", "");
    let line = until(&mut log, "a watch query failed");
    assert!(line.contains("unknown service ID: web") && line.contains("wait=5s"), "{line}");
    agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"web","Port":82}"#);
    let lines = dir.lines("out", 6);
    assert!(lines.len() == 6 && lines[5].contains("\"Port\":82,"), "{lines:?}");
}

#[test]
fn a_url_gets_the_content_with_its_index() {
    let dir = WatchDir::new("http");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let text = format!(
        "watches = [{{ type = \"key\" key = \"k\" handler_type = \"http\" http_handler_config {{ \
         path = \"http://{address}/hook?x=1\" method = \"PUT\" timeout = \"20s\" \
         header = {{ X-A = [\"1\", \"2\"] }} }} }},\n\
         {{ type = \"key\" key = \"never\" handler_type = \"http\" http_handler_config {{ \
         path = \"http://{address}/second\" tls_skip_verify = true }} }}]\n",
    );
    std::fs::write(dir.path("agent.hcl"), text).unwrap();
    let agent = dir.start();
    let requests = || {
        let (stream, _) = listener.accept().unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let mut reader = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(reader.read_line(&mut head).unwrap(), 0, "{head}");
        }
        let head = head.to_ascii_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap().parse().unwrap();
        let mut body = vec![0; length];
        reader.read_exact(&mut body).unwrap();
        reader.get_mut().write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").unwrap();
        (head, String::from_utf8(body).unwrap())
    };
    let mut first = requests();
    let mut default = requests();
    if default.0.starts_with("put") {
        std::mem::swap(&mut first, &mut default);
    }
    let (head, body) = first;
    assert!(head.starts_with("put /hook?x=1 http/1.1\r\n"), "{head}");
    for header in ["x-a: 1\r\n", "x-a: 2\r\n", "content-type: application/json\r\n", "\r\nx-consul-index: "] {
        assert!(head.contains(header), "{header}: {head}");
    }
    assert_eq!(body, "null\n");
    assert!(default.0.starts_with("post /second http/1.1\r\n"), "{}", default.0);
    agent.ask("PUT", "/v1/kv/k", "one");
    let (_, body) = requests();
    assert!(has_value(&body, "b25l") && body.ends_with('\n'), "{body}");
}

#[test]
fn a_watch_uses_the_socket_if_the_agent_has_only_that() {
    let dir = WatchDir::new("socket");
    dir.configure(&[("type = \"key\" key = \"k\"", dir.appends_to("out"))]);
    let socket = format!("-hcl=addresses {{ http = \"unix://{}\" }}", dir.path("http.sock"));
    let _agent = Agent::start(&["-dev", &format!("-config-file={}", dir.path("agent.hcl")), &socket]);
    assert_eq!(dir.lines("out", 1), ["null"]);
}

#[test]
fn changes_during_a_run_cause_one_more_run() {
    let dir = WatchDir::new("overlap");
    let out = dir.path("out");
    let go = dir.path("go");
    let script = format!(
        "echo begin >>{out}; cat >>{out}; while [ -e {out} -a ! -e {go} ]; do sleep 0.05; done; echo end >>{out}"
    );
    dir.configure(&[("type = \"key\" key = \"k\"", script)]);
    let agent = dir.start();
    dir.lines("out", 2);
    for value in ["1", "2", "3"] {
        agent.ask("PUT", "/v1/kv/k", value);
    }
    std::fs::write(&go, "").unwrap();
    dir.lines("out", 6);
    agent.ask("PUT", "/v1/kv/k", "4");
    let lines = dir.lines("out", 9);
    let words: Vec<_> = lines.iter().map(|line| line.split(':').next().unwrap()).collect();
    assert_eq!(words, ["begin", "null", "end", "begin", "{\"Key\"", "end", "begin", "{\"Key\"", "end"]);
    assert!(has_value(&lines[4], "Mw==") && has_value(&lines[7], "NA=="), "{lines:?}");
}

#[test]
fn a_reload_keeps_unchanged_watches() {
    let dir = WatchDir::new("reload");
    let a = "type = \"key\" key = \"a\"";
    let b = "type = \"key\" key = \"b\"";
    dir.configure(&[(a, dir.appends_to("a")), (b, dir.appends_to("b"))]);
    let agent = dir.start();
    dir.lines("a", 1);
    dir.lines("b", 1);
    // The second one changes, a third is new, and the first moves in the file.
    dir.configure(&[
        ("type = \"nodes\"", dir.appends_to("nodes")),
        (b, dir.appends_to("b2")),
        (a, dir.appends_to("a")),
    ]);
    reload(&agent);
    assert_eq!(dir.lines("b2", 1), ["null"]);
    dir.lines("nodes", 1);
    agent.ask("PUT", "/v1/kv/b", "one");
    assert!(has_value(&dir.lines("b2", 2)[1], "b25l"));
    agent.ask("PUT", "/v1/kv/a", "one");
    let lines = dir.lines("a", 2);
    assert!(lines.len() == 2 && has_value(&lines[1], "b25l"), "{lines:?}");
    assert_eq!(dir.read("b"), "null\n");
    // A configuration with an error changes nothing.
    std::fs::write(dir.path("agent.hcl"), "watches = [{ type = \"key\" args = [\"true\"] }]").unwrap();
    let answer = agent.ask("PUT", "/v1/agent/reload", "");
    assert!(answer.contains("agent.hcl:1: \"watches[0].type\": Must specify a single key to watch"), "{answer}");
    agent.ask("PUT", "/v1/kv/a", "two");
    assert!(has_value(&dir.lines("a", 3)[2], "dHdv"));
}

#[test]
fn processes_of_a_handler_end_with_its_watch_and_with_the_agent() {
    let dir = WatchDir::new("end");
    let script = |name: &str| dir.0.detached_sleep(name, "") + " wait";
    let removed = ("type = \"key\" key = \"a\"", script("a"));
    let kept = ("type = \"key\" key = \"b\"", script("b"));
    dir.configure(&[removed, kept.clone()]);
    let agent = dir.start();
    let a = dir.lines("a", 1).remove(0);
    let b = dir.lines("b", 1).remove(0);
    assert!(runs(&a) && runs(&b));
    dir.configure(&[kept]);
    agent.signal(Signal::SIGHUP);
    wait_until("the end of what the removed watch started", || !runs(&a));
    assert!(runs(&b));
    assert!(agent.stop().success());
    wait_until("the end of what the other watch started", || !runs(&b));
}

#[test]
fn processes_of_a_handler_end_if_the_agent_is_killed() {
    let dir = WatchDir::new("killed");
    dir.configure(&[("type = \"key\" key = \"k\"", dir.0.detached_sleep("process", "") + " wait")]);
    let agent = dir.start();
    let process = dir.lines("process", 1).remove(0);
    assert!(runs(&process));
    agent.signal(Signal::SIGKILL);
    wait_until("the end of what the handler started", || !runs(&process));
}

#[test]
fn output_of_handlers_is_logged_up_to_a_limit_and_failures_do_not_end_the_watch() {
    let dir = WatchDir::new("log");
    let script = "cat >/dev/null; head -c 10000 /dev/zero | tr '\\0' x; echo last >&2; exit 3".to_owned();
    dir.configure(&[("type = \"key\" key = \"k\"", script)]);
    let agent = dir.start();
    let mut log = agent.send("GET", "/v1/agent/monitor?loglevel=debug&logjson", "");
    until(&mut log, "200 OK");
    for value in ["1", "2"] {
        agent.ask("PUT", "/v1/kv/k", value);
        let line = until(&mut log, "a watch's handler failed");
        let line: serde_json::Value = quorate_json::from_str(&line).unwrap();
        let output = line["output"].as_str().unwrap();
        assert_eq!(line["error"], "exit status 3");
        assert!(
            output.starts_with("Captured 4096 of 10005 bytes\n...\nxxx") && output.ends_with("xlast\n"),
            "{output}"
        );
    }
}

#[test]
fn lists_are_the_same_with_changes_and_with_blocking_queries() {
    for (name, blocked, polls) in [("changes", "/v1/snapshot", "/v1/changes"), ("fallback", "/v1/changes", "recurse")] {
        let dir = WatchDir::new(name);
        let keys = format!("echo $CONSUL_INDEX >>{}; {}", dir.path("indices"), dir.appends_to("keys"));
        dir.configure(&[
            ("type = \"keyprefix\" prefix = \"/p/\"", keys),
            ("type = \"service\" service = \"web\"", dir.appends_to("web")),
        ]);
        let rule = format!("-hcl=http_config {{ block_endpoints = [\"{blocked}\"] }}");
        let agent = Agent::start(&["-dev", &rule, &format!("-config-file={}", dir.path("agent.hcl"))]);
        assert_eq!(dir.lines("keys", 1), ["null"]);
        assert_eq!(dir.lines("web", 1), ["[]"]);
        let mut log = agent.send("GET", "/v1/agent/monitor?loglevel=debug", "");
        until(&mut log, "200 OK");

        let steps = [("PUT", "b", "p/b"), ("PUT", "a", "p/a p/b"), ("DELETE", "b", "p/a"), ("DELETE", "a", "")];
        for (run, (method, key, expected)) in (1..).zip(steps) {
            agent.ask(method, &format!("/v1/kv/p/{key}"), "");
            let line = dir.lines("keys", run + 1).remove(run);
            assert_eq!(Vec::from_iter(line.split('"').filter(|it| it.starts_with("p/"))).join(" "), expected);
            assert_eq!(line == "null", expected.is_empty());
            let header = format!("X-Consul-Index: {}\r\n", dir.lines("indices", run + 1).remove(run));
            assert!(agent.ask("GET", "/v1/kv/p/?keys", "").contains(&header), "{name}: {header}");
        }
        for (run, (verb, node)) in (1..).zip([("register", "B"), ("register", "a"), ("deregister", "B")]) {
            let rest = if verb == "register" { r#","Address":"<a>","Service":{"Service":"web"}"# } else { "" };
            agent.ask("PUT", &format!("/v1/catalog/{verb}"), &format!(r#"{{"Node":"{node}"{rest}}}"#));
            let answer = agent.ask("GET", "/v1/health/service/web", "");
            let expected = quorate_json::whitespace::compact(answer.split_once("\r\n\r\n").unwrap().1.as_bytes());
            assert_eq!(dir.lines("web", run + 1).remove(run), String::from_utf8_lossy(&expected), "{name}");
        }
        until(&mut log, polls);
    }
}
