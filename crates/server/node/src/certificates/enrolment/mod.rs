//! How a client agent gets its certificate from the servers, and keeps it fresh.
//!
//! The first certificate is asked for before the node starts, on a connection that can do nothing else. Later ones are
//! asked for like anything else. If that fails, the agent enrols again as it did the first time. So it recovers by
//! itself from a certificate that has expired, and from servers that were rebuilt with a new CA.
//!
//! **Invariant:** each certificate has a new key, which never leaves this machine.

mod asking;
mod files;
mod inherited;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Host;
use quorate_ca::agents;
use quorate_peer::{OwnCertificate, Tls};
use quorate_protocol::{Applicant, Body, CaRequest, Caller, CertificateNames, Grant, LocalKey, Reply, Request};
use quorate_state::Secret;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

pub use self::asking::FallbackRegistrar;
pub use self::files::IssuedFiles;
use crate::acl::AgentToken;
use crate::certificates::identities::Identities;
use crate::certificates::requester::Requester;
use crate::membership::pool::Discovery;

/// The first pause between two attempts. Agents often start together with their servers.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The longest pause. It is also the most often that an agent renews a certificate which a server keeps refusing.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A certificate is renewed at a random time in this part of its life, in percent.
const RENEWAL: std::ops::Range<u64> = 50..70;
/// A new certificate is kept for at least this fraction of its life, even if this machine's clock is far ahead.
const KEPT_PART: u64 = 100;
/// How often the wall clock is looked at. It may jump, and timers stand still while a machine sleeps.
const LOOK_INTERVAL: Duration = Duration::from_secs(60);

/// How a client agent gets its certificate.
pub struct Enrolment {
    /// The machine.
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
}

/// What a client agent shows for its first certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    /// Its agent token: Consul's `auto_encrypt`.
    AgentToken,
    /// An intro token: Consul's `auto_config`.
    IntroToken(Secret),
    /// An intro token in a file, which is read for each attempt.
    IntroTokenFile(PathBuf),
}

/// When a certificate should be renewed, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub struct Renewal(u64);

impl Enrolment {
    /// Presents the certificate that was kept, even if it has expired. If there is none, asks the servers until one
    /// issues it. `agent` has the agent token.
    pub async fn begin(&self, agent: &Caller) -> io::Result<Renewal> {
        let kept = |path: PathBuf| files::read(&*self.host.disk, &path);
        let has_configuration =
            self.credential == Credential::AgentToken || kept(self.files.configuration())?.is_some();
        if let Some(own) = kept(self.files.certificate())?.filter(|_| has_configuration) {
            match self.present(&own) {
                Ok((valid, true)) => return Ok(self.renewal(&valid)),
                Ok((_, false)) => return Ok(Renewal(0)),
                Err(problem) => warn!(problem, "the certificate in the data directory can't be used"),
            }
        }
        info!("asking the servers for a certificate");
        let mut pause = PAUSE_MIN;
        loop {
            match self.obtain(|applicant| self.enrol(applicant, agent, &self.servers)).await {
                Ok((renewal, _)) => return Ok(renewal),
                Err(problem) => warn!(problem, "there is no certificate yet; this agent waits for one"),
            }
            self.pause(&mut pause).await;
        }
    }

    /// Renews the certificate for as long as the agent runs: when it is due, and when a server refuses it. `renewed` is
    /// called after the files have changed.
    pub async fn keep(self, identities: Arc<Identities>, mut due: Renewal, renewed: impl Fn(&Grant)) {
        let mut pause = PAUSE_MIN;
        loop {
            let since = Instant::now();
            let is_refused = tokio::select! {
                () = self.until(due) => false,
                () = self.root_replaced(&identities) => false,
                () = self.tls.refused() => true,
            };
            if is_refused {
                info!("a server refused this agent's certificate; asking for a new one");
            }
            match self.obtain(|applicant| self.renew(applicant, &identities.node)).await {
                Ok((renewal, grant)) => {
                    due = renewal;
                    renewed(&grant);
                    // A server that refused the last one right away may refuse this one too.
                    if !is_refused || since.elapsed() > PAUSE_MAX {
                        pause = PAUSE_MIN;
                    }
                }
                Err(problem) => warn!(problem, "renewing this agent's certificate failed"),
            }
            self.pause(&mut pause).await;
        }
    }

