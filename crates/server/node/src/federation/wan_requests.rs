//! Passes a request about gossip to the right pool, and keeps the links in line with what it changes.

use quorate_protocol::{Permissions, PoolReply, PoolRequest, Refusal};

use super::Datacenters;
use crate::membership::pool::acl_filtered;

impl Datacenters {
    /// Answers a request about the LAN pool or the WAN pool.
    pub(crate) async fn ask_pool(
        &self,
        permissions: &Permissions,
        request: &PoolRequest,
    ) -> Result<PoolReply, Refusal> {
        if let PoolRequest::Wan(request) = request {
            return self.ask_wan(permissions, request).await;
        }
        let reply =
            self.pool.ask_in(self.pool.gossip.as_ref().ok_or_else(Refusal::no_pool)?, permissions, request).await;
        // As in Consul, this also removes a server from the WAN pool, by either of its names.
        if let (PoolRequest::ForceLeave { node, prune }, Some(wan)) = (request, &self.wan)
            && [&format!("{node}.{}", self.local.datacenter), node]
                .iter()
                .any(|name| wan.gossip().force_leave(name, *prune).is_ok())
        {
            wan.refresh().await;
            return Ok(PoolReply::Done);
        }
        reply
    }

    async fn ask_wan(&self, permissions: &Permissions, request: &PoolRequest) -> Result<PoolReply, Refusal> {
        let wan = self.wan.as_ref().ok_or(Refusal::NoPath)?;
        let reply = match request {
            PoolRequest::Members => return Ok(acl_filtered(permissions, wan.members())),
            PoolRequest::Keys { .. } if wan.is_removed() => return Err(Refusal::NoPath),
            PoolRequest::Join(_) => {
                self.pool.ask_in(&wan.gossip(), permissions, request).await.map_err(|refusal| match wan.is_removed() {
                    true => Refusal::Rejected(format!(
                        "this datacenter was removed; run quorate operator datacenters readmit \
                     in the federation ({refusal})"
                    )),
                    false => refusal,
                })
            }
            PoolRequest::ForceLeave { node, .. } if wan.forget(|member| member.name == *node) => Ok(PoolReply::Done),
            PoolRequest::ForceLeave { .. } => self.pool.ask_in(&wan.gossip(), permissions, request).await,
            _ => return self.pool.ask_in(&wan.gossip(), permissions, request).await,
        };
        // The caller's next request must find the links as they are now.
        wan.refresh().await;
        reply
    }
}
