//! Follows which servers of a database cluster are published in which role. Any agent can: it reads what
//! [`publish`](crate::publish) writes, with the token that it has for DNS.
//!
//! The roles change only with an answer that names a primary. So they outlast a loss of quorum, of the token's
//! permissions, and of the cluster's record.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Backoff, Follower};
use quorate_node::{AgentToken, Handle};
use quorate_protocol::{Answer, Answered, Ask, Consistency, FilterText, NodeMeta, Query, Tags, Wait, calls};
use quorate_state::{Node, Service};
use tracing::{info, warn};

use crate::error::Error;
use crate::publish::{self, PRIMARY, REPLICA, SWITCHING};

/// Short at first, because an election of Quorate's leader may be part of the failover.
const BACKOFF: Backoff = Backoff::from_millis(50, 1_000);
/// How long one query waits for a change.
const WAIT: Duration = Duration::from_secs(60);
/// The same while no primary is known. A query that waits doesn't notice that the agent has got a better token.
const WAIT_UNPUBLISHED: Duration = Duration::from_secs(2);

/// A database server's address or host name, and its port.
pub type Address = (String, u16);

/// The servers that applications are sent to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roles {
    pub primary: Address,
    /// Whether the primary takes no more writes, and is about to be replaced.
    pub is_switching: bool,
    /// Those that are fresh.
    pub replicas: Vec<Address>,
}

/// Why the roles are not known, or may be outdated.
#[derive(Debug, thiserror::Error)]
pub enum RolesError {
    #[error("no primary is published under this alias, or the agent's DNS token may not read it")]
    Unpublished,
    #[error("the agent can't read the catalog: {0}")]
    Unread(Error),
}

/// Reports the roles after each change, and what keeps it from knowing them. `alias` must be valid. Runs until dropped.
pub async fn follow_roles(
    node: &Handle,
    service: &str,
    alias: &str,
    mut report: impl FnMut(Result<Roles, RolesError>),
) {
    let alias = alias.to_ascii_lowercase();
    let filter = format!(r#""{PRIMARY}.{alias}" in ServiceTags or "{REPLICA}.{alias}" in ServiceTags"#);
    let query = Query::Instances {
        service: service.into(),
        tags: Tags::default(),
        meta: NodeMeta(publish::source_meta()),
        filter: FilterText::new(filter.as_bytes()),
    };
    let mut follower = Follower::new(Duration::ZERO, BACKOFF, node.host().random.clone());
    let mut known: Option<Roles> = None;
    let mut warning = None;
    loop {
        let at_most = if warning.is_some() { WAIT_UNPUBLISHED } else { WAIT };
        let wait = follower.seen().map(|seen| Wait { seen, at_most });
        let mut answered = ask(node, &query, Consistency::Default, wait).await;
        let index = answered.as_ref().ok().map(|it| it.answer.index.max(1));
        // Without a quorum, an agent that has just started takes any server's word. Later that could be a step back.
        if answered.is_err() && known.is_none() {
            answered = ask(node, &query, Consistency::STALE, None).await;
        }
        let roles = answered.and_then(|answered| match answered.content() {
            Answer::Instances(instances) => roles_of(instances).ok_or(RolesError::Unpublished),
            _ => Err(RolesError::Unread(Error::cluster("the answer lists no instances"))),
        });
        match &roles {
            Ok(roles) => {
                if warning.take().is_some() || known.as_ref().is_none_or(|known| known.primary != roles.primary) {
                    info!(cluster = alias, host = roles.primary.0, port = roles.primary.1, "routing to the primary");
                }
                known = Some(roles.clone());
            }
            Err(error) if index.is_some() || follower.keeps_failing() => {
                let kind = std::mem::discriminant(error);
                if warning.replace(kind) != Some(kind) {
                    warn!(cluster = alias, %error, "the route can't follow a failover");
                }
            }
            Err(_) => {}
        }
        report(roles);
        follower.advance(index).await;
    }
}

async fn ask(
    node: &Handle,
    query: &Query,
    consistency: Consistency,
    wait: Option<Wait>,
) -> Result<Answered, RolesError> {
    let call = calls::ask(Ask { query: query.clone(), consistency, wait, near: None });
    let caller = node.acl().tokens().for_use(AgentToken::Dns);
    node.call(call.by(caller)).await.map_err(|refusal| RolesError::Unread(Error::cluster(refusal)))
}

fn roles_of(instances: &[(Arc<Node>, Arc<Service>)]) -> Option<Roles> {
    let address = |(node, service): &(Arc<Node>, Arc<Service>)| {
        let host = if service.address.is_empty() { &node.address } else { &service.address };
        Some((host.clone(), service.port.try_into().ok()?))
    };
    let primary = instances.iter().find(|(_, service)| publish::is_primary(service))?;
    let replicas = instances.iter().filter(|(_, service)| publish::has_role(service, REPLICA));
    Some(Roles {
        primary: address(primary)?,
        is_switching: primary.1.meta.contains_key(SWITCHING),
        replicas: replicas.filter_map(address).collect(),
    })
}
