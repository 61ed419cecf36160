//! Which module translates which request. A new kind of request doesn't compile until it has an arm here.

use quorate_protocol::inspect::Inspect;
use quorate_protocol::{
    Ask, Body, BoxFuture, Consistency, DoctorRequest, FederationRequest, Query, Reply, StatusFreshness,
};

use crate::call::Call;
use crate::error::Error;
use crate::{access, data, pool, replica, snapshot};

/// Each is boxed separately, so that a parked query doesn't take the memory of the largest.
type Serving<'a> = BoxFuture<'a, Result<Reply, Error>>;

pub(crate) fn serve<'a>(call: &'a Call, body: &'a Body) -> Serving<'a> {
    match body {
        Body::Ask(ask @ Ask { query: Query::Acl(query), .. }) => via_primary(access::ask_acl(call, query, ask)),
        Body::Ask(ask @ Ask { query: Query::Config(query), .. }) => Box::pin(access::ask_config(call, query, ask)),
        Body::Ask(ask @ Ask { query: Query::ServiceRoots, .. }) => Box::pin(access::ask_roots(call, ask)),
        Body::Ask(ask) => Box::pin(data::ask(call, ask)),
        Body::Propose(proposal) => Box::pin(data::propose(call, &proposal.operation)),
        Body::Txn(txn) => Box::pin(data::transact(call, txn)),
        Body::RenewSession(id) => Box::pin(data::renew_session(call, *id)),
        Body::Status(StatusFreshness::Local) => Box::pin(data::status(call, Consistency::STALE)),
        Body::Status(StatusFreshness::After(consistency)) => Box::pin(data::status(call, *consistency)),
        Body::Datacenters => Box::pin(data::datacenters(call)),
        Body::Govern(change) => Box::pin(data::govern(call, change)),
        Body::Servers => Box::pin(data::servers(call)),
        Body::ReportCoordinate(report) => Box::pin(data::report_coordinate(call, report)),
        Body::Explain(name, consistency) => Box::pin(data::explain(call, name, *consistency)),
        Body::Execute(execute, consistency) => Box::pin(data::execute(call, execute, *consistency)),
        Body::Resolve => Box::pin(access::resolve(call)),
        Body::Acl(request) => via_primary(access::change_acl(call, request)),
        Body::Login(login) => via_primary(access::log_in(call, login)),
        Body::Logout => via_primary(access::log_out(call)),
        Body::Config(request) => {
            via_primary(async { Ok(replica::with_index(call, access::configure(call, request).await?).await) })
        }
        Body::Ca(request) => Box::pin(access::agent_ca(call, request)),
        Body::ServiceCa(request) => Box::pin(access::service_ca(call, request)),
        Body::Fire(event) => Box::pin(pool::fire(call, event)),
        Body::Pool(request) => Box::pin(pool::ask(call, request)),
        Body::Save(consistency) => Box::pin(snapshot::save(call, *consistency)),
        Body::Federation(request) => federation(call, request),
        Body::Inspect(inspect, _) => refuse(match **inspect {
            Inspect::Keys(_) => "searching keys",
            Inspect::Locks => "listing locks",
            Inspect::Access(_) => "explaining permissions",
            Inspect::LoginMethods => "logging in with a browser",
        }),
        // The doctor never asks Consul's servers for their last backup, so there is nothing to record.
        Body::Doctor(DoctorRequest::AnnounceBackup) => Box::pin(std::future::ready(Ok(Reply::Done))),
        Body::Doctor(_) => refuse("examining a cluster"),
        Body::History(..) => refuse("the history"),
        Body::Restore(_) => refuse("planning or rolling back a restore"),
        Body::DryRun(_) => refuse("a dry run"),
        Body::Counts => refuse("counting entries"),
        Body::Control(_) | Body::Failover(..) => refuse("database failover"),
        // A client agent never sends these.
        Body::Events(_) | Body::ReadIndex(_) => refuse("this request"),
    }
}

fn federation<'a>(call: &'a Call, request: &'a FederationRequest) -> Serving<'a> {
    use FederationRequest as Request;
    match request {
        Request::Coordinates => Box::pin(data::wan_coordinates(call)),
        Request::Replication => Box::pin(access::replication(call)),
        Request::Resolve(datacenter) => Box::pin(access::resolve_for(call, datacenter)),
        Request::Pull(pull) => Box::pin(replica::pull(call, pull)),
        Request::LastDeletion => Box::pin(replica::last_deletion(call)),
        Request::Overview => refuse("the overview of datacenters"),
        Request::Amend(_) | Request::Promote | Request::ForcePromote | Request::Accept(_) => {
            refuse("changing the federation")
        }
        // Only servers send the rest, to a different datacenter.
        Request::Heartbeat(_) => Box::pin(data::heartbeat(call)),
        Request::Keys { is_wan: false, request, relay_factor } => {
            Box::pin(pool::lan_keys(call, request, *relay_factor))
        }
        Request::Execute(query, execute, consistency) => {
            Box::pin(data::execute_remote(call, query, execute, *consistency))
        }
        Request::Keys { is_wan: true, .. } => refuse("asking the WAN pool alone"),
        Request::Revoke(_) | Request::IsRevoked(_) => refuse("this request"),
    }
}

/// For requests that the servers of a secondary datacenter may forward to the primary.
fn via_primary<'a>(serving: impl Future<Output = Result<Reply, Error>> + Send + 'a) -> Serving<'a> {
    let serving: Serving<'a> = Box::pin(serving);
    Box::pin(async { serving.await.map_err(Error::via_primary) })
}

fn refuse(what: &str) -> Serving<'static> {
    Box::pin(std::future::ready(Err(Error::needs_quorate(what))))
}
