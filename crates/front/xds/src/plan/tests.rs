use quorate_mesh::{ConfigQuery, parts};

use super::*;
use crate::inputs::Instances;
use crate::schema;

/// A cluster in which `db` has the plain chain, and everybody may call everybody.
struct Cluster(fn(&Input) -> Option<Known>);

impl Source for Cluster {
    fn get(&mut self, input: &Input) -> Known {
        let target = json!({"Service": "db", "Datacenter": "dc1", "Name": "db.default.dc1.internal.id.consul"});
        let chain = json!({"Protocol": "tcp", "StartNode": "r", "Nodes": {"r": {"Resolver": {"Target": "t"}}}, "Targets": {"t": target}});
        let data = match input {
            Input::Roots => Data::Roots { cluster_id: "id".into(), pem: "roots".into() },
            Input::Leaf(_) => Data::Leaf { chain: "leaf".into(), key: "key".into() },
            Input::Config(ConfigQuery::Rules(_)) => Data::Json(json!({"Default": {"Allowed": true}})),
            Input::Config(_) => Data::Json(json!({"Chain": chain})),
            Input::Mesh => Data::Json(Value::Null),
            _ => Data::Instances(Instances::new("db", &[], false)),
        };
        self.0(input).unwrap_or(Known::Found(Arc::new(data)))
    }
}

fn plan(mut proxy: Value, exception: fn(&Input) -> Option<Known>) -> Plan {
    proxy["DestinationServiceName"] = json!("web");
    proxy["Upstreams"] = json!([{"DestinationName": "db", "LocalBindPort": 9191}]);
    let registration = Service { port: 21_000, proxy: parts::read(proxy.to_string()), ..Service::default() };
    let plan = sidecar(&mut Cluster(exception), &registration, "dc1").unwrap();
    for ((kind, name), draft) in &plan.drafts {
        schema::encode(kind.message(), &draft.json).unwrap_or_else(|error| panic!("{name}: {error}"));
    }
    plan
}

fn of_kind(plan: &Plan, kind: Kind) -> Vec<&Value> {
    plan.drafts.iter().filter(|((other, _), _)| *other == kind).map(|(_, draft)| &draft.json).collect()
}

fn policies(plan: &Plan) -> Vec<usize> {
    of_kind(plan, Kind::Filter).iter().map(|it| it["typed_config"]["rules"]["policies"].pairs().count()).collect()
}

fn is_rules(input: &Input) -> bool {
    matches!(input, Input::Config(ConfigQuery::Rules(_)))
}

#[test]
fn a_new_certificate_changes_only_its_secret() {
    let renewed = |input: &Input| {
        matches!(input, Input::Leaf(_))
            .then(|| Known::Found(Arc::new(Data::Leaf { chain: "new".into(), key: "new".into() })))
    };
    let before = plan(json!({}), |_| None);
    let after = plan(json!({}), renewed);
    let changed = before.drafts.iter().filter(|(key, draft)| after.drafts[*key].json != draft.json);
    assert_eq!(Vec::from_iter(changed.map(|((_, name), _)| name)), ["leaf.web"]);
}

#[test]
fn what_cannot_be_enforced_denies() {
    assert_eq!(policies(&plan(json!({}), |_| None)), [1, 1]);
    assert!(plan(json!({}), |it| is_rules(it).then(|| Known::Refused("no".into()))).refusal.is_some());
    let extension = json!({"EnvoyExtensions": [{"Name": "builtin/ext-authz", "Required": true}]});
    assert_eq!(policies(&plan(extension, |_| None)), [0, 0]);
}

#[test]
fn intentions_that_cannot_be_read_stay_as_they_are() {
    let plan = plan(json!({}), |it| is_rules(it).then(|| Known::Unavailable("No cluster leader".into())));
    assert!(plan.is_partial && policies(&plan).is_empty());
    assert_eq!(plan.problems, ["the intentions: No cluster leader"]);
}

#[test]
fn every_chain_of_a_custom_listener_is_guarded() {
    let manager =
        extension("m", listeners::HTTP_MANAGER, json!({"upgradeConfigs": [{"filters": [listeners::router()]}]}));
    let tcp = extension("t", "filters.network.tcp_proxy.v3.TcpProxy", json!({"cluster": "local_app"}));
    let custom = json!({
        "name": "z", "filterChains": [{"filters": [manager]}, {"filters": [tcp, manager]}], "defaultFilterChain": {"filters": [tcp]},
    });
    let plan = plan(json!({"Config": {"envoy_public_listener_json": custom.to_string()}}), |_| None);
    let listener = of_kind(&plan, Kind::Listener)[1];
    let [http, mixed] = listener.items("filter_chains") else { panic!("{listener}") };
    let manager = &http["filters"][0]["typed_config"];
    assert_eq!(manager["http_filters"][0]["name"], "envoy.filters.http.rbac");
    assert_eq!(manager["upgrade_configs"][0]["filters"][0]["name"], "envoy.filters.http.rbac");
    for chain in [mixed, &listener["default_filter_chain"]] {
        assert_eq!(chain["filters"][0]["name"], "envoy.filters.network.rbac");
    }
    for chain in [http, mixed, &listener["default_filter_chain"]] {
        assert_eq!(chain["transport_socket"]["typed_config"]["require_client_certificate"], true);
    }
}

#[test]
fn a_broken_custom_listener_opens_nothing_and_holds_up_nothing_else() {
    let plan = plan(json!({"Config": {"envoy_public_listener_json": r#"{"nmae": "a"}"#}}), |_| None);
    assert!(plan.is_partial && plan.problems[0].starts_with("envoy_public_listener_json is invalid"));
    assert_eq!(Vec::from_iter(of_kind(&plan, Kind::Listener).iter().map(|it| it.text("name"))), ["db:127.0.0.1:9191"]);
    assert!(plan.drafts.values().all(|draft| !draft.is_provisional));
}

#[test]
fn endpoints_replace_nothing_while_the_datacenter_to_fail_over_to_is_unknown() {
    let group = |name| endpoints::Group::of(quorate_state::Reach::Mesh, &json!({"Datacenter": name}));
    let assignment = Assignment { cluster: "db".into(), groups: vec![group("dc1"), group("dc2")] };
    let far =
        |it: &Input| matches!(it, Input::Instances { datacenter, .. } if datacenter == "dc2").then_some(Known::Pending);
    assert!(assignment.resolve(&mut Cluster(far), &mut Vec::new()).unwrap().is_provisional);
    assert!(!assignment.resolve(&mut Cluster(|_| None), &mut Vec::new()).unwrap().is_provisional);
}
