//! Asks for a certificate without showing one, at addresses where servers of either kind may be.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_peer::{DialProblem, Tls};
use quorate_protocol::{Applicant, Body, BoxFuture, CaRequest, Caller, Grant, Refusal, Reply, Request, message};
use quorate_state::{FORMAT_BASELINE, FORMAT_OF_JOINING_LATER};
use tokio::time::sleep;

use super::{Credential, Enrolment, EnrolmentError, Failure, files, grant};

/// How long a silent address delays the next. An agent that replaces another must join before that is declared dead.
const HEAD_START: Duration = Duration::from_secs(1);
/// How long a server may be silent before the fallback asks it too. Consul takes our first byte for the start
/// of TLS, and waits 5 s for the rest.
const FALLBACK_DELAY: Duration = Duration::from_millis(250);

/// Gets a certificate from a server of a different kind.
pub trait FallbackRegistrar: Send + Sync + 'static {
    /// What such a server is called in messages.
    fn kind(&self) -> &'static str;

    /// Sends [`CaRequest::Sign`] or [`CaRequest::Introduce`], after the server has proved that it is one.
    fn enrol<'a>(
        &'a self,
        server: SocketAddr,
        caller: &'a Caller,
        request: &'a CaRequest,
    ) -> BoxFuture<'a, Result<Grant, EnrolmentError>>;
}

/// What the cluster has decided. No other server would decide differently.
type Decision = Result<Grant, Failure>;

impl Enrolment {
    /// Asks at these addresses, and then at those that are looked up.
    pub(super) async fn enrol(
        &self,
        applicant: Applicant,
        agent: &Caller,
        addresses: &[String],
    ) -> Result<Grant, Failure> {
        let request = self.first_request(applicant)?;
        let caller = if self.credential.is_agent_token() { agent.clone() } else { Caller::anonymous() };
        let mut problems = Vec::new();
        let addresses = if self.joiner().is_some() { self.each_server(addresses).await } else { addresses.to_vec() };
        if let Some(decision) = self.first_decision(&addresses, &request, &caller, &mut problems).await {
            return decision;
        }
        for discovery in &self.discovery {
            match discovery.addresses().await {
                Ok(found) => {
                    let addresses = Vec::from_iter(found.iter().map(ToString::to_string));
                    if let Some(decision) = self.first_decision(&addresses, &request, &caller, &mut problems).await {
                        return decision;
                    }
                }
                Err(problem) => problems.push(format!("{}: {problem}", discovery.name())),
            }
        }
        Err(problems.join("; ").into())
    }

    fn first_request(&self, applicant: Applicant) -> Result<CaRequest, EnrolmentError> {
        match &self.credential {
            Credential::AgentToken => Ok(CaRequest::Sign(applicant)),
            Credential::Joining(joiner) => Ok(CaRequest::Enrol(applicant, self.application(joiner))),
            Credential::IntroToken(token) => Ok(CaRequest::Introduce(applicant, token.clone())),
            Credential::IntroTokenFile(path) => {
                let token = files::read(&*self.host.disk, path).and_then(|it| it.ok_or(io::ErrorKind::NotFound.into()));
                let token = token.map_err(|error| EnrolmentError::IntroTokenFile { path: path.clone(), error })?;
                Ok(CaRequest::Introduce(applicant, token.exposed.trim().into()))
            }
        }
    }

