//! `migrate rehearse`: the copy of a switch and of the way back, while Consul goes on serving.

use quorate_api::client::{Client, Query};
use quorate_mesh::Kind;
use quorate_migration::{Cluster as _, check_way_back, consul_leader};
use quorate_state::Phase;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::compare::Comparison;
use super::scratch::{self, Scratch};
use super::servers::{COPY_TIMEOUT, Servers};
use super::text;
use crate::command::connect::connect;
use crate::command::output::{Failure, columns, print, print_block, require};
use crate::command::progress::Progress;
use crate::flags::{HttpFlags, RehearseFlags};

/// How many differences of one sort are printed. More of them usually have the same cause.
const DIFFERENCES_SHOWN_MAX: usize = 10;

/// Returns how many entries differ.
pub(super) async fn rehearse(flags: &RehearseFlags) -> Result<usize, Failure> {
    let missing = "Missing -compare-addr, the HTTP address of one of Consul's servers or of a client agent";
    require(flags.compare_addr.as_deref().unwrap_or_default(), missing)?;
    let servers = Servers::connect(&flags.rest, None).await?;
    let consul = connect(&HttpFlags { http_addr: flags.compare_addr.clone(), ..flags.rest.http.clone() }, None).await?;
    let lists = lists(&consul).await?;
    require_same_datacenter(&consul, &servers).await?;
    let scratch = Scratch::connect(flags).await?;
    let index = copy(&servers).await?;

    let mut comparisons = Vec::new();
    for (what, paths) in &lists {
        comparisons.push((*what, compare(Direction::There(index), &consul, &servers.client, paths).await?));
    }
    let count = show(&comparisons)?;

    let archive = servers.save_rehearsed().await?;
    let back = check_way_back(&archive, &servers.overview().await?);
    print_block(format!("\n{}", text::way_back(&back)))?;
    let Some(scratch) = scratch.filter(|_| back.obstacles.is_empty()) else { return Ok(count) };
    scratch.restore(archive).await?;
    let mut comparisons = Vec::new();
    for (what, paths) in lists.iter().filter(|(what, _)| scratch::COMPARED.contains(what)) {
        comparisons.push((*what, compare(Direction::Back, &scratch.client, &servers.client, paths).await?));
    }
    Ok(count + show(&comparisons)?)
}

/// Prints a table, and returns how many entries differ.
fn show(comparisons: &[(&str, Comparison)]) -> Result<usize, Failure> {
    let mut rows = vec![["Compared", "Same", "Changed since", "Different"].map(str::to_owned).to_vec()];
    let mut shown = String::new();
    for (what, Comparison { same, changed, differences }) in comparisons {
        rows.push(vec![what.to_string(), same.to_string(), changed.to_string(), differences.len().to_string()]);
        shown
            .extend(differences.iter().take(DIFFERENCES_SHOWN_MAX).map(|difference| format!("\n{what}: {difference}")));
    }
    print_block(format!("\n{}\n{shown}", columns(&rows, "", 2)).trim_end())?;
    Ok(comparisons.iter().map(|(_, comparison)| comparison.differences.len()).sum())
}

async fn require_same_datacenter(consul: &Client, servers: &Servers) -> Result<(), Failure> {
    let agent = entries(consul, "agent/self", &[]).await?;
    let theirs = agent.first().and_then(|agent| agent["Config"]["Datacenter"].as_str());
    // A server lists its own datacenter first.
    let reached = servers.overview().await?.wan.reached;
    match (theirs, reached.first().map(String::as_str)) {
        (Some(theirs), Some(ours)) if theirs != ours => Err(Failure::new(format!(
            "-compare-addr is in datacenter {theirs:?}, but Quorate's servers are in {ours:?}; name an agent of {ours:?}"
        ))),
        _ => Ok(()),
    }
}

/// Returns the snapshot's index.
async fn copy(servers: &Servers) -> Result<u64, Failure> {
    let overview = servers.overview().await?;
    if overview.phase != Phase::Consul {
        return Err(Failure::new("A rehearsal is possible only while the cluster uses Consul's servers"));
    }
    let leader = consul_leader(servers, &overview).await?;
    let began = Instant::now();
    let snapshot = servers.save_consul(leader).await?;
    let saving = began.elapsed().as_secs_f64();
    print(format!(
        "Saved Consul's state at index {} in {saving:.2}s: {} bytes",
        snapshot.index,
        snapshot.archive.len()
    ))?;
    servers.restore(overview.epoch, snapshot.archive).await?;
    let both = began.elapsed().as_secs_f64();
    print(format!("Restored it into Quorate's servers in {:.2}s", both - saving))?;
    print(format!("A switch would hold requests for about {both:.2}s, plus twice the time of your stop command"))?;
    Ok(snapshot.index)
}

