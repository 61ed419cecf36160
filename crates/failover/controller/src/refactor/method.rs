//! Whether a replica can follow a server, and how it finds its place there. Pure.

use std::cmp::Reverse;

use quorate_topology::{Channel, Duty, Flavor, Instance, InstanceKey, Picture, PromotionRule, Refused, Thread};

/// The methods that an operator allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Means {
    Any,
    /// Only [`Method::Gtids`].
    Gtids,
    /// Any, but the new source must be a sibling.
    Sibling,
}

/// How a replica finds its place in the binary log of its new source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Method {
    /// It names the transactions that it has.
    Gtids,
    /// The source stays the same, and so does the position.
    SameSource,
    /// Both stop at one position of their common source. The end of the sibling's binary log is then the place.
    Sibling,
    /// Its present source, this server, stops. The replica catches up, and goes on where that one has stopped.
    Grandparent(InstanceKey),
}

/// The best way to move `key` below `below`, or why there is none.
pub(super) fn choose(
    picture: &Picture,
    key: &InstanceKey,
    below: &InstanceKey,
    means: Means,
) -> Result<Method, Refused> {
    let answer = |key| picture.instance(key).ok_or_else(|| Refused(format!("{key} has not answered")));
    let replica = answer(key)?;
    let source = answer(below)?;
    let parent = source_of(picture, key);
    let is_same = parent == Some(below);
    let is_sibling = parent.is_some() && parent == source_of(picture, below);
    let obstacles = [
        (key == below, "they are the same server"),
        (!is_same && picture.ancestors(below).contains(&key), "that would make a cycle"),
        (!is_same && picture.sources(key).contains(&below), "a different channel already does"),
        (
            source.group.as_ref().is_some_and(|it| it.has_own_gtids) && !picture.ancestors(key).contains(&below),
            "the source is a Galera node without wsrep_gtid_mode, and numbers transactions in its own way",
        ),
        (!is_same && is_last_acknowledger(picture, key), "the primary's commits would wait for it (require_semi_sync)"),
        (!is_same && !replica.is_read_only && picture.is_primary(key), "it is a primary; use a graceful takeover"),
        (replica.channels.is_empty() && !replica.is_read_only, "it is writable and no replica"),
        (replica.group.as_ref().is_some_and(|group| !group.is_primary), "it is a secondary of a replication group"),
        (means == Means::Sibling && !is_sibling, "they are not siblings; use relocate"),
    ];
    let obstacle = obstacles.into_iter().find_map(|(applies, obstacle)| applies.then_some(obstacle));
    let obstacle = obstacle.or_else(|| if is_same { None } else { obstacle_between(replica, source) });
    let refusal = |reason: &str| Err(Refused(format!("{key} can't replicate from {below}: {reason}")));
    if let Some(obstacle) = obstacle {
        return refusal(obstacle);
    }
    for (server, duty) in [(below, Duty::Feed), (key, Duty::Follow)].into_iter().filter(|_| !is_same) {
        if let Some(doubt) = picture.doubt(server, duty) {
            return refusal(&format!("{server} is not fit for that, since {doubt}"));
        }
    }
    let grandparent = parent.filter(|parent| source_of(picture, parent) == Some(below));
    // A move by position stops a second server's channel, and relies on its binary log standing still then.
    let takes_writes = |key| {
        let is_in_ring = picture.ancestors(key).contains(&key);
        picture.is_primary(key) || (is_in_ring && picture.instance(key).is_some_and(|it| !it.is_read_only))
    };
    let second = if is_sibling { Some(below) } else { grandparent };
    match grandparent {
        _ if goes_by_gtids(replica, source) => Ok(Method::Gtids),
        _ if means == Means::Gtids => refusal("they don't both use GTIDs; see enable-gtid"),
        _ if is_same => Ok(Method::SameSource),
        _ if second.is_some_and(takes_writes) => refusal("without GTIDs it can't move past a server that takes writes"),
        _ if is_sibling => Ok(Method::Sibling),
        Some(parent) => Ok(Method::Grandparent(parent.clone())),
        None => refusal("without GTIDs it can only move one step at a time: below a sibling, or up"),
    }
}