    async fn first_decision(
        &self,
        addresses: &[String],
        request: &CaRequest,
        caller: &Caller,
        problems: &mut Vec<String>,
    ) -> Option<Decision> {
        // An introduction may create a token, so only one is under way.
        let may_overlap = self.credential.is_agent_token();
        let greetings = Vec::from_iter(addresses.iter().map(|_| AtomicBool::new(false)));
        let mut addresses = addresses.iter().zip(&greetings);
        let mut attempts = FuturesUnordered::new();
        loop {
            // A server that has greeted is only slow. Asking another would have the leader sign twice.
            if !greetings.iter().any(|greeted| greeted.load(Ordering::Relaxed))
                && let Some((address, greeted)) = addresses.next()
            {
                let attempt = self.ask_at(address, request, caller, greeted);
                attempts.push(attempt.inspect(|_| greeted.store(false, Ordering::Relaxed)));
            }
            tokio::select! {
                biased;
                attempt = attempts.next() => match attempt? {
                    Ok(decision) => return Some(decision),
                    Err(problem) => problems.push(problem.to_string()),
                },
                () = sleep(HEAD_START), if may_overlap => {}
            }
        }
    }

    async fn ask_at(
        &self,
        address: &str,
        request: &CaRequest,
        caller: &Caller,
        greeted: &AtomicBool,
    ) -> Result<Decision, EnrolmentError> {
        if self.joiner().is_some() {
            self.trust_pinned(address).await?;
            return Ok(self.join_at(&self.tls, address, request, greeted).await?.and_then(grant));
        }
        let encoded = message::encode_request(&self.request(request.clone(), caller), FORMAT_BASELINE)?;
        let mut own = pin!(quorate_peer::enrol(&self.host, &self.tls, address, &encoded, greeted));
        let Some(registrar) = self.fallback.as_deref() else {
            return Ok(decision(&own.await?));
        };
        let mut fallback = pin!(self.ask_by_fallback(registrar, address, request, caller));
        let if_silent = async {
            sleep(FALLBACK_DELAY).await;
            if greeted.load(Ordering::Relaxed) { None } else { Some(fallback.as_mut().await) }
        };
        let (answer, fallback_problem) = tokio::select! {
            biased;
            answer = &mut own => (answer, None),
            Some(granted) = if_silent => match granted {
                Ok(grant) => return Ok(Ok(grant)),
                Err(problem) => (own.await, Some(problem)),
            },
        };
        match answer {
            Ok(reply) => Ok(decision(&reply)),
            Err(error) if matches!(error.problem, DialProblem::NotGreeted(_)) && !greeted.load(Ordering::Relaxed) => {
                let granted = if let Some(problem) = fallback_problem { Err(problem) } else { fallback.await };
                granted.map(Ok).map_err(|problem| format!("{error}; asked as {}: {problem}", registrar.kind()).into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Only a denial is the cluster's decision. A server that has no leader may be the only one without.
    pub(super) async fn join_at(
        &self,
        tls: &Tls,
        address: &str,
        request: &CaRequest,
        greeted: &AtomicBool,
    ) -> Result<Result<Reply, Failure>, EnrolmentError> {
        // The name in the server's certificate has shown its datacenter.
        let encoded = message::encode_request(&Request::local(Body::Ca(request.clone())), FORMAT_OF_JOINING_LATER)?;
        let reply = quorate_peer::enrol(&self.host, tls, address, &encoded, greeted).await;
        match message::decode_reply(&reply?)? {
            Ok(reply) => Ok(Ok(reply)),
            Err(denial @ Refusal::Denied(_)) => Ok(Err(Failure::Denied(denial.to_string()))),
            Err(refusal) => Err(format!("{address}: {refusal}").into()),
        }
    }

    async fn ask_by_fallback(
        &self,
        registrar: &dyn FallbackRegistrar,
        address: &str,
        request: &CaRequest,
        caller: &Caller,
    ) -> Result<Grant, EnrolmentError> {
        let mut problems = Vec::new();
        for server in quorate_peer::resolve(&self.host, address).await.map_err(|problem| problem.to_string())? {
            match registrar.enrol(server, caller, request).await {
                Ok(grant) => return Ok(grant),
                Err(problem) => problems.push(problem.to_string()),
            }
        }
        Err(problems.join("; ").into())
    }
}

fn decision(reply: &[u8]) -> Decision {
    let reply = message::decode_reply(reply)?;
    grant(reply.map_err(|refusal| refusal.to_string())?)
}
