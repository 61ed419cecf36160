//! The mutations that only change the registry. Pure.

use quorate_topology::{Acknowledgement, Hold, InstanceKey, PromotionRule, Refused, Registry};
use serde_json::{Value, json};

use super::{Edited, Editing};
use crate::answer::refused;
use crate::arguments::{Arguments, duration_ms, in_maintenance, known};
use crate::reads::recoveries::Selection;
use crate::tags::Term;
use crate::wire;

/// How long a downtime or a maintenance lasts unless the path says so, as in orchestrator.
const HOLD_DEFAULT: &str = "10m";

type Done = Result<Edited, Refused>;

fn done(message: String, details: impl Into<Value>) -> Done {
    Ok(Edited { message, details: details.into() })
}

pub(crate) fn add(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.server()?;
    if editing.policy.ignored.iter().any(|pattern| pattern.is_match(&key.to_string())) {
        return Err(Refused(format!("the configuration says to ignore {key}")));
    }
    editing.registry.add(&key, editing.now_ms)?;
    // orchestrator's client prints `Details.Key`.
    done(format!("Asynchronous discovery initiated for {key}"), json!({ "Key": wire::key(&key) }))
}

pub(crate) fn forget(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    editing.registry.forget(&key)?;
    done(format!("Instance forgotten: {key}"), wire::key(&key))
}

pub(crate) fn forget_cluster(editing: &mut Editing, arguments: &Arguments) -> Done {
    let cluster = arguments.cluster(editing.registry)?.clone();
    editing.registry.forget_cluster(cluster.id)?;
    done(format!("Cluster forgotten: {}", cluster.primary), ())
}

/// Permissions are given by alias, so this needs all of them. That is why its path has no `{cluster}`.
pub(crate) fn set_alias(editing: &mut Editing, arguments: &Arguments) -> Done {
    let name = arguments.text("name")?;
    let cluster = editing.registry.cluster_named(name).ok_or_else(|| Refused(format!("{name:?} names no cluster")))?;
    let id = cluster.id;
    let primary = cluster.primary.clone();
    if !arguments.query.contains_key("alias") {
        return Err(refused("set-cluster-alias needs ?alias=; an empty one leaves the alias to the configuration"));
    }
    let alias = arguments.parameter("alias");
    editing.registry.set_alias(id, alias)?;
    match alias {
        Some(alias) => done(format!("Cluster {primary} now has the alias {alias}"), ()),
        None => done(format!("Cluster {primary} now gets its alias from the configuration"), ()),
    }
}

/// The hold that a path describes, and the same in words.
fn hold(editing: &mut Editing, arguments: &Arguments) -> Result<(Hold, String), Refused> {
    let owner = arguments.text("owner")?;
    let reason = arguments.text("reason")?;
    let duration = arguments.get("duration").unwrap_or(HOLD_DEFAULT);
    let hold = editing.registry.new_hold(owner, reason, editing.now_ms, duration_ms(duration)?)?;
    Ok((hold, format!("for {duration}, by {owner}: {reason}")))
}

pub(crate) fn begin_downtime(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    let (hold, words) = hold(editing, arguments)?;
    editing.registry.set_downtime(&key, Some(hold))?;
    done(format!("Downtime begun: {key} {words}"), wire::key(&key))
}

pub(crate) fn end_downtime(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    editing.registry.set_downtime(&key, None)?;
    done(format!("Downtime ended: {key}"), wire::key(&key))
}

pub(crate) fn begin_maintenance(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    let (hold, words) = hold(editing, arguments)?;
    editing.registry.begin_maintenance(&key, hold)?;
    done(format!("Maintenance begun: {key} {words}"), wire::key(&key))
}

pub(crate) fn end_maintenance(editing: &mut Editing, arguments: &Arguments) -> Done {
    let (key, details) = if arguments.server.is_some() {
        let key = arguments.known_server(editing.registry)?;
        (key.clone(), wire::key(&key))
    } else {
        let id = arguments.number("maintenance")?;
        let unknown = || Refused(format!("there is no maintenance {id}"));
        (in_maintenance(editing.registry, id).ok_or_else(unknown)?.0.clone(), id.into())
    };
    editing.registry.end_maintenance(&key)?;
    done(format!("Maintenance ended: {key}"), details)
}

pub(crate) fn accept_data(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    editing.registry.accept_data(&key)?;
    done(format!("The data of {key} counts as the primary's"), wire::key(&key))
}

