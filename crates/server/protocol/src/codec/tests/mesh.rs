//! What format 9 has added. Nothing here ever changes.

use std::sync::Arc;

use quorate_state::{
    Change, ConfigChange, ConfigEdit, ConfigEntry, FederationRecord, Feed, Operation, Record, ServiceCa,
    ServiceCaConfig, ServiceRoot, Stamp, Topic,
};

use crate::{
    Answer, Answered, Ask, Body, ConfigQuery, ConfigRequest, Configured, Consistency, FederationReply, FilterText,
    Freshness, HealthQuery, Heartbeat, Indexed, IntentionId, LocalKey, NodeMeta, Query, Reply, ServiceCaReply,
    ServiceCaRequest, ServiceRoots, Tags,
};

fn entry() -> Arc<ConfigEntry> {
    Arc::new(ConfigEntry {
        kind: "kind".into(),
        name: "Web".into(),
        body: "{}".into(),
        stamp: Stamp { created: 7, modified: 300 },
        ..ConfigEntry::default()
    })
}

fn edits() -> [ConfigEdit; 2] {
    [ConfigEdit::Put(entry()), ConfigEdit::Delete { kind: "kind".into(), name: "db".into() }]
}

fn ca() -> ServiceCa {
    let config = ServiceCaConfig {
        provider: "consul".into(),
        settings: "{}".into(),
        force_without_cross_signing: true,
        create_index: 1,
        modify_index: 2,
    };
    let root = ServiceRoot {
        id: "id".into(),
        name: "name".into(),
        serial_number: 3,
        signing_key_id: "key-id".into(),
        external_trust_domain: "domain".into(),
        not_before_ms: 4,
        not_after_ms: 5,
        certificate: "root".into(),
        intermediates: vec!["cross".into()],
        is_active: true,
        rotated_out_ms: 6,
        key_type: "ec".into(),
        key_bits: 256,
        create_index: 7,
        modify_index: 8,
    };
    ServiceCa {
        cluster_id: "cluster".into(),
        config,
        roots: vec![root],
        key: "key".into(),
        intermediate: "intermediate".into(),
        modify_index: 9,
        roots_index: 10,
    }
}

pub(super) fn operations() -> Vec<(&'static str, Operation)> {
    vec![
        ("config", Operation::Config(ConfigChange { since: 300, edits: edits().into() }.into())),
        ("set-service-ca", Operation::SetServiceCa(ca().into())),
    ]
}

pub(super) fn records() -> Vec<(&'static str, Record)> {
    let step = FederationRecord::Step(Feed::Config, edits().map(Change::Config).into());
    let mark = |topic| Record::Mark(topic, 4);
    vec![
        ("config", Record::Config(entry())),
        ("service-ca", Record::ServiceCa(ca().into())),
        ("copy-config", Record::Federation(step.into())),
        ("mark-mesh-service", mark(Topic::mesh_service("Web"))),
        ("mark-mesh-health", mark(Topic::mesh_health("Web"))),
        ("mark-before-mesh", mark(Topic::BeforeMesh)),
        ("mark-config", mark(Topic::Config)),
        ("mark-config-kind", mark(Topic::config_kind("kind"))),
        ("mark-config-entry", mark(Topic::config_entry("kind", "Web"))),
        ("mark-service-ca", mark(Topic::ServiceCa)),
        ("mark-service-roots", mark(Topic::ServiceRoots)),
    ]
}

