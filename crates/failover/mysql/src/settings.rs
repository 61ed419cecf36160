//! How database servers are reached, and what is asked of them beyond their state.

use std::fmt;
use std::time::Duration;

use regex::Regex;

/// The settings of [`crate::Mysql`].
#[derive(Clone, Debug)]
pub struct Settings {
    /// The account for probes and actions. docs/operating/failover.md lists its privileges.
    pub account: Account,
    /// The account that a new channel gets, such as the one of an old primary. Without it, no channel can be created.
    pub replication_account: Option<Account>,
    /// The accounts of the servers that don't have those two. The first match counts.
    pub other_accounts: Vec<OtherAccounts>,
    /// Whether and how connections are encrypted.
    pub tls: Tls,
    /// How long a probe may take as a whole, with a new connection. Default 2 s.
    pub probe_timeout: Duration,
    /// How long an action may take as a whole, not counting a grace time that it is given. Default 10 s.
    pub action_timeout: Duration,
    /// Which name of a server counts.
    pub naming: Naming,
    /// How the replicas of a server are found.
    pub replica_search: ReplicaSearch,
    /// The operator's own queries and patterns.
    pub labels: LabelSources,
    /// The table for heartbeat writes, as `database.table`. Both are created on first use. `None` turns the writes off,
    /// so that a primary that answers but can't commit goes unnoticed. Default `quorate.heartbeat`.
    pub heartbeat_table: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            account: Account::default(),
            replication_account: None,
            other_accounts: Vec::new(),
            tls: Tls::default(),
            probe_timeout: Duration::from_secs(2),
            action_timeout: Duration::from_secs(10),
            naming: Naming::default(),
            replica_search: ReplicaSearch::default(),
            labels: LabelSources::default(),
            heartbeat_table: Some("quorate.heartbeat".to_owned()),
        }
    }
}

impl Settings {
    /// Takes over what a reload can change.
    pub fn adopt_accounts(&mut self, fresh: &Self) {
        self.account.clone_from(&fresh.account);
        self.replication_account.clone_from(&fresh.replication_account);
        self.other_accounts.clone_from(&fresh.other_accounts);
    }
}

/// The accounts on the servers whose `host:port` matches a pattern.
#[derive(Clone, Debug)]
pub struct OtherAccounts {
    pub pattern: Regex,
    pub account: Account,
    pub replication_account: Option<Account>,
}

/// A user of the database servers.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Account {
    pub user: String,
    pub password: String,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Account").field("user", &self.user).finish_non_exhaustive()
    }
}

/// The encryption of connections to database servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// How much is demanded.
    pub mode: TlsMode,
    /// The authorities for [`TlsMode::Verified`], in PEM. `None` stands for those of the operating system.
    pub authorities_pem: Option<Vec<u8>>,
    /// The certificate to show to servers that ask for one.
    pub client: Option<ClientCertificate>,
}

/// How much encryption is demanded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    /// None is used.
    Off,
    /// It is used if the server offers it in a form that we can use. Any certificate is accepted.
    #[default]
    Preferred,
    /// It is always used, and any certificate is accepted. New channels use it, too.
    Required,
    /// It is always used, by new channels too. The certificate must be from a known CA and have the name by which the
    /// server is reached.
    Verified,
}

/// A certificate with its key.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    pub chain_pem: Vec<u8>,
    /// The private key, in PEM.
    pub key_pem: Vec<u8>,
}

impl fmt::Debug for ClientCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientCertificate").finish_non_exhaustive()
    }
}

/// What a server's own name is (orchestrator's `MySQLHostnameResolveMethod`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Naming {
    /// It has none, and keeps the name by which it was found.
    None,
    /// `report_host` with `report_port`. A server without `report_host` keeps the name by which it was found.
    #[default]
    ReportHost,
    /// `hostname` with `port`.
    Hostname,
}

/// How the replicas of a server are found (orchestrator's `DiscoverByShowSlaveHosts`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplicaSearch {
    /// By the names that they report (`SHOW REPLICAS`). If some report none, also in the process list.
    #[default]
    Reported,
    /// Only in the process list. It has no ports, so a replica is expected on the port of its source.
    ProcessList,
}

/// Where [`quorate_topology::Labels`] come from.
///
/// A query gives one value: the first column of its first row. One that fails or is slow leaves the label as it was. A
/// pattern is matched against the host name, and its first group is the value. A query wins over a pattern.
#[derive(Clone, Debug, Default)]
pub struct LabelSources {
    /// `DetectDataCenterQuery`.
    pub datacenter_query: Option<String>,
    /// `DataCenterPattern`.
    pub datacenter_pattern: Option<Regex>,
    /// `DetectRegionQuery`.
    pub region_query: Option<String>,
    pub region_pattern: Option<Regex>,
    /// `DetectPhysicalEnvironmentQuery`.
    pub environment_query: Option<String>,
    /// `PhysicalEnvironmentPattern`.
    pub environment_pattern: Option<Regex>,
    /// `DetectInstanceAliasQuery`.
    pub alias_query: Option<String>,
    /// `DetectClusterAliasQuery`.
    pub cluster_alias_query: Option<String>,
    /// `DetectClusterDomainQuery`.
    pub cluster_domain_query: Option<String>,
    /// `DetectPromotionRuleQuery`: `prefer`, `neutral`, `prefer_not` or `must_not`.
    pub promotion_rule_query: Option<String>,
    /// `DetectSemiSyncEnforcedQuery`: a priority, 0 for never.
    pub semi_sync_priority_query: Option<String>,
    /// `ReplicationLagQuery`: seconds. Only replicas are asked, and a failure makes the server's own figure count.
    pub lag_query: Option<String>,
}

/// Settings that can't work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSettings(pub(crate) String);
