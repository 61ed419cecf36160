//! Each parameter that a route declares changes its answer, unless it is marked as harmless.

use std::io::Read as _;
use std::time::Duration;

use quorate_http::{Declaration, Parameter};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::filled::{Filled, MANAGEMENT, NAME, manage};
use crate::running::wait_until;

/// A value that makes a difference. The first that fits a route counts.
struct Probe {
    /// The start of `METHOD PATTERN`, without `/v1/`.
    route: &'static str,
    /// `NAME=VALUE`.
    parameter: &'static str,
    /// What both requests have besides.
    beside: &'static str,
    /// A read that shows what a write has done.
    then: &'static str,
    /// The answer's order is random, so only its characters are compared.
    is_shuffled: bool,
}

const fn probe(route: &'static str, parameter: &'static str) -> Probe {
    Probe { route, parameter, beside: "", then: "", is_shuffled: false }
}

impl Probe {
    const fn beside(self, beside: &'static str) -> Self {
        Self { beside, ..self }
    }

    const fn then(self, then: &'static str) -> Self {
        Self { then, ..self }
    }

    const fn shuffled(self) -> Self {
        Self { is_shuffled: true, ..self }
    }
}

/// A flag needs none of these, and nor does a parameter that the route's valid request has.
const PROBES: &[Probe] = &[
    probe("GET kv/", "separator=o").beside("keys"),
    probe("GET kv/", "seperator=o").beside("keys"),
    probe("PUT kv/", "flags=7").then("kv/zebra"),
    probe("PUT kv/", "acquire=nobody"),
    probe("PUT kv/", "release=nobody"),
    probe("DELETE kv/", "recurse").beside("dry-run"),
    probe("DELETE kv/", "cas=x"),
    probe("GET query/", "connect").shuffled(),
    probe("PUT config", "cas=x"),
    probe("PUT grid/", "dc=nowhere").beside("dry-run"),
    probe("PUT operator/datacenters/accept", "config-entries").beside("acls"),
    probe("PUT agent/check/", "note=seen").then("agent/checks"),
    probe("PUT agent/service/register", "replace-existing-checks").then("agent/checks"),
    probe("PUT catalog/register", "node-meta=a:b").then("catalog/nodes?node-meta=a:b"),
    probe("PUT event/fire/", "node=("),
    probe("PUT event/fire/", "service=("),
    probe("GET changes", "index=x"),
    probe("GET changes", "wait=x"),
    probe("GET changes", "service=zebra"),
    probe("GET agent/service/", "wait=x"),
    probe("GET agent/health/", "format=text"),
    probe("GET agent/metrics", "format=prometheus"),
    probe("GET connect/intentions/check", "source-type=x"),
    probe("GET history/timeline", "kind=acl"),
    probe("GET history/timeline", "until=1h"),
    probe("GET history/", "since=x"),
    probe("GET history/", "at=x"),
    probe("GET explain/connection", "header=x"),
    probe("GET acl/tokens", "policy=x"),
    probe("GET acl/roles", "policy=x"),
    probe("GET acl/tokens", "role=x"),
    probe("", "near=far"),
    probe("", "dc=nowhere"),
    probe("", "stale").beside("consistent"),
    probe("", "consistent").beside("stale"),
    probe("GET catalog/datacenters", "cached"),
    probe("", "cached").beside("consistent"),
    probe("", "max_stale=1s").beside("consistent"),
    probe("", "filter=("),
    probe("", "cas=1"),
    probe("", "limit=x"),
    probe("", "before=x"),
    probe("", "relay-factor=6"),
    probe("", "compile-dc=west"),
    probe("", "node-meta=other:node"),
    probe("", "tag=other"),
    probe("", "peer=other"),
    probe("", "segment=other"),
    probe("", "prefix=other"),
    probe("", "name=other"),
    probe("", "node=other"),
    probe("", "service=other"),
    probe("", "servicename=other"),
    probe("", "authmethod=other"),
    probe("", "id=other"),
    probe("", "address=other"),
];

