//! orchestrator's `Instance`. It has one source, so the first channel stands for all; `Channels` lists each.

use std::sync::LazyLock;

use quorate_topology::{
    BinlogFormat, Channel, Flavor, Instance, InstanceKey, Picture, Policy, PromotionRule, Server, Standing, Thread,
    ThreadError, Verdict,
};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::{coordinates, key_or_none, keys, merged, nullable, timestamp};

/// What is shown of a server that has not answered this leader.
static UNSEEN: LazyLock<Instance> = LazyLock::new(Instance::default);
/// What is shown of a server that is forgotten.
static FORGOTTEN: LazyLock<Server> = LazyLock::new(Server::default);

/// A list of instances. It is written one at a time, since it may have thousands.
pub(crate) struct Instances<'a> {
    pub(crate) keys: Vec<&'a InstanceKey>,
    pub(crate) picture: &'a Picture,
    pub(crate) policy: &'a Policy,
}

impl Serialize for Instances<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.keys.iter().map(|key| instance(key, self.picture, self.policy)))
    }
}

/// All that is known of a server, with blanks for the rest.
pub(super) struct Known<'a> {
    key: &'a InstanceKey,
    pub(super) server: &'a Server,
    pub(super) instance: &'a Instance,
    picture: &'a Picture,
}

pub(crate) fn instance(key: &InstanceKey, picture: &Picture, policy: &Policy) -> Value {
    let known = Known::of(key, picture);
    let problems = json!({ "Problems": problems(key, picture, policy) });
    let parts =
        [Known::program, Known::logs, Known::source, Known::threads, Known::place, Known::agreement, Known::status];
    merged(parts.into_iter().map(|part| part(&known)).chain([problems]))
}

/// What is wrong with a server, in orchestrator's words.
pub(crate) fn problems(key: &InstanceKey, picture: &Picture, policy: &Policy) -> Vec<&'static str> {
    let known = Known::of(key, picture);
    let state = match known.state(policy) {
        "invalid" => Some("last_check_invalid"),
        "unchecked" => Some("not_recently_checked"),
        "nonreplicating" => Some("not_replicating"),
        "lag" => Some("replication_lag"),
        _ => None,
    };
    let errant = (!picture.errant(key).is_empty()).then_some("errant_gtid");
    let offline = known.instance.group.as_ref().filter(|group| group.state != "ONLINE");
    state.into_iter().chain(errant).chain(offline.map(|_| "group_replication_member_not_online")).collect()
}

pub(super) fn format_name(format: BinlogFormat) -> &'static str {
    match format {
        BinlogFormat::Statement => "STATEMENT",
        BinlogFormat::Mixed => "MIXED",
        BinlogFormat::Row => "ROW",
    }
}

impl<'a> Known<'a> {
    pub(super) fn of(key: &'a InstanceKey, picture: &'a Picture) -> Self {
        let server = picture.registry.server(key).unwrap_or(&FORGOTTEN);
        Self { key, server, instance: picture.instance(key).unwrap_or(&UNSEEN), picture }
    }

    pub(super) fn is_up(&self) -> bool {
        self.picture.current(self.key).is_some()
    }

