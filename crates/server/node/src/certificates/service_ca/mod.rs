//! The CA for services, on servers. `quorate_ca` decides what to sign and store; this part does it on the leader.
//!
//! - Requests are answered here, and `throttle` limits how many leaves are signed.
//! - The leader's `duty` creates and renews the CA.
//!
//! Signing writes nothing to the log. Client agents have [a CA of their own](crate::certificates::agent_ca), unless they came from Consul.

mod duty;
mod throttle;

use std::sync::Arc;
use std::time::Duration;

use quorate_base::metrics::Registry;
use quorate_ca::{Error, Settings, Signer, active_root, primary, signing_certificate, unknown_settings};
use quorate_mesh::check_host_names;
use quorate_protocol::{Refusal, Reply, ServiceCaReply, ServiceCaRequest};
use quorate_state::{Operation, Response, ServiceCa, ServiceCaConfig, Topic};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};
use tracing::{debug, info, warn};

use self::throttle::Throttle;
use crate::acl::Acl;
use crate::federation::Datacenters;
use crate::local::Local;
use crate::local::workers::Workers;
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::server::accepted;
use crate::store::Store;

/// How long a request waits for a new leader to create the CA.
pub(crate) const CREATION_WAIT: Duration = Duration::from_secs(3);

/// See the module's description.
pub(crate) struct ServiceIssuer {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    role: Role,
    acl: Arc<Acl>,
    datacenters: Arc<Datacenters>,
    metrics: Registry,
    /// What holds until the state has a CA.
    initial: ServiceCaConfig,
    /// Held from reading the CA to storing the next one, so that the duty doesn't make an operator's change fail.
    changing: Mutex<()>,
    throttle: Throttle,
}

impl ServiceIssuer {
    pub(crate) fn new(
        (local, store, workers): (Arc<Local>, Arc<Store>, Arc<Workers>),
        role: Role,
        acl: Arc<Acl>,
        datacenters: Arc<Datacenters>,
        metrics: Registry,
        initial: ServiceCaConfig,
    ) -> Self {
        let changing = Mutex::default();
        let throttle = Throttle::default();
        Self { local, store, workers, role, acl, datacenters, metrics, initial, changing, throttle }
    }

    /// Answers a request whose caller has the permission that it needs.
    pub(crate) async fn ask(&self, request: &ServiceCaRequest, wait: LeaderWait) -> Result<Reply, Refusal> {
        match request {
            ServiceCaRequest::Configuration(consistency) => _ = self.role.ready(*consistency, wait).await?,
            _ => _ = self.role.lead(wait).await?,
        }
        if !self.local.connect {
            return Err(Refusal::ConnectDisabled);
        }
        let ca = self.created().await?;
        Ok(Reply::ServiceCa(Box::new(match request.clone() {
            ServiceCaRequest::Configuration(_) => ServiceCaReply::Configuration(ca.config.clone()),
            ServiceCaRequest::Configure(config) => return self.configure(config, wait).await.map(|()| Reply::Done),
            ServiceCaRequest::SignLeaf { service, public_key, .. } => {
                self.sign_leaf(ca, service, Vec::new(), public_key).await?
            }
            ServiceCaRequest::SignGatewayLeaf { service, hosts, public_key, .. } => {
                self.sign_leaf(ca, service, hosts, public_key).await?
            }
            ServiceCaRequest::SignIntermediate { datacenter, public_key, .. } => {
                self.sign_intermediate(ca, &datacenter, public_key).await?
            }
        })))
    }

    /// Sets the seconds until the root and the signing certificate expire.
    pub(crate) fn refresh_metrics(&self) {
        let ca = self.current();
        let now_ms = self.local.host.wall.now_ms();
        let set = |name: &'static str, ms: u64| self.metrics.gauge(name).set((ms as f64 - now_ms as f64) / 1_000.0);
        if let (true, Some(root), Ok(signing)) = (self.local.connect, active_root(&ca.roots), signing_certificate(&ca))
        {
            set("consul.mesh.active-root-ca.expiry", root.not_after_ms);
            set("consul.mesh.active-signing-ca.expiry", signing.valid_ms.end);
        }
    }

    /// The stored CA, or else one without roots.
    fn current(&self) -> Arc<ServiceCa> {
        let unstored = || Arc::new(ServiceCa { config: self.initial.clone(), ..ServiceCa::default() });
        self.store.published().service_ca().cloned().unwrap_or_else(unstored)
    }

