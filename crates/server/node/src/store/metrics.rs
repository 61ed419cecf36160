//! What a node measures. Metrics that Consul has too use its names.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::metrics::{Counter, Gauge, MetricName, Registry, Sample};
use quorate_state::{Operation, RestoreStep};

/// The node's metrics.
pub(crate) struct Metrics {
    /// Proposals made on this server.
    pub(crate) proposals: Counter,
    /// The time from a proposal to its response, in milliseconds.
    pub(crate) commit_time: Sample,
    /// The time to confirm that a consistent read may be answered, in milliseconds.
    pub(crate) consistent_read_time: Sample,
    /// The time to end a session whose TTL passed, in milliseconds.
    pub(crate) session_end_time: Sample,
    /// The time to reap old tombstones, in milliseconds.
    pub(crate) reap_time: Sample,
    /// The time until a new leader's state is known to be complete, in milliseconds.
    pub(crate) barrier_time: Sample,
    /// The number of such barriers.
    pub(crate) barriers: Counter,
    /// The time to restore an archive, in milliseconds.
    pub(crate) restore_time: Sample,
    /// The number of restores.
    pub(crate) restores: Counter,
    /// The time to make the catalog agree with the pool, in milliseconds.
    pub(crate) reconcile_time: Sample,
    /// The time to correct one member's entry, in milliseconds.
    pub(crate) reconcile_member_time: Sample,
    /// Sessions for which this leader keeps a deadline.
    pub(crate) session_deadlines: Gauge,
    /// Watches of topics, by parked queries, cached answers and the node itself.
    pub(crate) watches: Gauge,
    /// Requests that are waiting for a change.
    pub(crate) parked: Gauge,
    /// How often a parked query was evaluated again.
    pub(crate) parked_evaluated: Counter,
    /// How often a waiting request was woken by a change.
    pub(crate) parked_woken: Counter,
    /// Batches of the change feed with whole lists.
    pub(crate) feed_snapshots: Counter,
    /// Batches of the change feed with changed rows only.
    pub(crate) feed_deltas: Counter,
    /// Batches with changes that were evaluated, and not shared.
    pub(crate) feed_evaluated: Counter,
    /// Queries answered from the cache.
    pub(crate) answers_hit: Counter,
    /// Cacheable queries that missed the cache.
    pub(crate) answers_missed: Counter,
    /// Tokens whose permissions were in the cache, and those whose permissions were not.
    pub(crate) tokens_hit: Counter,
    pub(crate) tokens_missed: Counter,
    /// The time to apply one command, in milliseconds.
    apply_time: Sample,
    /// The time to apply one command, by kind of command.
    kinds: Kinds,
}

/// How long commands take to apply: by kind and, where Consul distinguishes that, by what they do.
struct Kinds {
    key: BTreeMap<&'static str, Sample>,
    txn: Sample,
    session_create: Sample,
    session_destroy: Sample,
    register: Sample,
    deregister: Sample,
    reap: Sample,
    restore: Sample,
    coordinates: Sample,
    autopilot: Sample,
    query_create: Sample,
    query_update: Sample,
    query_delete: Sample,
    acl: Sample,
}

/// The verbs that write a key.
const KEY_VERBS: [&str; 7] = ["set", "cas", "lock", "unlock", "delete", "delete-cas", "delete-tree"];