    /// Makes a key, has `ask` get a certificate for it, and keeps and presents both.
    async fn obtain<Asking: Future<Output = Result<Grant, String>>>(
        &self,
        ask: impl FnOnce(Applicant) -> Asking,
    ) -> Result<(Renewal, Grant), String> {
        let (key, public_key) = agents::create_key().map_err(|error| format!("no key can be made: {error}"))?;
        let grant =
            ask(Applicant { names: self.names.clone(), public_key, private_key: LocalKey(key.clone()) }).await?;
        let own = Secret { exposed: key.exposed + &grant.certificate };
        let (valid, _) = self.present(&own)?;
        let files = self.files.clone();
        let disk = self.host.disk.clone();
        let saved = self.host.offload(move || files.save(&*disk, &grant, &own).map(|()| grant)).await;
        let saved = saved.ok_or("this agent is stopping")?;
        let grant = saved.map_err(|error| format!("{}: {error}", self.files.0.display()))?;
        info!("got a certificate from the servers");
        let soonest_ms = self.host.wall.now_ms() + valid.end.saturating_sub(valid.start) / KEPT_PART;
        Ok((Renewal(self.renewal(&valid).0.max(soonest_ms)), grant))
    }

    /// Asks with the current certificate, and if that fails, without.
    async fn renew(&self, applicant: Applicant, node: &Requester) -> Result<Grant, String> {
        let agent = node.acl.tokens.for_use(AgentToken::Agent);
        let request = self.request(CaRequest::Sign(applicant.clone()), &agent);
        let refusal = match self.has_expired_service_certificate() {
            true => "the certificate has expired".to_owned(),
            false => match (node.send)(request).await {
                Ok(reply) => return grant(reply),
                Err(refusal) => refusal.to_string(),
            },
        };
        let mut addresses: Vec<String> = node.live_servers().iter().map(ToString::to_string).collect();
        let others: Vec<String> = self.servers.iter().filter(|other| !addresses.contains(other)).cloned().collect();
        addresses.extend(others);
        self.enrol(applicant, &agent, &addresses).await.map_err(|problems| format!("{refusal}; {problems}"))
    }

    fn request(&self, request: CaRequest, caller: &Caller) -> Request {
        Request::by(caller.clone(), Body::Ca(request)).to(&self.datacenter)
    }

    /// Presents a key and its certificate from now on. Returns when it is valid, and whether it has the right names.
    fn present(&self, own: &Secret) -> Result<(agents::Validity, bool), String> {
        let chain = quorate_tls::pem::certificates(own.exposed.as_bytes()).unwrap_or_default();
        let certificate = chain.first().ok_or("there is no certificate")?;
        let inspected = agents::inspect(certificate, &self.names).ok_or("the certificate is malformed")?;
        let key = quorate_tls::pem::private_key(own.exposed.as_bytes()).map_err(|_| "there is no key")?;
        self.tls.present(&OwnCertificate::new(chain, &key).map_err(|_| "the key is not the certificate's")?);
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

    /// Waits between half of the pause and all of it, and makes the next one longer.
    async fn pause(&self, pause: &mut Duration) {
        let half = *pause / 2;
        sleep(half + Duration::from_millis(self.host.random.below(half.as_millis() as u64))).await;
        *pause = PAUSE_MAX.min(*pause + half);
    }
}

fn grant(reply: Reply) -> Result<Grant, String> {
    match reply {
        Reply::Grant(grant) => Ok(*grant),
        _ => Err("the server's answer is not a certificate".to_owned()),
    }
}