    /// One word for how it is doing. Lag counts from the configured delay.
    pub(super) fn state(&self, policy: &Policy) -> &'static str {
        match self.instance.channel() {
            _ if self.picture.verdict(self.key) == Verdict::Unknown => "unchecked",
            _ if !self.is_up() => "invalid",
            Some(_) if !self.instance.is_replicating() => "nonreplicating",
            Some(it) if self.instance.lag_s() > Some(it.delay_s.saturating_add(policy.lag_max_s)) => "lag",
            _ => "ok",
        }
    }

    /// The source of its first channel. A detached one has `//` in front.
    pub(super) fn source_key(&self) -> Value {
        match self.instance.channel().and_then(|channel| channel.detached_from.as_ref()) {
            Some(key) => json!({ "Hostname": format!("//{}", key.host()), "Port": key.port() }),
            None => key_or_none(self.picture.sources(self.key).first().copied()),
        }
    }

    /// How many sources are between it and the top of its topology, that one included.
    pub(super) fn depth(&self) -> usize {
        let mut chain = vec![self.key];
        while let Some(last) = chain.last().filter(|last| !self.picture.is_primary(last))
            && let Some(source) = self.picture.sources(last).into_iter().next().filter(|it| !chain.contains(it))
        {
            chain.push(source);
        }
        chain.len() - 1
    }

    fn program(&self) -> Value {
        let Self { key, instance, .. } = self;
        let flavor = match instance.version.flavor {
            _ if instance.version.text.is_empty() => "",
            Flavor::Mariadb => "MariaDB",
            Flavor::Mysql if instance.version.comment.contains("Percona") => "Percona",
            Flavor::Mysql => "MySQL",
        };
        json!({
            "Key": super::key(key),
            "InstanceAlias": instance.labels.alias,
            "Uptime": instance.uptime_s,
            "ServerID": self.server.server_id,
            "ServerUUID": instance.uuid,
            "Version": instance.version.text,
            "VersionComment": instance.version.comment,
            "FlavorName": flavor,
            // Nobody should take a server for writable that was never seen.
            "ReadOnly": instance.is_read_only || self.picture.instance(key).is_none(),
            "CountMySQLSnapshots": 0,
        })
    }

    fn logs(&self) -> Value {
        let Self { key, instance, picture, .. } = self;
        let binlog = instance.binlog.clone().unwrap_or_default();
        json!({
            "LogBinEnabled": instance.binlog.is_some(),
            "Binlog_format": instance.binlog.as_ref().map_or("", |it| format_name(it.format)),
            "BinlogRowImage": binlog.row_image,
            "LogSlaveUpdatesEnabled": binlog.has_replicated,
            "LogReplicationUpdatesEnabled": binlog.has_replicated,
            "SelfBinlogCoordinates": coordinates(&binlog.position),
            "GTIDMode": instance.gtid_mode,
            "SupportsOracleGTID": instance.has_gtids && instance.version.flavor == Flavor::Mysql,
            "ExecutedGtidSet": instance.executed,
            "GtidPurged": instance.purged,
            "GtidErrant": picture.errant(key),
        })
    }

    fn source(&self) -> Value {
        let Self { key, instance, picture, .. } = self;
        let channel = instance.channel().cloned().unwrap_or_default();
        let uuid = |key: &InstanceKey| picture.instance(key).map(|it| it.uuid.as_str()).filter(|it| !it.is_empty());
        let ancestors = picture.ancestors(key).into_iter().rev().filter(|ancestor| ancestor != key);
        let ancestry: Vec<_> = ancestors.chain([*key]).filter_map(uuid).collect();
        let flavor = channel.uses_gtids.then_some(instance.version.flavor);
        json!({
            "MasterKey": self.source_key(),
            "MasterUUID": picture.sources(key).into_iter().next().and_then(uuid).unwrap_or_default(),
            "AncestryUUID": ancestry.join(","),
            "IsDetachedMaster": channel.detached_from.is_some(),
            "IsDetached": false,
            "HasReplicationFilters": channel.has_filters,
            "HasReplicationCredentials": channel.has_account,
            "ReplicationCredentialsAvailable": false,
            "AllowTLS": channel.uses_tls,
            "UsingOracleGTID": flavor == Some(Flavor::Mysql),
            "UsingMariaDBGTID": flavor == Some(Flavor::Mariadb),
            "UsingPseudoGTID": false,
            "Channels": instance.channels.iter().map(channel_summary).collect::<Vec<_>>(),
        })
    }

    fn threads(&self) -> Value {
        let channel = self.instance.channel().cloned().unwrap_or_default();
        let state = |thread| if self.instance.channels.is_empty() { -1 } else { thread_state(thread) };
        let relay = &channel.relay_position;
        json!({
            "Slave_SQL_Running": channel.applier == Thread::Running,
            "ReplicationSQLThreadRuning": channel.applier == Thread::Running,
            "Slave_IO_Running": channel.receiver == Thread::Running,
            "ReplicationIOThreadRuning": channel.receiver == Thread::Running,
            "ReplicationSQLThreadState": state(channel.applier),
            "ReplicationIOThreadState": state(channel.receiver),
            "ReadBinlogCoordinates": coordinates(&channel.received_position),
            "ExecBinlogCoordinates": coordinates(&channel.applied_position),
            "RelaylogCoordinates": { "LogFile": relay.file, "LogPos": relay.offset, "Type": 1 },
            "LastSQLError": error_text(&channel.applier_error),
            "LastIOError": error_text(&channel.receiver_error),
            "SecondsBehindMaster": nullable(channel.lag_s),
            "SlaveLagSeconds": nullable(self.instance.lag_s()),
            "ReplicationLagSeconds": nullable(self.instance.lag_s()),
            "SQLDelay": channel.delay_s,
        })
    }

    fn place(&self) -> Value {
        let Self { key, server, instance, picture } = self;
        let cluster = picture.registry.cluster_of(key);
        json!({
            "ClusterId": server.cluster,
            "ClusterName": cluster.map(|cluster| cluster.primary.to_string()).unwrap_or_default(),
            "SuggestedClusterAlias": instance.labels.cluster_alias,
            "SlaveHosts": keys(living_replicas(key, picture)),
            "Replicas": keys(living_replicas(key, picture)),
            "DataCenter": server.place.datacenter,
            "Region": server.place.region,
            "PhysicalEnvironment": server.place.environment,
            "ReplicationDepth": self.depth(),
            "IsCoMaster": picture.co_primary(key).is_some(),
        })
    }

    /// Semi-synchronous replication and group replication.
    fn agreement(&self) -> Value {
        let semi_sync = &self.instance.semi_sync;
        let group = self.instance.group.clone().unwrap_or_default();
        let role = self.instance.group.as_ref().map(|group| if group.is_primary { "PRIMARY" } else { "SECONDARY" });
        json!({
            "SemiSyncAvailable": semi_sync.is_available,
            "SemiSyncPriority": self.instance.labels.semi_sync_priority.unwrap_or(0),
            "SemiSyncMasterEnabled": semi_sync.is_source_enabled,
            "SemiSyncReplicaEnabled": semi_sync.is_replica_enabled,
            "SemiSyncMasterTimeout": semi_sync.timeout_ms,
            "SemiSyncMasterWaitForReplicaCount": semi_sync.wait_count,
            "SemiSyncMasterStatus": semi_sync.is_source_active,
            "SemiSyncMasterClients": semi_sync.clients,
            "SemiSyncReplicaStatus": semi_sync.is_replica_active,
            "ReplicationGroupName": group.name,
            "ReplicationGroupIsSinglePrimary": group.is_single_primary,
            "ReplicationGroupMemberState": group.state,
            "ReplicationGroupMemberRole": role.unwrap_or_default(),
            "ReplicationGroupMembers": keys(&group.members),
            "ReplicationGroupPrimaryInstanceKey": key_or_none(group.primary.as_ref()),
        })
    }

    fn status(&self) -> Value {
        let Self { key, server, picture, .. } = self;
        let sighting = picture.sightings.get(key);
        let seen_ms = sighting.map(|sighting| sighting.seen_ms).filter(|seen_ms| *seen_ms > 0);
        let downtime = server.downtime.as_ref();
        let is_checked = picture.verdict(key) != Verdict::Unknown;
        let age_ms = |ms: u64| picture.now_ms.saturating_sub(ms);
        let standing = match server.standing {
            Standing::Member => "member",
            Standing::Deposed => "deposed",
            Standing::Stray(_) => "stray",
        };
        json!({
            "LastSeenTimestamp": seen_ms.map(timestamp).unwrap_or_default(),
            "SecondsSinceLastSeen": nullable(seen_ms.map(|seen_ms| age_ms(seen_ms) / 1_000)),
            "IsLastCheckValid": self.is_up(),
            "LastCheckError": sighting.and_then(|it| it.error.as_ref()).map_or("", |error| &error.message),
            "IsUpToDate": is_checked,
            "IsRecentlyChecked": is_checked,
            "LastDiscoveryLatency": 0,
            "IsCandidate": picture.rule(key) == PromotionRule::Prefer,
            "PromotionRule": picture.rule(key).name(),
            "IsDowntimed": downtime.is_some(),
            "DowntimeReason": downtime.map_or("", |hold| &hold.reason),
            "DowntimeOwner": downtime.map_or("", |hold| &hold.owner),
            "DowntimeEndTimestamp": downtime.map(|hold| timestamp(hold.until_ms)).unwrap_or_default(),
            // In nanoseconds, like all of Go's durations.
            "ElapsedDowntime": downtime.map_or(0, |hold| age_ms(hold.since_ms).saturating_mul(1_000_000)),
            "UnresolvedHostname": server.unresolve.as_ref().map_or("", InstanceKey::host),
            "Standing": standing,
        })
    }
}

fn channel_summary(channel: &Channel) -> Value {
    json!({
        "Name": channel.name,
        "MasterKey": key_or_none(channel.source.as_ref()),
        "ReplicationSQLThreadState": thread_state(channel.applier),
        "ReplicationIOThreadState": thread_state(channel.receiver),
        "SecondsBehindMaster": nullable(channel.lag_s),
        "LastSQLError": error_text(&channel.applier_error),
        "LastIOError": error_text(&channel.receiver_error),
    })
}

fn thread_state(thread: Thread) -> i8 {
    match thread {
        Thread::Stopped => 0,
        Thread::Running => 1,
        Thread::Connecting => 2,
    }
}

fn error_text(error: &Option<ThreadError>) -> &str {
    error.as_ref().map_or("", |error| &error.text)
}

/// orchestrator lists only the replicas that a working server reports.
fn living_replicas<'a>(key: &'a InstanceKey, picture: &'a Picture) -> impl Iterator<Item = &'a InstanceKey> {
    let is_dead = |replica| matches!(picture.verdict(replica), Verdict::Down(..));
    picture.replicas(key).iter().filter(move |replica| !is_dead(replica) || picture.current(key).is_none())
}
