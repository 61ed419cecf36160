//! `import`: copies keys, services and checks from a running Consul to this agent, over the HTTP API of both.
//!
//! **It can be repeated**, for example once while the old cluster is still in use and again after its last write. An
//! entry that is already here is skipped if it is equal. If it differs, it is kept and reported, because the two
//! servers have no common clock that could say which one is newer; `-overwrite` replaces it. Keys are written by
//! check-and-set, so a write by somebody else during the copy is never lost. Nothing is deleted.
//!
//! **Memory is bounded**: key names are decoded as they arrive, values are read in small transactions, and the catalog
//! is copied node by node.

mod catalog;
mod keys;
mod leftovers;
mod names;
mod summary;

use quorate_api::AgentConfig;
use quorate_api::client::{Client, Query};
use serde::Deserialize;

use self::summary::Summary;
use super::connect::{connect, get};
use super::hidden;
use super::kv::without_slash;
use super::output::{Failure, note, print_block, require};
use super::progress::Progress;
use crate::exit;
use crate::flags::{HttpFlags, ImportFlags};

/// Copies everything that can be copied, and lists what can't.
pub(super) async fn import(mut flags: ImportFlags) -> Result<(), Failure> {
    let [url] = &flags.arguments[..] else {
        return Err(Failure::new("Give the old Consul's address, such as http://old-consul:8500"));
    };
    let url = url.clone();
    require(url.trim(), "The old Consul's address is empty")?;
    let transfer = Transfer {
        old: Endpoint::connect(old_flags(&mut flags, url)).await?,
        new: Endpoint::connect(new_flags(&flags)).await?,
        overwrites: flags.overwrite.unwrap_or(false),
        is_dry_run: flags.dry_run.unwrap_or(false),
    };
    // The node ID alone does not tell them apart: the new agent may have been given the old one's.
    if transfer.old.agent == transfer.new.agent {
        let address = transfer.new.client.address().host_and_port();
        return Err(Failure::new(format!("{address} is the agent to copy from; name the new one with -http-addr")));
    }
    let mut summary = Summary::default();
    let prefix = flags.prefix.as_deref().unwrap_or_default();
    let copied = transfer.run(prefix, &mut summary).await;
    print_block(summary.text(&transfer))?;
    if let Err(failure) = copied {
        note(failure);
        return Err(Failure::new("The copy is incomplete. What was copied so far stays; run the same command again."));
    }
    if let Some(hidden) = hidden::among_keys(&transfer.old.client, without_slash(prefix)).await {
        let problem = format!("The copy may be incomplete: at {}, {hidden}.", transfer.old.address());
        return Err(Failure::with_code(problem, exit::IMPORT_INCOMPLETE));
    }
    if summary.is_complete() { Ok(()) } else { Err(Failure::silent(exit::IMPORT_INCOMPLETE)) }
}

/// How to reach the old Consul.
fn old_flags(flags: &mut ImportFlags, url: String) -> HttpFlags {
    HttpFlags {
        http_addr: Some(url),
        token: flags.token.take(),
        token_file: flags.token_file.take(),
        ignores_token_variables: false,
        datacenter: flags.datacenter.take(),
        stale: None,
        tls: flags.tls.clone(),
    }
}

/// How to reach the agent to copy to. It has its own token: `-token` and the environment are for the old Consul.
fn new_flags(flags: &ImportFlags) -> HttpFlags {
    HttpFlags {
        http_addr: flags.http_addr.clone(),
        token: flags.to_token.clone(),
        token_file: flags.to_token_file.clone(),
        ignores_token_variables: true,
        datacenter: None,
        stale: None,
        tls: flags.tls.clone(),
    }
}

/// One end of the copy.
struct Endpoint {
    client: Client,
    /// The datacenter to use, if not the agent's own.
    datacenter: Option<String>,
    agent: AgentConfig<'static>,
}

/// The part of `GET /v1/agent/self` that is the same for all versions.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AgentSelf {
    config: AgentConfig<'static>,
}

impl Endpoint {
    async fn connect(flags: HttpFlags) -> Result<Self, Failure> {
        let client = connect(&flags, None).await?;
        let failed = format!("Error querying the agent at {}", client.address().host_and_port());
        let AgentSelf { config } =
            get(&client.in_datacenter(""), "/v1/agent/self", &[], &Query::default(), &failed).await?;
        let datacenter = flags.datacenter.filter(|datacenter| *datacenter != config.datacenter);
        Ok(Self { client, datacenter, agent: config })
    }

    /// The name of the agent's node, if it is in the datacenter to use.
    fn own_node(&self) -> Option<&str> {
        self.datacenter.is_none().then_some(&*self.agent.node_name)
    }

    fn address(&self) -> String {
        self.client.address().host_and_port().to_owned()
    }
}

/// What to copy from where to where.
struct Transfer {
    old: Endpoint,
    new: Endpoint,
    overwrites: bool,
    is_dry_run: bool,
}

impl Transfer {
    async fn run(&self, prefix: &str, summary: &mut Summary) -> Result<(), Failure> {
        let mut progress = Progress::new();
        self.copy_keys(without_slash(prefix), summary, &mut progress).await?;
        if prefix.is_empty() {
            self.copy_catalog(summary, &mut progress).await?;
            self.find_leftovers(summary).await?;
        }
        Ok(())
    }

    fn reading(&self) -> String {
        format!("Error reading from {}", self.old.address())
    }

    fn writing(&self) -> String {
        format!("Error writing to {}", self.new.address())
    }
}
