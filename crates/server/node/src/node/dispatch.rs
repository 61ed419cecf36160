//! Which part of a node answers which request.

use quorate_consensus::BoxFuture;
use quorate_protocol::{Archive, Body, Consistency, ReadError, Refusal, Reply, Request, StatusFreshness};

use super::Node;
use crate::routing::LeaderWait;

impl Node {
    /// Answers a request that never waits for a change. Boxed, because a write's future is much larger than a read's,
    /// and not inlined, so that there is one copy of its code.
    #[inline(never)]
    pub(super) fn dispatch<'a>(
        &'a self,
        request: &'a Request,
        wait: LeaderWait,
    ) -> BoxFuture<'a, Result<Reply, Refusal>> {
        Box::pin(self.admit_and_answer(request, wait))
    }

    async fn admit_and_answer(&self, request: &Request, wait: LeaderWait) -> Result<Reply, Refusal> {
        let Request { caller, client, body, .. } = request;
        let permissions = self.acl.admit(caller, body, wait).await?;
        Ok(match body {
            Body::Propose(proposal) => Reply::Written(self.writes.propose(&permissions, proposal, wait).await?),
            Body::Txn(txn) => {
                Reply::Txn(self.writes.transact(&permissions, txn, wait).await?.acl_filtered(&permissions))
            }
            Body::DryRun(txn) => Reply::DryRun(Box::pin(self.writes.dry_run(&permissions, txn, wait)).await?.into()),
            Body::RenewSession(id) => Reply::Session(self.writes.renew(*id, wait).await?),
            Body::Fire(event) => self.pool.fire(event).await.map(|()| Reply::Done)?,
            Body::Save(consistency) => {
                let server = self.role.require_server()?;
                let freshness = server.ready_to_save(*consistency, wait).await?;
                let index = self.store.published().index().max(1);
                Reply::Archive(Archive { index, freshness, pieces: server.save_archive([].into()) })
            }
            Body::Restore(request) => {
                Reply::Restore(Box::pin(self.replace_state(&permissions, *request, wait)).await?.into())
            }
            Body::Status(StatusFreshness::Local) => Reply::Status(Box::new(self.status())),
            Body::Status(StatusFreshness::After(consistency)) => {
                Reply::Status(Box::new(self.role.require_server()?.status_after(*consistency, wait).await?))
            }
            Body::Counts => {
                self.role.ready(Consistency::STALE, wait).await?;
                Reply::Counts(self.reads.counts().await?)
            }
            Body::Datacenters => Reply::Datacenters(Box::pin(self.datacenters.names()).await),
            Body::Federation(request) => self.datacenters.serve(&permissions, request, wait).await?,
            Body::ReadIndex(consistency) => {
                Reply::ReadIndex(self.role.server().ok_or(ReadError::NoLeader)?.own_read_index(*consistency).await?)
            }
            Body::Govern(change) => self.leader.govern(change, wait).await.map(|()| Reply::Done)?,
            Body::Servers => Reply::Servers(self.leader.ask_servers_health(wait).await?),
            Body::ReportCoordinate(report) => {
                self.role.require_server()?;
                self.pool.reports.add(report.clone());
                Reply::Done
            }
            Body::Explain(name, consistency) => self.reads.explain(&permissions, name, *consistency, wait).await?,
            Body::Execute(execute, consistency) => {
                Box::pin(self.datacenters.execute(caller, execute, *consistency, wait)).await?
            }
            Body::Inspect(inspect, consistency) => {
                Box::pin(self.reads.inspect(&permissions, inspect, *consistency, wait)).await?
            }
            Body::Pool(request) => Reply::Pool(self.datacenters.ask_pool(&permissions, request).await?),
            Body::Ca(request) => Box::pin(self.ca.ask(request, *client, wait)).await?,
            Body::ServiceCa(request) => Box::pin(self.service_ca.ask(request, wait)).await?,
            Body::Config(request) => {
                Reply::Configured(Box::pin(self.config_writer.change(&permissions, request, wait)).await?)
            }
            Body::Acl(request) => Reply::Acl(self.acl_writer.change(&permissions, request.clone(), wait).await?),
            Body::Login(login) => Box::pin(self.acl_writer.log_in(login, wait)).await?,
            Body::Logout => self.acl_writer.log_out(caller, wait).await?,
            Body::Control(message) => Reply::Control(self.leader.control(message.clone(), wait).await?),
            Body::Failover(access, message) => {
                let accessor = self.acl.trusted_accessor(&permissions);
                Reply::Control(self.leader.ask_gateway(accessor, *access, message.clone()).await?)
            }
            Body::Doctor(request) => Box::pin(self.doctor.serve(caller, request)).await?,
            Body::History(request, consistency) => {
                Box::pin(self.serve_history(&permissions, request, *consistency, wait)).await?
            }
            Body::Resolve => Reply::Holder(self.acl.holder(caller, wait).await?),
            Body::Ask(_) | Body::Events(_) => return Err(Refusal::stopping()),
        })
    }
}
