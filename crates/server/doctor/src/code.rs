//! The kinds of findings, and how serious each is.

/// How serious a finding is. The worst is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// Worth knowing, and often intended.
    Note,
    /// Needs attention soon.
    Warning,
    /// Needs attention now.
    Critical,
}

impl Severity {
    /// Its word in the API and in the terminal.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// A kind of finding. They are listed worst first, which is the order in which they are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Code {
    /// No server answers the agent that was asked.
    NoServer,
    /// A file of a running server's log or snapshot has been deleted.
    LogDeleted,
    /// The file with a running server's id has been deleted.
    NodeIdDeleted,
    /// A server of a different cluster has met this one.
    DifferentCluster,
    /// Two servers run with the same id.
    DuplicateServer,
    /// A server has acknowledged writes that the cluster lacks.
    WritesLost,
    /// No server knows a leader, or no majority can be reached.
    NoLeader,
    /// Writes stop if one more voter fails.
    NoFailureTolerance,
    /// A server has no room for its log.
    DiskFull,
    /// A server's disk or state makes no progress.
    ServerStalled,
    /// A certificate or CA has expired.
    CertificateExpired,
    /// A certificate or CA is about to expire.
    CertificateNearlyExpired,
    /// Commands can be run over the network without a token.
    AnyoneCanRunCommands,
    /// The secrets of all tokens, or the gossip key, can be read over the network without a token.
    AnyoneCanReadSecrets,
    /// Gossip on the network is not encrypted.
    GossipUnencrypted,
    /// A server answers nobody.
    ServerUnreachable,
    /// A server answers, but does not keep up with the leader.
    ServerUnhealthy,
    /// A server runs on a copy of its data directory, and doesn't vote yet.
    ServerWentBack,
    /// A node can't reach a port of a node that is up.
    PortBlocked,
    /// A node reaches a port, but the handshake fails.
    HandshakeRefused,
    /// There are fewer servers than `bootstrap_expect` says.
    ServersMissing,
    /// A server that is meant to vote has waited long for that.
    NoVote,
    /// Writes stop if one redundancy zone fails.
    NoZoneTolerance,
    /// An agent can't keep its entries in the catalog current.
    SyncFailing,
    /// A client agent has failed.
    AgentUnreachable,
    /// An agent is alive, but its requests don't reach the leader.
    AgentCutOff,
    /// A client agent asks to join, and is refused.
    AgentRefused,
    /// An agent's disk makes no progress.
    AgentStalled,
    /// The catalog differs from what an agent has.
    CatalogDiffers,
    /// The servers refuse an agent's token for DNS.
    DnsTokenRefused,
    /// An agent's token for DNS may not read some healthy instances.
    DnsHidesServices,
    /// An agent answers from an outdated copy of the catalog.
    DnsOutdated,
    /// A prepared query runs with a token that no longer exists.
    QueryTokenRefused,
    /// An Envoy or a gRPC program lacks a part of its configuration.
    XdsFailing,
    /// An agent loses some of its own tokens when it stops.
    TokensNotSaved,
    /// A copy of another datacenter's data is behind.
    ReplicationFailing,
    /// A database cluster would get no new primary.
    NoDatabaseFailover,
    /// Some evidence is missing.
    NotExamined,
    /// A server is running out of disk space.
    DiskLow,
    /// A server's syncs are slow.
    DiskSlow,
    /// A node's clock differs from the others.
    ClockOffset,
    /// A certificate or CA is due for renewal.
    CertificateExpiring,
    /// The files of a certificate or CA no longer have what an agent uses.
    CertificateNotLoaded,
    /// An API on the network has no ACLs.
    AclsOff,
    /// An API on the network allows whatever no rule denies.
    AclsAllowByDefault,
    /// An API on the network accepts any token while no server answers.
    AclsAllowWhenDown,
    /// An API on the network accepts writes without a token.
    WritesWithoutToken,
    /// An API on the network shows more than services and nodes without a token.
    ReadsWithoutToken,
    /// Script checks can be registered over the network with a token.
    RemoteScriptChecks,
    /// A stored ACL policy has a part that is not valid.
    InvalidPolicy,
    /// A stored auth method has settings that are not valid.
    InvalidAuthMethod,
    /// A stored binding rule can't work with its auth method.
    InvalidBindingRule,
    /// Nodes on the network don't verify each other's certificates.
    TlsUnverified,
    /// No snapshot is on record.
    NoBackup,
    /// The last snapshot is old.
    BackupOld,
    /// The servers run different releases.
    MixedReleases,
    /// The servers run one release, but some agents run a different build.
    MixedBuilds,
    /// An upgrade waits to be finalized.
    UpgradeNotFinalized,
    /// A service has a name that DNS can't express.
    NameNotInDns,
    /// A new server waits for its vote.
    VotePending,
    /// There is only one voter.
    SingleServer,
    /// There is an even number of voters.
    EvenVoters,
    /// A server keeps its data in memory.
    DevMode,
}

impl Code {
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    /// Its name in the API and in the terminal.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// How serious it is. A code has only one severity, so ignoring a warning never hides something critical.
    pub fn severity(self) -> Severity {
        match self {
            Self::NoServer
            | Self::LogDeleted
            | Self::NodeIdDeleted
            | Self::DifferentCluster
            | Self::DuplicateServer
            | Self::WritesLost
            | Self::NoLeader
            | Self::NoFailureTolerance
            | Self::DiskFull
            | Self::ServerStalled
            | Self::CertificateExpired
            | Self::CertificateNearlyExpired
            | Self::GossipUnencrypted
            | Self::AnyoneCanRunCommands
            | Self::AnyoneCanReadSecrets => Severity::Critical,
            Self::ServerUnreachable
            | Self::ServerUnhealthy
            | Self::ServerWentBack
            | Self::PortBlocked
            | Self::HandshakeRefused
            | Self::ServersMissing
            | Self::NoVote
            | Self::NoZoneTolerance
            | Self::SyncFailing
            | Self::AgentUnreachable
            | Self::AgentCutOff
            | Self::AgentRefused
            | Self::AgentStalled
            | Self::QueryTokenRefused
            | Self::CatalogDiffers
            | Self::DnsTokenRefused
            | Self::DnsHidesServices
            | Self::DnsOutdated
            | Self::XdsFailing
            | Self::TokensNotSaved
            | Self::ReplicationFailing
            | Self::NoDatabaseFailover
            | Self::NotExamined
            | Self::DiskLow
            | Self::DiskSlow
            | Self::ClockOffset
            | Self::CertificateExpiring
            | Self::CertificateNotLoaded
            | Self::AclsOff
            | Self::AclsAllowByDefault
            | Self::AclsAllowWhenDown
            | Self::WritesWithoutToken
            | Self::ReadsWithoutToken
            | Self::RemoteScriptChecks
            | Self::InvalidPolicy
            | Self::InvalidAuthMethod
            | Self::InvalidBindingRule
            | Self::TlsUnverified
            | Self::NoBackup
            | Self::BackupOld
            | Self::MixedReleases => Severity::Warning,
            Self::MixedBuilds
            | Self::UpgradeNotFinalized
            | Self::NameNotInDns
            | Self::VotePending
            | Self::SingleServer
            | Self::EvenVoters
            | Self::DevMode => Severity::Note,
        }
    }
}
