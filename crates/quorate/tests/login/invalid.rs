//! ACL entries that can't work are refused when they are written. Those that are stored already fail closed.

use std::io::Read as _;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use super::provider::Provider;
use super::story::{Story, rule};
use super::{MANAGEMENT, closed, story};
use crate::running::{Agent, Scratch};

const OF_THE_COMPANY: &str = r#"value.email matches "@example.com$""#;

fn method(provider: &Provider, mappings: Value) -> Value {
    let config = json!({
        "JWTValidationPubKeys": [provider.public_key()],
        "ClaimMappings": mappings,
        "ListClaimMappings": { "groups": "groups" },
    });
    json!({ "Name": "sso", "Type": "jwt", "Config": config })
}

impl Story<'_> {
    /// The reason for which an entry is refused.
    fn refusal(&self, kind: &str, entry: Value) -> String {
        let (status, answer) = self.ask(&format!("PUT /v1/acl/{kind}"), MANAGEMENT, &entry);
        assert_eq!(status, 500, "{entry}: {answer}");
        answer.as_str().unwrap().to_owned()
    }

    fn login_status(&self, claims: Value) -> u16 {
        let login = json!({ "AuthMethod": "sso", "BearerToken": self.provider.token(&claims) });
        self.ask("POST /v1/acl/login", "", &login).0
    }

    /// The secret of a token with a new policy.
    fn token_with(&self, policy: &str, rules: &str) -> String {
        self.create("policy", json!({ "Name": policy, "Rules": rules }));
        self.create("token", json!({ "Policies": [{ "Name": policy }] }))["SecretID"].as_str().unwrap().to_owned()
    }

    /// What the doctor says about invalid entries.
    fn invalid_entries(&self, token: &str) -> Vec<String> {
        let (_, diagnosis) = self.ask("GET /v1/operator/doctor", token, &Value::Null);
        let findings = diagnosis["Findings"].as_array().unwrap().iter();
        let lines = findings.map(|it| format!("{}: {}", it["Code"].as_str().unwrap(), it["Message"].as_str().unwrap()));
        lines.filter(|line| line.starts_with("invalid-")).collect()
    }
}

