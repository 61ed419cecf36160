//! An agent with ACLs and one of everything, and a valid request for each of its routes.

use std::io::Read as _;

use serde_json::{Value, json};

use crate::running::{Agent, wait_until};

pub(crate) const MANAGEMENT: &str = "5ec2e700-0000-4000-8000-00000000000a";
/// The name of everything that a test creates: the node, a service, its check, a key, a session, an event and a query.
pub(crate) const NAME: &str = "zebra";

pub(crate) fn configuration(more: &str) -> String {
    format!(
        "-hcl=acl {{ enabled = true default_policy = \"deny\" {more} tokens {{ initial_management = \"{MANAGEMENT}\" }} }}"
    )
}

/// The status and the body of an answer.
pub(crate) fn ask(agent: &Agent, token: &str, method: &str, target: &str, body: &str) -> (u16, String) {
    let joint = if target.contains('?') { '&' } else { '?' };
    let mut answer = String::new();
    agent.send(method, &format!("{target}{joint}token={token}"), body).read_to_string(&mut answer).unwrap();
    (answer[9..12].parse().unwrap(), answer.split_once("\r\n\r\n").unwrap().1.to_owned())
}

/// The answer to a request of the operator, which must succeed.
pub(crate) fn manage(agent: &Agent, method: &str, target: &str, body: Value) -> Value {
    let (status, text) = ask(agent, MANAGEMENT, method, target, &body.to_string());
    assert_eq!(status, 200, "{method} {target}: {text}");
    quorate_json::from_str(&text).unwrap_or_default()
}

/// One of everything, and the ids that the servers chose.
pub(crate) struct Filled {
    pub(crate) agent: Agent,
    session: String,
    query: String,
    intention: String,
    /// The index at which the key was written.
    written: String,
}

impl Filled {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    pub(crate) fn start_with(flags: &[&str]) -> Self {
        let agent = Agent::start_in_memory(&[&[&*format!("-node={NAME}"), &configuration("")], flags].concat());
        manage(&agent, "PUT", "/v1/agent/service/register", Self::service());
        wait_until("the service is in the catalog", || {
            manage(&agent, "GET", &format!("/v1/health/checks/{NAME}"), Value::Null)[0].is_object()
        });
        manage(&agent, "PUT", &format!("/v1/kv/{NAME}"), json!(NAME));
        manage(&agent, "PUT", &format!("/v1/event/fire/{NAME}"), Value::Null);
        manage(&agent, "PUT", "/v1/coordinate/update", Self::coordinate());
        let id = |answer: Value| answer["ID"].as_str().unwrap().to_owned();
        let session = id(manage(&agent, "PUT", "/v1/session/create", json!({})));
        manage(&agent, "PUT", &format!("/v1/kv/quorate-grid/{NAME}/descriptor?acquire={session}"), Value::Null);
        let query = id(manage(&agent, "POST", "/v1/query", Self::query()));
        let intention = id(manage(&agent, "POST", "/v1/connect/intentions", Self::intention()));
        let written = manage(&agent, "GET", &format!("/v1/kv/{NAME}"), Value::Null)[0]["ModifyIndex"].to_string();
        Self { agent, session, query, intention, written }
    }

    pub(crate) fn service() -> Value {
        json!({ "Name": NAME, "Check": { "CheckID": NAME, "TTL": "1h", "Status": "passing" } })
    }

    fn query() -> Value {
        json!({ "Name": NAME, "Service": { "Service": NAME } })
    }

    fn intention() -> Value {
        json!({ "SourceName": NAME, "DestinationName": NAME, "Action": "allow" })
    }

    fn coordinate() -> Value {
        json!({ "Node": NAME, "Coord": { "Vec": [0, 0, 0, 0, 0, 0, 0, 0], "Error": 1, "Height": 0.001 } })
    }