fn queries() -> Vec<(&'static str, Query)> {
    let tags = || Tags::new(["v1"].into_iter());
    let meta = NodeMeta::default;
    let filter = || FilterText::new(b"filter");
    let health = HealthQuery {
        service: "web".into(),
        tags: tags(),
        only_passing: true,
        is_imported: false,
        meta: meta(),
        filter: filter(),
    };
    vec![
        (
            "mesh-instances",
            Query::MeshInstances { service: "web".into(), tags: tags(), meta: meta(), filter: filter() },
        ),
        ("mesh-health", Query::MeshHealth(health.into())),
        ("service-roots", Query::ServiceRoots),
        ("entry", ConfigQuery::Entry { kind: "kind".into(), name: "web".into() }.into()),
        ("entries", ConfigQuery::Entries { kind: "kind".into(), filter: "filter".into() }.into()),
        ("intentions", ConfigQuery::Intentions { filter: "filter".into() }.into()),
        ("intention", ConfigQuery::Intention(IntentionId::Legacy("id".into())).into()),
        ("match", ConfigQuery::Match { by_source: true, names: vec!["web".into()] }.into()),
        ("check", ConfigQuery::Check { source: "web".into(), destination: "db".into() }.into()),
        ("rules", ConfigQuery::Rules("db".into()).into()),
        ("chain", ConfigQuery::Chain { service: "web".into(), options: "{}".into() }.into()),
        ("service-defaults", ConfigQuery::ServiceDefaults("web".into()).into()),
        ("proxy-defaults", ConfigQuery::ProxyDefaults { service: "web".into(), upstreams: vec!["db".into()] }.into()),
    ]
}

pub(crate) fn requests() -> Vec<(String, Body)> {
    let to_ca = |request| Body::ServiceCa(Box::new(request));
    let exact = IntentionId::Exact { source: "web".into(), destination: "db".into() };
    let others = [
        ("ca-configuration", to_ca(ServiceCaRequest::Configuration(Consistency::Consistent))),
        ("ca-configure", to_ca(ServiceCaRequest::Configure(ca().config))),
        (
            "sign-leaf",
            to_ca(ServiceCaRequest::SignLeaf {
                service: "web".into(),
                public_key: [255].into(),
                private_key: LocalKey::default(),
            }),
        ),
        (
            "sign-intermediate",
            to_ca(ServiceCaRequest::SignIntermediate {
                datacenter: "west".into(),
                public_key: [255].into(),
                private_key: LocalKey::default(),
            }),
        ),
        ("put", ConfigRequest::Put { entry: "{}".into(), cas: Some(300) }.into()),
        ("delete", ConfigRequest::Delete { kind: "kind".into(), name: "web".into(), cas: None }.into()),
        ("create-intention", ConfigRequest::CreateIntention("{}".into()).into()),
        ("update-intention", ConfigRequest::UpdateIntention { id: "id".into(), intention: "{}".into() }.into()),
        ("upsert-intention", ConfigRequest::UpsertIntention("{}".into()).into()),
        ("delete-intention", ConfigRequest::DeleteIntention(exact).into()),
    ];
    let ask = |query| Body::Ask(Ask { query, consistency: Consistency::Default, wait: None, near: None });
    let asks = queries().into_iter().map(|(name, query)| (format!("ask-{name}"), ask(query)));
    asks.chain(others.map(|(name, body)| (name.to_owned(), body))).collect()
}

fn heartbeat(has_config: bool) -> FederationReply {
    FederationReply::Heartbeat(Heartbeat { has_config, ..Heartbeat::default() })
}

pub(crate) fn replies() -> Vec<(&'static str, Reply)> {
    let answered = |answer| Reply::Answered(Answered::new(Indexed::new(300, answer).into(), Freshness::LEADER));
    let ServiceCa { cluster_id, config, roots, .. } = ca();
    let configured = Configured { is_done: true, id: "id".into(), warnings: vec!["warning".into()], index: 300 };
    vec![
        ("answer-service-roots", answered(Answer::ServiceRoots(ServiceRoots { cluster_id, roots }))),
        ("answer-json", answered(Answer::Json("{}".into()))),
        ("configured", Reply::Configured(configured)),
        ("ca-configuration", Reply::ServiceCa(ServiceCaReply::Configuration(config).into())),
        ("signed", Reply::ServiceCa(ServiceCaReply::Signed { chain: "leaf".into(), roots_index: 300 }.into())),
        ("rate-limited", Reply::ServiceCa(ServiceCaReply::RateLimited.into())),
        ("heartbeat", heartbeat(true).into()),
    ]
}