#[test]
fn entries_that_cannot_work_are_refused() {
    let provider = Provider::start();
    let server = Agent::start_in_memory(&[&closed()]);
    let agent = story(server.address(), &provider);
    agent.create("auth-method", method(&provider, json!({ "email": "email" })));
    let id = agent.create("binding-rule", rule("sso", OF_THE_COMPANY, "service", "web"))["ID"].clone();
    let other = agent.create("policy", json!({ "Name": "other" }))["ID"].clone();
    let mut named = method(&provider, json!({ "email": "email" }));
    named["TokenNameFormat"] = "${value.emial}".into();
    let meant = r#"does not provide "value.emial"; did you mean "value.email"?"#;
    for (kind, entry, words) in [
        ("policy", json!({ "Name": "p", "Rules": "\nkey_prefx \"a\" {}" }), r#"At 2:1: "key_prefx" is unknown here"#),
        ("policy", json!({ "Name": "p", "Datacenters": ["DC1"] }), r#"no datacenter can be named "DC1""#),
        (
            "role",
            json!({ "Name": "r", "NodeIdentities": [{ "NodeName": "n", "Datacenter": "a b" }] }),
            r#"named "a b""#,
        ),
        ("token", json!({ "ServiceIdentities": [{ "ServiceName": "s", "Datacenters": [""] }] }), r#"named """#),
        ("token", json!({ "Policies": [{ "ID": other, "Name": "global-management" }] }), "does not have ID"),
        ("binding-rule", rule("sso", r#"value.emial matches "@example.com$""#, "service", "web"), meant),
        ("auth-method/sso", named, meant),
        (
            "auth-method/sso",
            method(&provider, json!({})),
            &format!("would break binding rule {}", id.as_str().unwrap()),
        ),
    ] {
        let refusal = agent.refusal(kind, entry);
        assert!(refusal.contains(words), "{words}: {refusal}");
    }
    agent.create("auth-method/sso", method(&provider, json!({ "mail": "email" })));
}

#[test]
fn an_identity_for_all_datacenters_is_not_narrowed_by_a_second_one() {
    let provider = Provider::start();
    let server = Agent::start_in_memory(&[&closed()]);
    let identities = json!([{ "ServiceName": "web" }, { "ServiceName": "web", "Datacenters": ["dc2"] }]);
    let token = story(server.address(), &provider).create("token", json!({ "ServiceIdentities": identities }));
    assert_eq!(token["ServiceIdentities"], json!([{ "ServiceName": "web" }]));
}

#[test]
fn a_claim_that_a_token_lacks_grants_nothing() {
    let provider = Provider::start();
    let server = Agent::start_in_memory(&[&closed()]);
    let agent = story(server.address(), &provider);
    agent.create("auth-method", method(&provider, json!({ "site": "site" })));
    agent.create("binding-rule", rule("sso", "guests not in list.groups", "service", "web"));
    agent.create("binding-rule", rule("sso", "", "policy", "global-management${value.site}"));
    assert_eq!([json!({}), json!({ "groups": ["staff"] })].map(|claims| agent.login_status(claims)), [403, 200]);
}

/// Replaces texts in an archive with others of the same length.
fn misspell(path: &str, changes: &[(&str, &str)]) {
    let saved = std::fs::read(path).unwrap();
    let mut changed = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    let mut sums = String::new();
    for entry in tar::Archive::new(GzDecoder::new(&*saved)).entries().unwrap() {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().display().to_string();
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes).unwrap();
        for (right, wrong) in changes {
            while let Some(at) = bytes.windows(right.len()).position(|window| window == right.as_bytes()) {
                bytes[at..at + right.len()].copy_from_slice(wrong.as_bytes());
            }
        }
        let digest = ring::digest::digest(&ring::digest::SHA256, &bytes);
        match &*name {
            "SHA256SUMS" => bytes = sums.clone().into_bytes(),
            _ => {
                sums +=
                    &format!("{}  {name}\n", String::from_iter(digest.as_ref().iter().map(|it| format!("{it:02x}"))))
            }
        }
        changed.append(entry.header(), &*bytes).unwrap();
    }
    std::fs::write(path, changed.into_inner().unwrap().finish().unwrap()).unwrap();
}

#[test]
fn restored_entries_fail_closed_and_the_doctor_names_them() {
    let provider = Provider::start();
    let server = Agent::start_in_memory(&[&closed()]);
    let agent = story(server.address(), &provider);
    let reader =
        agent.token_with("app", r#"key_prefix "" { policy = "read" } key_prefix "secret/" { policy = "deny" }"#);
    let monitor = agent.token_with("monitor", r#"operator = "read""#);
    agent.create("auth-method", method(&provider, json!({ "email": "email" })));
    let id = agent.create("binding-rule", rule("sso", OF_THE_COMPANY, "policy", "global-management"))["ID"].clone();
    let scratch = Scratch::new("invalid-entries");
    let archive = scratch.path("backup.snap");
    server.tell(&["snapshot", "save", "-token", MANAGEMENT, &archive], b"");
    misspell(&archive, &[("key_prefix \"secret", "key_prefxi \"secret"), ("value.email", "value.emial")]);
    server.tell(&["snapshot", "restore", "-token", MANAGEMENT, &archive], b"");

    let read = |key: &str| agent.ask(&format!("GET /v1/kv/{key}"), &reader, &Value::Null).0;
    assert_eq!([read("public"), read("secret/a")], [404, 403]);
    assert_eq!(agent.login_status(json!({ "email": "stranger@evil.example" })), 403);
    let [policy, rule] = &agent.invalid_entries(MANAGEMENT)[..] else { panic!("two findings are due") };
    assert!(policy.starts_with("invalid-policy: ") && policy.contains(r#"app (at 1:35: "key_prefxi""#), "{policy}");
    assert!(rule.starts_with("invalid-binding-rule: ") && rule.contains(id.as_str().unwrap()), "{rule}");
    let counted = agent.invalid_entries(&monitor);
    assert!(counted.len() == 2 && counted.iter().all(|it| it.ends_with(": 1. A token with `acl` read sees which.")));
    // The rule that is broken already doesn't block changes to its method.
    agent.create("auth-method/sso", method(&provider, json!({})));
}
