//! Logging in at real agents, with a provider and a Kubernetes API server that are played by the test.
//!
//! `consul.txt` has what Consul 1.13.9 answered in the [`story`], and what it sent to Kubernetes. To record it again:
//! `CONSUL_BIN=… UPDATE=1 cargo test -p quorate login:: -- --ignored`.

mod invalid;
mod provider;
use crate::running;
mod story;

use std::path::Path;
use std::process::{Command, Stdio};

use self::provider::{Provider, parameter};
use self::story::{Story, rule};
use running::{Agent, Scratch, free_port, ports_for_nodes, wait_until};
use serde_json::{Value, json};

const MANAGEMENT: &str = "0b9f6f0e-7c1d-4a52-9d53-6c0c7e1f3a11";
const RECORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/login/consul.txt");

/// An object with the fields of both.
fn with(mut object: Value, more: &Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

fn closed() -> String {
    format!(
        "-hcl=acl {{ enabled = true default_policy = \"deny\" tokens {{ initial_management = \"{MANAGEMENT}\" }} }}"
    )
}

/// Waits until the agent at this address knows the management token.
fn story<'a>(address: &'a str, provider: &'a Provider) -> Story<'a> {
    let story = Story { address, provider, record: String::new() };
    wait_until("the agent listens", || std::net::TcpStream::connect(address).is_ok());
    wait_until("there is a management token", || {
        story.ask("GET /v1/acl/token/self", MANAGEMENT, &Value::Null).0 == 200
    });
    story
}

#[test]
#[ignore = "needs Consul 1.13.9 as CONSUL_BIN"]
fn the_record_is_what_consul_does() {
    let provider = Provider::start();
    let port = free_port();
    let mut consul = Command::new(std::env::var("CONSUL_BIN").unwrap())
        .args(["agent", "-dev", "-dns-port=-1", "-grpc-port=-1", "-serf-wan-port=-1", &format!("-http-port={port}")])
        .args(ports_for_nodes())
        .arg(closed())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let record = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        story(&format!("127.0.0.1:{port}"), &provider).tell()
    }));
    consul.kill().and_then(|()| consul.wait()).unwrap();
    quorate_transcript::settle(Path::new(RECORD), &record.unwrap());
}

