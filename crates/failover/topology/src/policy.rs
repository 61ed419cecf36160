//! What the operator has decided about detection and recovery.

use regex::Regex;

/// The rules for detection and recovery. They should be the same on all servers.
#[derive(Clone, Debug)]
pub struct Policy {
    /// How often each observer probes each of its database servers. Detection takes half of this on average. Default 1
    /// s.
    pub probe_interval_ms: u64,
    /// How long a probe may take as a whole. A server that is slower than this for most observers counts as down, if
    /// its replicas agree. Default 2 s.
    pub probe_timeout_ms: u64,
    /// How long a primary may commit nothing, with heartbeat writes waiting, before it counts as hung. Default 10 s.
    pub stall_ms: u64,
    /// The lag up to which a replica counts as healthy and is published. Default 10 s.
    pub lag_max_s: u64,
    /// How long a server that never answers stays known. Default 240 hours.
    pub forget_after_ms: u64,
    /// Servers that are never discovered. Matched against the host and against `host:port`, like the next two.
    pub ignored: Vec<Regex>,
    /// Servers whose failure starts no recovery.
    pub never_recovered: Vec<Regex>,
    /// Servers that are never promoted.
    pub never_promoted: Vec<Regex>,
    /// Replicas that may be sent our password, besides those that are trusted anyway.
    pub trusted: Vec<Regex>,
    /// Whether any other replica may be published and promoted too, as with orchestrator. Default: no.
    pub admits_untrusted: bool,
    /// Aliases for clusters whose primary's `host:port` matches. The first match counts.
    pub aliases: Vec<(Regex, String)>,
    /// The clusters whose primary is replaced without being asked. Default: none.
    pub recover_primaries: Vec<ClusterFilter>,
    /// The clusters in which the replicas of a dead replica are moved without being asked. Default: none.
    pub recover_intermediates: Vec<ClusterFilter>,
    /// Those of `recover_primaries` that are not made semi-synchronous. Default: none.
    pub asynchronous: Vec<ClusterFilter>,
    /// The clusters whose primary never commits without a replica. Default: none.
    pub require_semi_sync: Vec<ClusterFilter>,
    /// The semi-synchronous clusters in which a failover may lose what the filters of all servers leave out. Default: none.
    pub allow_filters: Vec<ClusterFilter>,
    /// The clusters in which a diverged or empty server is rebuilt without being asked. Default: none.
    pub rebuild_diverged: Vec<ClusterFilter>,
    /// How long a primary must have been down before it is replaced without being asked. Default 0.
    pub delay_ms: u64,
    /// Whether any read-only primary is made writable, if orchestrator's file says. By default, only one that a restart
    /// or its lease has closed is.
    pub recovers_read_only: Option<bool>,
    /// Whether the primaries of all clusters get heartbeat writes, and not only those of `recover_primaries`. Default: no.
    pub writes_everywhere: bool,
    /// Whether a primary that waits for semi-synchronous replicas gets more of them, if orchestrator's file says. By
    /// default, those of `recover_primaries` do.
    pub recovers_semi_sync: Option<bool>,
    /// Whether a primary also loses the semi-synchronous replicas that it does not wait for. Default: no.
    pub enforces_semi_sync_count: bool,
    /// How long after a recovery its cluster gets no other, unless somebody acknowledges it. Default 1 hour.
    pub block_ms: u64,
    /// How many transactions an automatic promotion in an asynchronous cluster may be known to lose. Default 0.
    pub loss_max: u64,
    /// The lag from which a candidate is not promoted automatically. Default: none.
    pub promotion_lag_max_s: Option<u64>,
    /// Whether only the other co-primary may replace one that has failed. By default it is merely preferred.
    pub promotes_only_co_primary: bool,
    /// How far from the old primary the new one may be. Default: anywhere.
    pub reach: Reach,
    /// How long a candidate may make no progress with its relay log before the next one is tried. Default 30 s.
    pub drain_patience_ms: u64,
    /// How long running writes may take to end in a graceful takeover. Default 2 s.
    pub grace_ms: u64,
    /// The largest lag of a candidate for a graceful takeover, which is about how long nobody can write. Default 20 s.
    pub takeover_lag_max_s: u64,
    /// Whether replicas that can't follow the new primary are detached from the old one. Default: yes.
    pub detaches_lost: bool,
    /// How long a registered promotion rule or pool lasts. Default 1 hour.
    pub registration_ttl_ms: u64,
}

impl Default for Policy {
    fn default() -> Self {
        const HOUR_MS: u64 = 3_600_000;
        Self {
            probe_interval_ms: 1_000,
            probe_timeout_ms: 2_000,
            stall_ms: 10_000,
            lag_max_s: 10,
            forget_after_ms: 240 * HOUR_MS,
            ignored: Vec::new(),
            never_recovered: Vec::new(),
            never_promoted: Vec::new(),
            trusted: Vec::new(),
            admits_untrusted: false,
            aliases: Vec::new(),
            recover_primaries: Vec::new(),
            recover_intermediates: Vec::new(),
            asynchronous: Vec::new(),
            require_semi_sync: Vec::new(),
            allow_filters: Vec::new(),
            rebuild_diverged: Vec::new(),
            delay_ms: 0,
            recovers_read_only: None,
            writes_everywhere: false,
            recovers_semi_sync: None,
            enforces_semi_sync_count: false,
            block_ms: HOUR_MS,
            loss_max: 0,
            promotion_lag_max_s: None,
            promotes_only_co_primary: false,
            reach: Reach::Anywhere,
            drain_patience_ms: 30_000,
            grace_ms: 2_000,
            takeover_lag_max_s: 20,
            detaches_lost: true,
            registration_ttl_ms: HOUR_MS,
        }
    }
}

/// How far from the old primary the new one may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    Datacenter,
    Region,
    Anywhere,
}

/// Selects clusters, in orchestrator's notation: `*`, `alias=NAME`, `alias~=PATTERN`, or a name, an alias or a pattern
/// for the name.
#[derive(Clone, Debug)]
pub struct ClusterFilter {
    text: String,
    pattern: Option<Regex>,
}

impl ClusterFilter {
    /// Selects every cluster.
    pub fn all() -> Self {
        Self { text: "*".to_owned(), pattern: None }
    }

    /// Reads a filter.
    pub fn parse(text: &str) -> Result<Self, regex::Error> {
        let is_literal = text == "*" || text.starts_with("alias=");
        let pattern = (!is_literal).then(|| Regex::new(text.strip_prefix("alias~=").unwrap_or(text))).transpose()?;
        Ok(Self { text: text.to_owned(), pattern })
    }

    /// The filter as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether it selects the cluster with this name and alias.
    pub fn matches(&self, name: &str, alias: &str) -> bool {
        match &self.pattern {
            None => self.text.strip_prefix("alias=").is_none_or(|wanted| wanted == alias),
            Some(pattern) if self.text.starts_with("alias~=") => pattern.is_match(alias),
            Some(pattern) => self.text == name || self.text == alias || pattern.is_match(name),
        }
    }
}

/// Whether any of the patterns matches a server's host, or its `host:port`.
pub(crate) fn is_listed(patterns: &[Regex], key: &crate::InstanceKey) -> bool {
    !patterns.is_empty()
        && patterns.iter().any(|pattern| pattern.is_match(key.host()) || pattern.is_match(&key.to_string()))
}
