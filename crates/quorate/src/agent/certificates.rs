//! Wires up the certificates that servers issue to agents.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::Host;
use quorate_node::{AgentToken, Credential, Enrolment, Handle, Introducer, Issuing, Renewal};
use quorate_peer::Tls;
use tracing::error;

use super::cloud_join::{self, Port};
use super::introducer::JwtIntroducer;
use super::tokens::Tokens;
use super::{consul, joining};
use quorate_config::{Settings, introduced};

/// How this server issues certificates, if it does.
pub(super) fn issuing(settings: &Settings, host: &Host) -> anyhow::Result<Option<Issuing>> {
    if let Some(joiner) = settings.certificates.joiner() {
        return Ok(Some(joiner.issuing().clone()));
    }
    let accepts_tokens = settings.certificates.accepts_tokens;
    let introductions = &settings.certificates.introductions;
    let introducer = introductions.as_ref().map(|rules| JwtIntroducer::new(rules, host)).transpose()?;
    let introducer = introducer.map(|introducer| Arc::new(introducer) as Arc<dyn Introducer>);
    let usual = Issuing::new(settings.dns.zone.domain.trim_end_matches('.').to_owned());
    let is_on = accepts_tokens || introducer.is_some();
    let serves_other_agents = settings.cluster.allows_consul_agents;
    Ok(is_on.then_some(Issuing {
        accepts_tokens,
        serves_other_agents,
        introducer,
        lifetime: settings.certificates.lifetime,
        ..usual
    }))
}

/// An agent that has a certificate from the servers.
pub(super) struct Enrolled {
    pub(super) enrolment: Enrolment,
    due: Renewal,
    takes_token: bool,
}

/// Has `tls` present a certificate from the servers, if the settings say so. The first time, this waits for one.
pub(super) async fn enrol(
    settings: &Settings,
    host: &Host,
    directory: &Path,
    tls: Arc<Tls>,
) -> anyhow::Result<Option<Enrolled>> {
    let Some(wanted) = settings.certificates.enrolment.clone() else { return Ok(None) };
    let port = settings.addresses.nodes.port();
    // All but auto_config borrow the entries of retry_join, whose ports are for gossip.
    let port = if matches!(wanted.credential, Credential::AgentToken | Credential::Joining(_)) {
        Port::Always(port)
    } else {
        Port::Default(port)
    };
    let enrolment = Enrolment {
        host: host.clone(),
        tls,
        datacenter: settings.datacenter.clone(),
        names: wanted.names,
        servers: wanted.servers,
        discovery: cloud_join::discovery(&wanted.clouds, port, settings.cluster.retry_interval),
        fallback: None,
        credential: wanted.credential,
        files: introduced::files(directory),
        in_use: joining::in_use(settings)?,
    };
    let enrolment = consul::extend_enrolment(enrolment, directory);
    let agent = Tokens::load(&settings.acl, host, directory)?.in_use.for_use(AgentToken::Agent);
    let due = match enrolment.begin(&agent).await {
        Err(error) if enrolment.joiner().is_some() => anyhow::bail!("can't join the cluster: {error}"),
        begun => begun.with_context(|| enrolment.files.0.display().to_string())?,
    };
    Ok(Some(Enrolled { enrolment, due, takes_token: wanted.takes_token }))
}

impl Enrolled {
    /// Whether a part of the configuration came with the certificate.
    pub(super) fn is_introduced(&self) -> bool {
        matches!(self.enrolment.credential, Credential::IntroToken(_) | Credential::IntroTokenFile(_))
    }

    /// Renews the certificate for as long as the agent runs. HTTPS and gRPC may be serving it.
    pub(super) fn keep(self, node: &Handle, served: Vec<Arc<quorate_http::tls::Tls>>) {
        let Self { enrolment, due, takes_token } = self;
        let renewed = node.clone();
        let has_joined = enrolment.joiner().is_some();
        node.host().spawn(enrolment.keep(node.identities().clone(), due, move |grant| {
            match &grant.token {
                Some(token) if has_joined => renewed.acl().tokens().set_issued(&token.exposed),
                Some(token) if takes_token => renewed.acl().tokens().set(AgentToken::Agent, &token.exposed),
                _ => {}
            }
            for error in served.iter().filter_map(|tls| tls.reread().err()) {
                error!(%error, "certificate reload failed; clients are still served with the previous certificate");
            }
        }));
    }
}
