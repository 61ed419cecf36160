//! A connection from the application: find an instance of the upstream that proves its identity.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_api::client::Client;
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use crate::config::Upstream;
use crate::error::{Error, within};
use crate::identity::Identity;
use crate::instances::{Instance, Resolver};
use crate::meter::Meter;
use crate::socket::{self, Stream};
use crate::{records, relay};

/// How many instances are tried for one connection. They share its timeout.
const ATTEMPTS_MAX: usize = 3;

/// Serves the connections of an upstream's listener.
pub(crate) struct Dialer {
    config: Upstream,
    resolver: Arc<Resolver>,
    meter: Meter,
    hasher: RandomState,
    /// Instances take turns.
    turn: AtomicUsize,
}

impl Dialer {
    pub(crate) fn new(config: Upstream, client: &Client, meter: Meter) -> Self {
        let hasher = RandomState::new();
        // Proxies that start together must not all begin with the same instance.
        let turn = AtomicUsize::new(hasher.hash_one(&config.listen) as usize);
        Self { resolver: Resolver::new(client, &config), config, meter, hasher, turn }
    }

    pub(crate) async fn serve(&self, application: Stream, identity: Arc<Identity>) -> Result<(), Error> {
        let (peer, session) = self.dial(identity).await.inspect_err(|_| socket::reset_on_close(&application))?;
        Ok(relay::tls::run(application, peer, session.into(), &self.meter).await?)
    }

    /// Nothing of the application has been sent yet, so trying a different instance is always safe.
    async fn dial(&self, identity: Arc<Identity>) -> Result<(Stream, ClientConnection), Error> {
        let started = Instant::now();
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let time_left = || self.config.connect_timeout.saturating_sub(started.elapsed());
        let mut instances = self.resolver.cached().await?;
        let mut tried = Vec::new();
        let mut errors = Vec::new();
        while tried.len() < ATTEMPTS_MAX {
            let untried: Vec<_> = instances.iter().filter(|instance| !tried.contains(&instance.endpoint)).collect();
            let Some(position) = turn.checked_rem(untried.len()) else { break };
            let instance = untried[position];
            let attempts_left = untried.len().min(ATTEMPTS_MAX - tried.len());
            match within(time_left() / attempts_left as u32, self.attempt(instance, &identity)).await {
                Ok(connection) => return Ok(connection),
                Err(error) => {
                    tracing::debug!(instance = %instance.endpoint, %error, "Instance failed");
                    errors.push(format!("{}: {error}", instance.endpoint));
                }
            }
            tried.push(instance.endpoint.clone());
            // Before the last chance: the instances may just have been replaced.
            if tried.len() == instances.len().min(ATTEMPTS_MAX - 1) {
                instances = within(time_left() / 2, self.resolver.since(started)).await.unwrap_or(instances);
            }
        }
        Err(Error::Other(errors.join("; ")))
    }

    async fn attempt(&self, instance: &Instance, identity: &Identity) -> Result<(Stream, ClientConnection), Error> {
        // This name is neither sent nor verified. It keeps the sessions of instances on one host apart.
        let name = ServerName::try_from(format!("instance-{:x}", self.hasher.hash_one(instance)))
            .expect("it is one short label");
        let stream = records::whole(socket::connect(&instance.endpoint).await?);
        let (stream, session) = TlsConnector::from(identity.client.clone()).connect(name, stream).await?.into_inner();
        let id = identity.peer(&session)?.id;
        let Instance { service, datacenter, .. } = instance;
        // ACLs tell `DB` from `db`, so those are two identities.
        if id.service != *service || !id.datacenter.eq_ignore_ascii_case(datacenter) {
            return Err(Error::Other(format!(
                "peer certificate mismatch: got {}, want {service} in {datacenter}",
                id.uri
            )));
        }
        Ok((stream, session))
    }
}
