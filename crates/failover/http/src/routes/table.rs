//! All routes, by what follows `/api/`.
//!
//! `a|b` gives a route two names. `{server}` and `{other}` each stand for `host/port`, and any other `{name}` for one
//! segment. A path may end before a part with `?`. Wherever a name has `replica` or `take`, orchestrator's older words
//! `slave` and `enslave` work too.
//!
//! The words after a path are the parameters of its query. A handler sees no others.
//!
//! A mutation needs the right to the clusters of `{server}`, `{other}` and `{cluster}`. One that names none, or names a
//! `{host}`, needs the right to all.

use quorate_failover::Refactoring as R;

use super::Handler::{
    self, Absent, Check, Edit, Govern, LeaderCheck, Local, LocateErrant, Operate, Read, Refactor, Review,
};
use crate::changes::{Operation, edits};
use crate::local;
use crate::reads::{clusters, recoveries, servers};

const PSEUDO_GTID: Handler = Absent("Quorate has no Pseudo-GTID; use relocate or regroup-replicas, which go by GTID");
const EQUIVALENCE: Handler = Absent("Quorate keeps no history of equivalent positions; use relocate");
const AGENTS: Handler = Absent("Quorate does not talk to orchestrator-agent, but has the route rebuild");
const METRICS: Handler = Absent("Quorate has no backend database or queue; its metrics are at /v1/agent/metrics");
const NO_CACHE: Handler = Absent("Quorate has no cache of host names; it resolves them for each new connection");

