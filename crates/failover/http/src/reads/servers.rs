//! Reads about servers, and about what operators have said of them.

use quorate_topology::{Flavor, Instance, InstanceKey, Refused, Server, Thread};
use serde_json::json;

use super::Scene;
use crate::answer::{Answer, Outcome};
use crate::arguments::{Arguments, known};
use crate::tags::Term;
use crate::wire;

/// The canonical name and the entry of `{server}`.
fn named<'a>(scene: &Scene<'a>, arguments: &Arguments) -> Result<(InstanceKey, &'a Server), Refused> {
    let key = arguments.known_server(scene.registry())?;
    let server = scene.registry().server(&key).expect("a known server has an entry");
    Ok((key, server))
}

pub(crate) fn one(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::bare(wire::instance(&arguments.known_server(scene.registry())?, scene.picture, scene.policy)))
}

pub(crate) fn replicas(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::bare(scene.instances(scene.picture.replicas(&arguments.known_server(scene.registry())?))))
}

pub(crate) fn all(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::bare(scene.instances(scene.servers(arguments)?.map(|(key, _)| key))))
}

pub(crate) fn keys(scene: &Scene, _: &Arguments) -> Outcome {
    Ok(Answer::bare(wire::keys(scene.registry().servers().map(|(key, _)| key))))
}

pub(crate) fn search(scene: &Scene, arguments: &Arguments) -> Outcome {
    let wanted = arguments.get("text").or(arguments.parameter("s")).unwrap_or_default().trim();
    let is_found = |(key, server): &(&InstanceKey, &Server)| {
        let cluster = scene.registry().cluster_of(key).map(|it| [it.primary.to_string(), it.alias.clone()]);
        let version = scene.picture.instance(key).map(|it| [it.version.text.clone(), it.version.comment.clone()]);
        let mut texts = cluster.into_iter().chain(version).flatten().chain([key.to_string()]);
        texts.any(|text| text.contains(wanted)) || server.server_id.to_string() == wanted
    };
    Ok(Answer::bare(scene.instances(scene.registry().servers().filter(is_found).map(|(key, _)| key))))
}

pub(crate) fn with_problems(scene: &Scene, arguments: &Arguments) -> Outcome {
    let keys = scene.servers(arguments)?.filter(|(_, server)| server.downtime.is_none()).map(|(key, _)| key);
    Ok(Answer::bare(scene.instances(keys.filter(|key| !wire::problems(key, scene.picture, scene.policy).is_empty()))))
}

pub(crate) fn in_downtime(scene: &Scene, arguments: &Arguments) -> Outcome {
    let servers = scene.servers(arguments)?.filter(|(_, server)| server.downtime.is_some());
    Ok(Answer::bare(scene.instances(servers.map(|(key, _)| key))))
}

pub(crate) fn promotion_rules(scene: &Scene, _: &Arguments) -> Outcome {
    let rules = scene.registry().servers().filter_map(|(key, server)| {
        let (rule, until_ms) = server.rule?;
        Some(json!({
            "Hostname": key.host(),
            "Port": key.port(),
            "PromotionRule": rule.name(),
            "LastSuggestedString": wire::timestamp(until_ms.saturating_sub(scene.policy.registration_ttl_ms)),
            "PromotionRuleExpiry": wire::timestamp(until_ms),
        }))
    });
    Ok(Answer::bare(rules.collect::<Vec<_>>()))
}

/// Answers from the last probe. orchestrator connects to whatever is named, which makes it a port scanner.
pub(crate) fn resolve(scene: &Scene, arguments: &Arguments) -> Outcome {
    let key = arguments.known_server(scene.registry())?;
    scene.picture.current(&key).ok_or_else(|| Refused(format!("{key} does not answer")))?;
    Ok(Answer::ok("Instance resolved", wire::key(&key)))
}

pub(crate) fn can_follow(scene: &Scene, arguments: &Arguments) -> Outcome {
    verdict(scene, arguments, |replica, source| replica.obstacle_to_following(source))
}

pub(crate) fn can_follow_by_gtid(scene: &Scene, arguments: &Arguments) -> Outcome {
    verdict(scene, arguments, |replica, source| {
        let obstacles = [
            (!source.has_gtids, "the source has no GTIDs"),
            (!replica.channel().is_some_and(|channel| channel.uses_gtids), "it does not replicate by GTID"),
            (!source.purged.without(&replica.executed).is_empty(), "the source has purged transactions that it lacks"),
        ];
        replica.obstacle_to_following(source).or(obstacles.into_iter().find_map(|(applies, it)| applies.then_some(it)))
    })
}

type Obstacle = fn(&Instance, &Instance) -> Option<&'static str>;

