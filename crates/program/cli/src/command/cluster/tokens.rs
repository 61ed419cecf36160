//! `cluster token`, and the commands that use a join token.

use quorate_api::client::Client;
use quorate_base::printable;
use quorate_ca::{Invitation, TokenKind};
use serde::Deserialize;

use super::{ROUTE, argument, connect, delete, role};
use crate::command::connect::put;
use crate::command::output::{Failure, print, print_block};
use crate::flags::{BareFlags, JoinTokenFlags};

/// Where a cluster is joined.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Place {
    /// The gossip addresses of its servers.
    pub members: Vec<String>,
    /// The port on which they admit nodes.
    pub server_port: u16,
    pub datacenter: String,
}

impl Place {
    /// The command that starts an agent with this token.
    pub fn agent_command(&self, token: &Invitation) -> String {
        let role = if token.kind == TokenKind::Client { "" } else { " -server" };
        let flag = if token.kind == TokenKind::Datacenter { "-retry-join-wan" } else { "-retry-join" };
        let members: String = self.hosts(token).map(|member| format!(" {flag}={member}")).collect();
        format!("quorate agent{role} -data-dir=/var/lib/quorate{members}{}", self.flags(token))
    }

    /// The same for a machine that has the systemd unit.
    fn machine_command(&self, token: &Invitation) -> String {
        format!("sudo quorate cluster join{} {}", self.flags(token), Vec::from_iter(self.hosts(token)).join(" "))
    }

    /// Without the usual port.
    fn hosts(&self, token: &Invitation) -> impl Iterator<Item = &str> {
        let port = if token.kind == TokenKind::Datacenter { ":8302" } else { ":8301" };
        self.members
            .iter()
            .map(move |member| member.strip_suffix(port).filter(|host| !host.contains(':')).unwrap_or(member))
    }

    fn flags(&self, token: &Invitation) -> String {
        let datacenter = (self.datacenter != "dc1").then(|| format!(" -datacenter={}", self.datacenter));
        let port = (self.server_port != 8300).then(|| format!(" -server-port={}", self.server_port));
        datacenter.into_iter().chain(port).chain([format!(" -join-token={}", token.text().exposed)]).collect()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Listed {
    #[serde(rename = "ID")]
    id: String,
    server: bool,
    new_datacenter: String,
    expires_at: String,
    uses_left: Option<u32>,
}

impl Listed {
    pub(super) fn row(&self) -> Vec<String> {
        let uses = self.uses_left.map_or_else(|| "any".to_owned(), |uses| uses.to_string());
        let role = if self.new_datacenter.is_empty() {
            role(self.server)
        } else {
            format!("datacenter {}", self.new_datacenter)
        };
        vec![self.id.clone(), role, self.expires_at.clone(), uses]
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    token: String,
    #[serde(flatten)]
    listed: Listed,
    #[serde(flatten)]
    place: Place,
}

/// A new join token.
pub(super) struct New {
    token: Invitation,
    listed: Listed,
    place: Place,
}

impl New {
    pub(super) async fn create(client: &Client, parameters: &[(&str, &str)]) -> Result<Self, Failure> {
        const FAILED: &str = "Error creating a join token";
        let answer = put(client, &format!("{ROUTE}/token"), parameters, Vec::new(), FAILED).await?;
        let Created { token, listed, mut place } = quorate_json::from_slice(&answer).map_err(Failure::of(FAILED))?;
        if !listed.new_datacenter.is_empty() {
            place.datacenter.clone_from(&listed.new_datacenter);
        }
        Ok(Self { token: token.parse().map_err(Failure::of(FAILED))?, listed, place })
    }

    /// Who can use it until when, and how.
    pub(super) fn instructions(&self) -> String {
        let nodes = match (self.listed.uses_left, self.listed.server) {
            _ if self.token.kind == TokenKind::Datacenter => "the first server of the new datacenter".to_owned(),
            (Some(1), true) => "the new server".to_owned(),
            (Some(1), false) => "the new client".to_owned(),
            (Some(count), is_server) => format!("up to {count} new {}s", role(is_server)),
            (None, is_server) => format!("each new {}", role(is_server)),
        };
        let command = self.place.machine_command(&self.token);
        format!("On {nodes}, until {}:\n  {}", printable::line(&self.listed.expires_at), printable::line(&command))
    }
}

pub(super) async fn create(flags: &JoinTokenFlags) -> Result<(), Failure> {
    let server = (flags.server == Some(true)).then(|| ("server", "true".to_owned()));
    let ttl = flags.ttl.map(|ttl| ("ttl", ttl.to_string()));
    let uses = flags.uses.map(|uses| ("uses", uses.to_string()));
    let datacenter = flags.new_datacenter.clone().map(|name| ("new-datacenter", name));
    let given = [&server, &datacenter, &ttl, &uses].into_iter().flatten();
    let parameters = Vec::from_iter(given.map(|(name, value)| (*name, &**value)));
    let new = New::create(&connect(&flags.http).await?, &parameters).await?;
    if flags.quiet == Some(true) {
        return print(new.token.text().exposed);
    }
    let by_hand = new.place.agent_command(&new.token);
    print_block(format!("{}\nOr without systemd:\n  {}", new.instructions(), printable::line(&by_hand)))
}

pub(super) async fn revoke(flags: BareFlags) -> Result<(), Failure> {
    let given = argument(flags.arguments, "the token or its ID")?;
    // A mistyped token must not end up in a URL, and so in a log.
    let id = quorate_state::parse_id(&given).or_else(|| Some(given.parse::<Invitation>().ok()?.id()));
    let id = id.ok_or_else(|| Failure::new("That is neither a join token nor an ID from quorate cluster status"))?;
    delete(&connect(&flags.http).await?, &format!("token/{id}"), "Error revoking the join token").await?;
    print(format!("Revoked the join token {id}"))
}