/// Whether a primary that must wait for replicas would have too few without this one.
fn is_last_acknowledger(picture: &Picture, key: &InstanceKey) -> bool {
    let Some(cluster) = picture.registry.cluster_of(key).filter(|cluster| cluster.requires_semi_sync) else {
        return false;
    };
    let acknowledges = |key: &&InstanceKey| picture.current(key).is_some_and(|it| it.semi_sync.is_replica_active);
    let all: Vec<_> = picture.replicas(&cluster.primary).iter().filter(acknowledges).collect();
    all.contains(&key)
        && picture.instance(&cluster.primary).is_some_and(|it| all.len() <= it.semi_sync.wait_count as usize)
}

/// Why `replica` must not get `source` as a new source, wherever the two are.
pub(super) fn obstacle_between(replica: &Instance, source: &Instance) -> Option<&'static str> {
    let filters = |it: &Instance| it.channel().map(|it| it.filters.clone()).or_else(|| it.filters.clone());
    let would_miss = source.channel().is_some_and(|it| it.has_filters) && filters(replica) != filters(source);
    let would_miss = would_miss.then_some("the source filters what it replicates, and not as this server does");
    replica.obstacle_to_following(source).or(would_miss)
}

/// Whether `replica` can follow `source` by GTID. A MariaDB replica that goes by position may have no GTID position, or
/// an old one, and would then apply transactions twice.
pub(super) fn goes_by_gtids(replica: &Instance, source: &Instance) -> bool {
    let knows_its_place = replica.version.flavor == Flavor::Mysql || replica.channel().is_none_or(|it| it.uses_gtids);
    replica.has_gtids && source.has_gtids && knows_its_place
}

/// The source of a server's first channel, as last seen.
pub(super) fn source_of<'a>(picture: &'a Picture, key: &InstanceKey) -> Option<&'a InstanceKey> {
    let source = match picture.instance(key) {
        Some(instance) => instance.channel()?.source.as_ref(),
        None => picture.registry.server(key)?.source.as_ref(),
    };
    source.map(|source| picture.registry.canonical(source))
}

/// The replica of `source` below which the others are best placed.
pub(super) fn best_of_replicas<'a>(picture: &'a Picture, source: &InstanceKey) -> Option<&'a InstanceKey> {
    let replicas = picture.replicas(source).iter().filter(|key| source_of(picture, key) == Some(source));
    let replicas: Vec<_> = replicas.filter_map(|key| Some((key, picture.current(key)?))).collect();
    let is_fed = picture.current(source).is_some();
    let ranked = replicas.iter().filter_map(|(key, instance)| {
        let channel = instance.channel()?;
        let rule = picture.rule(key);
        let is_fit = instance.relays() && channel.delay_s == 0 && rule != PromotionRule::MustNot;
        let followers = replicas.iter().filter(|(_, other)| obstacle_between(other, instance).is_none()).count();
        // While the source lives, whoever replicates will get everything. Otherwise nobody will get any more.
        let progress = if is_fed { Err(instance.is_replicating()) } else { Ok(&channel.received_position) };
        let rank = (progress, followers, Reverse(rule), Reverse(*key));
        (is_fit && picture.doubt(key, Duty::Feed).is_none()).then_some((rank, *key))
    });
    ranked.max().map(|(_, key)| key)
}

/// Whether a server has applied the whole relay log of a channel whose receiver is stopped.
pub(super) fn is_drained(instance: &Instance, channel: &Channel) -> bool {
    // The relay log may end with a part of a transaction, and then the positions never meet. GTIDs leave that part
    // out. Without them, the sign is an applier that has nothing left to do.
    let has_all_gtids = channel.received.beyond(&instance.executed) == 0;
    has_all_gtids && (channel.uses_gtids || channel.is_applier_idle) || channel.has_applied_by_position()
}

/// The threads of a channel that are meant to run. One that an error has stopped is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Threads {
    Both,
    Applier,
    Receiver,
    Neither,
}

impl Threads {
    pub(super) fn of(channel: &Channel) -> Self {
        let receives = channel.receiver != Thread::Stopped;
        let applies = channel.applier != Thread::Stopped;
        match (receives, applies) {
            (true, true) => Self::Both,
            (true, false) if channel.applier_error.is_some() => Self::Both,
            (false, true) if channel.receiver_error.is_some() => Self::Both,
            (true, false) => Self::Receiver,
            (false, true) => Self::Applier,
            (false, false) => Self::Neither,
        }
    }
}
