//! Reads about clusters and their pools. A cluster's name is that of its primary.

use std::collections::BTreeMap;

use quorate_topology::{InstanceKey, Refused};

use super::Scene;
use crate::answer::{Answer, Outcome};
use crate::arguments::Arguments;
use crate::wire::{self, Layout};

pub(crate) fn names(scene: &Scene, _: &Arguments) -> Outcome {
    Ok(Answer::bare(scene.registry().clusters().map(|cluster| &cluster.primary).collect::<Vec<_>>()))
}

pub(crate) fn summaries(scene: &Scene, _: &Arguments) -> Outcome {
    let summaries = scene.registry().clusters().map(|cluster| wire::cluster(cluster, scene.picture, scene.policy));
    Ok(Answer::bare(summaries.collect::<Vec<_>>()))
}

pub(crate) fn summary(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::bare(wire::cluster(arguments.cluster(scene.registry())?, scene.picture, scene.policy)))
}

pub(crate) fn members(scene: &Scene, arguments: &Arguments) -> Outcome {
    let servers = scene.registry().servers_of(arguments.cluster(scene.registry())?.id);
    Ok(Answer::bare(scene.instances(servers.map(|(key, _)| key))))
}

pub(crate) fn primary(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::bare(wire::instance(&arguments.cluster(scene.registry())?.primary, scene.picture, scene.policy)))
}

pub(crate) fn writable_primaries(scene: &Scene, _: &Arguments) -> Outcome {
    let primaries = scene.registry().clusters().map(|cluster| &cluster.primary);
    let is_writable = |key: &&InstanceKey| scene.picture.instance(key).is_some_and(|instance| !instance.is_read_only);
    Ok(Answer::bare(scene.instances(primaries.filter(is_writable))))
}

pub(crate) fn control_replicas(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::bare(scene.instances(wire::control_replicas(arguments.cluster(scene.registry())?, scene.picture))))
}

pub(crate) fn drawing(scene: &Scene, arguments: &Arguments) -> Outcome {
    let layout = match arguments.operation {
        "topology-tabulated" => Layout::Table,
        "topology-tags" => Layout::WithTags,
        _ => Layout::Plain,
    };
    let cluster = arguments.cluster(scene.registry())?;
    let drawing = wire::drawing(cluster, layout, scene.picture, scene.policy);
    Ok(Answer::ok(format!("Topology for cluster {}", cluster.primary), drawing))
}

/// Each place of a server of `{cluster}` in `{pool}`, or in any pool.
fn places<'a>(scene: &Scene<'a>, arguments: &Arguments) -> Result<Vec<(&'a str, &'a InstanceKey)>, Refused> {
    let places = scene.servers(arguments)?.flat_map(|(key, it)| it.pools.keys().map(move |pool| (pool.as_str(), key)));
    Ok(places.filter(|(pool, _)| arguments.get("pool").is_none_or(|wanted| wanted == *pool)).collect())
}

/// The servers among those that answer.
fn answering<'a>(scene: &Scene<'a>, arguments: &Arguments) -> Result<Vec<&'a InstanceKey>, Refused> {
    let mut keys: Vec<_> = places(scene, arguments)?.into_iter().map(|(_, key)| key).collect();
    keys.dedup();
    keys.retain(|key| scene.picture.current(key).is_some());
    Ok(keys)
}

pub(crate) fn pools(scene: &Scene, arguments: &Arguments) -> Outcome {
    let mut pools: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (pool, key) in places(scene, arguments)? {
        pools.entry(pool).or_default().push(wire::key(key));
    }
    Ok(Answer::ok("The pools of the cluster", pools))
}

pub(crate) fn pool_servers(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::ok("The instances of the pool that answer", scene.instances(answering(scene, arguments)?)))
}

pub(crate) fn pool_lag(scene: &Scene, arguments: &Arguments) -> Outcome {
    let lag_s = wire::largest_lag_s(answering(scene, arguments)?, scene.picture);
    let lag_s = lag_s.ok_or_else(|| Refused("the lag of no instance in the pool is known".to_owned()))?;
    Ok(Answer::ok("The largest lag in the pool", lag_s))
}