/// The parameters that this agent can't show, with the test that does.
const ELSEWHERE: &[(&str, &[&str], &str)] = &[
    ("GET acl/binding-rules", &["authmethod"], "acceptance/differential: acl_login"),
    ("GET acl/explain", &["name"], "acceptance/explain"),
    ("GET agent/health/", &["passing"], "registration::"),
    ("GET health/checks/", &["passing"], "registration::"),
    ("GET health/node/", &["passing"], "registration::"),
    ("GET changes", &["leader"], "quorate-http: wire::, without a prefix"),
    ("GET explain/connection", &["path", "method"], "acceptance/envoy"),
    ("GET failover/", &["cluster", "successor"], "acceptance/failover"),
    ("POST failover/takeover", &["successor"], "acceptance/failover"),
    ("GET internal/ui/service-topology/", &["index", "wait"], "acceptance/differential: ui, without a mesh"),
    ("GET operator/doctor", &["ignore"], "acceptance/doctor"),
    ("GET operator/keyring", &["local-only"], "acceptance/differential: wan_members"),
    ("GET operator/usage", &["global"], "acceptance/datacenters"),
    ("GET query/", &["near"], "acceptance/differential: query"),
    ("PUT agent/force-leave/", &["prune"], "acceptance/operations"),
    ("PUT agent/", &["reason"], "acceptance/differential: agent_local"),
    ("PUT agent/", &["must-exist"], "commands::, without ACLs"),
    ("PUT folder/", &["prefix", "to", "seen"], "undo::"),
    ("PUT history/revert/", &["at", "partial", "dry-run"], "undo::"),
    ("PUT snapshot", &["force", "revive-tokens", "report", "before", "dry-run"], "restores::"),
    ("PUT history/undo/", &["prefix", "partial", "dry-run"], "history::"),
    ("PUT operator/cluster/token", &["new-datacenter", "server", "ttl", "uses"], "acceptance/joining"),
    ("PUT operator/datacenters/promote/", &["force"], "acceptance/datacenters"),
    ("GET agent/monitor", &["loglevel", "logjson"], "acceptance/cli: its answer never ends"),
    ("GET operator/migration", &["server", "depth", "join"], "acceptance/migration-servers"),
    ("PUT operator/migration", &["server", "epoch", "join"], "acceptance/migration-servers"),
];

fn name_of(parameter: &str) -> &str {
    parameter.split('=').next().unwrap_or_default()
}

/// A request whose query can be changed.
struct Request<'a> {
    filled: &'a Filled,
    method: &'static str,
    path: String,
    query: Vec<String>,
    body: String,
}

impl Request<'_> {
    /// The answer, without its date.
    fn send(&self, query: &[String]) -> String {
        let target = format!("{}?token={MANAGEMENT}&{}", self.path, query.join("&"));
        let mut answer = Vec::new();
        self.filled.agent.send(self.method, &target, &self.body).read_to_end(&mut answer).unwrap();
        let answer = String::from_utf8_lossy(&answer);
        answer.lines().filter(|line| !line.starts_with("Date: ")).collect::<Vec<_>>().join("\n")
    }

    /// Whether it is answered differently with a parameter, or without one that it has.
    fn depends_on(&self, name: &str, probe: Option<&Probe>) -> bool {
        let mut usual = self.query.clone();
        usual.extend(probe.map(|probe| probe.beside.to_owned()));
        let mut changed = Vec::from_iter(usual.iter().filter(|it| name_of(it) != name).cloned());
        if changed.len() == usual.len() || probe.is_some_and(|probe| !probe.route.is_empty()) {
            changed.push(probe.map_or(name, |probe| probe.parameter).to_owned());
        }
        let observe = |query: &[String]| match probe.map_or("", |probe| probe.then) {
            "" if probe.is_some_and(|probe| probe.is_shuffled) => {
                let mut characters = Vec::from_iter(self.send(query).chars());
                characters.sort_unstable();
                String::from_iter(characters)
            }
            "" => self.send(query),
            read => {
                self.send(query) + &manage(&self.filled.agent, "GET", &format!("/v1/{read}"), Value::Null).to_string()
            }
        };
        // The first may change the state, and so may the agent's synchronisation between any two.
        let (mut one, mut other) = (observe(&usual), observe(&usual));
        for _ in 0..5 {
            if one != other {
                one = std::mem::replace(&mut other, observe(&usual));
            }
        }
        let last = observe(&changed);
        // Of an answer that is never the same, only the status and the type count.
        let steady = |answer: &str| {
            let is_steady = |line: &&str| one == other || line.starts_with("HTTP/") || line.starts_with("Content-Type");
            Vec::from_iter(answer.lines().filter(is_steady)).join("\n")
        };
        steady(&last) != steady(&other)
    }

    /// Whether it waits when it is sent what it has just answered.
    fn blocks(&self, parameter: &str, header: &str) -> bool {
        const WAIT: Duration = Duration::from_millis(40);
        let answer = self.send(&self.query).to_lowercase();
        let Some(seen) = answer.lines().find_map(|line| line.strip_prefix(header)) else { return false };
        let more = [format!("{parameter}={seen}"), format!("wait={}ms", WAIT.as_millis())];
        let started = Instant::now();
        self.send(&[&self.query[..], &more].concat());
        started.elapsed() >= WAIT
    }

    fn is_changed_by(&self, route: &str, parameter: &Parameter) -> bool {
        let probe = PROBES.iter().find(|it| route.starts_with(it.route) && name_of(it.parameter) == parameter.name);
        match (parameter.name, probe) {
            ("index" | "wait", None) => self.blocks("index", "x-consul-index: "),
            ("hash", None) => self.blocks("hash", "x-consul-contenthash: "),
            (name, probe) => self.depends_on(name, probe),
        }
    }
}

