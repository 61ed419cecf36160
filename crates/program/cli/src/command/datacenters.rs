//! `operator datacenters`: the federation.

use quorate_api::federation::{Datacenter, Federation, Replication};

use super::connect::{self, get};
use super::output::{Failure, at_most_one, columns, no_arguments, print, print_block, require, table, text};
use crate::flags::{AcceptFlags, BareFlags, DatacentersCommand, PromoteFlags, ReplicateFlags};

const ROUTE: &str = "/v1/operator/datacenters";
const FAILED: &str = "Error changing the federation";

pub(super) async fn run(command: DatacentersCommand) -> Result<(), Failure> {
    match command {
        DatacentersCommand::List(flags) => list(&flags).await,
        DatacentersCommand::Accept(flags) => accept(flags).await,
        DatacentersCommand::Replicate(flags) => replicate(flags).await,
        DatacentersCommand::Promote(PromoteFlags { force, rest }) => {
            let name = argument(&rest, "DATACENTER")?;
            let force = force.unwrap_or(false).to_string();
            put(&rest, &format!("promote/{name}"), &[("force", &force)]).await?;
            print(format!("The primary datacenter is {name:?}"))
        }
        DatacentersCommand::Remove(flags) => {
            let name = argument(&flags, "DATACENTER")?;
            put(&flags, &format!("remove/{name}"), &[]).await?;
            print(format!("Removed datacenter {name:?}"))
        }
        DatacentersCommand::Readmit(flags) => {
            let name = argument(&flags, "DATACENTER")?;
            put(&flags, &format!("readmit/{name}"), &[]).await?;
            print(format!("Datacenter {name:?} may join again, after a restart of its servers"))
        }
        DatacentersCommand::Merge(flags) => {
            let id = argument(&flags, "ID")?;
            put(&flags, &format!("merge/{id}"), &[]).await?;
            print(format!("This federation may now join {id}; use join -wan"))
        }
    }
}

fn argument(flags: &BareFlags, name: &str) -> Result<String, Failure> {
    text(at_most_one(flags.arguments.clone())?.ok_or_else(|| Failure::new(format!("Missing {name} argument")))?)
}

async fn put(flags: &BareFlags, path: &str, parameters: &[(&str, &str)]) -> Result<(), Failure> {
    let client = flags.http.client().await?;
    connect::put(&client, &format!("{ROUTE}/{path}"), parameters, Vec::new(), FAILED).await.map(drop)
}

async fn accept(AcceptFlags { acls, config_entries, prefix, rest }: AcceptFlags) -> Result<(), Failure> {
    no_arguments(&rest.arguments)?;
    let what = match (acls.unwrap_or(false), config_entries.unwrap_or(false), &prefix) {
        (true, false, None) => ("acls", "true"),
        (false, true, None) => ("config-entries", "true"),
        (false, false, Some(prefix)) => ("prefix", prefix.trim_start_matches('/')),
        _ => return Err(Failure::new("Must specify one of -acls, -config-entries and -prefix")),
    };
    put(&rest, "accept", &[what]).await?;
    print("Replication has caught up")
}

async fn replicate(ReplicateFlags { owner, stop, rest }: ReplicateFlags) -> Result<(), Failure> {
    // As with `kv`, keys don't begin with a slash.
    let prefix = argument(&rest, "PREFIX")?.trim_start_matches('/').to_owned();
    require(&prefix, "The prefix is empty")?;
    match (owner, stop.unwrap_or(false)) {
        (Some(owner), false) => {
            put(&rest, &format!("replicate/{prefix}"), &[("owner", &owner)]).await?;
            print(format!("Replicating {prefix:?} from {owner:?}"))
        }
        (None, true) => {
            let answer = rest.http.client().await?.raw_delete(&format!("{ROUTE}/replicate/{prefix}")).await;
            answer.and_then(|answer| answer.success()).map_err(Failure::of(FAILED))?;
            print(format!("Stopped replicating {prefix:?}"))
        }
        _ => Err(Failure::new("Must specify either -owner or -stop")),
    }
}

async fn list(flags: &BareFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let client = flags.http.client().await?;
    let federation: Federation = get(&client, ROUTE, &[], &flags.http.query(), "Error listing datacenters").await?;
    let mut links = Vec::new();
    let mut copies = Vec::new();
    let mut problems = Vec::new();
    for Datacenter { name, link, error, servers, round_trip_ms, replication } in federation.datacenters.iter().cloned()
    {
        let round_trip = if round_trip_ms > 0.0 { format!("{round_trip_ms:.1}ms") } else { "-".to_owned() };
        links.push(vec![name.clone(), link, servers.to_string(), round_trip]);
        if !error.is_empty() {
            problems.push(format!("{name}: {error}"));
        } else if replication.is_none() {
            problems.push(format!("{name}: its leader did not report on replication"));
        }
        for Replication { kind, prefix, source, index, lag_seconds, error, conflicts } in
            replication.into_iter().flatten()
        {
            let what = if prefix.is_empty() { kind } else { format!("{kind} {prefix:?}") };
            problems.extend((!error.is_empty()).then(|| format!("{name}, {what}: {error}")));
            problems.extend(conflicts.iter().map(|conflict| format!("  {conflict}")));
            copies.push(vec![name.clone(), what, source, index.to_string(), format!("{lag_seconds:.1}s")]);
        }
    }
    let mut parts = vec![summary(&federation)];
    parts.extend((!links.is_empty()).then(|| table(&["Datacenter", "Link", "Servers", "RoundTrip"], links)));
    parts.extend((!copies.is_empty()).then(|| table(&["Datacenter", "Copies", "From", "Index", "Lag"], copies)));
    parts.push(problems.join("\n"));
    print_block(parts.join("\n\n").trim_end())
}

fn summary(Federation { id, epoch, primary, successor, removed, .. }: &Federation) -> String {
    if id.is_empty() {
        return "This datacenter is not in a federation.".to_owned();
    }
    let rows = [
        ("Federation:", id.clone()),
        ("Primary:", format!("{primary} (epoch {epoch})")),
        ("Moving to:", successor.clone()),
        ("Removed:", removed.join(", ")),
    ];
    let rows =
        rows.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| vec![name.to_owned(), value]);
    columns(&rows.collect::<Vec<_>>(), "", 1)
}
