//! Changes the lists, and who may read them.

use std::sync::Arc;

use fastrand::Rng;
use quorate_protocol::{AclRequest, Caller};
use quorate_state::{
    AclEntry, Check, CheckStatus, Deregistration, Grants, KeyOperation, KeyValue, KeyVerb, Link, Node, Operation,
    Policy, Registration, Response, Service, Token,
};

use super::RULES;
use crate::clients::router::{Router, Write};
use crate::clients::tokens::change;

/// How many nodes and keys there are. Blocking queries travel as deltas from 8 entries on, and some rows are missing
/// or hidden at any time.
const ROWS: usize = 24;
const SERVICES: [&str; 2] = ["web", "db"];
/// Values of this size fill the log, so that servers take snapshots and come back without their journals.
const FILLER_BYTES: usize = 6 << 10;

/// Writes every row once.
pub(super) async fn fill(router: &mut Router) {
    for row in 0..ROWS {
        let [web, db] = SERVICES.map(|id| register(row, id, router.random()));
        for operation in [web, db, set(&format!("rows/{row}"), Vec::new())] {
            while let Write::Refused | Write::Unknown | Write::Answered(Response::Refused(_)) =
                router.write(operation.clone()).await
            {
                router.pause(50).await;
            }
        }
    }
}

/// Changes rows until asked to stop.
pub(super) async fn change_rows(mut router: Router) {
    while !router.accounts.stopped() {
        let operation = any_change(router.random());
        router.write(operation).await;
        router.pause(150).await;
    }
}

fn any_change(random: &mut Rng) -> Operation {
    let row = random.usize(..ROWS);
    let key = format!("rows/{row}");
    let id = SERVICES[random.usize(..SERVICES.len())];
    let node = Deregistration { node: format!("row-{row}"), ..Deregistration::default() };
    match random.u32(..24) {
        0 => Operation::Deregister(node),
        1 => Operation::Deregister(Deregistration { service_id: id.into(), ..node }),
        2 => Operation::Deregister(Deregistration { check_id: "check-".into(), ..node }),
        3 => Operation::Key(KeyOperation { key: key.as_str().into(), verb: KeyVerb::Delete }),
        4..8 => set(&key, vec![random.u8(..)]),
        8..11 => set("filler", vec![0; FILLER_BYTES]),
        _ => register(row, id, random),
    }
}

fn set(key: &str, value: Vec<u8>) -> Operation {
    Operation::Key(KeyOperation { key: key.into(), verb: KeyVerb::Set(KeyValue { value: value.into(), flags: 0 }) })
}

/// Writes an instance and a check. Now and then the node moves, the instance leaves a list, or the check is the node's.
fn register(row: usize, id: &str, random: &mut Rng) -> Operation {
    let status = CheckStatus::ALL[random.usize(..CheckStatus::ALL.len())];
    let mut mostly = |usual: &str, rare: &str| String::from(if random.u32(..8) > 0 { usual } else { rare });
    let node = Node { name: format!("row-{row}"), address: mostly("10.2.0.1", "10.2.0.2"), ..Node::default() };
    let service = Service {
        node: node.name.clone(),
        id: id.into(),
        name: mostly(id, "other"),
        tags: vec![mostly("v1", "v2")].into(),
        port: 80,
        connect: quorate_mesh::parts::read(mostly(r#"{"Native":true}"#, "")),
        ..Service::default()
    };
    let service_id = mostly(id, "");
    let check =
        Check { node: node.name.clone(), id: format!("check-{service_id}"), service_id, status, ..Check::default() };
    let registration = Registration { node, service: Some(service), checks: vec![check], ..Registration::default() };
    Operation::Register(Box::new(registration))
}

/// Creates the readers' token and its policy, trying until that has worked.
pub(super) async fn create_token(router: &mut Router) -> (Caller, Arc<Policy>) {
    loop {
        // An earlier attempt may have taken its name.
        let name = format!("readers-{}", router.accounts.moment());
        let policy = Policy { name, rules: RULES[0].into(), ..Policy::default() };
        if let Some(Some(AclEntry::Policy(policy))) = change(router, write(policy)).await {
            let grants = Grants { policies: vec![Link::to(policy.id)], ..Grants::default() };
            let create = AclRequest::CreateToken(Token { grants, ..Token::default() }.into(), 0);
            if let Some(Some(AclEntry::Token(token))) = change(router, create).await {
                return (Caller::with_token(&token.secret.exposed), policy);
            }
        }
        router.pause(50).await;
    }
}

/// Switches between the versions of the policy until asked to stop.
pub(super) async fn change_rules(policy: Arc<Policy>, mut router: Router) {
    let mut version = 0;
    while !router.accounts.stopped() {
        router.pause(3_000).await;
        version = (version + 1) % RULES.len();
        change(&mut router, write(Policy { rules: RULES[version].into(), ..Policy::clone(&policy) })).await;
    }
}

fn write(policy: Policy) -> AclRequest {
    AclRequest::Write(AclEntry::Policy(policy.into()))
}
