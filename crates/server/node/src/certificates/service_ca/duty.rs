//! The leader's duty: creates the services' CA and keeps it current. In a secondary datacenter it follows the roots of
//! the primary, and has its intermediate signed there.

use std::time::Duration;

use quorate_base::Backoff;
use quorate_ca::{Error, Key, KeyKind, Settings, primary, secondary, signing_certificate};
use quorate_consensus::BoxFuture;
use quorate_protocol::{Ask, Consistency, LocalKey, Query, Refusal, ServiceRoots, Wait, calls};
use quorate_state::{ServiceCa, Topic};
use tokio::time::Instant;
use tracing::warn;

use super::{CREATION_WAIT, ServiceIssuer, refused};
use crate::leader::{Duty, Leader};

const BACKOFF: Backoff = Backoff::from_millis(50, 5_000);
/// The longest pause between two rounds, and the shortest between two warnings.
const INTERVAL_MAX: Duration = Duration::from_mins(5);
/// The rounds in the life of a certificate, at least. A root is renewed in its last tenth.
const ROUNDS_PER_LIFETIME: u64 = 50;

/// A key that the primary has yet to sign. It is kept for the next try, because one for RSA takes seconds to make.
type Unsigned = Option<(KeyKind, Key)>;

impl Duty for ServiceIssuer {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let settings = quorate_ca::ignored_settings(&self.initial, &self.current().config);
            if !settings.is_empty() {
                warn!(?settings, "connect.ca_config is ignored once the CA exists; use quorate connect ca set-config");
            }
            // A new server needs a moment to find the primary.
            let mut backoff = BACKOFF;
            let mut quiet_until = Instant::now() + CREATION_WAIT;
            let mut unsigned = None;
            loop {
                let Err(error) = self.round(leader.term(), &mut unsigned).await else {
                    backoff.reset();
                    continue;
                };
                if Instant::now() >= quiet_until {
                    warn!(%error, "the services' CA can't be created or renewed; retrying");
                    quiet_until = Instant::now() + INTERVAL_MAX;
                }
                backoff.wait().await;
            }
        })
    }
}

impl ServiceIssuer {
    /// Does what is due, and waits until there may be more.
    async fn round(&self, term: u64, unsigned: &mut Unsigned) -> Result<(), Refusal> {
        let mut watch = self.store.watch(&[Topic::ServiceCa, Topic::Federation])?;
        let Some(primary) = self.remote_primary() else {
            self.maintain_roots(term).await?;
            _ = tokio::time::timeout(self.interval(), watch.changed()).await;
            return Ok(());
        };
        let ask_roots = |wait| {
            let ask = Ask { query: Query::ServiceRoots, consistency: Consistency::Default, wait, near: None };
            self.datacenters.call(calls::ask(ask).to(&primary))
        };
        let answered = ask_roots(None).await?;
        let theirs = answered.content().service_roots()?;
        self.follow(&primary, theirs, term, unsigned).await?;
        let wait = Wait { seen: answered.answer.index, at_most: self.interval() };
        tokio::select! {
            _ = watch.changed() => Ok(()),
            changed = ask_roots(Some(wait)) => changed.map(drop),
        }
    }

    fn interval(&self) -> Duration {
        let ca = self.current();
        let leaf_ms = Settings::of(&ca.config).map_or(u64::MAX, |settings| settings.leaf_ttl_ms);
        let own_ms = signing_certificate(&ca).map_or(u64::MAX, |certificate| certificate.lifetime_ms());
        Duration::from_millis(leaf_ms.min(own_ms) / ROUNDS_PER_LIFETIME).clamp(BACKOFF.min(), INTERVAL_MAX)
    }

    async fn maintain_roots(&self, term: u64) -> Result<(), Refusal> {
        let _changing = self.changing.lock().await;
        let old = self.current();
        let host = &self.local.host;
        let ca = old.clone();
        let fresh_id = host.random.uuid();
        let now_ms = host.wall.now_ms();
        let new = self.workers.run(move || primary::maintain(&ca, fresh_id, now_ms)).await?.map_err(refused)?;
        if primary::expires_soon(&new, now_ms) {
            warn!("the RootCert of the services' CA is near its expiry; replace it with quorate connect ca set-config");
        }
        if primary::is_from_the_future(&new, now_ms) {
            warn!(
                "the root of the services' CA is not valid yet; if this server's clock is right, rotate the root with \
                 quorate connect ca set-config"
            );
        }
        self.replace(&old, new, Some(term), self.role.router().timeouts().leader_wait).await
    }

    async fn follow(
        &self,
        primary: &str,
        theirs: &ServiceRoots,
        term: u64,
        unsigned: &mut Unsigned,
    ) -> Result<(), Refusal> {
        if theirs.roots.is_empty() {
            return Err(Refusal::Failed(format!("{primary}: {}", Error::Uninitialized)));
        }
        let _changing = self.changing.lock().await;
        let old = self.current();
        let now_ms = self.local.host.wall.now_ms();
        let settings = Settings::of(&old.config).map_err(refused)?;
        let mut new = ServiceCa::clone(&old);
        let mut renewal = Ok(());
        if secondary::needs_intermediate(&old, &settings, &theirs.roots, now_ms) {
            renewal = self
                .renewed(new.clone(), settings.key_kind, primary, theirs.clone(), unsigned)
                .await
                .map(|ca| new = ca);
        }
        // Even if the renewal failed, services here must learn a new root before its cross-signature expires.
        if !new.roots.is_empty() {
            secondary::copy_roots(&mut new, &settings, &theirs.roots, now_ms);
        }
        self.replace(&old, new, Some(term), self.role.router().timeouts().leader_wait).await.and(renewal)
    }

    /// The CA with a new key, and the primary's certificate for it.
    async fn renewed(
        &self,
        old: ServiceCa,
        kind: KeyKind,
        primary: &str,
        theirs: ServiceRoots,
        unsigned: &mut Unsigned,
    ) -> Result<ServiceCa, Refusal> {
        let key = match unsigned.take() {
            Some((kept, key)) if kept == kind => key,
            _ => self.workers.run(move || Key::generate(kind)).await?.map_err(refused)?,
        };
        let signed = match self.request_intermediate(primary, &key).await {
            Ok(certificate) => (certificate, key),
            Err(refusal) => {
                *unsigned = Some((kind, key));
                return Err(refusal);
            }
        };
        let now_ms = self.local.host.wall.now_ms();
        let install = move || secondary::install(&old, (&theirs.cluster_id, &theirs.roots), signed, now_ms);
        self.workers.run(install).await?.map_err(refused)
    }

    async fn request_intermediate(&self, primary: &str, key: &Key) -> Result<String, Refusal> {
        let sign =
            calls::sign_intermediate(self.local.datacenter.clone(), key.public.clone(), LocalKey(key.pem.clone()));
        let sign = sign.by(self.acl.tokens.replication()).to(primary);
        self.datacenters.call(sign).await.map_err(|refusal| match refusal {
            Refusal::Denied(reason) => Refusal::Denied(reason.reworded(|it| format!("acl.tokens.replication: {it}"))),
            other => other,
        })
    }
}