    /// Returns the CA, after a short wait if the duty is about to create it.
    async fn created(&self) -> Result<Arc<ServiceCa>, Refusal> {
        let is_expected = |ca: Arc<ServiceCa>| ca.roots.is_empty() && Settings::of(&ca.config).is_ok();
        if is_expected(self.current()) {
            let mut watch = self.store.watch(&[Topic::ServiceCa])?;
            let deadline = Instant::now() + CREATION_WAIT;
            while is_expected(self.current()) && timeout_at(deadline, watch.changed()).await.is_ok() {}
        }
        Ok(self.current())
    }

    fn remote_primary(&self) -> Option<String> {
        self.local.remote_primary(&self.store.published()).map(str::to_owned)
    }

    async fn sign_leaf(
        &self,
        ca: Arc<ServiceCa>,
        service: String,
        hosts: Vec<String>,
        key: Box<[u8]>,
    ) -> Result<ServiceCaReply, Refusal> {
        let Some(_permit) = self.throttle.admit(&Settings::of(&ca.config).map_err(refused)?).await else {
            return Ok(ServiceCaReply::RateLimited);
        };
        let local = self.local.clone();
        let name = service.clone();
        let roots_index = ca.roots_index;
        let state = self.store.published();
        let sign = move || {
            let hosts = check_host_names(&state, local.datacenter(), &local.domain, &name, &hosts)?;
            let signer = Signer::of(&ca, local.host.wall.now_ms()).map_err(refused)?;
            signer.sign_leaf_for(&hosts, local.datacenter(), &name, &key).map_err(refused)
        };
        let chain = self.workers.run(sign).await??;
        debug!(service, "issued a certificate to a service");
        Ok(ServiceCaReply::Signed { chain, roots_index })
    }

    async fn sign_intermediate(
        &self,
        ca: Arc<ServiceCa>,
        datacenter: &str,
        key: Box<[u8]>,
    ) -> Result<ServiceCaReply, Refusal> {
        if self.remote_primary().is_some() || !ca.intermediate.is_empty() {
            return Err(Refusal::NotPrimary);
        }
        let now_ms = self.local.host.wall.now_ms();
        let roots_index = ca.roots_index;
        let chain =
            self.workers.run(move || Signer::of(&ca, now_ms)?.sign_intermediate(&key)).await?.map_err(refused)?;
        info!(datacenter, "issued an intermediate certificate");
        Ok(ServiceCaReply::Signed { chain, roots_index })
    }

    async fn configure(&self, config: ServiceCaConfig, wait: LeaderWait) -> Result<(), Refusal> {
        let settings = Settings::of_new(&config).map_err(refused)?;
        let leaf_ttl_ms = settings.leaf_ttl_ms;
        self.workers.run(move || settings.check_own_root()).await?.map_err(refused)?;
        let _changing = self.changing.lock().await;
        let old = self.current();
        let unknown = unknown_settings(&config);
        let ServiceCaConfig { create_index, modify_index, .. } = old.config;
        let config = ServiceCaConfig { create_index, modify_index, ..config };
        let new = if self.remote_primary().is_some() {
            // The duty gets a new intermediate if that is needed.
            ServiceCa { config, ..ServiceCa::clone(&old) }
        } else {
            let old = old.clone();
            let host = self.local.host.clone();
            let configure = move || primary::configure(&old, config, host.random.uuid(), host.wall.now_ms());
            self.workers.run(configure).await?.map_err(refused)?
        };
        if new.roots != old.roots && Settings::of(&old.config).is_ok_and(|old| old.leaf_ttl_ms > 2 * leaf_ttl_ms) {
            warn!("with the lower LeafCertTTL, the old root is dropped before all of its leaves have expired");
        }
        if !unknown.is_empty() {
            warn!(settings = ?unknown, "unknown settings of the services' CA have no effect");
        }
        self.replace(&old, new, None, wait).await
    }

    /// Stores a CA that was derived from `old`, unless they are the same.
    async fn replace(
        &self,
        old: &ServiceCa,
        new: ServiceCa,
        term: Option<u64>,
        wait: LeaderWait,
    ) -> Result<(), Refusal> {
        if new == *old {
            return Ok(());
        }
        let signer = |ca: &ServiceCa| active_root(&ca.roots).map(|root| (root.id.clone(), root.signing_key_id.clone()));
        let new_signer = signer(&new).filter(|_| signer(&new) != signer(old));
        match accepted(
            self.role
                .commit(&quorate_state::Author::Cluster.into(), &Operation::SetServiceCa(Box::new(new)), term, wait)
                .await?,
        )? {
            Response::Flag(true) => {}
            _ => return Err(Refusal::Failed("the CA was changed at the same time; try again".to_owned())),
        }
        if let Some((root, _)) = new_signer {
            info!(root, "the services' CA has a new signing certificate");
        }
        Ok(())
    }
}

pub(crate) fn refused(error: Error) -> Refusal {
    Refusal::Rejected(error.to_string())
}
