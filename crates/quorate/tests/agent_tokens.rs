//! Which of its own tokens an agent uses after a restart or a reload: the later of the saved and the configured one.

use crate::running::{Agent, RUNNING, Scratch, wait_until};

const MANAGEMENT: &str = "5ec2e700-0000-4000-8000-000000000000";

fn secret(name: char) -> String {
    format!("5ec2e700-0000-4000-8000-00000000000{name}")
}

/// A server with the tokens `a`, `b` and `c`.
struct Site(Scratch);

impl Site {
    fn new() -> Self {
        let site = Self(Scratch::new("agent-tokens"));
        let agent = site.start("", None);
        for name in ['a', 'b', 'c'] {
            let line = format!("acl token create -token={MANAGEMENT} -description={name} -service-identity=web");
            agent.tell(&Vec::from_iter(line.split(' ').chain(["-secret", &secret(name)])), b"");
        }
        assert!(agent.stop().success());
        site
    }

    fn configure(&self, persistence: &str, default: Option<char>) -> String {
        let default = default.map(|name| format!("default = \"{}\"", secret(name))).unwrap_or_default();
        let tokens = format!("tokens {{ initial_management = \"{MANAGEMENT}\" {default} }}");
        self.0.file("acl.hcl", &format!("acl {{ enabled = true default_policy = \"deny\" {persistence} {tokens} }}"))
    }

    fn start(&self, persistence: &str, default: Option<char>) -> Agent {
        let file = self.configure(persistence, default);
        let flags =
            ["-server", "-bootstrap", "-bind=127.0.0.1", "-config-file", &file, "-data-dir", &self.0.path("data")];
        let agent = Agent::start_until(&[RUNNING], &flags);
        wait_until("ACLs work", || agent.outcome(&["acl", "token", "list", "-token", MANAGEMENT]).0 == Some(0));
        agent
    }

    /// The default token of an agent that starts with these settings.
    fn default_after_start(&self, persistence: &str, default: Option<char>) -> Option<char> {
        let agent = self.start(persistence, default);
        let name = default_token(&agent);
        assert!(agent.stop().success());
        name
    }
}

fn default_token(agent: &Agent) -> Option<char> {
    let (_, output, _) = agent.outcome(&["acl", "token", "read", "-self"]);
    let description = output.lines().find_map(|line| line.strip_prefix("Description:"))?;
    description.trim().parse().ok()
}

fn set_default(agent: &Agent, name: char) {
    agent.tell(&["acl", "set-agent-token", "-token", MANAGEMENT, "default", &secret(name)], b"");
}

#[test]
fn a_token_that_was_set_lasts_until_the_configuration_gets_a_new_one() {
    let site = Site::new();
    let agent = site.start("", Some('a'));
    set_default(&agent, 'b');
    assert!(agent.stop().success());
    assert_eq!(site.default_after_start("", Some('a')), Some('b'));
    assert_eq!(site.default_after_start("", None), Some('b'), "removing the configured one changes nothing");
    assert_eq!(site.default_after_start("enable_token_persistence = false", None), None);
    assert_eq!(site.default_after_start("", Some('c')), Some('c'));

    let agent = site.start("", Some('c'));
    set_default(&agent, 'b');
    agent.tell(&["reload", "-token", MANAGEMENT], b"");
    assert_eq!(default_token(&agent), Some('b'));
    site.configure("", Some('a'));
    agent.tell(&["reload", "-token", MANAGEMENT], b"");
    assert_eq!(default_token(&agent), Some('a'));
    assert!(agent.stop().success());
    assert_eq!(site.default_after_start("", Some('c')), Some('c'), "the saved one does not come back");
}

#[test]
fn only_an_empty_token_removes_one() {
    let site = Site::new();
    let agent = site.start("", Some('a'));
    for (body, status, left) in [("{}", 400, Some('a')), ("null", 400, Some('a')), (r#"{"Token":""}"#, 200, None)] {
        let answer = agent.ask("PUT", &format!("/v1/agent/token/default?token={MANAGEMENT}"), body);
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{body}: {answer}");
        assert_eq!(default_token(&agent), left, "{body}");
    }
}

#[test]
fn a_file_of_an_earlier_release_counts_only_where_it_did_then() {
    let site = Site::new();
    site.0.file("data/acl-tokens.json", &format!(r#"{{"default":"{}"}}"#, secret('b')));
    assert_eq!(site.default_after_start("", None), None);
    assert_eq!(site.default_after_start("enable_token_persistence = true", Some('a')), Some('b'));
    assert_eq!(site.default_after_start("", Some('a')), Some('b'), "from now on, the setting is not needed");
}
