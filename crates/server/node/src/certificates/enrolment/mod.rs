//! How an agent gets its certificate from the servers, and keeps it fresh. That is a client agent with a token or an
//! intro token, or any node of a cluster that is joined with tokens (`joining`).
//!
//! The first certificate is asked for before the node starts, on a connection that can do nothing else. Later ones are
//! asked for like anything else. If that fails, the agent enrols again as it did the first time. So it recovers by
//! itself from a certificate that has expired, and from servers that were rebuilt with a new CA.
//!
//! **Invariant:** each certificate has a new key, which never leaves this machine.

mod again;
mod asking;
mod bootstrap;
mod files;
mod first_server;
mod inherited;
mod joining;
mod membership;
mod pinned;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Backoff, Host};
use quorate_ca::agents;
use quorate_peer::{DialError, OwnCertificate, Tls, TlsError};
use quorate_protocol::codec::Malformed;
use quorate_protocol::message::Unsendable;
use quorate_protocol::{Applicant, Body, CaRequest, Caller, CertificateNames, Grant, LocalKey, Reply, Request};
use quorate_state::Secret;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

pub use self::asking::FallbackRegistrar;
pub use self::files::IssuedFiles;
use self::joining::News;
pub use self::joining::{Entry, InUse, Init, Joiner};
pub use self::membership::Membership;
pub use self::pinned::{NotPinned, PinnedServer};
use crate::acl::AgentToken;
use crate::certificates::identities::Identities;
use crate::certificates::requester::Requester;
use crate::membership::pool::Discovery;

/// Agents often start together with their servers, so the first pause is short. The longest is also the most often that
/// an agent renews a certificate which a server keeps refusing.
const BACKOFF: Backoff = Backoff::from_millis(250, 30_000).gentle();
/// A certificate is renewed at a random time in this part of its life, in percent.
const RENEWAL: std::ops::Range<u64> = 50..70;
/// A new certificate is kept for at least this fraction of its life, even if this machine's clock is far ahead.
const KEPT_PART: u64 = 100;
/// How often the wall clock is looked at. It may jump, and timers stand still while a machine sleeps.
const LOOK_INTERVAL: Duration = Duration::from_secs(60);

/// How a client agent gets its certificate.
pub struct Enrolment {
    pub host: Host,
    /// TLS between nodes, which must verify the name of servers. It presents the certificate.
    pub tls: Arc<Tls>,
    /// The agent's datacenter.
    pub datacenter: String,
    /// The names that the certificate should have.
    pub names: CertificateNames,
    /// Where servers may be, each `host:port`. Those that gossip knows are tried first.
    pub servers: Vec<String>,
    /// Where more servers are looked up, if none of those answers.
    pub discovery: Vec<Arc<dyn Discovery>>,
    /// Asks the servers that turn out not to be Quorate's.
    pub fallback: Option<Arc<dyn FallbackRegistrar>>,
    /// What the agent shows when it has no usable certificate.
    pub credential: Credential,
    /// Where the certificate is kept.
    pub files: IssuedFiles,
    /// The cluster in which a node that joins with a token has run so far, if any.
    pub in_use: Option<InUse>,
}

