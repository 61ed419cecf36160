//! What Consul 1.13 can't judge: newer kinds, bounds, and the places where Quorate is stricter.
//! The rest is compared with it in `testing/acceptance/differential`.

mod flaws;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_state::{ConfigEdit, ConfigEntry, Record, Stamp, State};
use serde_json::{Value, json};

use crate::tree::stored;
use crate::{
    ConfigQuery, ConfigRequest, Context, Entry, Error, Identity, IntentionId, InvalidEntry, Outcome, Rules, archived,
    check_host_names, merge_defaults, plan,
};

const OPEN: Context<'_> =
    Context { datacenter: "dc1", trust_domain: "own.consul", allows_by_default: true, allows: &|_, _, _| true };
const HTTP: &str = r#"name = "global" config { protocol = "http" }"#;
const PROVIDER: &str = r#"json_web_key_set { local { filename = "keys" } }"#;

#[derive(Default)]
struct Cluster(BTreeMap<(String, String), ConfigEntry>);

impl Cluster {
    fn state(&self) -> State {
        let mut builder = State::from_records();
        self.0.values().for_each(|entry| builder.push(Record::Config(Arc::new(entry.clone()))));
        builder.finish()
    }

    /// Returns the warnings. Each entry must survive an archive.
    fn write(&mut self, request: ConfigRequest) -> Result<String, InvalidEntry> {
        let id = format!("id-{}", self.0.len());
        let plan = plan(&self.state(), &request, &OPEN, 1_234, &id).map_err(|error| match error {
            Error::Invalid(text) => text,
            denied => format!("{denied:?}"),
        })?;
        match plan.edit {
            Some(ConfigEdit::Put(entry)) => {
                let entry = ConfigEntry { stamp: Stamp { created: 1, modified: 2 }, ..(*entry).clone() };
                let read = archived::read(&archived::write(&entry)).unwrap().unwrap();
                assert_eq!((&read.name, &read.body, read.stamp), (&entry.name, &entry.body, entry.stamp));
                self.0.insert((read.kind, read.name), entry);
            }
            Some(ConfigEdit::Delete { kind, name }) => drop(self.0.remove(&(kind, name))),
            None => {}
        }
        Ok(plan.warnings.join("\n"))
    }

    fn put(&mut self, kind: &str, fields: &str) -> Result<String, InvalidEntry> {
        let entry = Entry::from_file(&format!("kind = {kind:?}\n{fields}"))?.to_json();
        self.write(ConfigRequest::Put { entry, cas: None })
    }

    /// Stores an entry unchecked, as a restore or an earlier release does. Returns its body.
    fn store(&mut self, kind: &str, fields: &str) -> String {
        let entry = Entry::from_file(&format!("kind = {kind:?}\n{fields}")).unwrap();
        let stored = crate::stored_entry(kind.into(), entry.name().into(), entry.to_json(), Stamp::default());
        self.0.insert((kind.into(), entry.name().into()), stored);
        entry.to_json()
    }

    fn read(&self, query: ConfigQuery) -> String {
        query.evaluate(&self.state(), &OPEN).json
    }

    fn allows(&self, domain: &str, source: &str, destination: &str) -> bool {
        let rules = Rules::from_json(&self.read(ConfigQuery::Rules(destination.into())));
        let uri = format!("spiffe://{domain}.consul/ns/default/dc/dc1/svc/{source}");
        rules.decide(&Identity::parse(&uri).unwrap()).is_allowed
    }
}

fn warnings_of(body: &str) -> String {
    crate::warnings(&Entry::from_json(body.as_bytes()).unwrap()).join("\n")
}

#[track_caller]
fn assert_refused(result: Result<String, InvalidEntry>, words: &str) {
    assert!(result.as_ref().is_err_and(|error| error.0.contains(words)), "{words}: {result:?}");
}

