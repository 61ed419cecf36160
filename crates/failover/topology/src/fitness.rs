//! What a server is fit for. Promoting, lending, moving, rejoining and publishing all ask here, and so does `check`.
//!
//! Each [`Doubt`] is a fact about a server, and [`Doubt::bars`] says which duties it rules out. A server that does not
//! answer has no evidence, and is fit for nothing. What operators merely prefer (rules, places) is not decided here.

use crate::policy::is_listed;
use crate::{Gtids, Instance, InstanceKey, Picture, Policy, PromotionRule, Standing, Symptom};

/// What a server may be used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// It becomes the primary.
    Lead,
    /// It becomes the primary in a failover that an operator forces.
    LeadByForce,
    /// What it has received from the primary goes to a candidate, or to a rebuilt server.
    Lend,
    /// It gets a new source.
    Follow,
    /// It becomes the source of a replica.
    Feed,
    /// It is published as a replica.
    Read,
}

/// Why a server is not fit for some duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// Nothing current is known about it.
    #[error("it does not answer")]
    Silent,
    /// It was restored from an older backup, say. A replica skips what has its own `server_id`, so it can't catch up.
    #[error("it lacks transactions that it once wrote, and would skip them")]
    Rewound,
    /// It has used GTIDs again, or has lost transactions that newer GTIDs hide.
    #[error("its GTIDs may stand for different transactions than the primary's")]
    Diverged,
    /// Anybody with a replication account can attach a server. In a role, it would get queries and passwords.
    #[error("Quorate does not expect a replica of that name")]
    Untrusted,
    /// It leads a cluster that this one feeds.
    #[error("it is the primary of a different cluster")]
    Foreign,
    /// It holds transactions back on purpose.
    #[error("it is delayed")]
    Delayed,
    /// Its transactions can't be compared with those of others.
    #[error("it has several sources")]
    SeveralSources,
    /// It can't pass anything on.
    #[error("it writes no binary log")]
    NoBinlog,
    /// Its data is less than the primary's.
    #[error("filters keep some of the primary's writes from it")]
    Filtered,
    /// It skips what a server above it writes, and its position passes that.
    #[error("its IGNORE_SERVER_IDS lists a server above it")]
    IgnoresSource,
    /// It skips what a server above it writes, without an error.
    #[error("a server above it has the same server_id")]
    SharesServerId,
    /// Its GTIDs look right all the same.
    #[error("it has skipped, filtered or disowned transactions, so its rows may differ from the primary's")]
    HiddenDifferences,
    /// Its replicas would get less than it has.
    #[error("its binary log has filters that the primary's lacks")]
    FilteredBinlog,
    /// Its data is more than the primary's.
    #[error("it has errant transactions")]
    Errant,
    /// Its group decides who writes.
    #[error("it is in a replication group or a Galera cluster")]
    Grouped,
    /// Somebody may be loading it, and then its GTIDs say nothing about its data.
    #[error("it is in maintenance")]
    Maintenance,
    /// It lets no application in.
    #[error("it is in offline_mode")]
    Offline,
    /// It has not rejoined yet.
    #[error("a recovery has left it out")]
    LeftOut,
    /// An operator has taken it out of service.
    #[error("it is in downtime")]
    Downtime,
    /// Its clients are being sent to its successor.
    #[error("it was the primary a moment ago")]
    Evicting,
}

impl Doubt {
    /// All that a server that answers can have. The first that applies is reported.
    const OF_ANSWERS: [Self; 19] = {
        use Doubt::*;
        [
            Rewound,
            Diverged,
            Untrusted,
            Foreign,
            Delayed,
            SeveralSources,
            NoBinlog,
            Filtered,
            IgnoresSource,
            SharesServerId,
            HiddenDifferences,
            FilteredBinlog,
            Errant,
            Grouped,
            Maintenance,
            Offline,
            LeftOut,
            Downtime,
            Evicting,
        ]
    };

