//! What one server says about its own Raft, from which a migration proves that Consul can commit nothing more.

use std::io::ErrorKind;
use std::time::Duration;

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::Consistency;
use quorate_protocol::migration::{Depth, Finding, RaftPeer, RaftView};
use tokio::time::timeout;

use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

/// How long a server may take to answer, and then to refuse a connection. Agents may be holding requests meanwhile.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn examine(call: Call, depth: Depth) -> Finding {
    let reason = match timeout(TIMEOUT, view(&call, depth)).await {
        Ok(Ok(view)) => return Finding::Running(view),
        Ok(Err(Error::Unsent(reason) | Error::Broken(reason))) => reason,
        Ok(Err(error)) => return Finding::Unknown(error.to_string()),
        Err(_) => return Finding::Unknown(format!("no answer within {TIMEOUT:?}")),
    };
    match timeout(TIMEOUT, call.host().network.connect(call.server().address)).await {
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Finding::Stopped,
        _ => Finding::Unknown(reason),
    }
}

pub(crate) async fn last_index(call: Call) -> Option<u64> {
    let stats = timeout(TIMEOUT, call.read("Status.RaftStats", Fields::new())).await.ok()?.ok()?;
    Some(field(&stats.value().ok()?, "LastIndex").unsigned())
}

async fn view(call: &Call, depth: Depth) -> Result<RaftView, Error> {
    let mut view = local(call).await?;
    if depth >= Depth::Confirmed {
        // Any read will do. The leader answers only once it has applied all that earlier leaders committed.
        let arguments = Fields::new().with("Node", call.node_name());
        call.query("Health.NodeChecks", arguments, Consistency::Consistent, None).await?;
        let before = std::mem::replace(&mut view, local(call).await?);
        view.leads &= before.leads && before.last_term == view.last_term;
    }
    if depth >= Depth::Contents {
        view.nodes = list(call, "Catalog.ListNodes", Fields::new(), "Nodes", |node| field(node, "Node").text()).await?;
        // The spelling is Consul's.
        let keys = list(call, "KVS.ListKeys", Fields::new().with("Seperator", "/"), "Keys", |_| ()).await?;
        view.has_data =
            !keys.is_empty() || !list(call, "Session.List", Fields::new(), "Sessions", |_| ()).await?.is_empty();
        view.datacenters = call.read("Catalog.ListDatacenters", Fields::new()).await?.value()?.texts();
        let replication = call.read("ACL.ReplicationStatus", Fields::new()).await?;
        view.acl_source = Some(field(&replication.value()?, "SourceDatacenter").text()).filter(|it| !it.is_empty());
    }
    Ok(view)
}

async fn local(call: &Call) -> Result<RaftView, Error> {
    let configuration =
        call.query("Operator.RaftGetConfiguration", Fields::new(), Consistency::Stale(None), None).await?;
    let stats = call.read("Status.RaftStats", Fields::new()).await?;
    let configuration = configuration.value()?;
    let stats = stats.value()?;
    let [last_term, last_index] = ["LastTerm", "LastIndex"].map(|name| field(&stats, name).unsigned());
    Ok(RaftView {
        // A follower gives a duration with its unit, or "never".
        leads: field(&stats, "LastContact").bytes() == b"0",
        last_term,
        last_index,
        peers: field(&configuration, "Servers").items().iter().map(peer).collect::<Result<_, _>>()?,
        ..RaftView::default()
    })
}

fn peer(server: &Value<'_>) -> Result<RaftPeer, Error> {
    Ok(RaftPeer {
        id: field(server, "ID").text(),
        name: field(server, "Node").text(),
        address: field(server, "Address").text().parse().map_err(Error::malformed)?,
        is_voter: field(server, "Voter").is_true(),
    })
}

/// The items of the list with this name in a result.
async fn list<T: Send + 'static>(
    call: &Call,
    method: &'static str,
    arguments: Fields,
    name: &'static str,
    read: fn(&Value<'_>) -> T,
) -> Result<Vec<T>, Error> {
    let returned = call.read(method, arguments).await?;
    call.decode(returned, move |result| Ok(field(result, name).items().iter().map(read).collect())).await
}