#[test]
fn newer_kinds_are_validated_and_stored_with_a_warning() {
    for (kind, valid, addition, error) in [
        (
            "api-gateway",
            r#"listeners { name = "a" port = 1 protocol = "GRPC" }"#,
            r#"listeners { name = "a" }"#,
            "multiple",
        ),
        ("http-route", r#"rules { matches {} services { name = "a" } }"#, r#"hostnames = ["*.a"]"#, "wildcard"),
        ("tcp-route", r#"parents { name = "a" }"#, r#"parents { name = "a" }"#, "unique"),
        ("file-system-certificate", r#"private_key = "/key""#, r#"PrivateKey = "/other""#, "set twice"),
        ("jwt-provider", PROVIDER, "locations {}", "exactly one"),
        ("sameness-group", r#"members { peer = "a" }"#, "members {}", "either"),
        ("control-plane-request-limit", "kv { read_rate = 0.5 }", r#"mode = "odd""#, "Invalid Mode"),
        ("rate-limit", "config { readRate = 0 }", "config { writeRate = 1 }", "single object"),
        ("exported-services", r#"services { name = "a" consumers { peer_name = "p" } }"#, "services {}", "empty"),
    ] {
        let mut cluster = Cluster::default();
        let name = if kind == "exported-services" { "default" } else { "global" };
        let valid = format!("name = {name:?}\n{valid}\n");
        assert!(cluster.put(kind, &valid).unwrap().contains("has no effect"), "{kind}");
        assert_eq!(cluster.0.keys().next().unwrap().0, kind);
        assert_refused(cluster.put(kind, &(valid + addition)), error);
    }
    assert_refused(Cluster::default().put("rate-limit", r#"name = "a""#), "invalid name");
    assert_refused(Cluster::default().put("inline-certificate", r#"name = "a""#), "no certificate");
    assert_refused(Cluster::default().put("mesh", r#"kind = "mesh""#), "line 2: a second entry");
}

#[test]
fn only_settings_without_effect_get_a_warning() {
    let mut cluster = Cluster::default();
    let plain = r#"name = "a" protocol = "http" upstream_config { defaults { connect_timeout_ms = 1 } }"#;
    assert_eq!(cluster.put("service-defaults", plain).unwrap(), "");
    let free_form = r#"config { envoy_stats_tags = ["a=b"] } mode = "transparent""#;
    assert_eq!(cluster.put("proxy-defaults", free_form).unwrap(), "");
    assert!(cluster.put("mesh", "validate_clusters = true").unwrap().ends_with("no effect: ValidateClusters"));
}

#[test]
fn defaults_that_hide_the_global_protocol_get_a_warning() {
    let mut cluster = Cluster::default();
    assert_eq!(cluster.put("service-defaults", r#"name = "a""#).unwrap(), "");
    cluster.put("proxy-defaults", HTTP).unwrap();
    assert!(cluster.put("service-defaults", r#"name = "b""#).unwrap().contains("uses tcp instead of the http"));
}

#[test]
fn intentions_that_cannot_be_enforced_deny() {
    let mut cluster = Cluster::default();
    cluster.put("proxy-defaults", HTTP).unwrap();
    let sources = r#"name = "db" sources = [
        { name = "http" permissions { action = "allow" http { path_prefix = "/" } } },
        { name = "grouped" sameness_group = "g" action = "allow" },
        { name = "both" sameness_group = "g" action = "allow" }, { name = "both" action = "allow" },
        { name = "far" peer = "p" action = "allow" }]"#;
    assert_eq!(warnings_of(&cluster.store("service-intentions", sources)).matches("are denied").count(), 2);
    assert_eq!(
        ["http", "grouped", "both", "far"].map(|it| cluster.allows("own", it, "db")),
        [false, false, true, true]
    );
    assert_eq!(["far", "both"].map(|it| cluster.allows("other", it, "db")), [false, true]);
    cluster.put("service-intentions", r#"name = "*" sources { name = "*" action = "deny" }"#).unwrap();
    assert!(!cluster.allows("own", "far", "db"), "a peer's intention must not let in a local namesake");

    let with_jwt = r#"name = "api" jwt { providers { name = "sso" } } sources { name = "web" action = "allow" }"#;
    cluster.put("jwt-provider", &format!(r#"name = "sso" {PROVIDER}"#)).unwrap();
    assert!(warnings_of(&cluster.store("service-intentions", with_jwt)).contains("deny all"));
    assert!(!cluster.allows("own", "web", "api"));
    assert_refused(
        cluster.write(ConfigRequest::Delete { kind: "jwt-provider".into(), name: "SSO".into(), cas: None }),
        "referenced",
    );
    assert!(!Rules::from_json("null").for_service("web").is_allowed);
}

#[test]
fn an_intention_can_be_deleted_by_name_beside_one_with_metadata() {
    let mut cluster = Cluster::default();
    for source in ["a", "b"] {
        let intention = json!({"SourceName": source, "DestinationName": "db", "Action": "deny", "Meta": {"k": "v"}});
        cluster.write(ConfigRequest::CreateIntention(intention.to_string())).unwrap();
    }
    cluster
        .write(ConfigRequest::DeleteIntention(IntentionId::Exact { source: "a".into(), destination: "db".into() }))
        .unwrap();
    assert!(cluster.allows("own", "a", "db"));
    assert_eq!(stored(&cluster.read(ConfigQuery::Intention(IntentionId::Legacy("id-1".into()))))["Meta"]["k"], "v");
}

#[test]
fn a_permission_for_another_spelling_does_not_reach_an_entry() {
    let mut cluster = Cluster::default();
    cluster.put("service-defaults", r#"name = "db""#).unwrap();
    let kind = "service-defaults".to_owned();
    let name = "DB".to_owned();
    let context = Context { allows: &|_, _, name| name == "DB", ..OPEN };
    let read = ConfigQuery::Entry { kind: kind.clone(), name: name.clone() }.evaluate(&cluster.state(), &context);
    assert_eq!(Outcome::of(&read.json), Outcome::Denied);
    let delete = plan(&cluster.state(), &ConfigRequest::Delete { kind, name, cas: None }, &context, 0, "");
    assert!(matches!(delete, Err(Error::Denied(need)) if need.name == "db"));
    let chain = ConfigQuery::Chain { service: "DB".into(), options: "{}".into() };
    assert_eq!(Outcome::of(&chain.evaluate(&cluster.state(), &context).json), Outcome::Denied);

    cluster.put("service-intentions", r#"name = "*" sources { name = "*" action = "deny" }"#).unwrap();
    cluster.put("service-intentions", r#"name = "DB" sources { name = "web" action = "allow" }"#).unwrap();
    assert_eq!(["DB", "db"].map(|it| cluster.allows("own", "web", it)), [true, false]);
    let intention = json!({"SourceName": "api", "DestinationName": "db", "Action": "allow"}).to_string();
    assert_refused(cluster.write(ConfigRequest::UpsertIntention(intention)), "only in case");
}

#[test]
fn chains_have_no_cycles_and_a_bounded_size() {
    let mut cluster = Cluster::default();
    cluster.put("proxy-defaults", HTTP).unwrap();
    for (kind, block) in [("service-resolver", "redirect {"), ("service-splitter", "splits { weight = 100")] {
        cluster.put(kind, &format!(r#"name = "a" {block} service = "b" }}"#)).unwrap();
        assert_refused(cluster.put(kind, &format!(r#"name = "b" {block} service = "a" }}"#)), "detected circular");
    }
    let mut multiply = |name: &str, next: &str| {
        let split = format!("splits {{ weight = 1 service = {next:?} request_headers {{}} }}\n");
        cluster.put("service-splitter", &format!("name = {name:?}\n{}", split.repeat(100)))
    };
    multiply("y", "z").unwrap();
    assert_refused(multiply("x", "y"), "is too large");
}

#[test]
fn stored_failover_targets_may_be_in_peers() {
    let mut cluster = Cluster::default();
    let targets =
        r#"name = "a" failover "*" { targets = [{ peer = "p" }, { datacenter = "dc1" }, { service = "b" }] }"#;
    cluster.store("service-resolver", targets);
    let chain = stored(&cluster.read(ConfigQuery::Chain { service: "a".into(), options: "{}".into() }));
    let failover = &chain["Chain"]["Nodes"]["resolver:a.default.default.dc1"]["Resolver"]["Failover"];
    assert_eq!(failover["Targets"], json!(["a.default.default.external.p", "b.default.default.dc1"]));
}

#[test]
fn the_more_specific_default_wins() {
    let mut cluster = Cluster::default();
    let proxy = r#"{"Upstreams":[{"DestinationName":"db"},{"DestinationName":"api"}],"Config":{"bind_port":1}}"#;
    let merge = |cluster: &Cluster| merge_defaults(&cluster.read(ConfigQuery::ServiceDefaults("web".into())), proxy);
    assert_eq!(merge(&cluster), proxy);
    cluster.put("proxy-defaults", r#"config { protocol = "http" bind_port = 2 bind_address = "::" }"#).unwrap();
    cluster.put("service-defaults", r#"name = "db" protocol = "tcp""#).unwrap();
    let own = r#"name = "web" protocol = "grpc"
        upstream_config { defaults { connect_timeout_ms = 3 } overrides { name = "db" connect_timeout_ms = 4 } }"#;
    cluster.put("service-defaults", own).unwrap();
    let merged: Value = stored(&merge(&cluster));
    assert_eq!(merged["Config"], json!({"protocol": "grpc", "bind_port": 1, "bind_address": "::"}));
    assert_eq!(merged["Upstreams"][0]["Config"], json!({"protocol": "tcp", "connect_timeout_ms": 4}));
    assert_eq!(merged["Upstreams"][1]["Config"], json!({"protocol": "http", "connect_timeout_ms": 3}));
    cluster.put("service-defaults", r#"name = "unrelated" protocol = "grpc""#).unwrap();
    let own = cluster.read(ConfigQuery::ProxyDefaults {
        service: "web".into(),
        upstreams: crate::parts::read::<quorate_state::Proxy>(proxy).get().unwrap().upstreams.clone(),
    });
    assert!(!own.contains("unrelated"), "{own}");
    assert_eq!(stored(&merge_defaults(&own, proxy)), merged);
    let list = cluster.read(ConfigQuery::Entries { kind: "service-defaults".into(), filter: "Protocol == tcp".into() });
    assert!(list.contains(r#""Name":"db""#) && !list.contains("web"), "{list}");
}

#[test]
fn only_an_ingress_gateway_gets_its_own_hosts_into_a_certificate() {
    let mut cluster = Cluster::default();
    cluster.put("proxy-defaults", HTTP).unwrap();
    let hosts =
        r#"hosts = ["Shop.example:8443", "server.dc1.consul", "*.dc1.consul", "server.dc2.consul", "*.dc1.example"]"#;
    let entry =
        format!(r#"name = "edge" listeners {{ port = 1 protocol = "http" services {{ name = "web" {hosts} }} }}"#);
    assert_eq!(cluster.put("ingress-gateway", &entry).unwrap(), "");
    let check = |service, host: &str| {
        check_host_names(&cluster.state(), "dc1", "consul.", service, &[host.into()]).map(|it| it.concat())
    };
    assert_eq!(check("edge", "shop.example:8443").unwrap(), "shop.example");
    assert_eq!(check("edge", "*.ingress.dc1.consul").unwrap(), "*.ingress.dc1.consul");
    assert_eq!(check("edge", "*.dc1.example").unwrap(), "*.dc1.example");
    assert_refused(check("edge", "bank.example"), "has no host");
    for service in ["web", "Edge"] {
        assert_refused(check(service, "shop.example"), "only the certificate of an ingress gateway");
    }
    for host in ["server.dc1.consul", "*.dc1.consul", "server.dc2.consul"] {
        assert_refused(check("edge", host), "could pass for a server");
    }
}

#[test]
fn tls_to_a_service_behind_a_gateway_that_protects_less_than_it_seems_gets_a_warning() {
    let put = |fields| {
        Cluster::default().put("terminating-gateway", &format!(r#"name = "out" services {{ name = "db" {fields} }}"#))
    };
    let plain = Cluster::default().store("terminating-gateway", r#"name = "out" services { name = "db" sni = "db" }"#);
    assert!(warnings_of(&plain).ends_with("get plain text: db"));
    assert_eq!(put(r#"ca_file = "/ca" sni = "db.example""#).unwrap(), "");
}
