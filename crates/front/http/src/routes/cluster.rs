//! Join tokens, and the nodes that have joined with them: `/v1/operator/cluster`. These routes are Quorate's own.

use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_protocol::calls;
use quorate_state::{JoinRole, JoinToken, Rotation, parse_id};
use serde::Serialize;

use crate::call::Call;
use crate::date;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;

const LIFETIME_DEFAULT: Duration = Duration::from_hours(1);
const LIFETIMES: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(365 * 24);

/// Who has joined the cluster, and who may.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Cluster"))]
pub(super) struct ClusterView {
    /// The nodes, by name.
    nodes: Vec<NodeView>,
    /// The join tokens that have not expired.
    join_tokens: Vec<TokenView>,
    /// Whether keys are being replaced. Until that ends, the old ones work too.
    rotating: bool,
    /// Whether the cluster is being secured, and still admits nodes that have not joined.
    open: bool,
    /// The live nodes that the rotation waits for. While the cluster is open, also the members that have yet to join.
    behind: Vec<String>,
}

/// A node that has joined.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "JoinedNode"))]
struct NodeView {
    /// Its name.
    name: String,
    /// Whether it is a server.
    server: bool,
    /// When it joined.
    joined_at: String,
}

/// A join token, without its secret.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "JoinToken"))]
struct TokenView {
    /// What revokes it.
    #[serde(rename = "ID")]
    id: String,
    /// Whether it is for servers.
    server: bool,
    /// The datacenter that it admits; empty if it is for nodes.
    new_datacenter: String,
    /// When it ends.
    expires_at: String,
    /// How many more nodes may use it; `null` for any number.
    uses_left: Option<u32>,
}

/// A new join token, and where to use it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "NewJoinToken"))]
pub(super) struct NewTokenView {
    #[serde(flatten)]
    listed: TokenView,
    /// The value for `join_token`. It is never shown again.
    token: String,
    /// The value for `retry_join`, or for a new datacenter's `retry_join_wan`.
    members: Vec<String>,
    /// The value for `ports.server`.
    server_port: u32,
    /// The value for `datacenter`.
    datacenter: String,
}

fn token_view(token: &JoinToken) -> TokenView {
    TokenView {
        id: token.id.to_string(),
        server: token.role == JoinRole::Server,
        new_datacenter: if let JoinRole::Datacenter(name) = &token.role { name.clone() } else { String::new() },
        expires_at: date::json_text(token.expires_ms),
        uses_left: token.uses_left,
    }
}

pub(super) async fn overview(call: Call) -> Result<Outcome, Refused> {
    let overview = call.ask(calls::cluster_overview()).await?;
    let nodes = overview.roster.nodes.values().map(|node| NodeView {
        name: node.name.clone(),
        server: node.is_server,
        joined_at: date::json_text(node.joined_ms),
    });
    Ok(Outcome::Ready(call.json(&ClusterView {
        nodes: nodes.collect(),
        join_tokens: overview.roster.tokens.iter().map(token_view).collect(),
        rotating: overview.rotation != Rotation::Complete,
        open: overview.rotation.is_open(),
        behind: overview.behind,
    })))
}

pub(super) async fn create_token(call: Call) -> Result<Outcome, Refused> {
    let role = match (call.parameters.has("server"), call.parameters.has("new-datacenter")) {
        (true, true) => return Err(Refused::bad_request("A token is either for servers or for a new datacenter")),
        (false, true) => JoinRole::Datacenter(call.parameters.first("new-datacenter").to_ascii_lowercase()),
        (is_server, false) => JoinRole::of_node(is_server),
    };
    let lifetime = match call.parameters.has("ttl") {
        true => GoDuration::parse(&call.parameters.first("ttl")).ok().filter(|it| it.0 > 0).map(GoDuration::to_std),
        false => Some(LIFETIME_DEFAULT),
    };
    let lifetime = lifetime.filter(|lifetime| LIFETIMES.contains(lifetime));
    let lifetime = lifetime.ok_or_else(|| Refused::bad_request("The ttl must be a duration from 1s to 8760h"))?;
    let uses = match call.number::<u32>("uses")? {
        Some(0) => return Err(Refused::bad_request("A join token needs at least one use")),
        Some(2..) if matches!(role, JoinRole::Datacenter(_)) => {
            return Err(Refused::bad_request("A token for a datacenter has one use"));
        }
        // A server can read everything.
        uses => uses.or((role != JoinRole::Client).then_some(1)),
    };
    let new = call.ask(calls::create_join_token(role, lifetime, uses)).await?;
    tracing::info!(id = %new.token.id, admits = %new.token.role, client = %ClientAddress(call.peer), "join token created over HTTP");
    Ok(Outcome::Ready(call.json(&NewTokenView {
        listed: token_view(&new.token),
        token: new.text.exposed,
        members: new.members,
        server_port: new.server_port,
        datacenter: call.server.node.datacenter().to_owned(),
    })))
}

pub(super) async fn revoke_token(call: Call) -> Result<Outcome, Refused> {
    let id = parse_id(&call.rest_text()).ok_or_else(|| Refused::bad_request("The join token's ID must be a UUID"))?;
    call.ask(calls::revoke_join_token(id)).await?;
    Ok(Outcome::empty())
}

pub(super) async fn remove_node(call: Call) -> Result<Outcome, Refused> {
    call.ask(calls::remove_node(call.named("Missing node name")?)).await?;
    Ok(Outcome::empty())
}
