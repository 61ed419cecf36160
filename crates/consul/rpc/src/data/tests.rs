//! What the agent does because Consul's servers don't. `testing/acceptance/differential` compares all the rest.

use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, HealthQuery, Tags};
use quorate_state::Reach;
use serde_json::{Value as Json, json};

use super::read::Read;
use super::{catalog, health, node_watch, registration, releases, sessions};

fn answer(read: Read, result: &Json) -> Option<Answer> {
    let mut bytes = Vec::new();
    quorate_archive::structs::put(&mut bytes, result);
    (read.decode)(&Value::read(&bytes).unwrap()).ok()
}

#[test]
fn instances_are_filtered_by_status_and_tags() {
    let instance = |id, tag, status| json!({"Service": {"ID": id, "Tags": [tag]}, "Checks": [{"Status": status}]});
    let all = [instance("a", "V1", "passing"), instance("b", "v1", "warning"), instance("c", "v2", "passing")];
    for (only_passing, expected) in [(true, &["a"][..]), (false, &["a", "b"])] {
        let (meta, filter) = Default::default();
        let tags = Tags::new(["v1"].into_iter());
        let query = HealthQuery { service: "web".into(), tags, only_passing, is_imported: false, meta, filter };
        let read = health::instances(Reach::Mesh, &query).unwrap();
        let Some(Answer::Health(found)) = answer(read, &json!({"Nodes": all})) else { panic!("no instances") };
        assert_eq!(Vec::from_iter(found.iter().map(|it| &*it.service.id)), expected);
    }
}

#[test]
fn addresses_are_compared_by_meaning() {
    let nodes = json!({"Nodes": [{"Node": "a", "Address": "2001:DB8:0::1"}, {"Node": "b", "Address": "2001:db8::2"}]});
    let read = catalog::nodes_at("2001:db8::1".parse().unwrap());
    let Some(Answer::Nodes(found)) = answer(read, &nodes) else { panic!("no nodes") };
    assert_eq!(Vec::from_iter(found.iter().map(|node| &*node.name)), ["a"]);
}

#[test]
fn anti_entropy_does_not_see_virtual_addresses() {
    let dump = json!({"Dump": [{"Services": [{"TaggedAddresses": {"consul-virtual": {}, "wan": {}}}]}]});
    let Some(Answer::NodeEntries(found)) = answer(node_watch::entries("a"), &dump) else { panic!("no entries") };
    assert_eq!(Vec::from_iter(found.services[0].tagged_addresses.keys()), ["wan"]);
}

#[test]
fn an_unreadable_session_is_not_reported_as_ended() {
    assert_eq!(answer(sessions::all(), &json!({"Sessions": null})), Some(Answer::Sessions(Vec::new())));
    assert_eq!(answer(sessions::all(), &json!({"Sessions": [{"ID": "x"}]})), None);
}

#[test]
fn a_field_that_the_server_would_drop_is_refused() {
    let proxy = |peer| json!({"Proxy": {"Mode": "", "Upstreams": [{"Datacenter": "b"}, {"DestinationPeer": peer}]}});
    assert!(releases::checked(&releases::SERVICE, proxy(""), [1, 8, 7]).is_ok());
    assert!(releases::checked(&releases::SERVICE, proxy("other"), [1, 13, 0]).is_ok());
    let reason = releases::checked(&releases::SERVICE, proxy("other"), [1, 12, 9]).unwrap_err();
    assert!(
        reason.to_string().starts_with("Proxy.Upstreams.DestinationPeer needs")
            && reason.to_string().ends_with("Consul 1.12"),
        "{reason}"
    );
}

#[test]
fn only_invalid_registrations_are_given_up() {
    for (reason, is_invalid) in [
        ("Unknown service ID 'a' for check ID 'b'", true),
        ("2 errors occurred:\n\t* ...", true),
        ("leadership lost while committing log", false),
        ("Permission denied: no 'service:write' on \"Invalid name\"", false),
    ] {
        assert_eq!(registration::is_invalid(reason), is_invalid, "{reason}");
    }
}
