//! What formats after the first have added: a value of each new variant, with no field left at its default. The
//! fixtures contain these. Nothing here ever changes either.

use std::sync::Arc;

use quorate_base::Coordinate;
use quorate_state::{
    AclEntry, AclOperation, AuthMethod, Autopilot, BindingRule, BuiltInCa, DocumentChange, Failover, FailoverTarget,
    Format, Grants, Header, KeyOperation, KeyVerb, Link, NodeCoordinate, NodeIdentity, Operation, Policy,
    PreparedQuery, QueryTemplate, Record, Role, Root, Secret, Selector, ServiceIdentity, SessionId, Stamp,
    TemplatedPolicy, Token, Topic, TxnOperation,
};
use uuid::Uuid;

pub(crate) fn coordinate() -> NodeCoordinate {
    let position = [0.001, -0.002, 0.003, 0.004, 0.005, 0.006, 0.007, 8e-9];
    NodeCoordinate {
        node: "Node-1".into(),
        segment: "alpha".into(),
        coordinate: Coordinate { position, error: 0.25, adjustment: -0.0005, height: 0.0001 },
        modified: 300,
    }
}

pub(crate) fn autopilot() -> Autopilot {
    Autopilot {
        cleanup_dead_servers: false,
        last_contact_threshold_ns: 1_500_000_000,
        max_trailing_logs: 300,
        min_quorum: 3,
        server_stabilization_time_ns: -1,
        redundancy_zone_tag: "zone".into(),
        disable_upgrade_migration: true,
        upgrade_version_tag: "release".into(),
        stamp: Stamp { created: 300, modified: u64::MAX },
    }
}

pub(crate) fn query() -> PreparedQuery {
    let list = |text: &str| Some(vec![text.to_owned()]);
    let map = |key: &str| Some([(key.to_owned(), "1".to_owned())].into());
    let [peer, datacenter, partition, namespace] = ["east", "dc3", "part", "space"].map(String::from);
    let targets = Some(vec![FailoverTarget { peer, datacenter, partition, namespace }]);
    PreparedQuery {
        id: Uuid::from_u128(7),
        name: "Geo-".into(),
        session: SessionId::new(Uuid::from_u128(8)),
        token: Secret { exposed: "sesame".into() },
        template: QueryTemplate { kind: "name_prefix_match".into(), regexp: "-(.*)".into(), remove_empty_tags: true },
        selector: Selector {
            service: "${match(1)}".into(),
            failover: Failover { nearest: 2, datacenters: list("dc2"), targets },
            only_passing: true,
            ignored_checks: list("disk"),
            near: "_agent".into(),
            tags: list("!old"),
            node_meta: map("rack"),
            service_meta: map("version"),
            only_mesh: true,
            peer: "west".into(),
        },
        dns_ttl: "10s".into(),
        stamp: Stamp { created: 300, modified: 301 },
    }
}

pub(crate) fn token() -> Arc<Token> {
    let datacenters = || vec!["dc2".to_owned()];
    let grants = Grants {
        policies: vec![Link { id: Uuid::from_u128(11), name: "read".into() }],
        roles: vec![Link { id: Uuid::from_u128(12), name: "ops".into() }],
        services: vec![ServiceIdentity { service: "web".into(), datacenters: datacenters() }],
        nodes: vec![NodeIdentity { node: "node-1".into(), datacenter: "dc1".into() }],
        templates: vec![TemplatedPolicy {
            template: "builtin/node".into(),
            name: "n".into(),
            datacenters: datacenters(),
        }],
    };
    Arc::new(Token {
        accessor: Uuid::from_u128(10),
        name: String::new(),
        secret: "sesame".into(),
        description: "for tests".into(),
        grants,
        is_local: true,
        auth_method: "sso".into(),
        created_ns: 1_800_000_000_000_000_001,
        expires_ns: Some(1_800_000_060_000_000_000),
        stamp: Stamp { created: 300, modified: 301 },
    })
}

