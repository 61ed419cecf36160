//! `cluster`: makes a cluster that is joined with tokens, and manages who belongs to it.

mod app_token;
mod machine;
mod probes;
mod tokens;

use std::ffi::OsString;
use std::time::Duration;

use quorate_api::client::{Client, Query};
use quorate_ca::InitSecret;
use quorate_state::OPEN_POLICY_NAME;
use serde::Deserialize;

pub use self::tokens::Place;
use super::connect::{get, local};
use super::output::{Failure, at_most_one, note, print, print_block, table, text};
use crate::agent::Agent;
use crate::flags::{BareFlags, ClusterCommand, HttpFlags, JoinTokenCommand};

const ROUTE: &str = "/v1/operator/cluster";

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// After how many polls the nodes are named that a rotation waits for.
const POLLS_PER_NOTE: u32 = 40;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Overview {
    nodes: Vec<Node>,
    join_tokens: Vec<tokens::Listed>,
    rotating: bool,
    open: bool,
    behind: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    name: String,
    server: bool,
    joined_at: String,
}

pub(super) async fn run(command: ClusterCommand, agent: &dyn Agent) -> Result<(), Failure> {
    match command {
        ClusterCommand::AppToken(flags) => app_token::create(flags).await,
        ClusterCommand::Init(flags) => machine::init(&flags, agent).await,
        ClusterCommand::Join(flags) => machine::join(&flags, agent).await,
        ClusterCommand::Remove(flags) => remove(flags).await,
        ClusterCommand::Rotate(flags) => rotate(&flags).await,
        ClusterCommand::Secrets => secrets(),
        ClusterCommand::Status(flags) => status(&connect(&flags).await?).await,
        ClusterCommand::Token(JoinTokenCommand::Create(flags)) => tokens::create(&flags).await,
        ClusterCommand::Token(JoinTokenCommand::Revoke(flags)) => tokens::revoke(flags).await,
    }
}

async fn connect(flags: &HttpFlags) -> Result<Client, Failure> {
    local(flags.client().await?, flags).await
}

fn argument(arguments: Vec<OsString>, what: &str) -> Result<String, Failure> {
    let given = at_most_one(arguments)?.filter(|argument| !argument.is_empty());
    text(given.ok_or_else(|| Failure::new(format!("Missing {what}")))?)
}

async fn delete(client: &Client, path: &str, failed: &str) -> Result<(), Failure> {
    let answer = client.raw_delete(&format!("{ROUTE}/{path}")).await.and_then(|answer| answer.success());
    answer.map(drop).map_err(Failure::of(failed))
}

async fn overview(client: &Client) -> Result<Overview, Failure> {
    get(client, ROUTE, &[], &Query::default(), "Error reading the cluster").await
}

fn role(is_server: bool) -> String {
    if is_server { "server" } else { "client" }.to_owned()
}

async fn status(client: &Client) -> Result<(), Failure> {
    let overview = overview(client).await?;
    let Overview { nodes, join_tokens, rotating, .. } = &overview;
    let rows = nodes.iter().map(|node| vec![node.name.clone(), role(node.server), node.joined_at.clone()]);
    let mut parts = vec![table(&["Node", "Role", "Joined"], rows)];
    if !join_tokens.is_empty() {
        parts.push(table(&["JoinToken", "Role", "Expires", "UsesLeft"], join_tokens.iter().map(tokens::Listed::row)));
    }
    parts.extend(rotating.then(|| waiting_for(&overview)));
    parts.extend(has_open_policy(client).await.then(anonymous_access));
    print_block(parts.join("\n\n"))
}

fn waiting_for(Overview { open, behind, .. }: &Overview) -> String {
    const NAMED_MAX: usize = 10;
    let state =
        if *open { "The cluster is open until all its members have joined." } else { "The keys are being replaced." };
    match behind.len() {
        0 => state.to_owned(),
        count => format!("{state} Waiting for {count} nodes: {:?}", &behind[..count.min(NAMED_MAX)]),
    }
}

/// Without the permission to read policies, nothing is known.
async fn has_open_policy(client: &Client) -> bool {
    let path = format!("/v1/acl/policy/name/{OPEN_POLICY_NAME}");
    get::<serde::de::IgnoredAny>(client, &path, &[], &Query::default(), "").await.is_ok()
}

fn anonymous_access() -> String {
    format!(
        "Programs without a token may still do everything but manage ACLs. When all have one, end that with\n  \
         quorate acl policy delete -name={OPEN_POLICY_NAME}"
    )
}

/// What an operator must know who has begun to secure a cluster that is in use.
pub fn while_open(admits_anonymous: bool) -> String {
    const OPEN: &str =
        "The cluster stays open until all its members have joined; `quorate cluster status` lists the missing ones.";
    if admits_anonymous { format!("{OPEN}\n{}", anonymous_access()) } else { OPEN.to_owned() }
}

async fn remove(flags: BareFlags) -> Result<(), Failure> {
    let node = argument(flags.arguments, "the name of the node")?;
    let client = connect(&flags.http).await?;
    delete(&client, &format!("node/{node}"), "Error removing the node").await?;
    if overview(&client).await?.open {
        return print(format!("Removed {node}. It is shut out once the other members have joined."));
    }
    print(format!("Removed {node}: its certificate, its ACL token and the join token that it used no longer work."))?;
    until_rotated(&client).await?;
    print("The keys that it knew are replaced.")
}

async fn rotate(flags: &HttpFlags) -> Result<(), Failure> {
    let client = connect(flags).await?;
    // Other clusters would replace only the root of their client agents.
    overview(&client).await?;
    client.ca_rotate().await.map_err(Failure::of("Error starting the rotation"))?;
    until_rotated(&client).await?;
    print("The CA and the gossip key are replaced. Nodes that are off catch up when they return.")
}

/// The leader ends each step after a time-out, so this ends too.
async fn until_rotated(client: &Client) -> Result<(), Failure> {
    let mut polls = 0;
    loop {
        let overview = overview(client).await;
        let overview = overview.map_err(|it| it.reworded(|why| format!("{why}; the rotation goes on by itself")))?;
        if !overview.rotating {
            return Ok(());
        }
        polls += 1;
        if polls % POLLS_PER_NOTE == 0 {
            note(waiting_for(&overview));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn secrets() -> Result<(), Failure> {
    let secret = InitSecret::generate().map_err(Failure::of("Error making a key"))?;
    print_block(format!(
        "# For servers.\nQUORATE_INIT_SECRET={}\n# For client agents.\nQUORATE_JOIN_TOKEN={}\n\
         # For operators: the management token.\nCONSUL_HTTP_TOKEN={}",
        secret.text().exposed,
        secret.invitation(false).text().exposed,
        secret.management_token().exposed,
    ))
}
