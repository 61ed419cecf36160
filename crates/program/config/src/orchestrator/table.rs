//! Every key of orchestrator's configuration, with those that Percona's fork added, and what becomes of it.
//!
//! A key that is not served is refused, unless it changes neither safety nor results.

mod unserved;

use quorate_base::schema::Shape::{self, Bool, Int, Text};
use quorate_base::schema::{TEXT_MAP, TEXTS};

use self::Fate::{
    Hooks, Kept, NoEffect, NoEffectUnless, Refused, RefusedIfOff, RefusedUnless, Same, Time, Translated, Widened,
};
use super::translate::{self, Translate};

/// A key of orchestrator.
#[derive(Clone, Copy)]
pub(super) struct Setting {
    pub(super) name: &'static str,
    pub(super) kind: Shape,
    pub(super) fate: Fate,
}

/// What becomes of a key. Our keys are named as within the `failover` block.
#[derive(Clone, Copy)]
pub(super) enum Fate {
    /// It is the value of this key.
    Same(&'static str),
    /// It keeps its meaning, as this key, which the block doesn't have.
    Kept(&'static str),
    /// It is the duration of this key, in this unit.
    Time(&'static str, &'static str),
    /// Its lines are the hooks of this key, for a shell.
    Hooks(&'static str),
    /// A function makes our keys of it. The text says how, for the documentation.
    #[cfg_attr(not(test), allow(dead_code, reason = "a test writes the text into the documentation"))]
    Translated(&'static str, Translate),
    /// It is the value of this key, which does more; the warning says what.
    Widened(&'static str, &'static str),
    /// It changes nothing, and a warning says why.
    NoEffect(&'static str),
    /// It changes nothing. A warning says why, unless it has this value, which is what Quorate does anyway.
    NoEffectUnless(bool, &'static str),
    /// The agent doesn't start unless it is false, 0 or empty.
    Refused(&'static str),
    /// The agent doesn't start if it is false.
    RefusedIfOff(&'static str),
    /// The agent doesn't start unless it is this number, which is what Quorate does anyway.
    RefusedUnless(i64, &'static str),
}

/// All keys.
pub(super) fn all() -> impl Iterator<Item = Setting> {
    [DATABASES, DISCOVERY, RECOVERY, HOOKS, PUBLISHING, API, MISSING]
        .into_iter()
        .flatten()
        .copied()
        .chain(unserved::all())
}

const fn key(name: &'static str, kind: Shape, fate: Fate) -> Setting {
    Setting { name, kind, fate }
}

const ANY_ROLE: &str = "servers that match are never discovered, whether as sources or as replicas";
const NO_ZOOKEEPER: &str = "primaries are not published in ZooKeeper, so its readers would keep an old primary; publish \
                            in a hook, and remove this key";
const NO_PSEUDO_GTID: &str = "there is no Pseudo-GTID, so replicas need real GTIDs to follow a new primary";
const WAITS: &str = "a candidate always applies its relay log first; see drain_patience";

#[rustfmt::skip]
static DATABASES: &[Setting] = &[
    key("MySQLTopologyUser", Text, Translated("`database.user`, unless there is a file of credentials", translate::user)),
    key("MySQLTopologyPassword", Text, Translated("`database.password`, unless there is a file of credentials", translate::password)),
    key("MySQLTopologyCredentialsConfigFile", Text, Same("database.credentials_file")),
    key("MySQLTopologyUseMutualTLS", Bool, Translated("if true, `database.tls` is `verified`", translate::database_tls)),
    key("MySQLTopologySSLSkipVerify", Bool, Translated("if true, `required` takes the place of `verified`", translate::elsewhere)),
    key("MySQLTopologyUseMixedTLS", Bool, Translated("without mutual TLS, `database.tls` is `preferred` or `off`", translate::database_tls)),
    key("MySQLTopologySSLCAFile", Text, Same("database.ca_file")),
    key("MySQLTopologySSLCertFile", Text, Same("database.cert_file")),
    key("MySQLTopologySSLPrivateKeyFile", Text, Same("database.key_file")),
    key("MySQLDiscoveryReadTimeoutSeconds", Int, Time("probe_timeout", "s")),
    key("MySQLHostnameResolveMethod", Text, Translated("`database.naming`", translate::naming)),
    key("DiscoverByShowSlaveHosts", Bool, Translated("`database.replica_search`", translate::replica_search)),
    key("ReplicationCredentialsQuery", Text, Refused("no query is run; set database.replication_user and replication_password instead")),
    key("HostnameResolveMethod", Text, Translated("`none` and `default` leave names as they are; other methods are **refused**", translate::resolve_method)),
    key("UseSuperReadOnly", Bool, NoEffectUnless(true, "super_read_only is used wherever it exists")),
];

#[rustfmt::skip]
static DISCOVERY: &[Setting] = &[
    key("DiscoverySeeds", TEXTS, Translated("`seeds`", translate::seeds)),
    key("DefaultInstancePort", Int, Translated("the port of seeds that name none", translate::elsewhere)),
    key("InstancePollSeconds", Int, Time("probe_interval", "s")),
    key("UnseenInstanceForgetHours", Int, Time("forget_after", "h")),
    key("ReasonableReplicationLagSeconds", Int, Time("lag_max", "s")),
    key("DiscoveryIgnoreHostnameFilters", TEXTS, Same("ignore")),
    key("DiscoveryIgnoreMasterHostnameFilters", TEXTS, Widened("ignore", ANY_ROLE)),
    key("DiscoveryIgnoreReplicaHostnameFilters", TEXTS, Widened("ignore", ANY_ROLE)),
    key("DiscoveryIgnoreReplicationUsernameFilters", TEXTS, Refused("such replicas would be discovered, and might be promoted; name their hosts in ignore")),
    key("ClusterNameToAlias", TEXT_MAP, Translated("`aliases`, in the order of the patterns", translate::aliases)),
    key("DataCenterPattern", Text, Same("labels.datacenter_pattern")),
    key("RegionPattern", Text, Same("labels.region_pattern")),
    key("PhysicalEnvironmentPattern", Text, Same("labels.environment_pattern")),
    key("DetectDataCenterQuery", Text, Same("labels.datacenter_query")),
    key("DetectRegionQuery", Text, Same("labels.region_query")),
    key("DetectPhysicalEnvironmentQuery", Text, Same("labels.environment_query")),
    key("DetectInstanceAliasQuery", Text, Same("labels.alias_query")),
    key("DetectClusterAliasQuery", Text, Same("labels.cluster_alias_query")),
    key("DetectClusterDomainQuery", Text, Same("labels.cluster_domain_query")),
    key("DetectPromotionRuleQuery", Text, Same("labels.promotion_rule_query")),
    key("DetectSemiSyncEnforcedQuery", Text, Same("labels.semi_sync_priority_query")),
    key("ReplicationLagQuery", Text, Same("labels.lag_query")),
    key("SlaveLagQuery", Text, Translated("`labels.lag_query`; **refused** if `ReplicationLagQuery` differs", translate::old_lag_query)),
];

#[rustfmt::skip]
static RECOVERY: &[Setting] = &[
    key("RecoverMasterClusterFilters", TEXTS, Translated("`recover_primaries`, and `asynchronous` too", translate::recovered)),
    key("RecoverIntermediateMasterClusterFilters", TEXTS, Same("recover_intermediates")),
    key("RecoveryIgnoreHostnameFilters", TEXTS, Same("never_recover")),
    key("PromotionIgnoreHostnameFilters", TEXTS, Same("never_promote")),
    key("RecoverNonWriteableMaster", Bool, Kept("orchestrator.recover_read_only")),
    key("RecoverLockedSemiSyncMaster", Bool, Kept("orchestrator.recover_semi_sync")),
    key("EnforceExactSemiSyncReplicas", Bool, Kept("orchestrator.enforce_semi_sync_count")),
    key("RecoveryPeriodBlockSeconds", Int, Translated("`block_period`", translate::block_period)),
    key("RecoveryPeriodBlockMinutes", Int, Translated("`block_period`, if the seconds are missing or 0", translate::block_period)),
    key("PreventCrossDataCenterMasterFailover", Bool, Translated("if true, `reach` is `datacenter`", translate::reach)),
    key("PreventCrossRegionMasterFailover", Bool, Translated("if true, `reach` is at most `region`", translate::reach)),
    key("ReasonableMaintenanceReplicationLagSeconds", Int, Time("takeover_lag_max", "s")),
    key("CandidateInstanceExpireMinutes", Int, Time("registration_ttl", "m")),
    key("InstancePoolExpiryMinutes", Int, RefusedUnless(60, "pools last as long as candidates: registration_ttl")),
    key("DetachLostReplicasAfterMasterFailover", Bool, Translated("as in orchestrator", translate::detach_lost)),
    key("DetachLostSlavesAfterMasterFailover", Bool, Translated("as in orchestrator", translate::detach_lost)),
    key("ApplyMySQLPromotionAfterMasterFailover", Bool, RefusedIfOff("a promoted replica is always made writable; do what must come first in a hook before the failover")),
    key("FailMasterPromotionOnLagMinutes", Int, Translated("as in orchestrator", translate::promotion_lag)),
    key("CoMasterRecoveryMustPromoteOtherCoMaster", Bool, Kept("orchestrator.promote_only_co_primary")),
    key("VerifyReplicationFilters", Bool, NoEffect("filters are always compared, before a promotion and before a move")),
    key("LowerReplicaVersionAllowed", Bool, NoEffectUnless(false, "a replica is never moved below a newer release")),
    key("DelayMasterPromotionIfSQLThreadNotUpToDate", Bool, NoEffectUnless(true, WAITS)),
    key("FailMasterPromotionIfSQLThreadNotUpToDate", Bool, NoEffectUnless(false, WAITS)),
];

#[rustfmt::skip]
static HOOKS: &[Setting] = &[
    key("OnFailureDetectionProcesses", TEXTS, Hooks("hooks.detection")),
    key("PreGracefulTakeoverProcesses", TEXTS, Hooks("hooks.pre_takeover")),
    key("PreFailoverProcesses", TEXTS, Hooks("hooks.pre_failover")),
    key("PostMasterFailoverProcesses", TEXTS, Hooks("hooks.post_primary")),
    key("PostIntermediateMasterFailoverProcesses", TEXTS, Hooks("hooks.post_intermediate")),
    key("PostFailoverProcesses", TEXTS, Hooks("hooks.post_failover")),
    key("PostUnsuccessfulFailoverProcesses", TEXTS, Hooks("hooks.post_failure")),
    key("PostGracefulTakeoverProcesses", TEXTS, Hooks("hooks.post_takeover")),
    key("PostTakeMasterProcesses", TEXTS, Hooks("hooks.post_take_primary")),
    key("ProcessesShellCommand", Text, Same("hooks.shell")),
];

#[rustfmt::skip]
static PUBLISHING: &[Setting] = &[
    key("KVClusterMasterPrefix", Text, Same("key_prefix")),
    key("ConsulAddress", Text, Translated("`consul.address`", translate::consul_address)),
    key("ConsulScheme", Text, Translated("the scheme of that address, unless it has one", translate::elsewhere)),
    key("ConsulAclToken", Text, Same("consul.token")),
    key("ConsulCrossDataCenterDistribution", Bool, Same("consul.all_datacenters")),
    key("ZkAddress", Text, Refused(NO_ZOOKEEPER)),
];

#[rustfmt::skip]
static API: &[Setting] = &[
    key("ListenAddress", Text, Translated("`api.address` and `api.port`", translate::listen_address)),
    key("ListenSocket", Text, Refused("the API is served over TCP only; use ListenAddress")),
    key("URLPrefix", Text, Same("api.url_prefix")),
    key("StatusEndpoint", Text, Same("api.status_path")),
    key("ReadOnly", Bool, Same("api.read_only")),
    key("AuthenticationMethod", Text, Translated("`basic`, `multi` and `proxy` become `api.users`; other methods are **refused**", translate::users)),
    key("HTTPAuthUser", Text, Translated("the user for `basic` and `multi`", translate::elsewhere)),
    key("HTTPAuthPassword", Text, Translated("the password of that user; **refused** without `AuthenticationMethod`", translate::api_password)),
    key("AuthUserHeader", Text, Same("api.proxy_header")),
    key("PowerAuthUsers", TEXTS, Translated("the users who may write, for `proxy`", translate::elsewhere)),
    key("PowerAuthGroups", TEXTS, Refused("groups get no permissions; name their members in PowerAuthUsers")),
    key("UseSSL", Bool, Same("api.tls")),
    key("UseMutualTLS", Bool, Same("api.verify_incoming")),
    key("SSLCAFile", Text, Same("api.ca_file")),
    key("SSLCertFile", Text, Same("api.cert_file")),
    key("SSLPrivateKeyFile", Text, Same("api.key_file")),
    key("SSLValidOUs", TEXTS, Refused("every certificate of the CA would be accepted; use a CA only for these clients")),
    key("SSLSkipVerify", Bool, NoEffectUnless(false, "with UseMutualTLS, the certificates of clients are always checked")),
    key("StatusOUVerify", Bool, NoEffectUnless(true, "with UseMutualTLS, every route needs a certificate")),
];

/// Keys that turn on something that Quorate lacks.
#[rustfmt::skip]
static MISSING: &[Setting] = &[
    key("AuditToSyslog", Bool, Refused("the audit is not sent to syslog; read it from the API")),
    key("AuditLogFile", Text, Refused("the audit is not written to a file; read it from the API")),
    key("AutoPseudoGTID", Bool, Refused(NO_PSEUDO_GTID)),
    key("PseudoGTIDPattern", Text, Refused(NO_PSEUDO_GTID)),
    key("GraphiteAddr", Text, Refused("metrics are not sent to Graphite; use the agent's telemetry")),
    key("OSCIgnoreHostnameFilters", TEXTS, Refused("such replicas would be recommended for schema changes all the same")),
    key("ProblemIgnoreHostnameFilters", TEXTS, Refused("the problems of such servers would be listed all the same; give them a downtime")),
    key("ReasonableLockedSemiSyncMasterSeconds", Int, Refused("a locked primary has no waiting time of its own; see delay")),
    key("ServeAgentsHttp", Bool, Refused("orchestrator-agent is not supported")),
    key("SnapshotTopologiesIntervalHours", Int, Refused("past topologies are not kept")),
];