    /// Whether it rules a duty out.
    fn bars(self, duty: Duty) -> bool {
        use Duty::*;
        match self {
            Self::Silent | Self::Rewound | Self::Diverged => true,
            Self::Untrusted => duty != Follow,
            Self::Foreign | Self::Delayed | Self::SeveralSources => matches!(duty, Lead | LeadByForce | Lend),
            Self::NoBinlog => matches!(duty, Lead | LeadByForce | Lend | Feed),
            Self::Filtered => matches!(duty, Lead | Lend | Read),
            Self::IgnoresSource | Self::SharesServerId | Self::HiddenDifferences => {
                matches!(duty, Lead | Lend | Feed | Read)
            }
            Self::FilteredBinlog | Self::Errant => matches!(duty, Lead | Lend | Feed),
            Self::Grouped => matches!(duty, Lead | LeadByForce),
            Self::Maintenance | Self::Offline => matches!(duty, Lead | LeadByForce | Feed | Read),
            Self::LeftOut => matches!(duty, Feed | Read),
            Self::Downtime | Self::Evicting => duty == Read,
        }
    }
}

/// What a server is judged by.
pub(crate) struct Evidence<'a> {
    pub(crate) key: &'a InstanceKey,
    pub(crate) instance: &'a Instance,
    /// These compare it with its sources. A recovery takes those away, so it remembers the result. `None` asks the picture.
    pub(crate) is_filtered: Option<bool>,
    pub(crate) is_errant: Option<bool>,
}

impl Picture {
    /// Why a server is not fit for a duty; `None` if it is.
    pub fn doubt(&self, key: &InstanceKey, duty: Duty) -> Option<Doubt> {
        let Some(instance) = self.current(key) else { return Some(Doubt::Silent) };
        self.doubt_by(&Evidence { key, instance, is_filtered: None, is_errant: None }, duty)
    }

    pub(crate) fn doubt_by(&self, evidence: &Evidence, duty: Duty) -> Option<Doubt> {
        Doubt::OF_ANSWERS.into_iter().find(|doubt| doubt.bars(duty) && self.applies(*doubt, evidence))
    }

    fn applies(&self, doubt: Doubt, &Evidence { key, instance, is_filtered, is_errant }: &Evidence) -> bool {
        let (registry, Some(server)) = (&self.registry, self.registry.server(key)) else { return true };
        match doubt {
            Doubt::Silent => false,
            // On MySQL, that makes the transactions of the server above look like its own.
            Doubt::Rewound if registry.shares_server_id(key, instance) => false,
            Doubt::Rewound => {
                server.is_rewound
                    || self.before_rewind(key).is_some()
                    || registry.lacks_own_transactions(key, &self.sightings) == Some(true)
            }
            Doubt::Diverged => registry.may_have_diverged(key, &self.sightings),
            Doubt::Untrusted => server.is_untrusted && !self.admits_untrusted,
            Doubt::Foreign => self.is_primary(key),
            Doubt::Delayed => instance.channels.iter().any(|channel| channel.delay_s > 0),
            Doubt::SeveralSources => instance.channels.len() > 1,
            Doubt::NoBinlog => instance.binlog.is_none(),
            Doubt::Filtered => is_filtered.unwrap_or_else(|| self.is_filtered(key)),
            Doubt::IgnoresSource => self.ignores_source(key, instance),
            Doubt::SharesServerId => registry.shares_server_id(key, instance),
            Doubt::HiddenDifferences => {
                let is_gone = |filters: &String| instance.channel().is_none_or(|it| it.filters != *filters);
                server.has_hidden_differences || server.filtered_by.as_ref().is_some_and(is_gone)
            }
            Doubt::FilteredBinlog => self.has_own_binlog_filters(key, instance),
            Doubt::Errant => is_errant.unwrap_or_else(|| self.has_errant_data(key)),
            Doubt::Grouped => instance.group.is_some(),
            Doubt::Maintenance => server.maintenance.is_some(),
            Doubt::Offline => instance.is_offline,
            Doubt::LeftOut => server.standing != Standing::Member,
            Doubt::Downtime => server.downtime.is_some(),
            Doubt::Evicting => self.evicting.contains(key),
        }
    }

