use quorate_state::{AiRole, CheckMethod, Connect, NamedPort, Proxy};
use serde_json::json;

use super::*;

fn tree<T>(part: &Part<T>) -> Value {
    quorate_json::value(part.json()).unwrap_or_default()
}

#[test]
fn a_valid_part_is_shown_as_it_is_stored() {
    let text = r#"{"Mode":"transparent","DestinationServiceName":"db","Upstreams":[{"DestinationName":"a"}]}"#;
    let proxy = read::<Proxy>(text);
    assert_eq!((proxy.stored(), proxy.json(), proxy.problem()), (text, text, None));
    let expected = Proxy { destination_service: "db".into(), is_transparent: true, upstreams: vec!["a".into()] };
    assert_eq!(proxy.get(), Some(&expected));
    assert!(read::<Proxy>("").is_none());
    assert_eq!(read::<CheckMethod>(r#"{"TTL":5}"#).get().unwrap().kind, "ttl");
}

#[test]
fn a_sidecar_is_shown_in_the_usual_spelling() {
    let connect = read::<Connect>(r#"{"SidecarService":{"port":80,"check":{"interval":1e10,"args":["a"]}}}"#);
    assert_eq!(connect.problem(), None);
    let expected = json!({"Name": "", "Port": 80, "Check": {"Interval": "10s", "ScriptArgs": ["a"]}});
    assert_eq!(tree(&connect), json!({"SidecarService": expected}));
}

#[test]
fn access_logs_are_shown_as_an_archive_returns_them() {
    for (given, shown) in [
        (json!({"a": null}), json!(null)),
        (json!({"Enabled": false, "Path": "", "Unknown": 0}), json!(null)),
        (json!({"enabled": true, "Type": null, "Path": "/a"}), json!({"Enabled": true, "Path": "/a"})),
    ] {
        let proxy = json!({"DestinationServiceName": "db", "AccessLogs": given});
        let written = of::<Proxy>(Kept::from_owned_text(proxy.to_string()));
        assert_eq!((&tree(&written)["AccessLogs"], written.stored()), (&shown, written.json()));
        let connect = read::<Connect>(json!({"SidecarService": {"Proxy": proxy}}).to_string());
        assert_eq!(tree(&connect)["SidecarService"]["Proxy"]["AccessLogs"], shown);
    }
}

#[test]
fn a_sidecars_empty_check_is_none() {
    for check in [json!({}), json!({"a": null}), json!({"Interval": "0s", "Header": {}})] {
        let connect = read::<Connect>(json!({"SidecarService": {"Port": 1, "Check": check}}).to_string());
        assert_eq!(tree(&connect), json!({"SidecarService": {"Name": "", "Port": 1}}));
    }
}

#[test]
fn fields_of_a_wrong_type_are_stored_but_not_shown() {
    let text = r#"{"Native":true,"PeerMeta":{"sni":"a","Protocol":"tcp"},"SidecarService":{"Port":"80","Tags":["t"]}}"#;
    let connect = read::<Connect>(text);
    assert_eq!((connect.stored(), connect.problem()), (text, Some("Connect: SNI must be a list")));
    let sidecar = json!({"Name": "", "Tags": ["t"]});
    assert_eq!(tree(&connect), json!({"Native": true, "PeerMeta": {"Protocol": "tcp"}, "SidecarService": sidecar}));
    assert!(connect.get().unwrap().is_native);
    assert_eq!(read::<Connect>(connect.json()).problem(), None);
}

#[test]
fn every_free_form_field_has_a_type() {
    for text in [
        r#"{"SidecarService":{"Port":"80"}}"#,
        r#"{"SidecarService":[]}"#,
        r#"{"SidecarService":{"Proxy":{"AccessLogs":{"Enabled":"yes"}}}}"#,
        r#"{"SidecarService":{"Connect":{"SidecarService":{}}}}"#,
        r#"{"PeerMeta":7}"#,
        r#"{"PeerMeta":{"ſNI":7}}"#,
        "[true]",
        "{",
    ] {
        assert!(read::<Connect>(text).problem().is_some(), "{text}");
    }
    for text in [r#"{"EnvoyExtensions":[7]}"#, r#"{"EnvoyExtensions":[{"Required":1}]}"#, r#"{"AccessLogs":[]}"#] {
        assert!(read::<Proxy>(text).problem().is_some(), "{text}");
    }
    for text in ["7", r#"{"Agent":{"MCP":{"Port":1.5}}}"#] {
        assert!(read::<AiRole>(text).problem().is_some(), "{text}");
    }
    assert!(read::<Vec<NamedPort>>("{}").problem().is_some());
}

#[test]
fn what_some_readers_can_not_take_is_refused_but_shown_whole() {
    let deep = format!(r#"{{"Config":{{"a":{}{}}}}}"#, "[".repeat(DEPTH_MAX), "]".repeat(DEPTH_MAX));
    let reserved = json!({"DestinationServiceName": "db", "Config": {"a": {RESERVED_KEY: "["}}}).to_string();
    for text in [&deep, &reserved] {
        let proxy = read::<Proxy>(text.as_str());
        assert!(proxy.problem().is_some());
        assert_eq!(proxy.json(), text);
    }
    assert_eq!(read::<Proxy>(reserved).get().unwrap().destination_service, "db");
}
