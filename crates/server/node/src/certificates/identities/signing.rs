//! Gets one new leaf: makes a key, and has the leader sign its public half.

use std::sync::Arc;
use std::time::Duration;

use quorate_ca::{Certificate, Key, KeyKind};
use quorate_protocol::{Caller, LocalKey, Refusal, Signed, calls};
use tokio::time::{sleep, timeout};

use super::roots::Roots;
use super::slot::Leaf;
use crate::certificates::requester::Requester;
use crate::certificates::service_ca::refused;

/// The longest pause before each new try while the leader is at its limit.
const PAUSES_MS: [u64; 4] = [250, 1_000, 2_000, 4_000];
/// How long a leaf is held back until this agent has the root that it leads to.
const ROOTS_WAIT: Duration = Duration::from_secs(2);

/// Who wants a certificate, for what, and from where.
#[derive(Clone)]
pub(super) struct Applicant {
    pub(super) datacenter: Box<str>,
    pub(super) caller: Caller,
    pub(super) service: String,
    /// The DNS names of an ingress gateway.
    pub(super) hosts: Vec<String>,
}

pub(super) async fn new_leaf(
    node: &Arc<Requester>,
    roots: &Arc<Roots>,
    applicant: &Applicant,
) -> Result<Leaf, Refusal> {
    let key = Key::generate(KeyKind::P256).map_err(refused)?;
    let Signed { chain, roots_index } = sign(node, applicant, &key).await?;
    let mut roots = roots.follow(&applicant.datacenter).await?;
    _ = timeout(ROOTS_WAIT, roots.wait_for(|roots| roots.index >= roots_index)).await;
    let certificate = Certificate::read(&chain).map_err(refused)?;
    let now_ms = node.local.host.wall.now_ms();
    if certificate.valid_ms.end <= now_ms {
        return Err(Refusal::Failed("the new certificate has expired already; check this host's clock".to_owned()));
    }
    Ok(Leaf { chain, key: key.pem, certificate, index: now_ms })
}

async fn sign(node: &Arc<Requester>, applicant: &Applicant, key: &Key) -> Result<Signed, Refusal> {
    let service = applicant.service.clone();
    let private_key = LocalKey(key.pem.clone());
    let sign = match &applicant.hosts[..] {
        [] => calls::sign_leaf(service, key.public.clone(), private_key),
        hosts => calls::sign_gateway_leaf(service, hosts.to_vec(), key.public.clone(), private_key),
    };
    let sign = sign.by(applicant.caller.clone()).to(&applicant.datacenter);
    let mut pauses_ms = PAUSES_MS.into_iter();
    loop {
        match (node.call(sign.clone()).await?, pauses_ms.next()) {
            (Some(signed), _) => return Ok(signed),
            (None, Some(ms)) => sleep(Duration::from_millis(ms - node.local.host.random.below(ms / 2))).await,
            (None, None) => return Err(Refusal::LinkBusy("Rate limit reached, try again later".to_owned())),
        }
    }
}