/// What is compared, with its routes.
async fn lists(consul: &Client) -> Result<Vec<(&'static str, Vec<String>)>, Failure> {
    let services =
        consul.catalog_services(&Query::default()).await.map_err(Failure::of("Error asking -compare-addr"))?;
    // The list of policies lacks their rules.
    let policies = entries(consul, "acl/policies", &[]).await?;
    let policies = policies.iter().filter_map(|policy| Some(format!("acl/policy/{}", policy["ID"].as_str()?)));
    // A secondary that doesn't copy tokens lists those of the primary, and has no logins.
    let lacks_tokens =
        entries(consul, "acl/replication", &[]).await?.iter().any(|it| it["ReplicationType"] == "policies");
    let acls: &[_] = if lacks_tokens { &["roles"] } else { &["tokens", "roles", "auth-methods", "binding-rules"] };
    let acls = acls.iter().map(|list| format!("acl/{list}"));
    let one = |path: &str| vec![path.to_owned()];
    Ok(vec![
        ("keys", one("kv/")),
        ("sessions", one("session/list")),
        ("nodes", one("catalog/nodes")),
        ("services", services.value.keys().map(|name| format!("health/service/{name}")).collect()),
        ("checks", one("health/state/any")),
        ("prepared queries", one("query")),
        ("ACLs", policies.chain(acls).collect()),
        ("config entries", Kind::all().map(|kind| format!("config/{}", kind.word())).collect()),
    ])
}

/// Which way the state was copied.
#[derive(Clone, Copy)]
enum Direction {
    /// To Quorate, as it was at this index.
    There(u64),
    Back,
}

async fn compare(
    direction: Direction,
    consul: &Client,
    quorate: &Client,
    paths: &[String],
) -> Result<Comparison, Failure> {
    let mut comparison = Comparison::default();
    let mut progress = Progress::new();
    for path in paths {
        progress.show(format_args!("Comparing {path:?}"));
        let mut parameters = if path == "kv/" { vec![("recurse", "")] } else { Vec::new() };
        let theirs = entries(consul, path, &parameters).await?;
        parameters.push(("rehearsal", "1"));
        let ours = entries(quorate, path, &parameters).await?;
        match direction {
            Direction::There(index) => comparison.add(&theirs, &ours, index),
            Direction::Back => comparison.add(&ours, &theirs, u64::MAX),
        }
    }
    Ok(comparison)
}

async fn entries(client: &Client, path: &str, parameters: &[(&str, &str)]) -> Result<Vec<Value>, Failure> {
    let failed = format!("Error reading {path} from {}", client.address().host_and_port());
    let answer = timeout(COPY_TIMEOUT, client.raw_get(&format!("/v1/{path}"), parameters, &Query::default())).await;
    let body = match answer.map_err(Failure::of(&failed))?.map_err(Failure::of(&failed))?.success() {
        // ACLs are off, or there are no keys.
        Err(error) if matches!(error.status(), Some(401 | 404)) => return Ok(Vec::new()),
        Err(error) if error.to_string().contains("invalid config entry kind") => return Ok(Vec::new()),
        Err(error) if path.starts_with("acl/policy/") && error.to_string().contains("ACL not found") => {
            return Ok(Vec::new());
        }
        body => body.map_err(Failure::of(&failed))?,
    };
    Ok(match quorate_json::value(&body).map_err(Failure::of(&failed))? {
        Value::Array(entries) if path.starts_with("health/service/") => entries.iter().map(instance).collect(),
        Value::Array(entries) => entries,
        Value::Null => Vec::new(),
        entry => vec![entry],
    })
}

/// An instance without its node and checks, which have indices of their own.
fn instance(entry: &Value) -> Value {
    let service = &entry["Service"];
    json!({"Node": entry["Node"]["Node"], "ID": service["ID"], "ModifyIndex": service["ModifyIndex"], "Service": service})
}