/// An entry of each kind, by name.
pub(crate) fn acl_entries() -> [(&'static str, AclEntry); 5] {
    let id = Uuid::from_u128(11);
    let stamp = Stamp { created: 300, modified: 301 };
    let text = String::from;
    let rules = "operator = \"read\"".into();
    let datacenters = vec![text("dc2")];
    let policy = Policy { id, name: text("read"), description: text("reads"), rules, datacenters, stamp };
    let role = Role { id, name: text("ops"), description: text("operates"), grants: token().grants.clone(), stamp };
    let method = AuthMethod {
        name: text("sso"),
        kind: text("jwt"),
        display_name: text("SSO"),
        description: text("signs on"),
        token_ttl_ns: 60_000_000_000,
        token_locality: text("global"),
        token_name_format: String::new(),
        config: r#"{"Key":"sesame"}"#.into(),
        stamp,
    };
    let rule = BindingRule {
        id,
        description: text("binds"),
        auth_method: text("sso"),
        selector: text("value.team == ops"),
        bind_type: text("templated-policy"),
        bind_name: text("builtin/node"),
        bind_variables: [(text("name"), text("${value.host}"))].into(),
        stamp,
    };
    [
        ("token", AclEntry::Token(token())),
        ("policy", AclEntry::Policy(policy.into())),
        ("role", AclEntry::Role(role.into())),
        ("auth-method", AclEntry::AuthMethod(method.into())),
        ("binding-rule", AclEntry::BindingRule(rule.into())),
    ]
}

pub(crate) fn ca() -> BuiltInCa {
    let roots = vec![Root { certificate: "root".into(), trusted_until_ms: 300 }];
    BuiltInCa { roots, key: "sesame".into(), revision: 2, cluster: None }
}

fn acl_operations() -> Vec<(&'static str, Operation)> {
    let names = ["delete-token", "delete-policy", "delete-role", "delete-auth-method", "delete-binding-rule"];
    let deletes = names.into_iter().zip(acl_entries().map(|(_, entry)| AclOperation::Delete(entry.id())));
    let others = [
        ("acl-create", AclOperation::Create(AclEntry::Token(token()))),
        ("acl-update", AclOperation::Update(AclEntry::Token(token()))),
        ("acl-bootstrap", AclOperation::Bootstrap(token(), Some(300))),
        ("acl-expire", AclOperation::Expire),
    ];
    deletes.chain(others).map(|(name, operation)| (name, Operation::Acl(operation))).collect()
}

fn acl_records() -> Vec<(&'static str, Record)> {
    let others = [
        ("acl-bootstrap", Record::AclBootstrap(300)),
        ("mark-tokens", Record::Mark(Topic::Tokens, 4)),
        ("mark-token", Record::Mark(Topic::Token(token().accessor), 4)),
        ("mark-rules", Record::Mark(Topic::Rules, 4)),
        ("mark-logins", Record::Mark(Topic::Logins, 4)),
    ];
    acl_entries().map(|(name, entry)| (name, Record::Acl(entry))).into_iter().chain(others).collect()
}

fn document_change() -> DocumentChange {
    DocumentChange {
        since: 300,
        documents: vec![("written".into(), Some(b"\x00\xff"[..].into())), ("deleted".into(), None)],
        steps: vec![TxnOperation::Key(KeyOperation { key: "published".into(), verb: KeyVerb::Delete })],
        events: Vec::new(),
    }
}

/// The operations introduced in this format, by name.
pub(crate) fn operations(since: Format) -> Vec<(&'static str, Operation)> {
    match since {
        2 => vec![("activate-format", Operation::ActivateFormat(2))],
        3 => vec![
            ("update-coordinates", Operation::UpdateCoordinates(vec![coordinate(), coordinate()])),
            ("set-autopilot", Operation::SetAutopilot(autopilot(), None)),
            ("set-autopilot-cas", Operation::SetAutopilot(autopilot(), Some(300))),
        ],
        4 => vec![
            ("query-create", Operation::QueryCreate(query().into())),
            ("query-update", Operation::QueryUpdate(query().into())),
            ("query-delete", Operation::QueryDelete(query().id)),
        ],
        5 => [acl_operations(), vec![("set-authority", Operation::SetCa(ca().into()))]].concat(),
        22 => super::rollbacks::operations(),
        20 => super::joining_later::operations(),
        19 => super::joining::operations(),
        16 => super::history::operations(),
        15 => super::gateways::operations(),
        11 => super::migration::operations(),
        12 => vec![super::migration::finish(), ("advance-index", Operation::AdvanceIndex)],
        10 => super::token_names::operations(),
        9 => super::mesh::operations(),
        7 => super::federation::operations(),
        6 => vec![("documents", Operation::Documents(document_change().into()))],
        _ => Vec::new(),
    }
}

/// The records introduced in this format, by name.
pub(crate) fn records(since: Format) -> Vec<(&'static str, Record)> {
    match since {
        2 => vec![("header-with-format", Record::Header(Header { index: 900, format: 2, ..Header::default() }))],
        3 => vec![
            ("coordinate", Record::Coordinate(Arc::new(coordinate()))),
            ("autopilot", Record::Autopilot(Arc::new(autopilot()))),
            ("mark-coordinates", Record::Mark(Topic::Coordinates, 4)),
            ("mark-node-coordinate", Record::Mark(Topic::node_coordinate("Node-1"), 4)),
            ("mark-autopilot", Record::Mark(Topic::Autopilot, 4)),
        ],
        4 => vec![("query", Record::Query(query().into())), ("mark-queries", Record::Mark(Topic::Queries, 4))],
        5 => [acl_records(), vec![("authority", Record::Ca(ca().into()))]].concat(),
        22 => super::rollbacks::records(),
        20 => super::joining_later::records(),
        19 => super::joining::records(),
        16 => super::history::records(),
        15 => super::gateways::records(),
        11 => super::migration::records(),
        12 => vec![super::migration::finished()],
        10 => super::token_names::records(),
        9 => super::mesh::records(),
        7 => super::federation::records(),
        6 => vec![
            ("document", Record::Document("written".into(), b"\x00\xff"[..].into())),
            ("documents-changed", Record::DocumentsChanged(300)),
        ],
        _ => Vec::new(),
    }
}
