use quorate_mesh::{ConfigQuery, parts};

use super::*;
use crate::inputs::{Addresses, Instances};
use crate::schema;

/// A cluster in which `db` has the plain chain, and everybody may call everybody.
struct Cluster(fn(&Input) -> Option<Known>);

impl Source for Cluster {
    fn get(&mut self, input: &Input) -> Known {
        let target = json!({"Service": "db", "Datacenter": "dc1", "Name": "db.default.dc1.internal.id.consul"});
        let chain = json!({"Protocol": "tcp", "StartNode": "r", "Nodes": {"r": {"Resolver": {"Target": "t"}}}, "Targets": {"t": target}});
        let data = match input {
            Input::Roots => Data::Roots { cluster_id: "id".into(), pem: "roots".into() },
            Input::Leaf(..) => Data::Leaf { chain: "leaf".into(), key: "key".into() },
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
    plan_of("connect-proxy", &proxy, exception)
}

fn plan_of(kind: &str, proxy: &Value, exception: fn(&Input) -> Option<Known>) -> Plan {
    let proxy = parts::read(proxy.to_string());
    let service = Service { kind: kind.into(), name: "edge".into(), port: 21_000, proxy, ..Service::default() };
    let site = Site { datacenter: "dc1".into(), domains: vec!["consul.".into()], address: [10, 0, 0, 1].into() };
    let plan = envoy(&mut Cluster(exception), &Registration { service, checks: Vec::new() }, &site).unwrap();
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
        matches!(input, Input::Leaf(..))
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
    assert_eq!(plan.problems, [r#"the intentions of "web": No cluster leader"#]);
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
    let target = |name: &str| quorate_mesh::model::Target { datacenter: name.into(), ..Default::default() };
    let group = |name| endpoints::Group::of(quorate_state::Reach::Mesh, &target(name));
    let assignment = Assignment::new("db", vec![group("dc1"), group("dc2")]);
    let far = |it: &Input| matches!(it, Input::Instances(it) if it.datacenter == "dc2").then_some(Known::Pending);
    assert!(assignment.resolve(&mut Cluster(far), &mut Vec::new()).unwrap().is_provisional);
    assert!(!assignment.resolve(&mut Cluster(|_| None), &mut Vec::new()).unwrap().is_provisional);
}

fn found(json: Value) -> Option<Known> {
    Some(Known::Found(Arc::new(Data::Json(json))))
}

/// The gateway `edge` has `db`, and a service whose name Envoy would reject.
fn linked(input: &Input) -> Option<Known> {
    let link = |name| json!({"Service": {"Name": name}, "GatewayKind": "terminating-gateway", "FromWildcard": true});
    match input {
        Input::Config(ConfigQuery::GatewayServices(_)) => found(json!([link("db"), link("a*b")])),
        _ => None,
    }
}

#[test]
fn a_terminating_gateway_guards_each_service_with_its_own_certificate() {
    let plan = plan_of("terminating-gateway", &json!({}), linked);
    let listener = of_kind(&plan, Kind::Listener)[0];
    let [chain] = listener.items("filter_chains") else { panic!("{listener}") };
    assert_eq!(chain["filter_chain_match"]["server_names"], json!(["db.default.dc1.internal.id.consul"]));
    assert_eq!(chain["filters"][0]["name"], "envoy.filters.network.rbac.db");
    assert!(chain["transport_socket"].to_string().contains("leaf.db"));
    assert_eq!(listener["default_filter_chain"], json!({"filters": []}));
    assert_eq!(plan.problems, [r#""a*b" is left out, because it can't be part of a host name"#]);
}

#[test]
fn a_gateway_that_requires_an_extension_has_no_listeners() {
    let proxy = json!({"EnvoyExtensions": [{"Name": "builtin/ext-authz", "Required": true}]});
    for kind in ["ingress-gateway", "terminating-gateway", "mesh-gateway"] {
        let plan = plan_of(kind, &proxy, linked);
        assert!(plan.drafts.is_empty() && !plan.is_partial && plan.problems[0].ends_with("no listeners"), "{kind}");
    }
}

#[test]
fn an_upstream_in_a_peer_gets_no_listener() {
    let upstream = json!({"DestinationName": "db", "DestinationPeer": "other", "LocalBindPort": 1});
    let plan = plan_of("connect-proxy", &json!({"DestinationServiceName": "web", "Upstreams": [upstream]}), |_| None);
    assert_eq!((of_kind(&plan, Kind::Listener).len(), plan.problems.len()), (1, 1));
}

#[test]
fn a_terminating_gateway_leaves_out_a_service_whose_intentions_it_may_not_read() {
    let plan = plan_of("terminating-gateway", &json!({}), |it| {
        if is_rules(it) { Some(Known::Refused("no".into())) } else { linked(it) }
    });
    assert!(plan.refusal.is_none() && of_kind(&plan, Kind::Listener)[0].items("filter_chains").is_empty());
}

#[test]
fn a_mesh_gateway_passes_on_only_the_names_of_the_mesh() {
    let plan = plan_of("mesh-gateway", &json!({}), |it| {
        (*it == Input::Datacenters).then(|| Known::Found(Arc::new(Data::Names(vec!["dc1".into(), "dc2".into()]))))
    });
    let chains = of_kind(&plan, Kind::Listener)[0].items("filter_chains");
    let names = Vec::from_iter(chains.iter().map(|chain| chain["filter_chain_match"].texts("server_names")));
    assert_eq!(names, [["*.dc2.internal.id.consul"], ["*.dc1.internal.id.consul"]]);
    assert_eq!(of_kind(&plan, Kind::Cluster)[0]["circuit_breakers"]["thresholds"][0]["max_connections"], 100_000);
}

#[test]
fn no_instance_can_take_the_address_of_a_different_upstream() {
    let plan = plan(json!({"Mode": "transparent"}), |input| match input {
        Input::Config(ConfigQuery::Upstreams(_)) => found(json!([
            {"Name": "db", "VirtualIPs": ["240.0.0.1", "10.0.0.1"]}, {"Name": "thief", "VirtualIPs": ["240.0.0.2"]},
            {"Name": "outside", "IsDestination": true},
        ])),
        Input::Config(ConfigQuery::ProxyDefaults { .. }) => {
            found(json!({"Service": {"Destination": {"Addresses": ["240.0.0.1", "10.0.0.1"], "Port": 80}}}))
        }
        Input::Addresses { service, .. } => {
            let wanted = if service == "thief" { &["240.0.0.1", "10.0.0.1", "10.0.0.2"][..] } else { &["10.0.0.2"] };
            let claimed = wanted.iter().map(|it| it.parse().unwrap()).collect();
            Some(Known::Found(Arc::new(Data::Addresses(Addresses { claimed, ..Addresses::default() }))))
        }
        Input::Config(ConfigQuery::Chain { service, .. }) => {
            let nodes = json!({"r": {"Resolver": {"Target": "t"}}});
            found(
                json!({"Chain": {"Protocol": "tcp", "StartNode": "r", "Nodes": nodes, "Targets": {"t": {"Name": service}}}}),
            )
        }
        _ => None,
    });
    let chains = plan.drafts[&(Kind::Listener, "outbound_listener:127.0.0.1:15001".into())].json.items("filter_chains");
    let cluster = |address: &str| {
        let chain = chains.iter().find(|it| it["filter_chain_match"]["prefix_ranges"][0]["address_prefix"] == address);
        chain.unwrap()["filters"][0]["typed_config"].text("cluster")
    };
    assert_eq!(["240.0.0.1", "10.0.0.1", "240.0.0.2", "10.0.0.2"].map(cluster), ["db", "db", "thief", ""]);
    assert!(chains.iter().all(|chain| !chain.to_string().contains("outside")));
}

#[test]
fn an_exposed_path_reaches_the_application_in_its_own_protocol() {
    let path = |protocol, local, port| json!({"Path": "/a", "Protocol": protocol, "LocalPathPort": local, "ListenerPort": port});
    let paths = [path("http", 80, 1), path("http2", 80, 2), path("http", 81, 3), path("http2", 81, 4)];
    let plan = plan(json!({"LocalServicePort": 80, "Expose": {"Paths": paths}}), |_| None);
    let exposed = of_kind(&plan, Kind::Cluster).into_iter().filter(|it| it.text("name").starts_with("exposed"));
    let is_http2 =
        Vec::from_iter(exposed.map(|it| (it.text("name"), it.to_string().contains("http2_protocol_options"))));
    assert_eq!(
        is_http2,
        [("exposed_cluster_80", true), ("exposed_cluster_81", false), ("exposed_cluster_81_http2", true)]
    );
}

#[test]
fn a_route_that_envoy_would_reject_is_left_out_alone() {
    let plan = plan(json!({}), |input| {
        let Input::Config(ConfigQuery::Chain { .. }) = input else { return None };
        let route = |destination| json!({"NextNode": "r", "Definition": {"Destination": destination}});
        let routes = [
            route(json!({"RequestHeaders": {"Set": {"Host": "a"}}})),
            route(json!({"PrefixRewrite": "/a\n"})),
            route(json!({"RequestTimeout": "2562047h47m16.854775807s"})),
        ];
        let nodes = json!({"s": {"Routes": routes}, "r": {"Resolver": {"Target": "t"}}});
        found(
            json!({"Chain": {"Protocol": "http", "StartNode": "s", "Nodes": nodes, "Targets": {"t": {"Name": "db"}}}}),
        )
    });
    let [route] = of_kind(&plan, Kind::Routes)[0]["virtual_hosts"][0].items("routes") else { panic!("one is left") };
    assert_eq!(route["route"]["timeout"], "3153600000.000000000s");
    assert_eq!(plan.problems.len(), 2);
}

#[test]
fn a_route_to_a_neighbour_does_not_change_its_cluster() {
    let upstream = |name, limit| json!({"DestinationName": name, "Config": {"limits": {"max_connections": limit}}});
    let proxy = json!({"DestinationServiceName": "web", "Upstreams": [upstream("blog", 1), upstream("shop", 9), upstream("zoo", 2)]});
    let plan = plan_of("connect-proxy", &proxy, |input| {
        let Input::Config(ConfigQuery::Chain { service, .. }) = input else { return None };
        let targets = json!({"t": {"Name": "shop", "Service": "shop"}});
        let nodes = json!({"r": {"Resolver": {"Target": "t"}}});
        found(json!({"Chain": {"ServiceName": service, "StartNode": "r", "Nodes": nodes, "Targets": targets}}))
    });
    assert_eq!(
        plan.drafts[&(Kind::Cluster, "shop".into())].json["circuit_breakers"]["thresholds"][0]["max_connections"],
        9
    );
    assert_eq!(plan.assignments.len(), 1);
}

#[test]
fn only_a_far_target_with_another_after_it_can_be_ejected_altogether() {
    let plan = plan(json!({}), |input| {
        let Input::Config(ConfigQuery::Chain { .. }) = input else { return None };
        let target = |datacenter| json!({"Name": "db", "Datacenter": datacenter, "MeshGateway": {"Mode": "remote"}});
        let targets = json!({"a": target("dc1"), "b": target("dc2"), "c": target("dc3")});
        let nodes = json!({"r": {"Resolver": {"Target": "a", "Failover": {"Targets": ["b", "c"]}}}});
        found(json!({"Chain": {"StartNode": "r", "Nodes": nodes, "Targets": targets}}))
    });
    let detection =
        |number| &plan.drafts[&(Kind::Cluster, format!("failover-target~{number}~db"))].json["outlier_detection"];
    assert_eq!([0, 1, 2].map(|number| detection(number).int("max_ejection_percent")), [0, 100, 0]);
    assert_eq!(detection(1)["enforcing_consecutive_5xx"], 0);
}