/// Adds what filters can leave out, and what `near` can sort.
fn add_variety(filled: &Filled) {
    let manage = |method, target: &str, body| manage(&filled.agent, method, target, body);
    manage("PUT", &format!("/v1/kv/{NAME}/foal"), json!(1));
    manage("PUT", "/v1/config", json!({ "Kind": "proxy-defaults", "Name": "global", "Config": { "stripes": 1 } }));
    let listeners = json!([{ "Port": 8080, "Services": [{ "Name": NAME }] }]);
    manage("PUT", "/v1/config", json!({ "Kind": "ingress-gateway", "Name": "gate", "Listeners": listeners }));
    let proxy = json!({ "DestinationServiceName": NAME });
    for (node, status, position) in [("close", "passing", 0.1), ("far", "critical", 0.9), (NAME, "passing", 0.0)] {
        let services = [
            json!({ "ID": "plain", "Service": NAME }),
            json!({ "ID": "proxy", "Service": NAME, "Kind": "connect-proxy", "Port": 1, "Proxy": proxy }),
            json!({ "ID": "gate", "Service": "gate", "Kind": "ingress-gateway" }),
        ];
        for service in services.into_iter().filter(|_| node != NAME) {
            let check = json!({ "CheckID": service["ID"], "ServiceID": service["ID"], "Status": status });
            let body = json!({ "Node": node, "Address": "10.0.0.1", "Service": service, "Check": check });
            manage("PUT", "/v1/catalog/register", body);
        }
        let coordinate = json!({ "Vec": [position, 0, 0, 0, 0, 0, 0, 0], "Error": 1, "Height": 0.001 });
        manage("PUT", "/v1/coordinate/update", json!({ "Node": node, "Coord": coordinate }));
    }
    let sidecar = json!({ "Name": "sidecar", "Kind": "connect-proxy", "Port": 1, "Proxy": proxy });
    manage("PUT", "/v1/agent/service/register", sidecar);
    wait_until("the sidecar is in the catalog", || {
        manage("GET", "/v1/catalog/service/sidecar", Value::Null)[0].is_object()
    });
}

#[test]
fn each_declared_parameter_changes_something() {
    let filled = Filled::start_with(&["-hcl=discovery_max_stale = \"1h\""]);
    add_variety(&filled);
    let mut routes = Vec::from_iter(quorate_http::routes());
    // Writes come last, and deletions after the others.
    routes
        .sort_by_key(|route| (route.method != "GET", route.method == "DELETE" || route.pattern.contains("deregister")));
    let mut useless = Vec::new();
    for Declaration { method, pattern, takes, .. } in routes {
        let route = format!("{method} {}", pattern.trim_start_matches("/v1/"));
        let (target, mut body) = filled.request(method, pattern);
        if pattern == "/v1/catalog/register" {
            // The agent would undo a change to its own node.
            body["Node"] = json!("close");
        }
        // The agent merges the defaults into its own proxies by itself.
        let target = target.replace("node-services/zebra", "node-services/close");
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        let query = query.split('&').map(str::to_owned).collect();
        let request = Request { filled: &filled, method, path: path.to_owned(), query, body: body.to_string() };
        for parameter in takes.iter().flat_map(|takes| takes.parameters()).filter(|parameter| !parameter.is_harmless) {
            let is_elsewhere =
                ELSEWHERE.iter().any(|(start, names, _)| route.starts_with(start) && names.contains(&parameter.name));
            if !is_elsewhere && !request.is_changed_by(&route, parameter) {
                useless.push(format!("{route} ?{}", parameter.name));
            }
        }
    }
    assert!(
        useless.is_empty(),
        "these change nothing; remove them, or add a probe that shows it:\n{}",
        useless.join("\n")
    );
}
