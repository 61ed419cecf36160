//! Finds what would hinder a failover, before there is one.

use super::Warning;
use crate::BinlogFormat::{Mixed, Row, Statement};
use crate::{GroupKind, Instance, InstanceKey, Picture, Policy, setup};

/// The warnings for a server that answers.
pub(super) fn of(key: &InstanceKey, instance: &Instance, picture: &Picture, policy: &Policy) -> Vec<Warning> {
    let keys = picture.replicas(key);
    let replicas: Vec<&Instance> = keys.iter().filter_map(|replica| picture.current(replica)).collect();
    let logging = || replicas.iter().filter(|replica| replica.relays());
    let has_format = |format| logging().any(|it| it.binlog.as_ref().is_some_and(|binlog| binlog.format == format));
    let releases: Vec<_> = logging().map(|replica| replica.version.series()).collect();
    let is_primary = picture.is_primary(key);
    let semi_sync = &instance.semi_sync;
    let lacks_acknowledgements =
        semi_sync.is_source_enabled && !semi_sync.is_source_active && semi_sync.clients < semi_sync.wait_count;
    let cluster = picture.registry.cluster_of(key).filter(|_| is_primary && instance.group.is_none());
    let cluster = cluster.filter(|it| !replicas.is_empty() && picture.registry.active_recovery(it.id).is_none());
    let warnings = [
        (Warning::StatementAndMixed, is_primary && has_format(Statement) && has_format(Mixed)),
        (Warning::StatementAndRow, is_primary && has_format(Statement) && has_format(Row)),
        (Warning::MixedAndRow, is_primary && has_format(Mixed) && has_format(Row)),
        (Warning::SeveralReleases, is_primary && releases.iter().any(|it| *it != releases[0])),
        (Warning::NoLoggingReplicas, is_primary && replicas.len() > 1 && releases.is_empty()),
        (Warning::GtidModes, replicas.iter().any(|replica| replica.gtid_mode != instance.gtid_mode)),
        (Warning::Errant, keys.iter().any(|replica| !picture.errant(replica).is_empty())),
        (Warning::NoGtids, is_primary && replicas.len() > 1 && replicas.iter().any(|replica| !replica.has_gtids)),
        (Warning::ReadOnly, is_primary && instance.is_read_only),
        (Warning::TooFewSemiSyncReplicas, is_primary && lacks_acknowledgements),
        (Warning::Galera, picture.group_kind(key) == Some(GroupKind::Galera)),
        (Warning::ImmovableSource, is_primary && picture.feeds(key).iter().any(Result::is_err)),
        (Warning::NoPromotableReplica, cluster.is_some_and(|it| setup::likely_successor(it, picture, policy).is_err())),
    ];
    warnings.into_iter().filter_map(|(warning, applies)| applies.then_some(warning)).collect()
}
