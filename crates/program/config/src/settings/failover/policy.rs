//! When a database server counts as failed, and what is done then.

use quorate_base::duration::GoDuration;
use quorate_topology::{ClusterFilter, Policy, Reach};
use regex::Regex;

use super::super::resolver::hours;
use super::Block;
use super::block::path;

/// Anything shorter would keep the database servers busy, or take every hiccup for a failure.
const PROBE_TIME_MIN: GoDuration = GoDuration(GoDuration::SECOND.0 / 20);
/// The longest that anything is remembered: ten years.
const MEMORY_MAX: GoDuration = hours(24 * 3_650);

impl Block<'_, '_> {
    pub(super) fn policy(self) -> Policy {
        let default = Policy::default();
        let timing = |key, default| self.milliseconds(key, default, PROBE_TIME_MIN..=hours(1));
        let span = |key, default| self.milliseconds(key, default, GoDuration(0)..=MEMORY_MAX);
        let seconds = |key, default: u64| span(key, default * 1_000).div_ceil(1_000);
        let recover_primaries = self.each("recover_primaries", ClusterFilter::parse);
        let recover_intermediates = match self.has("recover_intermediates") || self.has("orchestrator_config") {
            true => self.each("recover_intermediates", ClusterFilter::parse),
            false => recover_primaries.clone(),
        };
        Policy {
            probe_interval_ms: timing("probe_interval", default.probe_interval_ms),
            probe_timeout_ms: timing("probe_timeout", default.probe_timeout_ms),
            stall_ms: timing("stall_timeout", default.stall_ms),
            lag_max_s: seconds("lag_max", default.lag_max_s),
            forget_after_ms: self.milliseconds(
                "forget_after",
                default.forget_after_ms,
                GoDuration::SECOND..=MEMORY_MAX,
            ),
            ignored: self.each("ignore", Regex::new),
            never_recovered: self.each("never_recover", Regex::new),
            never_promoted: self.each("never_promote", Regex::new),
            trusted: self.trusted(),
            admits_untrusted: self.has("orchestrator_config") && !self.has("trusted_hosts"),
            aliases: self.aliases(),
            recover_primaries,
            recover_intermediates,
            asynchronous: self.each("asynchronous", ClusterFilter::parse),
            require_semi_sync: self.each("require_semi_sync", ClusterFilter::parse),
            allow_filters: self.each("allow_filters", ClusterFilter::parse),
            rebuild_diverged: self.each("rebuild_diverged", ClusterFilter::parse),
            delay_ms: span("delay", default.delay_ms),
            recovers_read_only: self.0.flag(&path("orchestrator.recover_read_only")),
            writes_everywhere: self.text("database.heartbeat_table").is_some(),
            recovers_semi_sync: self.0.flag(&path("orchestrator.recover_semi_sync")),
            enforces_semi_sync_count: self
                .flag("orchestrator.enforce_semi_sync_count", default.enforces_semi_sync_count),
            block_ms: span("block_period", default.block_ms),
            loss_max: self.loss_max(),
            promotion_lag_max_s: Some(seconds("orchestrator.promotion_lag_max", 0)).filter(|seconds| *seconds > 0),
            promotes_only_co_primary: self
                .flag("orchestrator.promote_only_co_primary", default.promotes_only_co_primary),
            reach: self.choice("reach", REACHES).unwrap_or(default.reach),
            drain_patience_ms: timing("drain_patience", default.drain_patience_ms),
            grace_ms: self.milliseconds("takeover_grace", default.grace_ms, GoDuration(0)..=hours(1)),
            takeover_lag_max_s: seconds("takeover_lag_max", default.takeover_lag_max_s),
            detaches_lost: self.flag("orchestrator.detach_lost", default.detaches_lost),
            registration_ttl_ms: span("registration_ttl", default.registration_ttl_ms),
        }
    }

    fn trusted(self) -> Vec<Regex> {
        let listed = self.each("trusted_hosts", Regex::new);
        // Then only a server with a certificate for its name gets as far as a login.
        let is_verified = self.text("database.tls").is_some_and(|mode| mode.eq_ignore_ascii_case("verified"));
        if is_verified && listed.is_empty() { Vec::from_iter(Regex::new("")) } else { listed }
    }

    fn aliases(self) -> Vec<(Regex, String)> {
        let alias = |block: &serde_json::Value| match (block["pattern"].as_str(), block["alias"].as_str()) {
            (Some(pattern), Some(alias)) if !alias.is_empty() => {
                Some((self.parsed("aliases", pattern, Regex::new)?, alias.to_owned()))
            }
            _ => {
                self.report("aliases", "each needs a pattern and an alias");
                None
            }
        };
        self.blocks("aliases").filter_map(alias).collect()
    }

    fn loss_max(self) -> u64 {
        const KEY: &str = "loss_max_transactions";
        let count = self.number(KEY, 0, 0..=i64::MAX) as u64;
        if count > 0 && !self.has("asynchronous") {
            self.report(KEY, "only an asynchronous cluster may lose transactions; list yours in asynchronous");
        }
        count
    }
}

const REACHES: &[(&str, Reach)] =
    &[("anywhere", Reach::Anywhere), ("region", Reach::Region), ("datacenter", Reach::Datacenter)];
