//! What formats from 3 on have added to requests and replies. Nothing here ever changes.

use std::sync::Arc;

use quorate_state::{AclEntry, AclId, Format};

use super::values::answered;
use crate::codec::tests::added::{acl_entries, autopilot, ca, coordinate, operations, query, token};
use crate::{
    AclQuery, AclRequest, Answer, Answered, Applicant, Ask, Body, CaRequest, Caller, CertificateNames, Consistency,
    Execute, Execution, FilterText, Freshness, Grant, Holder, Indexed, Instance, LocalKey, Login, LoginStep,
    NodeEntries, Overview, Proposal, Query, Reply, Request, ServiceSummary, Summary, SummaryQuery, Tally, TokenFilter,
    Usage,
};

/// The requests introduced in this format, by name.
pub(super) fn requests(since: Format) -> Vec<(String, Request)> {
    let mut bodies = match since {
        3 => bodies_of_format_3(),
        4 => bodies_of_format_4(),
        5 => [bodies_of_format_5(), summary_queries()].concat(),
        22 => [crate::codec::tests::rollbacks::requests(), super::survey::requests()].concat(),
        20 => crate::codec::tests::joining_later::requests(),
        19 => crate::codec::tests::joining::requests(),
        18 => super::dry_run::requests(),
        16 => crate::codec::tests::history::requests(),
        15 => crate::codec::tests::gateways::requests(),
        14 => super::doctor::requests(),
        13 => super::feed::requests(),
        10 | 17 => Vec::new(),
        9 => crate::codec::tests::mesh::requests(),
        8 => super::inspect::requests(),
        7 => crate::codec::tests::federation::requests(),
        _ => vec![("control".to_owned(), Body::Control(b"\x00\xff asked"[..].into()))],
    };
    let propose = |operation| Body::Propose(Proposal { operation, term: None });
    bodies
        .extend(operations(since).into_iter().map(|(name, operation)| (format!("propose-{name}"), propose(operation))));
    let by_itself = (since == 5).then(|| ("by-itself".to_owned(), Request::by(Caller::itself(), Body::Servers)));
    bodies.into_iter().map(|(name, body)| (name, Request::local(body))).chain(by_itself).collect()
}

fn ask(query: Query, near: Option<&str>) -> Body {
    Body::Ask(Ask { query, consistency: Consistency::Default, wait: None, near: near.map(Box::from) })
}

fn bodies_of_format_3() -> Vec<(String, Body)> {
    let segment = || Some("alpha".into());
    vec![
        ("ask-near".to_owned(), ask(Query::Sessions, Some("Node-1"))),
        ("ask-coordinates".to_owned(), ask(Query::Coordinates(None), None)),
        ("ask-coordinates-in-segment".to_owned(), ask(Query::Coordinates(segment()), None)),
        (
            "ask-node-coordinate".to_owned(),
            ask(Query::NodeCoordinate { node: "Node-1".into(), segment: segment() }, None),
        ),
        ("ask-autopilot".to_owned(), ask(Query::Autopilot, None)),
        ("ask-nodes-at".to_owned(), ask(Query::NodesAt([10, 0, 0, 1].into()), None)),
        ("ask-instances-at".to_owned(), ask(Query::InstancesAt([10, 0, 0, 1].into()), None)),
        ("ask-node-change".to_owned(), ask(Query::NodeChange("Node-1".into()), None)),
        ("report-coordinate".to_owned(), Body::ReportCoordinate(coordinate())),
    ]
}

fn bodies_of_format_4() -> Vec<(String, Body)> {
    let [name, near, agent] = ["geo-db", "_ip", "Node-1"].map(Box::from);
    let execute = Execute { name, near, agent, address: Some([10, 0, 0, 1].into()), limit: Some(3), only_mesh: true };
    vec![
        ("ask-queries".to_owned(), ask(Query::AllPrepared, None)),
        ("ask-query".to_owned(), ask(Query::Prepared(query().id), None)),
        ("explain".to_owned(), Body::Explain("geo-db".into(), Consistency::Consistent)),
        ("execute".to_owned(), Body::Execute(execute.into(), Consistency::STALE)),
    ]
}

