//! This node's identity and resources, shared by all of its connections.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use quorate_base::Host;
use tokio::sync::watch;
use uuid::Uuid;

use crate::identity::Identity;
use crate::metrics::Metrics;
use crate::secret::SharedSecret;
use crate::tls::Tls;

/// This node.
pub(crate) struct Local {
    pub(crate) host: Host,
    pub(crate) tls: Arc<Tls>,
    pub(crate) metrics: Metrics,
    /// See [`Endpoint::set_duplicate`](crate::Endpoint::set_duplicate).
    pub(crate) is_duplicate: AtomicBool,
    pub(crate) secret: OnceLock<Arc<dyn SharedSecret>>,
    identity: watch::Sender<Identity>,
}

impl Local {
    pub(crate) fn new(host: Host, identity: Identity, tls: Arc<Tls>, metrics: Metrics) -> Self {
        Self {
            host,
            tls,
            metrics,
            is_duplicate: AtomicBool::new(false),
            secret: OnceLock::new(),
            identity: watch::Sender::new(identity),
        }
    }

    /// This node's current identity.
    pub(crate) fn identity(&self) -> Identity {
        self.identity.borrow().clone()
    }

    /// Watches the identity. A connection lasts only as long as the identity in its greeting is current.
    pub(crate) fn identities(&self) -> watch::Receiver<Identity> {
        self.identity.subscribe()
    }

    /// Returns whether it changed.
    pub(crate) fn set_cluster(&self, cluster: Option<Uuid>) -> bool {
        self.identity.send_if_modified(|identity| std::mem::replace(&mut identity.cluster, cluster) != cluster)
    }
}

/// Waits until this node's identity changes.
pub(crate) async fn changed(identities: &mut watch::Receiver<Identity>) {
    if identities.changed().await.is_err() {
        // The node is gone, which others notice.
        std::future::pending().await
    }
}
