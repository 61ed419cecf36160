//! Every route of orchestrator has an answer, and those that change something are known as mutations.

use super::World;
use crate::routes::{Handler, ROUTES, find};

/// orchestrator's routes that change something, by what follows their names.
#[rustfmt::skip]
const MUTATIONS: &[(&str, &str)] = &[
    ("", "disable-global-recoveries enable-global-recoveries ack-all-recoveries untag-all grab-election reelect
          submit-masters-to-kv-stores"),
    ("/shop", "forget-cluster set-cluster-alias submit-masters-to-kv-stores submit-pool-instances force-master-failover
          graceful-master-takeover graceful-master-takeover-auto ack-recovery/cluster ack-recovery/cluster/alias
          raft-yield raft-yield-hint raft-add-peer raft-remove-peer"),
    ("/7", "end-maintenance ack-recovery ack-recovery/uid"),
    ("/a/b", "untag-all"),
    ("/db2/3306", "regroup-slaves regroup-replicas regroup-slaves-gtid regroup-replicas-gtid move-up move-up-slaves
          move-up-replicas repoint-slaves repoint-replicas make-co-master enslave-siblings take-siblings enslave-master
          take-master enable-gtid disable-gtid gtid-errant-reset-master gtid-errant-inject-empty skip-query start-slave
          start-replica restart-slave restart-replica stop-slave stop-replica stop-slave-nice stop-replica-nice
          reset-slave reset-replica detach-slave detach-replica reattach-slave reattach-replica detach-slave-master-host
          detach-replica-master-host reattach-slave-master-host reattach-replica-master-host flush-binary-logs
          enable-semi-sync-master disable-semi-sync-master enable-semi-sync-replica disable-semi-sync-replica
          set-read-only set-writeable tag untag discover async-discover refresh forget end-maintenance end-downtime
          deregister-hostname-unresolve recover recover-lite graceful-master-takeover graceful-master-takeover-auto
          force-master-failover ack-recovery/instance"),
    ("/db2/3306/7", "purge-binary-logs delay-replication kill-query untag register-hostname-unresolve
          register-candidate"),
    ("/db2/3306/a/b", "tag begin-maintenance begin-downtime"),
    ("/db2/3306/a/b/1h", "begin-downtime"),
    ("/db2/3306/db3/3306", "relocate relocate-below relocate-slaves relocate-replicas move-below repoint move-below-gtid
          move-slaves-gtid move-replicas-gtid recover recover-lite graceful-master-takeover
          graceful-master-takeover-auto force-master-takeover"),
    ("/shop/db3/3306", "graceful-master-takeover graceful-master-takeover-auto force-master-takeover"),
];

/// Those that only read.
#[rustfmt::skip]
const READS: &[(&str, &str)] = &[
    ("", "all-instances search problems downtimed masters clusters clusters-info bulk-instances bulk-promotion-rules
          audit tagged?tag=a maintenance replication-analysis replication-analysis-changelog automated-recovery-filters
          audit-failure-detection audit-recovery blocked-recoveries check-global-recoveries headers health lb-check
          _ping leader-check raft-peers raft-state raft-leader raft-health raft-status status routed-leader-check"),
    ("/shop", "search problems downtimed master cluster cluster/alias cluster-info cluster-info/alias cluster-osc-slaves
          cluster-osc-replicas topology topology-tabulated topology-tags cluster-pool-instances replication-analysis
          heuristic-cluster-pool-instances heuristic-cluster-pool-lag audit-failure-detection/alias
          audit-recovery/cluster audit-recovery/alias active-cluster-recovery recently-active-cluster-recovery
          blocked-recoveries/cluster"),
    ("/shop/1", "cluster-pool-instances heuristic-cluster-pool-instances heuristic-cluster-pool-lag
          audit-recovery/cluster audit-failure-detection/alias audit-recovery/alias"),
    ("/503", "leader-check audit audit-failure-detection audit-failure-detection/id audit-recovery audit-recovery/id
          audit-recovery/uid audit-recovery-steps"),
    ("/db2/3306", "restart-slave-statements restart-replica-statements locate-gtid-errant instance instance-replicas
          cluster/instance topology topology-tabulated topology-tags audit/instance resolve tags in-maintenance
          replication-analysis/instance recently-active-instance-recovery"),
    ("/db2/3306?tag=a", "tag-value"),
    ("/db2/3306/a", "tag-value"),
    ("/db2/3306/1", "audit/instance"),
    ("/db2/3306/db3/3306", "can-replicate-from can-replicate-from-gtid"),
];

/// Those that Quorate doesn't have.
#[rustfmt::skip]
const ABSENT: &[(&str, &str)] = &[
    ("", "reload-cluster-alias snapshot-topologies raft-snapshot reload-configuration hostname-resolve-cache
          reset-hostname-resolve-cache agents seeds"),
    ("/7", "discovery-metrics-raw discovery-metrics-aggregated discovery-queue-metrics-raw agent agent-umount
          agent-mount discovery-queue-metrics-aggregated backend-query-metrics-raw backend-query-metrics-aggregated
          agent-removelv write-buffer-metrics-raw write-buffer-metrics-aggregated agent-create-snapshot agent-mysql-stop
          agent-abort-seed agent-mysql-start agent-active-seeds agent-recent-seeds agent-seed-details
          agent-seed-states"),
    ("/a/b", "agent-seed agent-custom-command"),
    ("/a/b/c", "raft-follower-health-report"),
    ("/db2/3306", "regroup-slaves-bls regroup-replicas-bls regroup-slaves-pgtid regroup-replicas-pgtid match-up
          match-up-slaves match-up-replicas make-master make-local-master last-pseudo-gtid change-master-credentials"),
    ("/db2/3306/db3/3306", "move-equivalent master-equivalent match match-below match-slaves match-replicas"),
];

fn targets(list: &'static [(&str, &str)]) -> impl Iterator<Item = (String, Handler)> {
    let targets =
        list.iter().flat_map(|(rest, names)| names.split_whitespace().map(move |name| format!("{name}{rest}")));
    targets.map(|target| {
        let (handler, _) = find(&target).unwrap().unwrap_or_else(|| panic!("{target} has no route"));
        (target, handler)
    })
}

#[test]
fn what_changes_something_is_a_mutation() {
    for (target, handler) in targets(MUTATIONS) {
        assert!(handler.is_mutation(), "{target}");
        if let Handler::Refactor(plan) = handler {
            let (_, arguments) = find(&target).unwrap().unwrap();
            let refactoring = plan(&arguments).unwrap();
            // Names that differ in more than their ends would mean that two rows are mixed up.
            assert!(arguments.operation.starts_with(refactoring.name()), "{target} is {refactoring:?}");
        }
    }
}

#[test]
fn no_mutation_takes_a_parameter_that_it_does_not_declare() {
    let refusal = |target: &str| find(target).err().map(|refused| refused.0);
    for (target, _) in targets(MUTATIONS) {
        let joint = if target.contains('?') { '&' } else { '?' };
        let refused = refusal(&format!("{target}{joint}dry-run"));
        assert_eq!(refused.as_deref(), Some(r#"this route takes no parameter "dry-run""#), "{target}");
    }
    let misspelt = refusal("relocate-replicas/db1/3306/db2/3306?patern=db3");
    assert_eq!(misspelt.as_deref(), Some(r#"this route takes no parameter "patern"; did you mean "pattern"?"#));
    assert!(refusal("audit-recovery?unacknowleged=true").is_some());
    assert!(refusal("untag-all?tag=a&tag=b").is_some());
    assert_eq!([refusal("clusters?nocache=7"), refusal("refresh/db1/3306?_=7")], [None, None]);
}

#[test]
fn every_read_succeeds() {
    let mut world = World::new();
    assert_eq!(world.ask("tag/db2/3306/a/b")["Code"], "OK");
    assert_eq!(world.ask("submit-pool-instances/1?instances=db2")["Code"], "OK");
    for (target, handler) in targets(READS) {
        let answer = world.ask(&target);
        assert!(!handler.is_mutation() && answer["Code"] != "ERROR", "{target}: {answer}");
    }
}

#[test]
fn the_other_routes_say_why_they_are_missing() {
    let mut world = World::new();
    for (target, handler) in targets(ABSENT) {
        let Handler::Absent(reason) = handler else { panic!("{target} is served") };
        assert_eq!(world.ask(&target), serde_json::json!({ "Code": "ERROR", "Message": reason, "Details": null }));
    }
}

#[test]
fn the_documentation_names_every_route() {
    let page = include_str!("../../../../../docs/compatibility/orchestrator.md");
    for name in ROUTES.iter().flat_map(|(pattern, _)| pattern.split(['/', ' ']).next().unwrap().split('|')) {
        let is_named = ["`", "/", "[", "?"].iter().any(|end| page.contains(&format!("`{name}{end}")));
        assert!(is_named || name.starts_with("agent") || name.contains("-metrics-"), "{name}");
    }
}