fn bodies_of_format_5() -> Vec<(String, Body)> {
    let id = token().accessor;
    let filter = TokenFilter { depending_on: Some(AclId::Role(id)), service: "web".into() };
    let queries = [
        ("entry", AclQuery::Entry(AclId::Token(id))),
        ("policy-named", AclQuery::PolicyNamed("read".into())),
        ("role-named", AclQuery::RoleNamed("ops".into())),
        ("own-token", AclQuery::OwnToken),
        ("expanded", AclQuery::Expanded(id)),
        ("tokens", AclQuery::Tokens(filter)),
        ("policies", AclQuery::Policies),
        ("roles", AclQuery::Roles(Some(id))),
        ("auth-methods", AclQuery::AuthMethods),
        ("binding-rules", AclQuery::BindingRules("sso".into())),
    ];
    let changes = [
        ("bootstrap", AclRequest::Bootstrap("sesame".into())),
        ("create-token", AclRequest::CreateToken(token(), 60_000_000_000)),
        ("clone-token", AclRequest::CloneToken(id, "copy".into())),
        ("write", AclRequest::Write(AclEntry::Token(token()))),
        ("delete", AclRequest::Delete(AclId::Token(id))),
    ];
    let queries = queries.map(|(name, query)| (format!("ask-{name}"), ask(Query::Acl(query), None)));
    let changes = changes.map(|(name, change)| (format!("acl-{name}"), Body::Acl(change)));
    queries
        .into_iter()
        .chain(changes)
        .chain([("resolve".to_owned(), Body::Resolve)])
        .chain(logins())
        .chain(certificates())
        .collect()
}

fn logins() -> [(String, Body); 4] {
    let login =
        |step| Body::Login(Login { method: "sso".into(), meta: [("pod".into(), "a".into())].into(), step }.into());
    let [state, code, client_nonce] = ["sesame-1", "sesame-2", "sesame-3"].map(Into::into);
    let start = LoginStep::StartOidc { redirect_uri: "http://localhost/".into(), client_nonce: "sesame".into() };
    [
        ("login".to_owned(), login(LoginStep::Bearer("sesame".into()))),
        ("start-oidc".to_owned(), login(start)),
        ("finish-oidc".to_owned(), login(LoginStep::FinishOidc { state, code, client_nonce })),
        ("logout".to_owned(), Body::Logout),
    ]
}

fn certificates() -> [(String, Body); 4] {
    let dns_names = vec!["a.example".into()];
    let ip_addresses = vec![[10, 0, 0, 1].into()];
    let names = CertificateNames { node: "Node-1".into(), dns_names, ip_addresses };
    let applicant = Applicant { names, public_key: [4, 1, 2].into(), private_key: LocalKey::default() };
    let requests = [
        ("roots", CaRequest::Roots),
        ("rotate", CaRequest::Rotate),
        ("sign", CaRequest::Sign(applicant.clone())),
        ("introduce", CaRequest::Introduce(applicant, "sesame".into())),
    ];
    requests.map(|(name, request)| (format!("authority-{name}"), Body::Ca(request)))
}

fn replies_of_format_5() -> Vec<(&'static str, Reply)> {
    let configuration = Some("{}".into());
    let agent_token = Some("sesame".into());
    let grant =
        Grant { certificate: "leaf".into(), roots: ca().roots, configuration, token: agent_token, access: None };
    let answer = Indexed::new(300, Answer::Acl(acl_entries().map(|(_, entry)| entry).into())).filtered(true);
    let holder = Holder {
        accessor: token().accessor,
        expires_ms: Some(300),
        rules: vec!["acl = \"read\"".into()],
        allows_by_default: true,
    };
    vec![
        (
            "answer-acl",
            Reply::Answered(Answered { has_new_permissions: true, ..Answered::new(answer.into(), Freshness::LEADER) }),
        ),
        ("acl", Reply::Acl(Some(AclEntry::Token(token())))),
        ("holder", Reply::Holder(holder)),
        ("auth-url", Reply::AuthUrl("https://id.example/".into())),
        ("roots", Reply::Roots(ca().roots)),
        ("grant", Reply::Grant(grant.into())),
    ]
}