    /// A request that is valid on a route, and is about what exists.
    pub(crate) fn request(&self, method: &str, pattern: &str) -> (String, Value) {
        const ID: &str = "11111111-1111-4111-8111-111111111111";
        let rest = match pattern {
            "/v1/session/destroy/" | "/v1/session/info/" | "/v1/session/renew/" => &self.session,
            "/v1/query/" => &self.query,
            "/v1/config/" | "/v1/history/config/" => "service-defaults/zebra",
            "/v1/history/as-of/" | "/v1/history/revert/" => "zebra?at=0s",
            "/v1/folder/delete" => "?prefix=none/",
            "/v1/folder/move" => "?prefix=none/&to=other/",
            "/v1/history/timeline" => "?kind=key",
            "/v1/history/undo/" => &self.written,
            "/v1/connect/intentions/" => &self.intention,
            "/v1/connect/intentions/check" | "/v1/connect/intentions/exact" | "/v1/explain/connection" => {
                "?source=zebra&destination=zebra"
            }
            "/v1/connect/intentions/match" => "?by=source&name=zebra",
            "/v1/changes" => "?prefix=&wait=1s",
            "/v1/search/kv" => "?q=ebr",
            "/v1/acl/explain" => "?resource=key&access=read&accessor=00000000-0000-0000-0000-000000000002",
            "/v1/failover/move" => "?server=a&below=b&plan=1",
            "/v1/failover/takeover" => "?cluster=a&plan=1",
            "/v1/failover/recovery/" | "/v1/failover/acknowledge/" => "1?comment=seen",
            "/v1/health/state/" => "any",
            "/v1/operator/datacenters/accept" => "?acls",
            "/v1/operator/datacenters/merge/" | "/v1/operator/cluster/token/" => ID,
            "/v1/operator/datacenters/promote/" | "/v1/internal/federation-state/" => "dc1",
            "/v1/operator/datacenters/replicate/" if method == "DELETE" => "zebra/",
            "/v1/operator/datacenters/replicate/" => "zebra/?owner=dc1",
            "/v1/internal/ui/service-topology/" => "zebra?kind=",
            "/v1/agent/maintenance" => "?enable=true",
            "/v1/agent/service/maintenance/" => "zebra?enable=true",
            "/v1/acl/token/" if method == "GET" => "00000000-0000-0000-0000-000000000002",
            "/v1/internal/ui/exported-services" => "?peer=other",
            "/v1/acl/token/" | "/v1/acl/policy/" | "/v1/acl/role/" | "/v1/acl/binding-rule/" => ID,
            _ if pattern.ends_with('/') => NAME,
            _ => "",
        };
        let body = match pattern {
            _ if method == "DELETE" && pattern != "/v1/operator/keyring" => json!({}),
            "/v1/agent/service/register" => Self::service(),
            "/v1/agent/check/register" => json!({ "Name": "more", "ServiceID": NAME, "TTL": "1h" }),
            "/v1/internal/service-virtual-ip" => json!({ "Service": NAME, "ManualVIPs": [] }),
            "/v1/agent/check/update/" => json!({ "Status": "passing" }),
            "/v1/catalog/register" | "/v1/catalog/deregister" => json!({ "Node": NAME, "Address": "10.0.0.1" }),
            "/v1/agent/connect/authorize" => {
                json!({ "Target": NAME, "ClientCertURI": "spiffe://a/ns/default/dc/a/svc/a" })
            }
            "/v1/internal/acl/authorize" => json!([{ "Resource": "key", "Access": "read" }]),
            "/v1/config" => json!({ "Kind": "service-defaults", "Name": NAME }),
            "/v1/connect/intentions" | "/v1/connect/intentions/" => Self::intention(),
            "/v1/coordinate/update" => Self::coordinate(),
            "/v1/operator/keyring" => json!({ "Key": "AAAAAAAAAAAAAAAAAAAAAA==" }),
            "/v1/query" | "/v1/query/" => Self::query(),
            "/v1/txn" => json!([{ "KV": { "Verb": "delete", "Key": NAME } }]),
            _ => json!({}),
        };
        (pattern.replace('*', NAME) + rest, body)
    }
}
