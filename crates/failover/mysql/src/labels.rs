//! The operator's own queries and patterns. They use what is left of a probe's time, and never fail it.

use quorate_topology::{Instance, InstanceKey, Labels, PromotionRule};
use regex::Regex;
use tokio::time::{Instant, timeout_at};

use crate::LabelSources;
use crate::connection::Connection;
use crate::failure::Failure;
use crate::rows::shortened;

/// The server ends a query after this part of the time that is left, so that a slow one leaves time for the others.
const QUERY_SHARE: u32 = 8;

/// Puts the value of a query where it belongs.
type Store = fn(&mut Labels, String);
type Query<'a> = (&'a str, Store);

/// Updates the labels of `instance`, which has those of the last probe. Returns the connection if it is still usable.
pub(crate) async fn read(
    sources: &LabelSources,
    key: &InstanceKey,
    mut connection: Connection,
    instance: &mut Instance,
    deadline: Instant,
) -> Option<Connection> {
    let queries = queries(sources, instance);
    let labels = &mut instance.labels;
    labels.lag_s = None;
    let result = timeout_at(deadline, ask(&mut connection, key, &queries, labels, deadline)).await;
    for (label, pattern) in [
        (&mut labels.datacenter, &sources.datacenter_pattern),
        (&mut labels.region, &sources.region_pattern),
        (&mut labels.environment, &sources.environment_pattern),
    ] {
        if let Some(pattern) = pattern.as_ref().filter(|_| label.is_empty()) {
            first_group(pattern, key.host()).clone_into(label);
        }
    }
    matches!(result, Ok(Ok(()))).then_some(connection)
}

fn queries<'a>(sources: &'a LabelSources, instance: &Instance) -> Vec<Query<'a>> {
    let lag_query = sources.lag_query.as_deref().filter(|_| !instance.channels.is_empty());
    let all: [(_, Store); 9] = [
        (sources.datacenter_query.as_deref(), |labels, value| labels.datacenter = value),
        (sources.region_query.as_deref(), |labels, value| labels.region = value),
        (sources.environment_query.as_deref(), |labels, value| labels.environment = value),
        (sources.alias_query.as_deref(), |labels, value| labels.alias = value),
        (sources.cluster_alias_query.as_deref(), |labels, value| labels.cluster_alias = value),
        (sources.cluster_domain_query.as_deref(), |labels, value| labels.cluster_domain = value),
        (sources.promotion_rule_query.as_deref(), |labels, value| labels.rule = PromotionRule::named(&value)),
        (sources.semi_sync_priority_query.as_deref(), |labels, value| labels.semi_sync_priority = value.parse().ok()),
        (lag_query, |labels, value| labels.lag_s = value.parse::<f64>().ok().map(|seconds| seconds as u64)),
    ];
    all.into_iter().filter_map(|(query, store)| Some((query?, store))).collect()
}

async fn ask(
    connection: &mut Connection,
    key: &InstanceKey,
    queries: &[Query<'_>],
    labels: &mut Labels,
    deadline: Instant,
) -> Result<(), Failure> {
    if queries.is_empty() {
        return Ok(());
    }
    let dialect = connection.dialect();
    let limit = deadline.saturating_duration_since(Instant::now()) / QUERY_SHARE;
    connection.run(&dialect.limit_queries((limit.as_millis() as u64).max(1))).await?;
    for (query, store) in queries {
        match connection.query(query).await {
            Ok(rows) => store(labels, shortened(rows.first().at(0))),
            Err(failure) if failure.code.is_none() => return Err(failure),
            Err(failure) => tracing::debug!(server = %key, error = failure.message, "a query for a label failed"),
        }
    }
    connection.run(&dialect.limit_queries(0)).await
}

fn first_group<'a>(pattern: &Regex, host: &'a str) -> &'a str {
    pattern.captures(host).and_then(|groups| groups.get(1)).map_or("", |group| group.as_str())
}