/// The message is `true` or `false` and nothing else, because clients search it for the word.
fn verdict(scene: &Scene, arguments: &Arguments, obstacle: Obstacle) -> Outcome {
    let key = arguments.known_server(scene.registry())?;
    let other = known(scene.registry(), &arguments.other()?)?;
    let seen = |key| scene.picture.instance(key).ok_or_else(|| Refused(format!("{key} has not answered yet")));
    let obstacle = obstacle(seen(&key)?, seen(&other)?);
    let details = wire::merged([wire::key(&other), json!({ "Obstacle": obstacle })]);
    Ok(Answer::ok(obstacle.is_none(), details))
}

/// The statements that stop replication, run `?q=`, and start what was running. Nothing is executed.
pub(crate) fn restart_statements(scene: &Scene, arguments: &Arguments) -> Outcome {
    /// The first release of MySQL that says `REPLICA`.
    const RENAMED_IN: (u16, u16, u16) = (8, 0, 22);
    let key = arguments.known_server(scene.registry())?;
    let instance = scene.picture.instance(&key).ok_or_else(|| Refused(format!("{key} has not answered yet")))?;
    let is_renamed = instance.version.flavor == Flavor::Mysql && instance.version.number >= RENAMED_IN;
    let word = if is_renamed { "replica" } else { "slave" };
    let threads =
        instance.channel().into_iter().flat_map(|it| [(it.receiver, "io_thread"), (it.applier, "sql_thread")]);
    let running: Vec<_> = threads.filter(|(state, _)| *state != Thread::Stopped).map(|(_, name)| name).collect();
    let stops = running.iter().map(|thread| format!("stop {word} {thread};"));
    let own = arguments.parameter("q").map(|statement| format!("{};", statement.trim_end_matches(';')));
    let starts = running.iter().rev().map(|thread| format!("start {word} {thread};"));
    Ok(Answer::ok(format!("statements for: {key}"), stops.chain(own).chain(starts).collect::<Vec<_>>()))
}

pub(crate) fn maintenances(scene: &Scene, _: &Arguments) -> Outcome {
    let holds = scene.registry().servers().filter_map(|(key, server)| Some((key, server.maintenance.as_ref()?)));
    let entries = holds.map(|(key, hold)| {
        json!({
            "MaintenanceId": hold.id,
            "Key": wire::key(key),
            "BeginTimestamp": wire::timestamp(hold.since_ms),
            "SecondsElapsed": scene.picture.now_ms.saturating_sub(hold.since_ms) / 1_000,
            "IsActive": true,
            "Owner": hold.owner,
            "Reason": hold.reason,
        })
    });
    Ok(Answer::bare(entries.collect::<Vec<_>>()))
}

pub(crate) fn is_in_maintenance(scene: &Scene, arguments: &Arguments) -> Outcome {
    let (key, server) = named(scene, arguments)?;
    Ok(Answer::ok(server.maintenance.is_some(), server.maintenance.as_ref().map(|_| wire::key(&key))))
}

pub(crate) fn tags(scene: &Scene, arguments: &Arguments) -> Outcome {
    let tags = named(scene, arguments)?.1.tags.iter().map(|(name, value)| format!("{name}={value}"));
    Ok(Answer::bare(tags.collect::<Vec<_>>()))
}

pub(crate) fn tag_value(scene: &Scene, arguments: &Arguments) -> Outcome {
    let (key, server) = named(scene, arguments)?;
    let name = Term::named_by(arguments)?.name;
    server.tags.get(name).map(Answer::bare).ok_or_else(|| Refused(format!("{key} has no tag {name}")))
}

pub(crate) fn tagged(scene: &Scene, arguments: &Arguments) -> Outcome {
    let terms = Term::parse_all(arguments.required("tag")?)?;
    let servers = scene.registry().servers().filter(|(_, server)| terms.iter().all(|term| term.selects(server)));
    Ok(Answer::bare(wire::keys(servers.map(|(key, _)| key))))
}

pub(crate) fn attributes(scene: &Scene, arguments: &Arguments) -> Outcome {
    Ok(Answer::bare(&named(scene, arguments)?.1.attributes))
}

/// How far a server's last rebuild has got.
pub(crate) fn rebuild_status(scene: &Scene, arguments: &Arguments) -> Outcome {
    let key = arguments.known_server(scene.registry())?;
    let rebuild = scene.registry().server(&key).and_then(|server| server.rebuild.as_ref());
    let rebuild = rebuild.ok_or_else(|| Refused(format!("{key} has not been rebuilt")))?;
    let error = rebuild.outcome.as_ref().and_then(|outcome| outcome.as_ref().err());
    let details = json!({
        "Key": wire::key(&key),
        "Steps": rebuild.steps,
        "Progress": rebuild.progress,
        "IsRunning": rebuild.outcome.is_none(),
        "Error": error,
    });
    Ok(Answer::ok(format!("Rebuild of {key}"), details))
}
