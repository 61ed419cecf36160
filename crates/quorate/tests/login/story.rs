//! Requests that Consul 1.13.9 and Quorate must answer alike, and a record of the answers.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::login::provider::{Provider, service_account_token};
use crate::login::{MANAGEMENT, with};
use crate::running::TIMEOUT;

/// Talks to one agent, and notes what it answers.
pub(crate) struct Story<'a> {
    pub(crate) address: &'a str,
    pub(crate) provider: &'a Provider,
    pub(crate) record: String,
}

impl Story<'_> {
    /// The status and the body of the answer. A body that is not JSON becomes a string.
    pub(crate) fn ask(&self, request: &str, token: &str, body: &Value) -> (u16, Value) {
        let mut stream = TcpStream::connect(self.address).unwrap();
        let body = body.to_string();
        let mut answer = String::new();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let headers = format!("X-Consul-Token: {token}\r\nContent-Length: {}", body.len());
        stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head[9..12].parse().unwrap(), quorate_json::from_str(body).unwrap_or_else(|_| body.into()))
    }

    /// Writes an entry, which must succeed.
    pub(crate) fn create(&self, kind: &str, entry: Value) -> Value {
        let (status, answer) = self.ask(&format!("PUT /v1/acl/{kind}"), MANAGEMENT, &entry);
        assert_eq!(status, 200, "{entry}: {answer}");
        answer
    }

    /// Notes an answer without what differs from run to run.
    fn note(&mut self, title: &str, (status, answer): &(u16, Value)) {
        let shown = match answer {
            Value::Object(token) if token.contains_key("SecretID") => {
                let mut shown = json!({ "expires": token.contains_key("ExpirationTime") });
                for field in ["AuthMethod", "Description", "Local", "ServiceIdentities", "NodeIdentities"] {
                    shown[field] = answer[field].clone();
                }
                with(shown, &json!({ "role": answer["Roles"][0]["Name"] }))
            }
            Value::Object(_) => "written".into(),
            other => other.clone(),
        };
        self.record += &format!("{title}\n    {status} {shown}\n").replace(&self.provider.url, "PROVIDER");
        for request in self.provider.reviews.lock().unwrap().drain(..) {
            self.record += &format!("    sent {request}\n");
        }
    }

    fn log_in(&mut self, title: &str, method: &str, token: &str) -> Value {
        let answer = self.ask("POST /v1/acl/login", "", &json!({ "AuthMethod": method, "BearerToken": token }));
        self.note(&format!("{method}: {title}"), &answer);
        answer.1
    }

    pub(crate) fn tell(mut self) -> String {
        self.settings();
        self.methods();
        self.rules();
        self.tokens();
        self.bindings();
        self.kubernetes();
        self.logouts();
        self.record
    }

    fn settings(&mut self) {
        let Provider { url, authority, .. } = self.provider;
        let key = self.provider.public_key();
        let keyed = |more: Value| with(json!({ "JWTValidationPubKeys": [key] }), &more);
        let cluster = json!({ "Host": url, "CACert": authority });
        for (title, kind, config) in [
            ("no settings", "jwt", Value::Null),
            ("two sources", "jwt", keyed(json!({ "JWKSURL": url }))),
            ("unknown keys", "jwt", keyed(json!({ "b": 1, "OIDCClientID": "a", "ClockSkewLeeway": "1m" }))),
            ("weak types", "jwt", keyed(json!({ "boundaudiences": 5, "ClaimMappings": [{ "a": true }] }))),
            ("a text for a map", "jwt", keyed(json!({ "ClaimMappings": "a" }))),
            ("no key", "jwt", json!({ "JWTValidationPubKeys": [key, "text"] })),
            ("a symmetric algorithm", "jwt", keyed(json!({ "JWTSupportedAlgs": ["HS256"] }))),
            ("one name twice", "jwt", keyed(json!({ "ListClaimMappings": { "a": "x", "b": "x" } }))),
            ("a CA without a key set", "jwt", keyed(json!({ "JWKSCACert": authority }))),
            ("a CA without an issuer", "jwt", keyed(json!({ "OIDCDiscoveryCACert": authority }))),
            ("no CA", "jwt", json!({ "JWKSURL": url, "JWKSCACert": "text" })),
            (
                "another issuer",
                "jwt",
                json!({ "OIDCDiscoveryURL": format!("{url}/"), "OIDCDiscoveryCACert": authority }),
            ),
            ("no host", "kubernetes", json!({})),
            ("no CA", "kubernetes", json!({ "Host": url })),
            ("a text for a CA", "kubernetes", json!({ "Host": url, "CACert": "text" })),
            ("no reviewer", "kubernetes", cluster.clone()),
            ("a text for a reviewer", "kubernetes", with(cluster, &json!({ "ServiceAccountJWT": "text" }))),
        ] {
            let method = json!({ "Name": format!("tried-{kind}"), "Type": kind, "Config": config });
            self.note(
                &format!("settings of {kind}: {title}"),
                &self.ask("PUT /v1/acl/auth-method", MANAGEMENT, &method),
            );
        }
    }

    fn methods(&self) {
        let Provider { url, authority, reviewer, .. } = self.provider;
        let mapped = json!({
            "BoundAudiences": ["us"],
            "JWTSupportedAlgs": ["ES256"],
            "ClaimMappings": { "team": "team", "/host/name": "host" },
            "ListClaimMappings": { "groups": "groups" },
        });
        for (name, keys, more) in [
            ("keys", json!({ "JWTValidationPubKeys": [self.provider.public_key()], "BoundIssuer": url }), json!({})),
            (
                "set",
                json!({ "JWKSURL": format!("{url}/keys"), "JWKSCACert": authority }),
                json!({ "MaxTokenTTL": "1h" }),
            ),
            (
                "issuer",
                json!({ "OIDCDiscoveryURL": url, "OIDCDiscoveryCACert": authority }),
                json!({ "TokenLocality": "global" }),
            ),
        ] {
            self.create(
                "auth-method",
                with(json!({ "Name": name, "Type": "jwt", "Config": with(keys, &mapped) }), &more),
            );
            self.create("binding-rule", rule(name, "value.team != nobody", "service", "${value.team}"));
        }
        for (name, reviewer) in [("cluster", reviewer), ("stranger", &service_account_token(&json!("stranger")))] {
            let config = json!({ "Host": url, "CACert": authority, "ServiceAccountJWT": reviewer });
            self.create("auth-method", json!({ "Name": name, "Type": "kubernetes", "Config": config }));
        }
        self.create("role", json!({ "Name": "operators" }));
    }

    fn rules(&mut self) {
        for (method, selector, kind, name) in [
            ("keys", "value.team ==", "role", "a"),
            ("keys", "serviceaccount.name == a", "role", "a"),
            ("keys", "list.groups == a", "role", "a"),
            ("keys", "", "", "a"),
            ("keys", "", "role", ""),
            ("keys", "", "other", "a"),
            ("keys", "", "service", "Capital"),
            ("keys", "", "service", "a-${value.other}"),
            ("keys", "", "service", "${list.groups}"),
            ("keys", "ops in list.groups", "role", "operators"),
            ("keys", "7 in list.groups", "role", "${value.team}"),
            ("keys", "host in value", "node", "host-${ value.host }"),
            ("keys", "twice in list.groups", "service", "${value.team}"),
            ("cluster", "serviceaccount.other == a", "role", "a"),
            ("cluster", "serviceaccount.namespace == shop", "service", "${serviceaccount.name}-${serviceaccount.uid}"),
        ] {
            let answer = self.ask("PUT /v1/acl/binding-rule", MANAGEMENT, &rule(method, selector, kind, name));
            self.note(&format!("rule of {method}: {selector:?} binds {kind:?} {name:?}"), &answer);
        }
    }

    fn token(&self, claims: &Value) -> String {
        self.provider.token(&with(json!({ "aud": "us", "team": "Web" }), claims))
    }

    fn tokens(&mut self) {
        let valid = self.token(&json!({}));
        let other = self.token(&json!({ "team": "admin" }));
        let forged = format!("{}.{}", other.rsplit_once('.').unwrap().0, valid.rsplit_once('.').unwrap().1);
        for method in ["keys", "set", "issuer"] {
            for (title, token) in [
                ("valid, from a file", format!("{valid}\n")),
                ("empty", String::new()),
                ("no JWT", "text".to_owned()),
                ("no base64", "ab!c.e30.e30".to_owned()),
                ("forged", forged.clone()),
                ("for others", self.token(&json!({ "aud": ["them"] }))),
                ("from others", self.token(&json!({ "iss": "them" }))),
            ] {
                self.log_in(title, method, &token);
            }
        }
        self.log_in("valid", "unknown", &valid);
        self.log_in("valid", "", &valid);
    }

    fn bindings(&mut self) {
        for claims in [
            json!({ "iat": 1, "exp": 2 }),
            json!({ "nbf": 9_999_999_999_u64 }),
            json!({ "nbf": 1, "iat": 9_999_999_999_u64 }),
            json!({ "iat": null, "exp": null }),
            json!({ "team": "nobody" }),
            json!({ "team": "nobody", "groups": [7] }),
            json!({ "team": "not valid" }),
            json!({ "team": null }),
            json!({ "team": ["a"] }),
            json!({ "team": 7.9, "groups": "ops" }),
            json!({ "groups": { "a": 1 } }),
            json!({ "host": { "name": "A1" }, "groups": ["twice", "ops"] }),
        ] {
            self.log_in(&claims.to_string(), "keys", &self.token(&claims));
        }
    }

    fn kubernetes(&mut self) {
        let user = |name: &str| json!({ "authenticated": true, "user": { "username": name, "uid": "7" } });
        for status in [
            user("system:serviceaccount:shop:web"),
            user("system:serviceaccount:shop:renamed"),
            user("system:serviceaccount:other:web"),
            user("system:serviceaccount:shop:gone"),
            user("system:node:shop:web"),
            user("admin"),
            json!({ "authenticated": false, "user": { "username": "system:serviceaccount:shop:web" } }),
            json!({ "error": "token has expired" }),
        ] {
            self.log_in(&status.to_string(), "cluster", &service_account_token(&status));
        }
        self.log_in("no JWT", "cluster", "text");
        self.log_in("not allowed to review", "stranger", &service_account_token(&json!({})));
    }

    fn logouts(&mut self) {
        let login =
            json!({ "AuthMethod": "KEYS", "BearerToken": self.token(&json!({})), "Meta": { "b": "<\"&", "a": "" } });
        let answer = self.ask("POST /v1/acl/login", "unknown", &login);
        self.note("a login with metadata and an unknown token", &answer);
        let secret = answer.1["SecretID"].as_str().unwrap();
        for (title, request, token, body) in [
            ("its right", "PUT /v1/agent/service/register", secret, json!({ "Name": "web" })),
            ("logout", "POST /v1/acl/logout", secret, Value::Null),
            ("logout again", "POST /v1/acl/logout", secret, Value::Null),
            ("logout without a token", "POST /v1/acl/logout", "", Value::Null),
            ("logout of a token that is not from a login", "POST /v1/acl/logout", MANAGEMENT, Value::Null),
            ("a login that is a text", "POST /v1/acl/login", "", json!("text")),
            ("a login with an unknown field", "POST /v1/acl/login", "", json!({ "Other": 1 })),
            ("a login elsewhere", "POST /v1/acl/login?dc=other", "", login.clone()),
        ] {
            self.note(title, &self.ask(request, token, &body));
        }
    }
}

pub(crate) fn rule(method: &str, selector: &str, kind: &str, name: &str) -> Value {
    json!({ "AuthMethod": method, "Selector": selector, "BindType": kind, "BindName": name })
}