#[test]
fn a_server_answers_and_asks_kubernetes_as_consul_does() {
    let provider = Provider::start();
    let server = Agent::start_in_memory(&[&closed()]);
    let ours = story(server.address(), &provider).tell();
    // In Consul, a token without a team passes `value.team != nobody`, and only its empty name stops it.
    let without_team = r#"500 "computed \"service\" bind name for bind target is invalid: \"\"""#;
    let consuls = std::fs::read_to_string(RECORD).unwrap().replace(without_team, r#"403 "Permission denied""#);
    let differences: Vec<_> = consuls.lines().zip(ours.lines()).filter(|(consuls, ours)| consuls != ours).collect();
    assert!(ours == consuls, "Consul's lines and ours: {differences:#?}");
}

#[test]
fn new_keys_count_immediately_and_metadata_is_limited() {
    let [old, new] = [Provider::start(), Provider::start()];
    let server = Agent::start_in_memory(&[&closed()]);
    let agent = story(server.address(), &old);
    let status = |issuer: &Provider, meta: &str| {
        let login = json!({ "AuthMethod": "keys", "BearerToken": issuer.token(&json!({})), "Meta": { "a": meta } });
        agent.ask("POST /v1/acl/login", "", &login).0
    };
    for (trusted, other) in [(&old, &new), (&new, &old)] {
        let config = json!({ "JWTValidationPubKeys": [trusted.public_key()] });
        agent.create("auth-method", json!({ "Name": "keys", "Type": "jwt", "Config": config }));
        agent.create("binding-rule", rule("keys", "", "service", "web"));
        assert_eq!([status(trusted, ""), status(other, ""), status(trusted, &"x".repeat(8 << 10))], [200, 500, 400]);
    }
}

#[test]
fn an_oidc_login_can_start_and_finish_at_any_agent() {
    let provider = Provider::start();
    let scratch = Scratch::new("login");
    let port = free_port();
    let start = |name: &str, flags: &[&str]| {
        let node = format!("-node={name}");
        let data = format!("-data-dir={}", scratch.path(name));
        Agent::start(&[&["-bind=127.0.0.1", &node, &data, &closed()], flags].concat())
    };
    let join = format!("-retry-join=127.0.0.1:{port}");
    let agents = [
        start("a", &["-server", "-bootstrap-expect=2", &format!("-serf-lan-port={port}")]),
        start("b", &["-server", "-bootstrap-expect=2", &join]),
        start("client", &[&join]),
    ];
    let [a, b, client] = agents.each_ref().map(|agent| story(agent.address(), &provider));
    create_oidc_method(&client);
    for (first, second) in [(&a, &b), (&b, &client), (&client, &a)] {
        let started = json!({
            "AuthMethod": "sso",
            "RedirectURI": "http://localhost:1/",
            "ClientNonce": "n",
            "Meta": { "a": "b" },
        });
        let (_, answer) = first.ask("POST /v1/acl/oidc/auth-url", "", &started);
        let url = answer["AuthURL"].as_str().unwrap_or_else(|| panic!("{answer}"));
        let state = parameter(url, "state");
        let code = parameter(url, "nonce");
        let callback = json!({ "AuthMethod": "sso", "State": state, "Code": code, "ClientNonce": "n" });
        let (_, token) = second.ask("POST /v1/acl/oidc/callback", "", &callback);
        assert_eq!(token["Description"], r#"token created via OIDC login: {"a":"b"}"#, "{token}");
        assert_eq!(token["Policies"][0]["Name"], "web-readers");
        assert_eq!(token["TemplatedPolicies"][0]["TemplateVariables"]["Name"], "web");
        assert_eq!(first.ask("POST /v1/acl/oidc/callback", "", &callback).0, 500, "a state works once");

        let secret = token["SecretID"].as_str().unwrap();
        assert_eq!(second.ask("GET /v1/kv/web", secret, &Value::Null).0, 404);
        assert_eq!(second.ask("POST /v1/acl/logout", secret, &Value::Null), (200, true.into()));
        assert_eq!(second.ask("GET /v1/acl/token/self", secret, &Value::Null).0, 403);
    }
}

/// With the kinds of binding rules that Consul 1.13.9 does not have.
fn create_oidc_method(agent: &Story<'_>) {
    let config = json!({
        "OIDCDiscoveryURL": agent.provider.url,
        "OIDCClientID": "us",
        "OIDCClientSecret": "secret",
        "AllowedRedirectURIs": ["http://localhost:8550/"],
        "JWTSupportedAlgs": ["ES256"],
        "ClaimMappings": { "team": "team" },
    });
    let method = |config: &Value| json!({ "Name": "sso", "Type": "oidc", "Config": config });
    let (status, untrusted) = agent.ask("PUT /v1/acl/auth-method", MANAGEMENT, &method(&config));
    assert!(status == 500 && untrusted.to_string().contains("certificate"), "{untrusted}");
    agent.create("auth-method", method(&with(config, &json!({ "OIDCDiscoveryCACert": agent.provider.authority }))));
    let keys = json!({ "OIDCDiscoveryURL": agent.provider.url, "OIDCDiscoveryCACert": agent.provider.authority });
    agent.create("auth-method", json!({ "Name": "machines", "Type": "jwt", "Config": keys }));
    let offered = agent.ask("GET /v1/acl/login-methods", "", &Value::Null);
    assert_eq!(offered, (200, json!([{ "Name": "sso", "DisplayName": "" }])));
    agent.create("policy", json!({ "Name": "web-readers", "Rules": r#"key "web" { policy = "read" }"# }));
    agent.create("binding-rule", rule("sso", "", "policy", "${value.team}-readers"));
    let templated = |template: &str, name: &str| {
        with(rule("sso", "", "templated-policy", template), &json!({ "BindVars": { "Name": name } }))
    };
    for (template, name) in
        [("builtin/other", "a"), ("builtin/dns", "a"), ("builtin/node", ""), ("builtin/node", "${a}")]
    {
        let (_, refusal) = agent.ask("PUT /v1/acl/binding-rule", MANAGEMENT, &templated(template, name));
        assert!(refusal.to_string().contains("Invalid Binding Rule: invalid Bind"), "{refusal}");
    }
    agent.create("binding-rule", templated("builtin/service", "${value.team}"));
}
