//! A cluster as a tree of text. Each server appears once, below its first source.
//!
//! ```text
//! db1:3306     [0s,ok,10.11.6-MariaDB,rw,ROW,>>]
//! + db2:3306   [0s,ok,10.11.6-MariaDB,ro,ROW,>>,GTID]
//!   - db3:3306 [null,nonreplicating,10.11.6-MariaDB,ro,ROW,>>,GTID]
//! ```

use std::collections::{BTreeMap, BTreeSet};

use quorate_topology::{Cluster, Flavor, InstanceKey, Picture, Policy};

use super::instance::{Known, format_name};

/// Deeper replicas are not indented any further, so that the size of a drawing is linear in its servers.
const INDENT_LEVELS_MAX: usize = 32;

/// How the facts about each server are set out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// In brackets.
    Plain,
    /// In brackets, followed by the server's tags.
    WithTags,
    /// In columns.
    Table,
}

struct Line {
    label: String,
    facts: [String; 6],
    tags: String,
}

pub(crate) fn drawing(cluster: &Cluster, layout: Layout, picture: &Picture, policy: &Policy) -> String {
    let lines: Vec<_> =
        tree(cluster, picture).into_iter().map(|(key, depth)| line(key, depth, picture, policy)).collect();
    let widest = |text: &dyn Fn(&Line) -> &str| lines.iter().map(|line| text(line).chars().count()).max().unwrap_or(0);
    // The formatter takes no wider padding.
    let width_max = usize::from(u16::MAX);
    let label_width = widest(&|line| &line.label).min(width_max);
    let widths: [usize; 6] = std::array::from_fn(|column| widest(&|line| &line.facts[column]).min(width_max));
    let set_out = |Line { label, facts, tags }: &Line| {
        let listed = facts.iter().filter(|fact| !fact.is_empty()).cloned().collect::<Vec<_>>().join(",");
        let cell = |(column, (fact, width)): (usize, (&String, usize))| match column {
            0 => format!("|{fact:>width$}"),
            _ => format!("|{fact:width$}"),
        };
        let rest = match layout {
            Layout::Plain => format!(" [{listed}]"),
            Layout::WithTags => format!(" [{listed}] [{tags}]"),
            Layout::Table => facts.iter().zip(widths).enumerate().map(cell).collect(),
        };
        format!("{label:label_width$}{}", rest.trim_end())
    };
    lines.iter().map(set_out).collect::<Vec<_>>().join("\n")
}

/// The servers in the order of their lines, each with its depth. Those that don't descend from the primary follow it.
fn tree<'a>(cluster: &'a Cluster, picture: &'a Picture) -> Vec<(&'a InstanceKey, usize)> {
    let members: BTreeSet<_> = picture.registry.servers_of(cluster.id).map(|(key, _)| key).collect();
    let upstream = |key| {
        let seen = picture.instance(key).map(|instance| instance.upstream());
        let name = seen.unwrap_or_else(|| picture.registry.server(key)?.source.as_ref())?;
        Some(picture.registry.canonical(name)).filter(|source| members.contains(source))
    };
    let mut below: BTreeMap<Option<&InstanceKey>, Vec<&InstanceKey>> = BTreeMap::new();
    for key in &members {
        below.entry(upstream(key)).or_default().push(key);
    }
    // Two co-primaries stand side by side, each drawn as a replica.
    let partner = upstream(&cluster.primary).filter(|partner| upstream(partner) == Some(&cluster.primary));
    let pair: BTreeSet<_> = partner.into_iter().flat_map(|partner| [&cluster.primary, partner]).collect();
    below.values_mut().for_each(|replicas| replicas.retain(|replica| !pair.contains(replica)));
    // Members of a larger ring have no top, so every server gets its turn as one.
    let tops = [&cluster.primary].into_iter().chain(below.get(&None).into_iter().flatten().chain(&members).copied());
    let mut pending: Vec<_> = pair.iter().map(|key| (*key, 1)).chain(tops.map(|top| (top, 0))).rev().collect();
    let mut order = Vec::new();
    let mut drawn = BTreeSet::new();
    while let Some((key, depth)) = pending.pop() {
        if drawn.insert(key) {
            order.push((key, depth));
            pending.extend(below.get(&Some(key)).into_iter().flatten().rev().map(|replica| (*replica, depth + 1)));
        }
    }
    order
}

fn line(key: &InstanceKey, depth: usize, picture: &Picture, policy: &Policy) -> Line {
    let known = Known::of(key, picture);
    let instance = known.instance;
    let state = known.state(policy);
    let mark = match &instance.group {
        Some(group) if !group.is_primary => '‡',
        _ if known.is_up() && instance.is_replicating() => '+',
        _ => '-',
    };
    let branch = depth.checked_sub(1).map(|level| format!("{}{mark} ", "  ".repeat(level.min(INDENT_LEVELS_MAX))));
    let alias = Some(&instance.labels.alias).filter(|alias| !alias.is_empty()).map(|alias| format!(" ({alias})"));
    let lag = match instance.lag_s() {
        _ if !known.is_up() => "unknown".to_owned(),
        _ if instance.channels.is_empty() => "0s".to_owned(),
        Some(lag_s) if instance.is_replicating() => format!("{lag_s}s"),
        _ => "null".to_owned(),
    };
    let seen = |fact: &str| picture.instance(key).map_or("", |_| fact).to_owned();
    let access = seen(if instance.is_read_only { "ro" } else { "rw" });
    let format = seen(instance.binlog.as_ref().map_or("nobinlog", |binlog| format_name(binlog.format)));
    let tag =
        |(name, value): (&String, &String)| if value.is_empty() { name.clone() } else { format!("{name}={value}") };
    Line {
        label: format!("{}{key}{}", branch.unwrap_or_default(), alias.unwrap_or_default()),
        facts: [lag, state.to_owned(), instance.version.text.clone(), access, format, traits(key, &known, picture)],
        tags: known.server.tags.iter().map(tag).collect::<Vec<_>>().join(","),
    }
}

fn traits(key: &InstanceKey, Known { server, instance, .. }: &Known, picture: &Picture) -> String {
    let uses_gtids = instance.channel().is_some_and(|channel| channel.uses_gtids)
        || (instance.has_gtids && instance.version.flavor == Flavor::Mysql);
    let is_errant = !picture.errant(key).is_empty();
    let traits = [
        (instance.relays(), ">>"),
        (uses_gtids && !is_errant, "GTID"),
        (is_errant, "GTID:errant"),
        (instance.semi_sync.is_source_active, "semi:master"),
        (instance.semi_sync.is_replica_active, "semi:replica"),
        (server.downtime.is_some(), "downtimed"),
    ];
    traits.into_iter().filter_map(|(applies, name)| applies.then_some(name)).collect::<Vec<_>>().join(",")
}