fn summary_queries() -> Vec<(String, Body)> {
    let queries = [
        ("nodes", SummaryQuery::Nodes(FilterText::new(b"Node == a"))),
        ("node", SummaryQuery::Node("Node-1".into())),
        ("services", SummaryQuery::Services(FilterText::new(b"Service.ID == a"))),
        ("overview", SummaryQuery::Overview),
        ("usage", SummaryQuery::Usage),
        ("links", SummaryQuery::Links("web".into())),
        ("federation", SummaryQuery::Federation),
    ];
    queries.map(|(name, it)| (format!("ask-summary-{name}"), ask(Query::Summary(it), None))).into()
}

fn summaries() -> [(&'static str, Summary); 5] {
    let tally = Tally { passing: 1, warning: 2, critical: 3 };
    let service = ServiceSummary {
        name: "web".into(),
        kind: "mesh-gateway".into(),
        tags: vec!["v1".into()],
        nodes: vec!["Node-1".into()],
        external_sources: vec!["nomad".into()],
        checks: tally,
        is_native: true,
        proxies: 5,
        transparent_proxies: 4,
        ..ServiceSummary::default()
    };
    let overview =
        Overview { nodes: tally, services: [("web".into(), tally)].into(), checks: [("disk".into(), tally)].into() };
    let kinds = [("connect-proxy".into(), 6)].into();
    let usage = Usage { nodes: 1, services: 2, instances: 3, typical_instances: 4, native_instances: 5, kinds };
    [
        ("summary-nodes", Summary::Nodes(vec![NodeEntries::default()])),
        ("summary-services", Summary::Services(vec![service.into()])),
        ("summary-overview", Summary::Overview(overview.into())),
        ("summary-usage", Summary::Usage(usage.into())),
        ("summary-nothing", Summary::Nothing),
    ]
}

fn execution() -> Execution {
    let instances = vec![Instance { node: Arc::default(), service: Arc::default(), checks: vec![Arc::default()] }];
    Execution { service: "db".into(), peer: "west".into(), dns_ttl: "10s".into(), instances, ..Execution::default() }
}

/// The replies introduced in this format, by name.
pub(super) fn replies(since: Format) -> Vec<(&'static str, Reply)> {
    match since {
        23 => vec![("doctor-unready-databases", super::doctor::unready_databases().into())],
        22 => super::survey::replies(),
        20 => crate::codec::tests::joining_later::replies(),
        19 => crate::codec::tests::joining::replies(),
        18 => super::dry_run::replies(),
        17 => super::onsets::replies(),
        16 => crate::codec::tests::history::replies(),
        15 => Vec::new(),
        14 => super::doctor::replies(),
        13 => super::feed::replies(),
        10 => crate::codec::tests::token_names::replies(),
        9 => crate::codec::tests::mesh::replies(),
        8 => super::inspect::replies(),
        7 => crate::codec::tests::federation::replies(),
        6 => vec![("control", Reply::Control(b"\x00\xff answered"[..].into()))],
        5 => {
            let summaries = summaries().map(|(name, summary)| (name, answered(Answer::Summary(summary))));
            replies_of_format_5().into_iter().chain(summaries).collect()
        }
        4 => vec![
            ("answer-queries", answered(Answer::Queries(vec![query().into()]))),
            ("answer-execution", answered(Answer::Execution(Some(execution().into())))),
            ("answer-no-execution", answered(Answer::Execution(None))),
        ],
        _ => vec![
            ("answer-coordinates", answered(Answer::Coordinates(vec![Arc::new(coordinate())]))),
            ("answer-autopilot", answered(Answer::Autopilot(Some(Arc::new(autopilot()))))),
            ("answer-no-autopilot", answered(Answer::Autopilot(None))),
            ("answer-change", answered(Answer::Change(300))),
        ],
    }
}
