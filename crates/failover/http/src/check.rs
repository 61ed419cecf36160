//! `check`: whether each cluster takes writes, what would happen if its primary died now, and what should be mended.

use futures_util::{StreamExt as _, stream};
use quorate_failover::Controller;
use quorate_topology::{Action, Cluster, InstanceKey, Picture, Review, Symptom, Verdict};
use serde::Serialize;

use crate::answer::{Answer, Outcome};
use crate::arguments::Arguments;

/// How many clusters are reviewed at a time. Each has one connection.
const CLUSTERS_AT_ONCE: usize = 16;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    cluster_alias: String,
    cluster_name: InstanceKey,
    /// `passing`, `warning` or `critical`, as for a health check.
    status: &'static str,
    /// Why it takes no writes.
    outage: Option<String>,
    successor: Option<InstanceKey>,
    /// Why there would be none.
    obstacle: Option<String>,
    /// What may make a command fail.
    problems: Vec<String>,
    risks: Vec<String>,
}

pub(crate) async fn run(controller: &Controller, arguments: &Arguments) -> Outcome {
    let picture = controller.picture();
    let wanted = arguments.cluster_if_any(&picture.registry)?.map(|cluster| cluster.id);
    let clusters = picture.registry.clusters().filter(|cluster| wanted.is_none_or(|id| id == cluster.id));
    let reviews: Vec<_> = clusters.map(|cluster| review(cluster, &picture, controller)).collect();
    Ok(Answer::ok("Check", stream::iter(reviews).buffered(CLUSTERS_AT_ONCE).collect::<Vec<_>>().await))
}

async fn review(cluster: &Cluster, picture: &Picture, controller: &Controller) -> Report {
    let Review { outage, successor, would_fail_over, is_unfenced, mut problems, mut risks } =
        quorate_topology::review(cluster, picture, controller.policy());
    problems.extend(controller.shared_problems());
    for (key, _) in picture.registry.servers_of(cluster.id) {
        problems.extend(controller.lease_problem(key).await);
        let reviews = match picture.verdict(key) {
            // Failed logins may lock the account, so only the server that a takeover would choose is tried.
            _ if *key == *successor.as_ref().unwrap_or(&cluster.primary) && picture.current(key).is_some() => {
                &[Action::ReviewRequirements, Action::ReviewReplicationAccount, Action::ReviewSettings][..]
            }
            _ if picture.current(key).is_some() => &[Action::ReviewRequirements, Action::ReviewSettings],
            Verdict::Suspected(Symptom::Refusing, _) => &[Action::ReviewRequirements],
            _ => &[],
        };
        for action in reviews {
            let list = if *action == Action::ReviewSettings { &mut risks } else { &mut problems };
            match controller.act(key, action).await {
                Ok(lines) => list.extend(lines.into_iter().map(|line| format!("{key}: {line}"))),
                Err(error) => list.push(error.to_string()),
            }
        }
    }
    let status = if outage.is_some() || is_unfenced {
        "critical"
    } else if !would_fail_over || !problems.is_empty() {
        "warning"
    } else {
        "passing"
    };
    let cluster_alias = cluster.alias.clone();
    let cluster_name = cluster.primary.clone();
    let (successor, obstacle) = (successor.clone().ok(), successor.err().map(|error| error.to_string()));
    Report { cluster_alias, cluster_name, status, outage, successor, obstacle, problems, risks }
}
