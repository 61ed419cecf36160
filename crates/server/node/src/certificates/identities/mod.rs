//! What an agent holds for the services on its host: the CA's `roots`, and their `leaves`.
//!
//! Both are kept in memory and are served while no server answers. This part is a client of its node: it only sends
//! requests. A leaf's key is made here, and goes to nobody but the caller.

mod leaves;
mod roots;
mod signing;
mod slot;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_protocol::{Access, Caller, Refusal, Resource, Wait};
use tokio::sync::watch;

use self::leaves::Leaves;
pub use self::roots::KnownRoots;
use self::roots::Roots;
use self::signing::Applicant;
pub use self::slot::Leaf;
use crate::certificates::requester::Requester;
use crate::certificates::service_ca::refused;

/// What an agent holds for its services.
pub struct Identities {
    pub(super) node: Arc<Requester>,
    roots: Arc<Roots>,
    leaves: Leaves,
    /// Signals that all waits must end.
    ends: watch::Sender<()>,
}

/// A request for roots or a leaf.
pub struct IdentityRequest {
    /// The datacenter whose CA is meant; empty for the agent's own.
    pub datacenter: Box<str>,
    /// The source address, which is charged for a wait.
    pub client: Option<IpAddr>,
    /// Waits for an index other than the one that was seen.
    pub wait: Option<Wait>,
}

impl Identities {
    pub(crate) fn new(node: Arc<Requester>, rotation_spread: Duration) -> Self {
        let roots = Arc::new(Roots::new(node.clone()));
        let leaves = Leaves::new(node.clone(), roots.clone(), rotation_spread);
        Self { node, roots, leaves, ends: watch::Sender::default() }
    }

    /// The trusted roots, which are public, and whether this agent had them before the call.
    pub fn roots(&self, request: IdentityRequest) -> BoxFuture<'_, Result<(Arc<KnownRoots>, bool), Refusal>> {
        Box::pin(async move {
            let over = self.end_of(request.wait);
            let known = self.roots.known(&request.datacenter);
            let mut roots = self.roots.follow(&request.datacenter).await?;
            if let Some(wait) = request.wait {
                let _permit = self.node.parked.take_permit(request.client)?;
                tokio::select! {
                    _ = roots.wait_for(|roots| roots.index != wait.seen) => {}
                    () = over => {}
                }
            }
            let roots = roots.borrow().clone();
            Ok((roots.clone(), known.is_some_and(|known| Arc::ptr_eq(&known, &roots))))
        })
    }

    /// A valid certificate for a service, for a caller that may write it.
    pub fn leaf(
        &self,
        caller: Caller,
        service: String,
        request: IdentityRequest,
    ) -> BoxFuture<'_, Result<Arc<Leaf>, Refusal>> {
        self.leaf_for(Vec::new(), caller, service, request)
    }

    /// A certificate that also has DNS names, which only an ingress gateway gets.
    pub fn leaf_for(
        &self,
        hosts: Vec<String>,
        caller: Caller,
        service: String,
        request: IdentityRequest,
    ) -> BoxFuture<'_, Result<Arc<Leaf>, Refusal>> {
        Box::pin(async move {
            quorate_ca::check_service_name(&service).map_err(refused)?;
            let over = self.end_of(request.wait);
            let acl = &self.node.acl;
            // The servers check each request to sign. This check is for what is cached.
            let permissions = acl.permissions(&caller).await?;
            let is_local = request.datacenter.is_empty();
            if is_local {
                permissions.require(Resource::Service, Access::Write, &service)?;
            }
            let applicant = Applicant { datacenter: request.datacenter, caller, service, hosts };
            let Some(wait) = request.wait else { return self.leaves.current(&applicant).await };
            let _permit = self.node.parked.take_permit(request.client)?;
            let lost = acl.permission_lost(&applicant.caller, Resource::Service, Access::Write, &applicant.service);
            tokio::select! {
                leaf = self.leaves.next(&applicant, wait.seen, over) => leaf,
                refusal = Box::pin(lost), if is_local => Err(refusal),
            }
        })
    }

    /// Drops the leaves that can't be served again.
    pub(crate) fn sweep(&self) {
        self.leaves.sweep();
    }

    /// Ends all waits. Each is answered with what is known.
    pub(crate) fn end_waits(&self) {
        self.ends.send_replace(());
    }

    /// Completes when a wait that begins now is over.
    fn end_of(&self, wait: Option<Wait>) -> BoxFuture<'static, ()> {
        let mut ends = self.ends.subscribe();
        let timeout = tokio::time::sleep(wait.map_or(Duration::ZERO, |it| it.at_most));
        Box::pin(async move {
            tokio::select! {
                _ = ends.changed() => {}
                () = timeout => {}
            }
        })
    }
}
