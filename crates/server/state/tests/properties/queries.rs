//! All queries about the names in [`crate::properties::commands`], and their answers.

use std::fmt::Debug;

use quorate_state::{CheckStatus, Key, OnNode, State, Topic, upgrade};

use crate::properties::commands::{CONFIG_KINDS, KEYS, NODES, SERVICES, SESSIONS, session};

/// Everything that can be waited for.
pub(crate) fn all() -> Vec<Topic> {
    let mut topics = vec![Topic::Nodes, Topic::Services, Topic::Instances, Topic::Checks, Topic::Sessions];
    topics.extend([Topic::Coordinates, Topic::Autopilot, Topic::Queries, Topic::Tokens, Topic::Rules, Topic::Logins]);
    topics.extend(crate::properties::acl::IDS.map(Topic::Token));
    topics.extend(KEYS.map(|key| Topic::Key(key.into())));
    topics.extend(["", "a", "a/", "c", "nothing"].map(|prefix| Topic::KeysUnder(Key::from(prefix))));
    topics.extend(CheckStatus::ALL.map(Topic::ChecksIn));
    for node in NODES {
        topics.extend([Topic::node(node), Topic::node_checks(node), Topic::node_sessions(node)]);
        topics.push(Topic::node_coordinate(node));
    }
    for service in SERVICES {
        topics.extend([Topic::service(service), Topic::health(service)]);
        topics.extend([Topic::mesh_service(service), Topic::mesh_health(service)]);
        topics.extend(CONFIG_KINDS.map(|kind| Topic::config_entry(kind, service)));
    }
    topics.extend((1..=SESSIONS).map(|number| Topic::Session(session(number))));
    topics.extend([Topic::Config, Topic::ServiceCa, Topic::ServiceRoots, Topic::VirtualIps]);
    topics.extend(CONFIG_KINDS.map(Topic::config_kind));
    topics.sort();
    topics.dedup();
    topics
}

/// The whole answer, as text.
pub(crate) fn answer(state: &State, topic: &Topic) -> String {
    match topic {
        Topic::Federation => format!("{:?}", state.federation()),
        Topic::Replicas => format!("{:?}", state.replica(&quorate_state::Feed::Acls)),
        Topic::Key(key) => text([state.key(key.as_bytes())]),
        Topic::KeysUnder(prefix) => text(state.keys_under(prefix.as_bytes())),
        Topic::Nodes => text(state.nodes()),
        Topic::Node(name) => text([state.node(name)]) + &text(state.services_on(name)),
        Topic::NodeChecks(name) => text(state.checks_on(name)),
        Topic::Services => text(state.service_tags()),
        Topic::Instances => text(state.services()),
        Topic::Service(name) => text(state.instances(name)),
        Topic::Health(name) => health(state, state.instances(name)) + &text(state.checks_of_service(name)),
        Topic::MeshService(name) => text(state.mesh_instances(name)),
        Topic::MeshHealth(name) => health(state, state.mesh_instances(name)),
        Topic::BeforeMesh => unreachable!("nothing waits for it"),
        Topic::Config => text(state.config_entries()),
        Topic::ConfigKind(kind) => text(state.config_entries_of(kind)),
        Topic::ConfigEntry(id) => text(state.config_entry(&id.0, &id.1)),
        Topic::ServiceCa => text(state.service_ca().map(|ca| (&ca.config, &ca.roots))),
        Topic::ServiceRoots => text(state.service_ca().map(|ca| &ca.roots)),
        Topic::VirtualIps if state.format() < upgrade::VIRTUAL_IPS => "refused".to_owned(),
        Topic::VirtualIps => text(state.virtual_ips()),
        Topic::Checks => text(state.checks()),
        Topic::ChecksIn(status) => text(state.checks_in(*status)),
        Topic::Sessions => text(state.sessions()),
        Topic::NodeSessions(name) => text(state.sessions_on(name)),
        Topic::Session(id) => text([state.session(*id)]),
        Topic::Coordinates => text(state.coordinates()),
        Topic::NodeCoordinate(name) => text(state.coordinates_of(name)),
        Topic::Autopilot => text([state.autopilot()]),
        Topic::Queries => text(state.queries()),
        // A token loses links without a new stamp. Whoever shows them also watches the rules.
        Topic::Tokens => text(state.tokens().map(|token| (token.accessor, token.stamp))),
        Topic::Token(accessor) => text([state.token(*accessor).map(|token| token.stamp)]),
        Topic::Rules => text(state.policies()) + &text(state.roles()),
        Topic::Logins => text(state.auth_methods()) + &text(state.binding_rules()),
    }
}

pub(crate) fn health<'a>(state: &State, instances: impl Iterator<Item = OnNode<'a>>) -> String {
    text(instances.map(|(node, service)| {
        let checks = state.checks_of_node(&node.name).chain(state.checks_of_instance(&node.name, &service.id));
        (node, service, checks.collect::<Vec<_>>())
    }))
}

fn text<T: Debug>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| format!("{item:?}\n")).collect()
}