pub(crate) fn set_rule(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    let name = arguments.text("rule")?;
    let unknown = || Refused(format!("{name:?} is no promotion rule; use prefer, neutral, prefer_not or must_not"));
    let until_ms = editing.now_ms.saturating_add(editing.policy.registration_ttl_ms);
    editing.registry.set_rule(&key, PromotionRule::named(name).ok_or_else(unknown)?, until_ms)?;
    done(format!("Registered candidate {key} as {name}"), wire::key(&key))
}

/// Without `{host}`, removes it.
pub(crate) fn set_unresolve(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    editing.registry.set_unresolve(&key, arguments.get("host"))?;
    done(format!("Replicas are to follow {key} as {}", editing.registry.address_of(&key)), wire::key(&key))
}

pub(crate) fn tag(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    let term = Term::named_by(arguments)?;
    let value = term.value.unwrap_or_default();
    editing.registry.set_tag(&key, term.name, Some(value))?;
    done(format!("{key} tagged with {}={value}", term.name), wire::key(&key))
}

pub(crate) fn untag(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    remove_tag(editing.registry, Term::named_by(arguments)?, |it| *it == key)
}

pub(crate) fn untag_all(editing: &mut Editing, arguments: &Arguments) -> Done {
    let term = Term::named_by(arguments)?;
    if term.value.is_none() {
        return Err(refused("untag-all needs the tag's value too: name=value, or name= for an empty one"));
    }
    remove_tag(editing.registry, term, |_| true)
}

fn remove_tag(registry: &mut Registry, term: Term, is_meant: impl Fn(&InstanceKey) -> bool) -> Done {
    let tagged = registry.servers().filter(|(key, server)| is_meant(key) && term.selects(server));
    let keys: Vec<_> = tagged.map(|(key, _)| key.clone()).collect();
    keys.iter().try_for_each(|key| registry.set_tag(key, term.name, None))?;
    done(format!("{} removed from {} instances", term.name, keys.len()), wire::keys(&keys))
}

/// Without `{value}`, removes it.
pub(crate) fn set_attribute(editing: &mut Editing, arguments: &Arguments) -> Done {
    let key = arguments.known_server(editing.registry)?;
    let name = arguments.text("name")?;
    let value = arguments.get("value");
    editing.registry.set_attribute(&key, name, value)?;
    let change = value.map_or("removed".to_owned(), |value| format!("set to {value}"));
    done(format!("Attribute {name} of {key} {change}"), wire::key(&key))
}

pub(crate) fn set_pool(editing: &mut Editing, arguments: &Arguments) -> Done {
    let pool = arguments.text("pool")?;
    let names = arguments.query.get("instances").ok_or_else(|| refused("submit-pool-instances needs ?instances="))?;
    let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
    let keys =
        names.map(|name| known(editing.registry, &name.parse().map_err(refused)?)).collect::<Result<Vec<_>, _>>()?;
    editing.registry.set_pool(pool, &keys, editing.now_ms.saturating_add(editing.policy.registration_ttl_ms))?;
    done(format!("Pool {pool} has {} instances", keys.len()), pool)
}

pub(crate) fn disable_recoveries(editing: &mut Editing, _: &Arguments) -> Done {
    editing.registry.set_recoveries_disabled(true);
    done("Globally disabled recoveries".to_owned(), "disabled")
}

pub(crate) fn enable_recoveries(editing: &mut Editing, _: &Arguments) -> Done {
    editing.registry.set_recoveries_disabled(false);
    done("Globally enabled recoveries".to_owned(), "enabled")
}

pub(crate) fn acknowledge(editing: &mut Editing, arguments: &Arguments) -> Done {
    let comment = arguments.required("comment")?;
    let selection = Selection::of(arguments, editing.registry)?;
    let details = match &selection {
        Selection::All => comment.into(),
        Selection::One(id) => match editing.registry.recovery(*id) {
            Some(_) => (*id).into(),
            None => return Err(Refused(format!("there is no recovery {id}"))),
        },
        Selection::Cluster(_) => arguments.cluster(editing.registry)?.primary.to_string().into(),
        Selection::Server(key) => wire::key(key),
    };
    let acknowledgement =
        Acknowledgement { who: editing.user.to_owned(), comment: comment.to_owned(), at_ms: editing.now_ms };
    let count = editing.registry.acknowledge(|recovery| selection.has(recovery), &acknowledgement)?;
    done(format!("Acknowledged {count} recoveries: {comment}"), details)
}
