//! What format 19 has added: nodes that join with tokens. The values here never change.

use std::time::Duration;

use quorate_state::{
    BuiltInCa, ClusterKeys, JoinRole, JoinToken, JoinedNode, Operation, Record, Roster, RosterOperation, Rotation,
};
use uuid::Uuid;

use crate::{
    Applicant, Application, Body, CaRequest, CertificateNames, ClusterAccess, ClusterBootstrap, ClusterOverview, Grant,
    LocalKey, NewJoinToken, Reply,
};

pub(super) fn token() -> JoinToken {
    JoinToken { id: Uuid::from_u128(1), role: JoinRole::Server, expires_ms: 300, uses_left: Some(2) }
}

pub(super) fn node() -> JoinedNode {
    JoinedNode {
        id: Uuid::from_u128(2),
        name: "Node-1".into(),
        is_server: true,
        joined_ms: 301,
        token: Some(token().id),
    }
}

pub(super) fn roster() -> Roster {
    Roster {
        tokens: vec![token(), JoinToken { role: JoinRole::Client, uses_left: None, ..token() }],
        nodes: [("node-1".to_owned(), node())].into(),
        revoked: vec![Uuid::from_u128(3)],
        removals: 5,
        last_server_removal: 4,
        federation: None,
    }
}

pub(super) fn ca(rotation: Rotation) -> BuiltInCa {
    let keys = ClusterKeys { chain: vec!["chain".into()], gossip: vec!["sesame".into()], rotation, removals: 5 };
    BuiltInCa { cluster: Some(keys), ..super::added::ca() }
}

pub(super) fn operations() -> Vec<(&'static str, Operation)> {
    let change = |operation: RosterOperation| Operation::Roster(operation.into());
    vec![
        ("add-join-token", change(RosterOperation::AddToken(token(), 299))),
        ("remove-join-token", change(RosterOperation::RemoveToken(token().id))),
        ("join", change(RosterOperation::Join(node()))),
        ("remove-joined", change(RosterOperation::Remove(node().id))),
        ("announce-keys", Operation::SetCa(ca(Rotation::Announced).into())),
        ("switch-keys", Operation::SetCa(ca(Rotation::Switched).into())),
    ]
}

pub(super) fn records() -> Vec<(&'static str, Record)> {
    vec![("roster", Record::Roster(roster().into())), ("cluster-keys", Record::Ca(ca(Rotation::Complete).into()))]
}

pub(crate) fn requests() -> Vec<(String, Body)> {
    let names = CertificateNames { node: node().name, ..CertificateNames::default() };
    let applicant = Applicant { names, public_key: b"key"[..].into(), private_key: LocalKey::default() };
    let application = Application {
        credential: "sesame".into(),
        is_server: true,
        join_token: Some("sesame".into()),
        revision: 1,
        cluster: None,
    };
    let bootstrap = ClusterBootstrap {
        ca: ca(Rotation::Complete),
        node: node(),
        tokens: vec![token()],
        management_token: "sesame".into(),
        federation: None,
        admits_anonymous: false,
    };
    let requests = [
        ("enrol", CaRequest::Enrol(applicant, application)),
        ("found", CaRequest::Bootstrap(bootstrap.into())),
        ("create-join-token", CaRequest::CreateJoinToken(JoinRole::Server, Duration::from_secs(300), Some(2))),
        ("revoke-join-token", CaRequest::RevokeJoinToken(token().id)),
        ("remove-node", CaRequest::RemoveNode(node().name)),
        ("cluster-overview", CaRequest::Overview),
    ];
    requests.map(|(name, request)| (name.to_owned(), Body::Ca(request))).into()
}

pub(crate) fn replies() -> Vec<(&'static str, Reply)> {
    let members = vec!["10.0.0.1:8301".to_owned()];
    let access = Some(ClusterAccess {
        revision: 2,
        chain: vec!["chain".into()],
        gossip_keys: vec!["sesame".into()],
        ca_key: Some("sesame".into()),
        server_ids: vec![node().id],
        servers: vec!["10.0.0.1:8300".into()],
        members: members.clone(),
        ..ClusterAccess::default()
    });
    let roots = super::added::ca().roots;
    let grant = Grant { certificate: "leaf".into(), roots, configuration: None, token: Some("sesame".into()), access };
    let new = NewJoinToken { token: token(), text: "sesame".into(), members, server_port: 8300 };
    let overview = ClusterOverview { roster: roster().into(), rotation: Rotation::Switched, behind: vec![node().name] };
    vec![
        ("cluster-grant", Reply::Grant(grant.into())),
        ("join-token", Reply::JoinToken(new.into())),
        ("cluster", Reply::Cluster(overview.into())),
    ]
}

#[test]
fn no_message_about_joining_prints_a_secret() {
    assert!(!format!("{:?}", (operations(), records(), requests(), replies())).contains("sesame"));
}

#[test]
fn the_layout_of_premises_never_changes() {
    use quorate_state::Subject::*;
    let text = || "a".to_owned();
    let subjects = [
        NodeName(text()),
        NodeIndex(text()),
        NodeWithId(text()),
        ServiceName(text(), text()),
        CheckOwner(text(), text()),
        QueryName(Uuid::nil()),
    ];
    let premises = subjects.map(|subject| quorate_state::Premise { subject, value: None }).into();
    let command = quorate_state::Command { premises, ..quorate_state::Command::new(1, Operation::AdvanceIndex) };
    let bytes = super::encode_command(&command, 19).unwrap();
    assert_eq!(super::decode_command(&bytes), Ok(command));
    let expected = format!("06010161000201610003016100040161016100050161016100{}00", format_args!("06{:032}", 0));
    assert!(quorate_base::hex(&bytes).ends_with(&expected), "{}", quorate_base::hex(&bytes));
}
