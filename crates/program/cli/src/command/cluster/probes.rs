//! What `cluster init` and `cluster join` find out about the machine, the servers and the agent. Nothing here changes them.

use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{anyhow, bail};
use quorate_api::client::{Client, ClientSettings, Query};
use quorate_base::Host;
use quorate_config::Settings;
use quorate_node::{Entry, NotPinned, PinnedServer};
use quorate_peer::{Tls, TlsSettings};
use tokio::time::{Instant, sleep, timeout};

use crate::command::connect::get;
use crate::command::output::note;

/// How long a client agent may take to get back in. Gossip may first have to notice that its last run has ended.
const JOIN_AGAIN_TIMEOUT: Duration = Duration::from_mins(1);
/// Longer than an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The ports are still the running agent's, so only the address can be tried.
pub(super) fn check_address(settings: &Settings) -> anyhow::Result<()> {
    let address = settings.addresses.gossip.ip();
    UdpSocket::bind((address, 0))
        .map(drop)
        .map_err(|error| anyhow!("Nothing was changed: can't bind to {address}: {error}"))
}

/// Finds out whether the token fits the servers, while the agent still runs as before. An agent that doesn't run loses
/// nothing by waiting for servers that have yet to start.
pub(super) async fn check_servers(settings: &Settings, is_running: bool) -> anyhow::Result<()> {
    let Some((enrolment, joiner)) = settings.certificates.enrolment.as_ref().zip(settings.certificates.joiner()) else {
        return Ok(());
    };
    let Some(Entry::Join(token)) = joiner.entry() else { return Ok(()) };
    let host = Host::real();
    let tls = Tls::new(&host, TlsSettings::default())?;
    let mut problems = Vec::new();
    for address in &enrolment.servers {
        let server = PinnedServer::at(&host, &tls, address, token, &joiner.issuing().domain).await;
        match server.and_then(|server| server.of_datacenter(&settings.datacenter)) {
            Ok(_) => return Ok(()),
            Err(problem) => problems.push(problem),
        }
    }
    if problems.is_empty() {
        return Ok(());
    }
    let reasons = Vec::from_iter(problems.iter().map(ToString::to_string)).join("; ");
    if is_running || problems.iter().any(|problem| !matches!(problem, NotPinned::Unreachable(_))) {
        bail!("Nothing was changed: {reasons}");
    }
    note(format!("Waiting for a server: {reasons}"));
    Ok(())
}

/// A client agent that has joined before starts without its servers, and uses its token later.
pub(super) async fn until_back(settings: &Settings, unit: &str) -> anyhow::Result<()> {
    note("Waiting for the agent to get back into the cluster");
    let deadline = Instant::now() + JOIN_AGAIN_TIMEOUT;
    while !has_leader(settings).await {
        if Instant::now() > deadline {
            bail!("The agent is still out; it may need a new token. `journalctl -u {unit}` says why");
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Whether the agent runs, and the servers answer it.
pub(super) async fn has_leader(settings: &Settings) -> bool {
    let Ok(client) = client(settings, String::new()) else { return false };
    let query = Query::default();
    let leader = timeout(LEADER_TIMEOUT, get::<String>(&client, "/v1/status/leader", &[], &query, "")).await;
    matches!(leader, Ok(Ok(leader)) if !leader.is_empty())
}

pub(super) fn client(settings: &Settings, token: String) -> anyhow::Result<Client> {
    let address = settings.addresses.http.first().ok_or_else(|| anyhow!("the agent has no HTTP port"))?;
    Ok(Client::with_settings(address.to_string().parse()?, ClientSettings { token, ..ClientSettings::default() }))
}