    fn ignores_source(&self, key: &InstanceKey, instance: &Instance) -> bool {
        // With several sources, that is how transactions are kept from arriving twice.
        let [channel] = &instance.channels[..] else { return false };
        let Some(ignored) = channel.options.get("IGNORE_SERVER_IDS") else { return false };
        let mut above =
            self.ancestors(key).into_iter().filter(|it| *it != key).filter_map(|it| self.registry.server(it));
        above.any(|server| ignored.split(',').any(|id| id.trim().parse() == Ok(server.server_id)))
    }

    /// A primary whose commits wait doesn't show its filters. Then it is compared with all servers that do.
    fn has_own_binlog_filters(&self, key: &InstanceKey, instance: &Instance) -> bool {
        let own = instance.binlog_filters().filter(|filters| !filters.is_empty());
        let Some((own, cluster)) = own.and_then(|own| Some((own, self.registry.cluster_of(key)?))) else {
            return false;
        };
        let logs_more = |key| Some(own.are_stricter_than(self.instance(key)?.binlog_filters()?));
        logs_more(&cluster.primary)
            .unwrap_or_else(|| self.registry.servers_of(cluster.id).any(|(key, _)| logs_more(key) == Some(true)))
    }

    /// What a primary was seen to have, if it has come back with less. It must take no writes, which would use those GTIDs
    /// again.
    pub(crate) fn before_rewind(&self, key: &InstanceKey) -> Option<Gtids> {
        let is_accepted = self.registry.server(key)?.maintenance.is_some();
        self.registry.before_rewind(key, &self.sightings).filter(|_| !is_accepted)
    }

    /// Whether a primary is known to have all that it ever had.
    pub(crate) fn is_whole(&self, key: &InstanceKey) -> bool {
        self.replica_ahead_of(key).is_none()
            && self.before_rewind(key).is_none()
            && self.registry.missing_witness(key, &self.sightings).is_none()
    }

    /// Whether an operator has said that it must never be promoted.
    pub(crate) fn is_ruled_out(&self, key: &InstanceKey, policy: &Policy) -> bool {
        self.rule(key) == PromotionRule::MustNot || is_listed(&policy.never_promoted, key)
    }

    /// Whether a deposed primary lives, and is not confirmed to refuse writes. Its cluster may have two writers.
    pub fn is_unfenced(&self, key: &InstanceKey) -> bool {
        use Symptom::{DiskFull, Hung, Refusing, TooManyConnections};
        let server =
            self.registry.server(key).filter(|it| it.standing == Standing::Deposed && it.maintenance.is_none());
        let Some(sighting) = server.and(self.sightings.get(key)) else { return false };
        match (sighting.current(), &sighting.error) {
            (Some(instance), _) => !instance.is_fenced() && !self.is_successor(key, instance),
            (None, Some(error)) => matches!(error.symptom, Refusing | TooManyConnections | Hung | DiskFull),
            (None, None) => false,
        }
    }

    /// Whether a fenced name leads to the server that is to take writes. The name may have been moved there, or the
    /// server is a failed candidate that gets another try, or an operator has failed back to it.
    pub(crate) fn is_successor(&self, key: &InstanceKey, instance: &Instance) -> bool {
        let Some(cluster) = self.registry.cluster_of(key) else { return false };
        let active = self.registry.active_recovery(cluster.id);
        let appointed = active.filter(|it| it.kind != crate::Kind::Rehome).and_then(|it| it.successor.as_ref());
        self.instance(appointed.unwrap_or(&cluster.primary)).is_some_and(|it| {
            it.identity == instance.identity || (active.is_none() && self.registry.is_reinstated(key, instance, it))
        })
    }
}
