//! What format 20 has added: datacenters that join with tokens, and clusters that are secured while they are in use. The
//! values here never change.

use std::time::Duration;

use quorate_state::{
    Federate, FederationAccess, JoinRole, JoinToken, JoinedDatacenter, Operation, Record, RemoteServer, Roster,
    RosterOperation, Rotation,
};
use uuid::Uuid;

use super::joining::{ca, node, roster, token};
use crate::{
    Applicant, Application, Body, CaRequest, CertificateNames, ClusterAccess, ClusterBootstrap, DatacenterApplication,
    DatacenterReport, Grant, LocalKey, Reply,
};

fn west() -> JoinedDatacenter {
    let server =
        RemoteServer { id: Uuid::from_u128(4), address: "10.0.1.1:8300".into(), member: "10.0.1.1:8302".into() };
    JoinedDatacenter { roots: vec!["root".into()], servers: vec![server], token: Some(token().id), is_removed: true }
}

fn access() -> FederationAccess {
    FederationAccess {
        primary: "east".into(),
        gossip_keys: vec!["sesame-1".into()],
        replication_token: "sesame-2".into(),
        dns_token: "sesame-3".into(),
        version: Uuid::from_u128(5),
        datacenters: [("west".to_owned(), west())].into(),
    }
}

pub(super) fn operations() -> Vec<(&'static str, Operation)> {
    let change = |operation: RosterOperation| Operation::Roster(operation.into());
    let for_west = JoinToken { role: JoinRole::Datacenter("west".into()), ..token() };
    let replaces = Some(Uuid::from_u128(6));
    let federate = Federate { replaces, access: access().into(), token: Some(token().id), is_removal: true };
    vec![
        ("add-datacenter-token", change(RosterOperation::AddToken(for_west, 299))),
        ("federate", change(RosterOperation::Federate(federate))),
        ("keys-while-open", Operation::SetCa(ca(Rotation::Open).into())),
        ("keys-while-closing", Operation::SetCa(ca(Rotation::Closing).into())),
        ("keys-when-closed", Operation::SetCa(ca(Rotation::Closed).into())),
    ]
}

pub(super) fn records() -> Vec<(&'static str, Record)> {
    vec![("federated-roster", Record::Roster(Roster { federation: Some(access().into()), ..roster() }.into()))]
}

pub(crate) fn requests() -> Vec<(String, Body)> {
    let names = CertificateNames { node: node().name, ..CertificateNames::default() };
    let applicant = Applicant { names, public_key: b"key"[..].into(), private_key: LocalKey::default() };
    let cluster = Some(Uuid::from_u128(7));
    let application =
        Application { credential: "sesame".into(), is_server: true, join_token: None, revision: 1, cluster };
    let bootstrap = ClusterBootstrap {
        ca: ca(Rotation::Complete),
        node: node(),
        tokens: Vec::new(),
        management_token: "sesame".into(),
        federation: Some(access().into()),
        admits_anonymous: true,
    };
    let newcomer = DatacenterApplication {
        name: "west".into(),
        root: "root".into(),
        join_token: "sesame-1".into(),
        management_token: "sesame-2".into(),
    };
    let JoinedDatacenter { roots, servers, .. } = west();
    let report = DatacenterReport { name: "west".into(), roots, servers, version: access().version };
    let requests = [
        ("enrol-with-data", CaRequest::Enrol(applicant, application)),
        ("found-later", CaRequest::Bootstrap(bootstrap.into())),
        (
            "invite-datacenter",
            CaRequest::CreateJoinToken(JoinRole::Datacenter("west".into()), Duration::from_secs(300), None),
        ),
        ("admit-datacenter", CaRequest::AdmitDatacenter(newcomer.into())),
        ("report-datacenter", CaRequest::ReportDatacenter(report.into())),
    ];
    requests.map(|(name, request)| (name.to_owned(), Body::Ca(request))).into()
}

pub(crate) fn replies() -> Vec<(&'static str, Reply)> {
    let cluster = ClusterAccess { is_open: true, federation: Some(access().into()), ..ClusterAccess::default() };
    let grant = Grant {
        certificate: "leaf".into(),
        roots: Vec::new(),
        configuration: None,
        token: None,
        access: Some(cluster),
    };
    vec![
        ("federated-grant", Reply::Grant(grant.into())),
        ("federation-access", Reply::FederationAccess(access().into())),
    ]
}

#[test]
fn no_message_about_datacenters_prints_a_secret() {
    assert!(!format!("{:?}", (operations(), records(), requests(), replies())).contains("sesame"));
}
