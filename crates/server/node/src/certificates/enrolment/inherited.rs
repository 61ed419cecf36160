//! What differs for a certificate that the CA of services has signed: see `agent_ca::inherited`.

use std::io;
use std::time::Duration;

use quorate_base::Follower;
use quorate_ca::{Certificate, active_root};
use quorate_protocol::{Grant, Wait};
use quorate_state::Secret;
use tokio::time::sleep;

use super::{BACKOFF, Enrolment, files};
use crate::certificates::identities::{Identities, IdentityRequest};

/// How long to wait for new roots before looking again.
const ROOTS_WAIT: Duration = Duration::from_mins(10);
/// The pause between two looks at the roots.
const ROOTS_PAUSE: Duration = Duration::from_secs(1);
/// After a rotation, agents renew at random times within this many milliseconds, as in Consul.
const ROTATION_SPREAD_MS: u64 = 30_000;

impl Enrolment {
    /// Keeps what a different agent was granted on this host, unless this one has something newer. Returns whether it did.
    pub fn inherit(&self, grant: &Grant, key: &Secret) -> io::Result<bool> {
        let inherited = Certificate::read(&grant.certificate).map_err(io::Error::other)?;
        if self.kept_certificate().is_some_and(|own| own.valid_ms.start >= inherited.valid_ms.start) {
            return Ok(false);
        }
        let own = Secret { exposed: format!("{}\n{}", key.exposed.trim_end(), grant.certificate) };
        self.files.save(&*self.host.disk, grant, &own).map(|()| true)
    }

    /// That is usual after a different agent ran here for some days. Trying the certificate would only hold up requests.
    pub(super) fn has_expired_service_certificate(&self) -> bool {
        self.service_certificate().is_some_and(|own| own.valid_ms.end <= self.host.wall.now_ms())
    }

    /// Waits until the certificate should be renewed because that CA has a new root. Clients of HTTPS may trust no other.
    pub(super) async fn root_replaced(&self, identities: &Identities) {
        let kept = self.service_certificate().and_then(|_| files::read(&*self.host.disk, &self.files.roots()).ok()?);
        let Some(kept) = kept else { return std::future::pending().await };
        let mut follower = Follower::new(ROOTS_PAUSE, BACKOFF, self.host.random.clone());
        sleep(ROOTS_PAUSE).await;
        loop {
            let wait = follower.seen().map(|seen| Wait { seen, at_most: ROOTS_WAIT });
            let request = IdentityRequest { datacenter: "".into(), client: None, wait };
            let known = identities.roots(request).await.ok().map(|(known, _)| known);
            let active = known.as_ref().and_then(|known| active_root(&known.roots.roots));
            // A grant has the active root first. Key ids are no guide: with an external CA they may never match.
            if active.is_some_and(|root| !kept.exposed.starts_with(root.certificate.trim())) {
                return sleep(Duration::from_millis(self.host.random.below(ROTATION_SPREAD_MS))).await;
            }
            follower.advance(known.map(|known| known.index)).await;
        }
    }

    /// Unlike one of the built-in CA, it has a SPIFFE id.
    fn service_certificate(&self) -> Option<Certificate> {
        self.kept_certificate().filter(|own| !own.uri.is_empty())
    }

    fn kept_certificate(&self) -> Option<Certificate> {
        Certificate::read(&files::read(&*self.host.disk, &self.files.certificate()).ok()??.exposed).ok()
    }
}
