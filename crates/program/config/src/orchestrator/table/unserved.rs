//! The keys of orchestrator that change neither safety nor results, by the reason. Their values are not looked at.

use super::Fate::NoEffect;
use super::{Setting, Shape, key};

pub(super) fn all() -> impl Iterator<Item = Setting> {
    REASONS.iter().flat_map(|(why, names)| names.split_whitespace().map(|name| key(name, Shape::Any, NoEffect(why))))
}

/// Each reason with the names of its keys.
static REASONS: &[(&str, &str)] = &[
    (
        "there is no backend database: everything is in the replicated state",
        "BackendDB SQLite3DataFile SkipOrchestratorDatabaseUpdate PanicIfDifferentDatabaseDeploy BufferInstanceWrites
         InstanceWriteBufferSize InstanceFlushIntervalMilliseconds MySQLOrchestratorHost MySQLOrchestratorPort
         MySQLOrchestratorDatabase MySQLOrchestratorUser MySQLOrchestratorPassword
         MySQLOrchestratorCredentialsConfigFile MySQLOrchestratorMaxPoolConnections MySQLOrchestratorMaxAllowedPacket
         MySQLOrchestratorReadTimeoutSeconds MySQLOrchestratorRejectReadOnly MySQLOrchestratorUseMutualTLS
         MySQLOrchestratorSSLCAFile MySQLOrchestratorSSLCertFile MySQLOrchestratorSSLPrivateKeyFile
         MySQLOrchestratorSSLSkipVerify",
    ),
    (
        "the agent's own keys form the cluster: retry_join, bootstrap_expect, data_dir",
        "RaftEnabled RaftBind RaftAdvertise RaftDataDir RaftNodes DefaultRaftPort HTTPAdvertise",
    ),
    (
        "the agent's own keys say what is logged: log_level, log_file, enable_syslog",
        "Debug EnableSyslog DeadInstanceDiscoveryLogsEnabled EnableDiscoveryFiltersLogs",
    ),
    ("the audit is always kept, in the replicated state and with a bound", "AuditToBackendDB AuditPurgeDays"),
    (
        "metrics are those of the agent: telemetry",
        "GraphitePath GraphiteConvertHostnameDotsToUnderscores GraphitePollSeconds
         DiscoveryQueueMaxStatisticsSize DiscoveryCollectionRetentionSeconds",
    ),
    (
        "it needs ServeAgentsHttp, which is refused",
        "AgentsServerPort AgentsUseSSL AgentsUseMutualTLS AgentSSLSkipVerify AgentSSLPrivateKeyFile
         AgentSSLCertFile AgentSSLCAFile AgentSSLValidOUs AgentPollMinutes UnseenAgentForgetHours
         StaleSeedFailMinutes SeedAcceptableBytesDiff SeedWaitSecondsBeforeSend",
    ),
    (
        "it needs AutoPseudoGTID or PseudoGTIDPattern, which are refused",
        "PseudoGTIDPatternIsFixedSubstring PseudoGTIDMonotonicHint
         DetectPseudoGTIDQuery BinlogEventsChunkSize SkipBinlogEventsContaining",
    ),
    ("binlog servers are not supported", "SkipMaxScaleCheck SkipBinlogServerUnresolveCheck"),
    (
        "the keys of each cluster are written in a transaction of their own",
        "ConsulKVStoreProvider ConsulMaxKVsPerTransaction",
    ),
    ("there are no web pages", "WebMessage RemoveTextFromHostnameDisplay"),
    (
        "tokens are those of api.users",
        "OAuthClientId OAuthClientSecret OAuthScopes AccessTokenUseExpirySeconds AccessTokenExpiryMinutes",
    ),
    (
        "probes and actions time out as a whole: probe_timeout, database.action_timeout",
        "MySQLConnectTimeoutSeconds MySQLTopologyReadTimeoutSeconds ReasonableInstanceCheckSeconds
         InstanceBulkOperationsWaitTimeoutSeconds",
    ),
    (
        "connections to database servers have no such setting",
        "MySQLConnectionLifetimeSeconds MySQLTopologyMaxAllowedPacket TLSCacheTTLFactor",
    ),
    (
        "probes and operations have bounds of their own, and probes of dead servers back off",
        "DiscoveryMaxConcurrency DiscoveryQueueCapacity DeadInstanceDiscoveryMaxConcurrency
         DeadInstancePollSecondsMax DeadInstancePollSecondsMultiplyFactor MaxConcurrentReplicaOperations",
    ),
    (
        "a server's name is not looked up in DNS, except to connect; see database.naming",
        "ExpiryHostnameResolvesMinutes RejectHostnameResolvePattern SupportFuzzyPoolHostnames",
    ),
    (
        "it only shortens or labels the messages of the API",
        "ReduceReplicationAnalysisCount
         PrependMessagesWithOrcIdentity CustomOrcIdentity",
    ),
    (
        "a failure is confirmed by a majority of observers, at their own pace",
        "ExpectFailureAnalysisConcensus FailureDetectionPeriodBlockMinutes",
    ),
    (
        "a recovery always detaches the new primary and marks lost servers, and waits for no replica that lags",
        "MasterFailoverLostInstancesDowntimeMinutes MasterFailoverDetachSlaveMasterHost
         MasterFailoverDetachReplicaMasterHost PostponeSlaveRecoveryOnLagMinutes PostponeReplicaRecoveryOnLagMinutes",
    ),
    (
        "orchestrator itself no longer reads this",
        "DatabaselessMode__experimental BufferBinlogEvents BinlogFileHistoryDays MaintenanceOwner
         ReadLongRunningQueries DiscoveryPollSeconds ActiveNodeExpireSeconds AuditPageSize
         SlaveStartPostWaitMilliseconds MySQLTopologyMaxPoolConnections MaintenancePurgeDays MaintenanceExpireMinutes
         HttpTimeoutSeconds AgentAutoDiscover PseudoGTIDCoordinatesHistoryHeuristicMinutes
         PseudoGTIDPreferIndependentMultiMatch MaxOutdatedKeysToShow StatusSimpleHealth",
    ),
];