impl Metrics {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            proposals: registry.counter("consul.raft.apply"),
            commit_time: registry.sample("consul.raft.commitTime"),
            consistent_read_time: registry.sample("consul.rpc.consistentRead"),
            session_end_time: registry.sample("consul.session_ttl.invalidate"),
            reap_time: registry.sample("consul.leader.reapTombstones"),
            barrier_time: registry.sample("consul.leader.barrier"),
            barriers: registry.counter("consul.raft.barrier"),
            restore_time: registry.sample("consul.raft.restoreUserSnapshot"),
            restores: registry.counter("consul.raft.restore"),
            reconcile_time: registry.sample("consul.leader.reconcile"),
            reconcile_member_time: registry.sample("consul.leader.reconcileMember"),
            session_deadlines: registry.gauge("consul.session_ttl.active"),
            watches: registry.gauge("quorate.watches.parked"),
            parked: registry.gauge("consul.rpc.queries_blocking"),
            parked_evaluated: registry.counter("quorate.http.parked.evaluated"),
            feed_snapshots: registry.counter("quorate.feed.snapshots"),
            feed_evaluated: registry.counter("quorate.feed.evaluated"),
            feed_deltas: registry.counter("quorate.feed.deltas"),
            parked_woken: registry.counter("quorate.http.parked.woken"),
            answers_hit: registry.counter("quorate.http.answers.hit"),
            answers_missed: registry.counter("quorate.http.answers.miss"),
            tokens_hit: registry.counter("consul.acl.token.cache_hit"),
            tokens_missed: registry.counter("consul.acl.token.cache_miss"),
            apply_time: registry.sample("consul.raft.fsm.apply"),
            kinds: Kinds::new(registry),
        }
    }

    /// Records that a command was applied.
    pub(crate) fn applied(&self, kind: Option<&Sample>, elapsed: Duration) {
        self.apply_time.record_duration(elapsed);
        if let Some(sample) = kind {
            sample.record_duration(elapsed);
        }
    }

    /// The metric for commands of this kind.
    pub(crate) fn kind_of(&self, operation: &Operation) -> Option<&Sample> {
        let kinds = &self.kinds;
        Some(match operation {
            Operation::Key(operation) => return kinds.key.get(operation.verb.word()),
            Operation::Txn(_) => &kinds.txn,
            Operation::SessionCreate(_) => &kinds.session_create,
            Operation::SessionDestroy(_) => &kinds.session_destroy,
            Operation::Register(_) => &kinds.register,
            Operation::Deregister(_) => &kinds.deregister,
            Operation::Reap(_) => &kinds.reap,
            Operation::Restore(RestoreStep::Commit { .. } | RestoreStep::Replace(_)) => &kinds.restore,
            Operation::UpdateCoordinates(_) => &kinds.coordinates,
            Operation::SetAutopilot(..) => &kinds.autopilot,
            Operation::QueryCreate(_) => &kinds.query_create,
            Operation::QueryUpdate(_) => &kinds.query_update,
            Operation::QueryDelete(_) => &kinds.query_delete,
            Operation::Acl(_) => &kinds.acl,
            Operation::Restore(_)
            | Operation::ActivateFormat(_)
            | Operation::Roster(_)
            | Operation::SetCa(_)
            | Operation::SetServiceCa(_)
            | Operation::AdvanceIndex
            | Operation::SetManualIps(..)
            | Operation::Folder(_)
            | Operation::History(_)
            | Operation::Migrate(..)
            | Operation::Config(_)
            | Operation::Federation(_)
            | Operation::Documents(_) => {
                return None;
            }
        })
    }
}

impl Kinds {
    fn new(registry: &Registry) -> Self {
        let by_operation = |name, operation| registry.sample(MetricName::with_labels(name, &[("op", operation)]));
        Self {
            key: KEY_VERBS.into_iter().map(|verb| (verb, by_operation("consul.fsm.kvs", verb))).collect(),
            txn: registry.sample("consul.fsm.txn"),
            session_create: by_operation("consul.fsm.session", "create"),
            session_destroy: by_operation("consul.fsm.session", "destroy"),
            register: registry.sample("consul.fsm.register"),
            deregister: registry.sample("consul.fsm.deregister"),
            reap: by_operation("consul.fsm.tombstone", "reap"),
            restore: registry.sample("quorate.fsm.restore"),
            coordinates: registry.sample("consul.fsm.coordinate.batch-update"),
            autopilot: registry.sample("consul.fsm.autopilot"),
            query_create: by_operation("consul.fsm.prepared-query", "create"),
            query_update: by_operation("consul.fsm.prepared-query", "update"),
            query_delete: by_operation("consul.fsm.prepared-query", "delete"),
            acl: registry.sample("consul.fsm.acl"),
        }
    }
}