/// The first pattern that fits counts.
#[rustfmt::skip]
pub(crate) const ROUTES: &[(&str, Handler)] = &[
    // This server, and Quorate's own cluster.
    ("lb-check|_ping", Check(local::ping)),
    ("leader-check/{status}?", Check(local::leader_check)),
    ("routed-leader-check", LeaderCheck),
    ("raft-health", Check(local::raft_health)),
    ("status|health", Check(local::health)),
    ("primary-check/{name}", Local(local::primary_check)),
    ("replica-check/{name}", Local(local::replica_check)),
    ("raft-state", Local(local::raft_state)),
    ("raft-leader", Local(local::raft_leader)),
    ("raft-peers", Local(local::raft_peers)),
    ("raft-status", Local(local::raft_status)),
    ("headers", Local(local::headers)),
    ("grab-election", Govern(local::grab_election)),
    ("reelect", Govern(local::reelect)),
    ("raft-yield/{peer}", Govern(local::yield_to)),
    ("raft-yield-hint/{peer}", Govern(local::yield_by_hint)),
    ("raft-add-peer/{peer}", Govern(local::add_peer)),
    ("raft-remove-peer/{peer}", Govern(local::remove_peer)),

    // Servers.
    ("instance/{server}", Read(servers::one)),
    ("instance-replicas/{server}", Read(servers::replicas)),
    ("all-instances", Read(servers::all)),
    ("search/{text}? s", Read(servers::search)),
    ("problems/{cluster}?", Read(servers::with_problems)),
    ("downtimed/{cluster}?", Read(servers::in_downtime)),
    ("bulk-instances", Read(servers::keys)),
    ("bulk-promotion-rules", Read(servers::promotion_rules)),
    ("resolve/{server}", Read(servers::resolve)),
    ("can-replicate-from/{server}/{other}", Read(servers::can_follow)),
    ("can-replicate-from-gtid/{server}/{other}", Read(servers::can_follow_by_gtid)),
    ("restart-replica-statements/{server} q", Read(servers::restart_statements)),
    ("locate-gtid-errant/{server}", LocateErrant),
    ("discover/{server}", Operate(Operation::Discover)),
    ("async-discover/{server}", Edit(edits::add)),
    ("refresh/{server}", Operate(Operation::Refresh)),
    ("forget/{server}", Edit(edits::forget)),

    // Clusters.
    ("clusters", Read(clusters::names)),
    ("clusters-info", Read(clusters::summaries)),
    ("cluster/{cluster}", Read(servers::all)),
    ("cluster/alias/{cluster}", Read(servers::all)),
    ("cluster/instance/{server}", Read(clusters::members)),
    ("cluster-info/{cluster}", Read(clusters::summary)),
    ("cluster-info/alias/{cluster}", Read(clusters::summary)),
    ("cluster-osc-replicas/{cluster}", Read(clusters::control_replicas)),
    ("masters", Read(clusters::writable_primaries)),
    ("master/{cluster}", Read(clusters::primary)),
    ("topology|topology-tabulated|topology-tags/{cluster}", Read(clusters::drawing)),
    ("topology|topology-tabulated|topology-tags/{server}", Read(clusters::drawing)),
    ("set-cluster-alias/{name} alias", Edit(edits::set_alias)),
    ("forget-cluster/{cluster}", Edit(edits::forget_cluster)),
    ("submit-masters-to-kv-stores/{cluster}?", Operate(Operation::Publish)),

    // What operators say about servers.
    ("maintenance", Read(servers::maintenances)),
    ("in-maintenance/{server}", Read(servers::is_in_maintenance)),
    ("begin-maintenance/{server}/{owner}/{reason}/{duration}?", Edit(edits::begin_maintenance)),
    ("end-maintenance/{server}", Edit(edits::end_maintenance)),
    ("end-maintenance/{maintenance}", Edit(edits::end_maintenance)),
    ("accept-data/{server}", Edit(edits::accept_data)),
    ("begin-downtime/{server}/{owner}/{reason}/{duration}?", Edit(edits::begin_downtime)),
    ("end-downtime/{server}", Edit(edits::end_downtime)),
    ("register-candidate/{server}/{rule}", Edit(edits::set_rule)),
    ("register-hostname-unresolve/{server}/{host}", Edit(edits::set_unresolve)),
    ("deregister-hostname-unresolve/{server}", Edit(edits::set_unresolve)),
    ("tags/{server}", Read(servers::tags)),
    ("tag-value/{server}/{name}? tag", Read(servers::tag_value)),
    ("tagged tag", Read(servers::tagged)),
    ("tag/{server}/{name}?/{value}? tag", Edit(edits::tag)),
    ("untag/{server}/{name}? tag", Edit(edits::untag)),
    ("untag-all/{name}?/{value}? tag", Edit(edits::untag_all)),
    ("attributes/{server}", Read(servers::attributes)),
    ("set-attribute/{server}/{name}/{value}", Edit(edits::set_attribute)),
    ("remove-attribute/{server}/{name}", Edit(edits::set_attribute)),
    ("submit-pool-instances/{pool} instances", Edit(edits::set_pool)),
    ("cluster-pool-instances/{cluster}/{pool}?", Read(clusters::pools)),
    ("heuristic-cluster-pool-instances/{cluster}/{pool}?", Read(clusters::pool_servers)),
    ("heuristic-cluster-pool-lag/{cluster}/{pool}?", Read(clusters::pool_lag)),

    // Moving replicas.
    ("relocate|relocate-below/{server}/{other}", Refactor(|it| Ok(R::Relocate(it.server()?, it.other()?)))),
    ("relocate-replicas/{server}/{other} pattern",
        Refactor(|it| Ok(R::RelocateReplicas(it.server()?, it.other()?, it.pattern()?)))),
    ("move-up/{server}", Refactor(|it| it.server().map(R::MoveUp))),
    ("move-up-replicas/{server} pattern", Refactor(|it| Ok(R::MoveUpReplicas(it.server()?, it.pattern()?)))),
    ("move-below/{server}/{other}", Refactor(|it| Ok(R::MoveBelow(it.server()?, it.other()?)))),
    ("move-below-gtid|move-gtid/{server}/{other}", Refactor(|it| Ok(R::MoveByGtid(it.server()?, it.other()?)))),
    ("move-replicas-gtid/{server}/{other} pattern",
        Refactor(|it| Ok(R::MoveReplicasByGtid(it.server()?, it.other()?, it.pattern()?)))),
    ("repoint/{server}/{other}?", Refactor(|it| Ok(R::Repoint(it.server()?, it.other.clone())))),
    ("repoint-replicas/{server} pattern", Refactor(|it| Ok(R::RepointReplicas(it.server()?, it.pattern()?)))),
    ("regroup-replicas/{server}", Refactor(|it| it.server().map(R::Regroup))),
    ("regroup-replicas-gtid/{server}", Refactor(|it| it.server().map(R::RegroupByGtid))),
    ("take-master/{server}", Refactor(|it| it.server().map(R::TakeSource))),
    ("take-siblings/{server}", Refactor(|it| it.server().map(R::TakeSiblings))),
    ("make-co-master/{server}", Refactor(|it| it.server().map(R::MakeCoPrimary))),

    // Changing one server.
    ("start-replica/{server}", Refactor(|it| it.server().map(R::Start))),
    ("stop-replica/{server}", Refactor(|it| it.server().map(R::Stop))),
    ("stop-replica-nice/{server}", Refactor(|it| it.server().map(R::StopNicely))),
    ("restart-replica/{server}", Refactor(|it| it.server().map(R::Restart))),
    ("reset-replica/{server}", Refactor(|it| it.server().map(R::Reset))),
    ("detach-replica|detach-replica-master-host/{server}", Refactor(|it| it.server().map(R::Detach))),
    ("reattach-replica|reattach-replica-master-host/{server}", Refactor(|it| it.server().map(R::Reattach))),
    ("skip-query/{server}", Refactor(|it| it.server().map(R::Skip))),
    ("delay-replication/{server}/{delay}", Refactor(|it| Ok(R::Delay(it.server()?, it.number("delay")?)))),
    ("enable-gtid/{server}", Refactor(|it| Ok(R::SetGtid(it.server()?, true)))),
    ("disable-gtid/{server}", Refactor(|it| Ok(R::SetGtid(it.server()?, false)))),
    ("gtid-errant-inject-empty/{server}", Refactor(|it| it.server().map(R::InjectErrant))),
    ("gtid-errant-reset-master/{server}", Refactor(|it| it.server().map(R::ForgetErrant))),
    ("enable-semi-sync-master/{server}", Refactor(|it| Ok(R::SetSemiSyncSource(it.server()?, true)))),
    ("disable-semi-sync-master/{server}", Refactor(|it| Ok(R::SetSemiSyncSource(it.server()?, false)))),
    ("enable-semi-sync-replica/{server}", Refactor(|it| Ok(R::SetSemiSyncReplica(it.server()?, true)))),
    ("disable-semi-sync-replica/{server}", Refactor(|it| Ok(R::SetSemiSyncReplica(it.server()?, false)))),
    ("set-read-only/{server}", Refactor(|it| it.server().map(R::SetReadOnly))),
    ("set-writeable/{server}", Refactor(|it| it.server().map(R::SetWritable))),
    ("flush-binary-logs/{server}", Refactor(|it| it.server().map(R::FlushBinlogs))),
    ("purge-binary-logs/{server}/{file} force", Refactor(|it| {
        Ok(R::PurgeBinlogs { key: it.server()?, file: it.text("file")?.to_owned(), is_forced: it.switch("force")? })
    })),
    ("kill-query/{server}/{process}", Refactor(|it| Ok(R::Kill(it.server()?, it.number("process")?)))),
    ("rebuild/{server}/{other}? force", Operate(Operation::Rebuild)),
    ("rebuild-status/{server}", Read(servers::rebuild_status)),

    // Analysis and recovery.
    ("check/{cluster}?", Review),
    ("replication-analysis/{cluster}?", Read(recoveries::analyses)),
    ("replication-analysis/instance/{server}", Read(recoveries::analyses)),
    ("replication-analysis-changelog", Read(recoveries::changelog)),
    ("automated-recovery-filters", Read(recoveries::filters)),
    ("recover/{server}/{other}? skipProcesses", Operate(Operation::Recover)),
    ("recover-lite/{server}/{other}? skipProcesses", Operate(Operation::RecoverWithoutHooks)),
    ("graceful-master-takeover/{cluster}/{other}? skipProcesses", Operate(Operation::Takeover)),
    ("graceful-master-takeover/{server}/{other}? skipProcesses", Operate(Operation::Takeover)),
    ("graceful-master-takeover-auto/{cluster}/{other}? skipProcesses", Operate(Operation::TakeoverByAny)),
    ("graceful-master-takeover-auto/{server}/{other}? skipProcesses", Operate(Operation::TakeoverByAny)),
    ("force-master-failover/{cluster} skipProcesses", Operate(Operation::Force)),
    ("force-master-failover/{server} skipProcesses", Operate(Operation::Force)),
    ("force-master-takeover/{cluster}/{other} skipProcesses", Operate(Operation::Force)),
    ("force-master-takeover/{server}/{other} skipProcesses", Operate(Operation::Force)),
    ("check-global-recoveries", Read(recoveries::global_switch)),
    ("disable-global-recoveries", Edit(edits::disable_recoveries)),
    ("enable-global-recoveries", Edit(edits::enable_recoveries)),
    ("ack-recovery/{recovery} comment", Edit(edits::acknowledge)),
    ("ack-recovery/uid/{recovery} comment", Edit(edits::acknowledge)),
    ("ack-recovery/cluster/{cluster} comment", Edit(edits::acknowledge)),
    ("ack-recovery/cluster/alias/{cluster} comment", Edit(edits::acknowledge)),
    ("ack-recovery/instance/{server} comment", Edit(edits::acknowledge)),
    ("ack-all-recoveries comment", Edit(edits::acknowledge)),

    // What has happened.
    ("audit/{page}?", Read(recoveries::audit)),
    ("audit/instance/{server}/{page}?", Read(recoveries::audit)),
    ("audit-recovery/{page}? unacknowledged", Read(recoveries::history)),
    ("audit-recovery/id/{recovery} unacknowledged", Read(recoveries::history)),
    ("audit-recovery/uid/{recovery} unacknowledged", Read(recoveries::history)),
    ("audit-recovery/cluster/{cluster}/{page}? unacknowledged", Read(recoveries::history)),
    ("audit-recovery/alias/{cluster}/{page}? unacknowledged", Read(recoveries::history)),
    ("audit-recovery-steps/{recovery}", Read(recoveries::steps)),
    ("audit-failure-detection/{page}?", Read(recoveries::detections)),
    ("audit-failure-detection/id/{recovery}", Read(recoveries::detections)),
    ("audit-failure-detection/alias/{cluster}/{page}?", Read(recoveries::detections)),
    ("active-cluster-recovery/{cluster}", Read(recoveries::active)),
    ("recently-active-cluster-recovery/{cluster}", Read(recoveries::recent)),
    ("recently-active-instance-recovery/{server}", Read(recoveries::recent)),
    ("blocked-recoveries", Read(recoveries::blocked)),
    ("blocked-recoveries/cluster/{cluster}", Read(recoveries::blocked)),

    // What Quorate doesn't have.
    ("match|match-below|match-replicas/{server}/{other}", PSEUDO_GTID),
    ("match-up|match-up-replicas|regroup-replicas-pgtid|last-pseudo-gtid/{server}", PSEUDO_GTID),
    ("regroup-replicas-bls/{server}", Absent("Quorate does not know binlog servers; use regroup-replicas")),
    ("move-equivalent/{server}/{other}", EQUIVALENCE),
    ("master-equivalent/{server}/{file}/{position}", EQUIVALENCE),
    ("make-master/{server}", Absent("make-master needs Pseudo-GTID; use recover or force-master-takeover")),
    ("make-local-master/{server}", Absent("make-local-master needs Pseudo-GTID; use take-master or regroup-replicas")),
    ("change-master-credentials/{server}", Absent("Quorate does not change the account of an existing channel")),
    ("snapshot-topologies", Absent("Quorate keeps no history of topologies; see audit and audit-recovery")),
    ("reload-cluster-alias", Absent("there is nothing to reload: aliases follow each probe")),
    ("reload-configuration", Absent("the API can't load files; restart the servers one at a time")),
    ("hostname-resolve-cache|reset-hostname-resolve-cache", NO_CACHE),
    ("raft-snapshot", Absent("Quorate takes snapshots by itself; for a backup, run quorate snapshot save")),
    ("raft-follower-health-report/{token}/{bind}/{advertise}", Absent("Quorate's servers report on their own port")),
    ("discovery-metrics-raw|discovery-metrics-aggregated/{seconds}", METRICS),
    ("discovery-queue-metrics-raw|discovery-queue-metrics-aggregated/{queue}/{seconds}?", METRICS),
    ("backend-query-metrics-raw|backend-query-metrics-aggregated/{seconds}", METRICS),
    ("write-buffer-metrics-raw|write-buffer-metrics-aggregated/{seconds}", METRICS),
    ("agents|seeds", AGENTS),
    ("agent|agent-mount|agent-umount|agent-create-snapshot|agent-removelv/{host}", AGENTS),
    ("agent-mysql-stop|agent-mysql-start|agent-active-seeds|agent-recent-seeds/{host}", AGENTS),
    ("agent-seed-details|agent-seed-states|agent-abort-seed/{seed}", AGENTS),
    ("agent-seed|agent-custom-command/{host}/{argument}", AGENTS),
];
