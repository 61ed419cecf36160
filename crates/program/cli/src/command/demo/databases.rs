//! Kills the primary of the demo's databases, as seen by an application that writes through the route.

use std::cell::RefCell;

use anyhow::Context as _;
use quorate_api::client::Query;
use serde_json::Value;
use tokio::time::Instant;

use super::layout::{DATABASES, EAST, Process, SHOP, Set, UI_AGENT};
use super::ports::{Port, Ports};
use super::probes::{Probes, repeat};
use super::processes::Processes;

/// How many orders are written just before the kill.
const ORDERS: usize = 100;

/// Waits until a replica would be promoted and this many servers are healthy. Returns the primary's `host:port`.
pub(super) async fn until_protected(probes: &Probes<'_>, count: usize) -> anyhow::Result<String> {
    let primary = RefCell::new(String::new());
    let is_protected = async || {
        let answer =
            probes.client(EAST).raw_get(&format!("/v1/failover/cluster/{SHOP}"), &[], &Query::default()).await?;
        let cluster: Value = quorate_json::from_slice(&answer.success()?)?;
        anyhow::ensure!(
            cluster["Successor"].is_string(),
            "no replica would be promoted: {}",
            cluster["NoSuccessorReason"]
        );
        primary.replace(cluster["Primary"].as_str().unwrap_or_default().to_owned());
        let replicas = cluster["Servers"].as_array().into_iter().flatten();
        let working =
            replicas.filter(|it| it["SemiSync"] == true && it["Status"] != "critical" && it["Role"] != "deposed");
        Ok(cluster["ActiveRecovery"].is_null() && working.count() == count)
    };
    repeat(is_protected).await.context("could not confirm that the databases would fail over")?;
    Ok(primary.into_inner())
}

/// Returns what to print.
pub(super) async fn kill_primary(
    processes: &mut Processes<'_>,
    ports: &Ports,
    probes: &Probes<'_>,
) -> anyhow::Result<String> {
    let running = processes.running().intersection(&DATABASES.into()).count();
    anyhow::ensure!(processes.mariadb().is_some(), "That needs MariaDB, installed before the demo starts");
    anyhow::ensure!(running > 1, "No replica is left. Type \"revive\"");
    let primary = until_protected(probes, running).await?;
    let old = at_port(ports, primary.rsplit(':').next().unwrap_or_default())?;
    let (_, acknowledged) = order(processes, ports, ORDERS).await?;
    let started = Instant::now();
    processes.kill(&Set::from([old]));
    let (new, count) = order(processes, ports, 1).await?;
    let seconds = started.elapsed().as_secs_f64();
    let (old, new, kept) = (old.name, new.name, (count - 1).min(acknowledged));
    Ok(format!(
        "Wrote {ORDERS} orders, and killed {old}.\n  \
         after {seconds:.2} s: {new} takes writes on the same port, and has {kept} of {acknowledged} acknowledged orders"
    ))
}

/// Writes orders until that works. Returns the server that has taken them, and how many it has.
async fn order(processes: &Processes<'_>, ports: &Ports, count: usize) -> anyhow::Result<(Process, u64)> {
    let mariadb = processes.mariadb().context("MariaDB is not installed")?;
    let statements = "INSERT INTO shop.orders VALUES (); ".repeat(count) + "SELECT @@port, COUNT(*) FROM shop.orders";
    let answer = RefCell::new(String::new());
    let write = async || {
        answer.replace(mariadb.query(ports.number(UI_AGENT, Port::Sql), &statements).await?);
        Ok(true)
    };
    repeat(write).await.context("could not write to the database")?;
    let answer = answer.into_inner();
    let (port, count) = answer.trim().split_once('\t').context("the database has counted nothing")?;
    Ok((at_port(ports, port)?, count.parse()?))
}

fn at_port(ports: &Ports, port: &str) -> anyhow::Result<Process> {
    let found = DATABASES.into_iter().find(|it| ports.number(*it, Port::Sql).to_string() == port);
    found.with_context(|| format!("no database of the demo has the port {port:?}"))
}