/// What an agent shows for its first certificate.
#[derive(Clone, derive_more::Debug)]
pub enum Credential {
    /// Its agent token: Consul's `auto_encrypt`.
    AgentToken,
    /// An intro token: Consul's `auto_config`.
    IntroToken(Secret),
    /// An intro token in a file, which is read for each attempt.
    IntroTokenFile(PathBuf),
    /// A join token, and from then on a secret of its own.
    Joining(#[debug(skip)] Arc<Joiner>),
}

impl Credential {
    /// Whether it is the agent token, and so nothing but a certificate comes back.
    pub fn is_agent_token(&self) -> bool {
        matches!(self, Self::AgentToken)
    }
}

/// Why a step of getting or using a certificate has failed.
#[derive(Debug, thiserror::Error)]
pub enum EnrolmentError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    NotPinned(#[from] NotPinned),
    #[error(transparent)]
    Unsendable(#[from] Unsendable),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("{}: {error}", path.display())]
    IntroTokenFile { path: PathBuf, error: io::Error },
    #[error("{0}")]
    Other(String),
}

impl From<String> for EnrolmentError {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}

impl From<&str> for EnrolmentError {
    fn from(message: &str) -> Self {
        Self::Other(message.to_owned())
    }
}

/// Why there is no new certificate.
#[derive(Debug, derive_more::Display)]
enum Failure {
    /// The cluster has refused a node that joins with a token. Asking again won't help.
    Denied(String),
    Other(EnrolmentError),
}

impl<T: Into<EnrolmentError>> From<T> for Failure {
    fn from(problem: T) -> Self {
        Self::Other(problem.into())
    }
}

/// When a certificate should be renewed, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub struct Renewal(u64);

impl Enrolment {
    /// Presents the certificate that was kept, even if it has expired. If there is none, asks the servers until one
    /// issues it. `agent` has the agent token.
    pub async fn begin(&self, agent: &Caller) -> io::Result<Renewal> {
        let failed = |failure: Failure| io::Error::other(failure.to_string());
        if let Some(joiner) = self.joiner() {
            return self.begin_joining(joiner).await.map_err(failed);
        }
        let kept = |path: PathBuf| files::read(&*self.host.disk, &path);
        let has_configuration = self.credential.is_agent_token() || kept(self.files.configuration())?.is_some();
        if let Some(own) = kept(self.files.certificate())?.filter(|_| has_configuration) {
            match self.present(&own) {
                Ok((valid, true)) => return Ok(self.renewal(&valid)),
                Ok((_, false)) => return Ok(Renewal(0)),
                Err(problem) => warn!(%problem, "the certificate in the data directory can't be used"),
            }
        }
        self.obtain_first(agent).await.map_err(failed)
    }

    /// Asks until the servers issue a certificate, or deny it for good.
    async fn obtain_first(&self, agent: &Caller) -> Result<Renewal, Failure> {
        info!("asking the servers for a certificate");
        let mut backoff = BACKOFF;
        loop {
            match self.obtain(async |applicant| self.enrol(applicant, agent, &self.addresses(Vec::new())).await).await {
                Ok((renewal, _)) => return Ok(renewal),
                Err(Failure::Other(problem)) => {
                    warn!(%problem, "there is no certificate yet; this agent waits for one")
                }
                Err(denied) => return Err(denied),
            }
            self.pause(&mut backoff).await;
        }
    }

    /// Where to ask: at these servers, at those that were last known, and at the configured addresses.
    fn addresses(&self, live: Vec<String>) -> Vec<String> {
        let saved = self.joiner().map(|joiner| joiner.membership().servers).unwrap_or_default();
        let mut seen = BTreeSet::new();
        live.into_iter().chain(saved).chain(self.servers.clone()).filter(|it| seen.insert(it.clone())).collect()
    }

    /// Renews the certificate for as long as the agent runs: when it is due, and when a server refuses it. `renewed` is
    /// called after the files have changed.
    pub async fn keep(self, identities: Arc<Identities>, due: Renewal, renewed: impl Fn(&Grant)) {
        if let Credential::Joining(joiner) = &self.credential {
            identities.node.local.joiner.get_or_init(|| joiner.clone());
        }
        tokio::join!(self.keep_renewing(&identities, due, renewed), self.follow_roster(&identities.node));
    }

    async fn keep_renewing(&self, identities: &Identities, mut due: Renewal, renewed: impl Fn(&Grant)) {
        let node = &identities.node;
        let mut backoff = BACKOFF;
        loop {
            self.use_keys(node).await;
            self.remember_server_tokens(node).await;
            let since = Instant::now();
            let is_refused = tokio::select! {
                biased;
                () = self.until(due) => false,
                () = self.root_replaced(identities) => false,
                news = self.outdated(node) => match news {
                    News::Keys => false,
                    News::ServerTokens => continue,
                    News::Server => {
                        self.remember_servers(node).await;
                        continue;
                    }
                },
                () = self.tls.refused() => true,
            };
            if is_refused {
                info!("a server refused this agent's certificate; asking for a new one");
            }
            match self.obtain(|applicant| self.renew(applicant, node)).await {
                Ok((renewal, grant)) => {
                    due = renewal;
                    renewed(&grant);
                    self.use_keys(node).await;
                    // A server that refused the last one right away may refuse this one too.
                    if !is_refused || since.elapsed() > BACKOFF.max() {
                        backoff.reset();
                    }
                }
                Err(problem) => {
                    warn!(%problem, "renewing this agent's certificate failed");
                    if let Some(grant) = self.bridge_outage().await {
                        renewed(&grant);
                    }
                    // What has called for a renewal may not happen again.
                    due = Renewal(0);
                }
            }
            self.pause(&mut backoff).await;
        }
    }

    /// Has a server sign for itself if its certificate is old. Without one, it could not help to elect a leader.
    async fn bridge_outage(&self) -> Option<Grant> {
        let joiner = self.joiner().filter(|joiner| joiner.membership().ca_key.is_some())?;
        let (valid, _) = agents::inspect(self.tls.issued_chain().first()?, &self.names)?;
        if self.host.wall.now_ms() < valid.start.midpoint(valid.end) {
            return None;
        }
        Some(self.obtain(async |applicant| self.sign_itself(joiner, applicant)).await.ok()?.1)
    }

    /// Makes a key, has `ask` get a certificate for it, and keeps and presents both.
    async fn obtain<Asking: Future<Output = Result<Grant, Failure>>>(
        &self,
        ask: impl FnOnce(Applicant) -> Asking,
    ) -> Result<(Renewal, Grant), Failure> {
        let (key, public_key) = agents::create_key().map_err(|error| format!("no key can be made: {error}"))?;
        let grant =
            ask(Applicant { names: self.names.clone(), public_key, private_key: LocalKey(key.clone()) }).await?;
        // A full disk must not cut a node off. Only its first grant is worth nothing unless it is saved.
        let is_first = self.joiner().map_or(self.tls.issued_chain().is_empty(), |it| !it.membership().has_joined());
        let remembered = match self.remember_grant(&grant).await {
            Err(problem) if is_first => return Err(problem),
            remembered => remembered,
        };
        let chain = self.joiner().map(|joiner| joiner.membership().chain.concat()).unwrap_or_default();
        let own = Secret { exposed: key.exposed + &grant.certificate + &chain };
        let (valid, _) = self.present(&own)?;
        let files = self.files.clone();
        let disk = self.host.disk.clone();
        let saved = self.host.offload(move || (files.save(&*disk, &grant, &own), grant)).await;
        let (saved, grant) = saved.ok_or("this agent is stopping")?;
        let now_ms = self.host.wall.now_ms();
        let due_ms = self.renewal(&valid).0.max(now_ms + valid.end.saturating_sub(valid.start) / KEPT_PART);
        match remembered.and(saved.map_err(|error| format!("{}: {error}", self.files.0.display()).into())) {
            Ok(()) => info!("got a new certificate"),
            Err(problem) if is_first => return Err(problem),
            Err(problem) => {
                warn!(%problem, "the new certificate is in use, but can't be saved; this will be retried");
                return Ok((Renewal(due_ms.min(now_ms + BACKOFF.max().as_millis() as u64)), grant));
            }
        }
        let is_admitted = self.joiner().is_none_or(|joiner| joiner.membership().is_admitted());
        Ok((Renewal(if is_admitted { due_ms } else { 0 }), grant))
    }

    /// Asks with the current certificate, and if that fails, without.
    async fn renew(&self, applicant: Applicant, node: &Requester) -> Result<Grant, Failure> {
        let agent = node.acl.tokens.for_use(AgentToken::Agent);
        let request = match self.joiner() {
            Some(joiner) => {
                self.request(CaRequest::Enrol(applicant.clone(), self.application(joiner)), &Caller::anonymous())
            }
            None => self.request(CaRequest::Sign(applicant.clone()), &agent),
        };
        let live = Vec::from_iter(node.live_servers().iter().map(ToString::to_string));
        let refusal = match self.has_expired_service_certificate() {
            true => "the certificate has expired".to_owned(),
            // The request would only wait for a server that this node may be unable to find.
            false if self.joiner().is_some() && live.is_empty() => "gossip knows no server".to_owned(),
            false => match (node.send)(request).await {
                Ok(reply) => return grant(reply),
                Err(refusal) => refusal.to_string(),
            },
        };
        let addresses = self.addresses(live);
        match self.enrol(applicant.clone(), &agent, &addresses).await {
            Ok(grant) => Ok(grant),
            Err(problems) => Box::pin(self.join_again(&applicant, &addresses, format!("{refusal}; {problems}"))).await,
        }
    }

    fn request(&self, request: CaRequest, caller: &Caller) -> Request {
        Request::by(caller.clone(), Body::Ca(request)).to(&self.datacenter)
    }

    /// Presents a key and its certificate from now on. Returns when it is valid, and whether it has the right names.
    fn present(&self, own: &Secret) -> Result<(agents::Validity, bool), EnrolmentError> {
        let chain = quorate_tls::pem::certificates(own.exposed.as_bytes()).unwrap_or_default();
        let certificate = chain.first().ok_or("there is no certificate")?;
        let inspected = agents::inspect(certificate, &self.names).ok_or("the certificate is malformed")?;
        let key = quorate_tls::pem::private_key(own.exposed.as_bytes()).map_err(|_| "there is no key")?;
        let own = OwnCertificate::new(chain, &key).map_err(|_| "the key is not the certificate's")?;
        match self.joiner() {
            Some(joiner) => self.manage(joiner, own)?,
            None => self.tls.present(&own),
        }
        Ok(inspected)
    }

    fn renewal(&self, valid: &agents::Validity) -> Renewal {
        let percent_ms = valid.end.saturating_sub(valid.start) / 100;
        let jitter_ms = self.host.random.below(percent_ms * (RENEWAL.end - RENEWAL.start) + 1);
        Renewal(valid.start + percent_ms * RENEWAL.start + jitter_ms)
    }

    async fn until(&self, Renewal(due_ms): Renewal) {
        while let Some(left_ms @ 1..) = due_ms.checked_sub(self.host.wall.now_ms()) {
            sleep(LOOK_INTERVAL.min(Duration::from_millis(left_ms))).await;
        }
    }

    async fn pause(&self, backoff: &mut Backoff) {
        sleep(self.host.random.jittered(backoff.fail())).await;
    }
}

fn grant(reply: Reply) -> Result<Grant, Failure> {
    match reply {
        Reply::Grant(grant) => Ok(*grant),
        _ => Err("the server's answer is not a certificate".into()),
    }
}
