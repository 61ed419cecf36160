//! Wires up a node of a cluster that is joined with tokens, and hands out the secrets of a new cluster.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;

use anyhow::Context as _;
use quorate_base::{Host, text_file};
use quorate_ca::InitSecret;
use quorate_cli::MANAGEMENT_TOKEN_FILE;
use quorate_config::Settings;
use quorate_config::settings::{CLOSED_FILE, Mode, Openness, remembers_members};
use quorate_node::{Enrolment, Entry, Handle, InUse, Init, Joiner, Membership};
use tracing::warn;

use super::data_directory::{gossip_directory, has_log};
use super::identity::Identity;
use super::recovery::Recovery;
use super::{gossip_key, listening};
use crate::logging::Log;

/// What the node has from its cluster, if that is joined with tokens. Call this after it has enrolled.
pub(super) fn membership(settings: &Settings) -> Option<Membership> {
    settings.certificates.joiner().map(Joiner::membership)
}

/// The primary datacenter: the one that this server has learnt by joining, or else the configured one.
pub(super) fn primary(settings: &Settings) -> Option<String> {
    membership(settings).and_then(|it| it.primary().map(str::to_owned)).or_else(|| settings.federation.primary.clone())
}

/// Refuses an agent that anybody could join, although nobody has said so and it has not run like that before.
pub(super) fn check_openness(settings: &Settings) -> anyhow::Result<()> {
    let Openness::Unintended(address) = settings.openness else { return Ok(()) };
    // A server on its own runs without its ports if the address is not of this machine.
    let is_foreign =
        || UdpSocket::bind((address.ip(), 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable);
    if settings.is_sole_server() && !settings.cluster.joins_others() && is_foreign() {
        return Ok(());
    }
    let was_closed = matches!(&settings.mode, Mode::Disk(directory) if directory.join(CLOSED_FILE).exists());
    let change = if was_closed { "this agent was closed to strangers when it last ran, and now " } else { "" };
    anyhow::bail!(
        "{change}any machine that reaches {address} could join this agent's cluster, and read and change all its data; \
         make a secure cluster with `quorate agent -server -init` and join it with -join-token, or set a gossip key \
         with -encrypt; to run open, add -insecure or set QUORATE_INSECURE=1"
    )
}

/// Notes whether the ports are closed, so that a lost key or a new address doesn't open them at the next start.
pub(super) fn record_openness(settings: &Settings, host: &Host, directory: &Path) {
    let file = directory.join(CLOSED_FILE);
    let recorded = match (settings.openness, file.exists()) {
        _ if settings.mode == Mode::Dev => return,
        (Openness::Alone | Openness::Closed, false) => text_file::replace(&*host.disk, directory, CLOSED_FILE, ""),
        (Openness::Open, true) => host.disk.remove(&file),
        _ => return,
    };
    if let Err(error) = recorded {
        warn!(file = %file.display(), %error, "can't note whether this agent is closed to strangers");
    }
}

/// Whether a new server may get all data. With ACLs, it must prove a secret unless somebody has said otherwise.
pub(super) fn admits_servers(settings: &Settings, has_acls: bool, tls: &quorate_peer::Tls) -> bool {
    settings.openness != Openness::Inherited || !has_acls || tls.verifies_callers()
}

/// Refuses to take a data directory out of the cluster that it is in.
pub(super) fn check_data(settings: &Settings) -> anyhow::Result<()> {
    let Some((joiner, directory)) = unjoined(settings)? else { return Ok(()) };
    // The log is not read, because `validate` may run as root, and beside the agent.
    let has_others = remembers_members(&*Host::real().disk, &gossip_directory(directory));
    let has_lost_key = gossip_key::kept(settings)?.is_none() && gossip_key::was_configured(settings)?;
    let has_log = has_log(&Host::real(), directory)?;
    let directory = directory.display();
    match joiner.entry() {
        Some(Entry::Init(_)) if has_others && !has_log => anyhow::bail!(
            "{directory} is that of a client agent, which would leave its cluster for an empty one; to secure the \
             cluster, start on one of its servers; to make a new one here, move the directory aside"
        ),
        _ if !has_log => Ok(()),
        _ if !settings.cluster.is_server => {
            anyhow::bail!("{directory} has the data of a server; use a token for servers, or move it aside")
        }
        Some(Entry::Init(_)) if has_others && has_lost_key => {
            anyhow::bail!(
                "the gossip key is not in {directory}; start once with encrypt and without disable_keyring_file"
            )
        }
        Some(Entry::Init(Init { primary: None, .. })) | None => Ok(()),
        Some(Entry::Join(_)) if has_others => Ok(()),
        Some(_) => anyhow::bail!("{directory} has the data of a different cluster; to join this one, move it aside"),
    }
}

/// Tries the ports of a node that has yet to join. Joining can't be undone, and comes before the ports are opened.
pub(super) fn check_ports(settings: &Settings) -> anyhow::Result<()> {
    if unjoined(settings)?.is_none() {
        return Ok(());
    }
    let addresses = &settings.addresses;
    listening::bind("HTTP", &addresses.http)?;
    listening::bind("HTTPS", &settings.http.https)?;
    listening::listen_dns(settings)?;
    listening::bind("gossip", &[addresses.gossip])?;
    UdpSocket::bind(addresses.gossip).with_context(|| format!("gossip address {}", addresses.gossip))?;
    if settings.cluster.is_server {
        listening::bind("server", &[addresses.nodes])?;
    }
    Ok(())
}

/// The way in and the data directory of a node that has yet to join or to make its cluster.
fn unjoined(settings: &Settings) -> anyhow::Result<Option<(&Joiner, &Path)>> {
    let (Some(joiner), Mode::Disk(directory)) = (settings.certificates.joiner(), &settings.mode) else {
        return Ok(None);
    };
    let files = quorate_config::introduced::files(directory);
    let kept = Membership::load(&*Host::real().disk, &files).with_context(|| files.0.display().to_string())?;
    let has_joined = kept.is_some_and(|kept| kept.has_joined() && !(kept.is_bootstrapping() && kept.is_open()));
    Ok((!has_joined).then_some((joiner, directory)))
}

/// The cluster with other nodes that this server belongs to, if it is about to be secured.
pub(super) fn in_use(settings: &Settings) -> anyhow::Result<Option<InUse>> {
    let Some((_, directory)) = unjoined(settings)? else { return Ok(None) };
    let host = Host::real();
    if !has_log(&host, directory)? {
        return Ok(None);
    }
    // If the log can't be read, the node's start says why.
    let others = Recovery::new(directory).map(|recovery| recovery.plan.dropped).unwrap_or_default();
    if others.is_empty() && !remembers_members(&*host.disk, &gossip_directory(directory)) {
        return Ok(None);
    }
    Ok(Some(InUse {
        id: Identity::cluster(&host, directory)?,
        servers: others.into_iter().map(|(_, server)| server.address).collect(),
        gossip_keys: gossip_key::kept(settings)?.unwrap_or_default(),
        has_acls: settings.certificates.enrolment.as_ref().is_some_and(|enrolment| enrolment.has_own_acls),
    }))
}

/// On the first server, makes the cluster. It is then ready for others to join.
pub(super) async fn bootstrap(
    settings: &Settings,
    enrolment: &Enrolment,
    node: &Handle,
    directory: &Path,
    log: &Log,
) -> anyhow::Result<()> {
    let admits_anonymous = enrolment.admits_anonymous();
    let Some(secret) = enrolment.bootstrap(node.identities()).await.map_err(anyhow::Error::msg)? else { return Ok(()) };
    let file = directory.join(MANAGEMENT_TOKEN_FILE);
    let text = secret.management_token().exposed + "\n";
    text_file::replace(&*node.host().disk, directory, MANAGEMENT_TOKEN_FILE, &text)
        .with_context(|| file.display().to_string())?;
    // Whoever has chosen the secret knows the tokens, and they should not be in a log then.
    if let Some(Entry::Init(init @ Init { secret: None, .. })) = enrolment.joiner().and_then(Joiner::entry) {
        log.print(&instructions(settings, init, enrolment.other_servers(init), &secret, &file));
        if enrolment.in_use.is_some() {
            log.print(&format!("{}\n\n", quorate_cli::while_open(admits_anonymous)));
        }
    }
    enrolment.finish_bootstrap().await.map_err(anyhow::Error::msg)
}

fn instructions(settings: &Settings, init: &Init, servers: u32, secret: &InitSecret, token_file: &Path) -> String {
    let addresses = &settings.addresses;
    let place = quorate_cli::Place {
        members: vec![SocketAddr::new(addresses.advertise, addresses.gossip.port()).to_string()],
        server_port: addresses.nodes.port(),
        datacenter: settings.datacenter.clone(),
    };
    let [for_servers, for_clients] = [true, false].map(|is_server| place.agent_command(&secret.invitation(is_server)));
    let lifetime = quorate_base::duration::GoDuration::from_ms(init.token_lifetime.as_millis() as u64);
    format!(
        "\n==> The cluster is made. Its management token is in {}. These commands work for {lifetime}.\n\n    \
         On {servers} more servers:\n        {for_servers}\n\n    On all other machines:\n        {for_clients}\n\n",
        token_file.display(),
    )
}
