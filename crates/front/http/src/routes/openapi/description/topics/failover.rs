//! Database failover. `testing/acceptance/failover` compares the fields of real answers with these schemas.

use serde_json::Value;

use super::prelude::*;

const INTRODUCTION: &str = "
Watch and change the MySQL and MariaDB clusters that [failover](../../operating/failover.md) looks after. Every
agent has these routes, whether or not orchestrator's API is on. Servers are named `HOST:PORT`. No route blocks, so
poll about once a second.

To change something, get a plan, confirm it with a POST, and poll the operation. So that these routes don't bypass
`failover.api.users`:

- A POST must bring its own ACL token; the agent's default token does not count. With `default_policy = \"allow\"`,
  every token has `operator:write`, so this one also needs `acl:write`.
- Other POSTs are refused, even while ACLs are off, unless the servers' `failover.api` has
  `allow_anonymous_mutations` and no `users`. **That setting lets in whoever reaches any agent of any datacenter**,
  as far as ACLs allow.
- A server with `failover.api.read_only` refuses every POST that it gets. Set it on all servers or on none.

Without a leader, a server repeats its last answer to the same request for clusters or recoveries, if it has one.
`X-Consul-KnownLeader` is then `false`, and `X-Consul-LastContact` is the answer's age in milliseconds. Otherwise
the status is 503, also if the datacenter can't be reached or its servers are too old. For a POST, the text then
says whether the change may still happen.

`quorate failover` does the same through orchestrator's API: `topology` reads a cluster, `relocate` moves a replica,
`graceful-master-takeover-auto` begins a takeover, and `ack-cluster-recoveries` acknowledges all recoveries of a
cluster.";

pub(super) fn topic() -> Topic {
    let operations = [clusters(), changes(), recoveries()].into_iter().flatten().map(at_leader).collect();
    Topic { name: "failover", title: "Database failover", introduction: INTRODUCTION, operations }
}

fn at_leader(operation: Operation) -> Operation {
    operation.fails(503, "The leader can't be reached.")
}

fn naming(operation: Operation) -> Operation {
    operation.fails(404, "What it names is unknown, or failover is not configured.")
}

fn clusters() -> Vec<Operation> {
    let summary = object("DatabaseClusterSummary", "A primary with its replicas, summed up.", cluster_fields());
    let all = object(
        "DatabaseClusters",
        "All clusters.",
        [
            field("Enabled", boolean(), "Whether the servers have a `failover` block."),
            field("RecoveriesDisabled", boolean(), "Whether an operator has turned automatic recoveries off."),
            field("Clusters", list(summary), "The clusters, worst first."),
        ],
    );
    let details = [
        field("Successor", or_null(text()), "The server that would be promoted if the primary died now."),
        field("NoSuccessorReason", or_null(text()), "Why there is none."),
        field("Servers", list(server()), "Its servers."),
    ];
    let one = object("DatabaseCluster", "A primary with its replicas.", cluster_fields().into_iter().chain(details));
    vec![
        get("/v1/failover/clusters", "list_database_clusters", "List clusters").answers(all, "The clusters."),
        get("/v1/failover/cluster/{alias}", "read_database_cluster", "Read a cluster")
            .path("alias", text(), "The cluster's alias.")
            .answers(one, "The cluster with its servers.")
            .with(naming),
    ]
}

fn changes() -> Vec<Operation> {
    let planning = |operation: Operation| {
        operation
            .about("This probes the servers, and changes nothing.")
            .answers(plan(), "The plan, or why the change is not possible.")
            .with(naming)
    };
    let beginning = |operation: Operation| {
        operation
            .about(
                "The leader plans again, and begins if the result is the same. A step can still fail,
                as when a hook objects.",
            )
            .answers(progress(), "The work has begun.")
            .with(naming)
            .fails(409, "The change is refused, or its plan is no longer the confirmed one. Nothing was done.")
    };
    vec![
        planning(get("/v1/failover/move", "plan_move", "Plan to move a replica")),
        beginning(post("/v1/failover/move", "begin_move", "Move a replica")),
        planning(get("/v1/failover/takeover", "plan_takeover", "Plan a graceful takeover")),
        beginning(post("/v1/failover/takeover", "begin_takeover", "Begin a graceful takeover")),
        get("/v1/failover/operation/{id}", "read_database_operation", "Follow an operation")
            .about(
                "Poll until `State` is no longer `running`. The next leader resumes a takeover, but not a move:
                the leader remembers the last 100 moves, and a new one answers 404.",
            )
            .path("id", text(), "The operation's id.")
            .answers(progress(), "The operation.")
            .with(naming),
    ]
}

fn recoveries() -> Vec<Operation> {
    let by_id = |operation: Operation| {
        operation.path("id", unsigned(), "The recovery's id.").answers(recovery(), "The recovery.").with(naming)
    };
    vec![
        get("/v1/failover/recoveries", "list_recoveries", "List recoveries")
            .answers(list(recovery()), "The latest 50, newest first.")
            .with(naming),
        by_id(get("/v1/failover/recovery/{id}", "read_recovery", "Read a recovery")),
        by_id(post("/v1/failover/acknowledge/{id}", "acknowledge_recovery", "Acknowledge a recovery"))
            .about("A recent recovery blocks the next one in its cluster until somebody acknowledges it."),
    ]
}

fn status() -> Value {
    one_of(&["critical", "warning", "unknown", "passing"])
}

fn state() -> Value {
    one_of(&["running", "succeeded", "failed"])
}

fn cluster_fields() -> Vec<Field> {
    vec![
        field("Alias", text(), "Its name."),
        field("Primary", text(), "Its primary."),
        field("ServerCount", unsigned(), "How many servers it has."),
        field("Status", status(), "Its worst finding. `unknown` if there is none, but the primary has not answered."),
        field("Findings", list(finding()), "What is wrong, worst first."),
        field("ActiveRecovery", or_null(unsigned()), "The id of the recovery that is running."),
        field(
            "Unacknowledged",
            list(unsigned()),
            "The failovers and rehomings that succeeded, and that nobody has acknowledged.",
        ),
    ]
}

fn finding() -> Value {
    let codes =
        "orchestrator's name for it, or one of these. `NoWrites`: the cluster takes no writes. `RecoveryBlocked`: a
        recovery is due, but does not begin. `Unacknowledged`: nobody has acknowledged a recovery. `NotReplicating`: a
        replica's thread does not run. `Lagging`: it lags by more than `lag_max` beyond its delay. `NoFailover`: the
        primary would not be replaced if it died. `WritableReplica`: a replica takes writes beside it.";
    object(
        "DatabaseFinding",
        "One thing that is wrong.",
        [
            field("Severity", one_of(&["critical", "warning"]), "How bad it is."),
            field("Code", text(), codes),
            field("Server", text(), "The server that it is about."),
            field(
                "Recovery",
                or_null(unsigned()),
                "The recovery that is in the way, or the latest unacknowledged one.",
            ),
            field("Text", text(), "A sentence for people."),
            field("Since", time(), "When the leader first saw it. It may be older than the leader's term."),
        ],
    )
}

fn server() -> Value {
    let hold = || {
        let fields = [
            field("Owner", text(), "Who asked for it."),
            field("Reason", text(), "Why."),
            field("Until", time(), "When it ends."),
        ];
        or_null(object("DatabaseHold", "A downtime or a maintenance.", fields))
    };
    let roles = one_of(&["primary", "co-primary", "group-member", "replica", "deposed", "stray"]);
    let reachability = one_of(&["up", "suspected", "down", "unknown"]);
    object(
        "DatabaseServer",
        "A database server. `LastSeen` to `ExecutedGTIDs` are from its last answer,
            and `null` or empty if there was none.",
        [
            field("Name", text(), "Its address."),
            field(
                "Source",
                or_null(text()),
                "What it replicates from. Sources can form a ring, or be outside the cluster.",
            ),
            field(
                "Role",
                roles,
                "`deposed` is a former primary that has not rejoined.
                    `stray` is a replica that a recovery left behind.",
            ),
            field("Status", status(), "Its worst finding."),
            field("Reachability", reachability, "`suspected` if some observers have trouble, and `down` if most do."),
            field("Error", or_null(text()), "The error of the last failed probe."),
            field("LastSeen", or_null(time()), "When it last answered."),
            field("Version", or_null(text()), "Its version."),
            field("ReadOnly", or_null(boolean()), "Whether it refuses writes."),
            field("LagSeconds", or_null(unsigned()), "How far it is behind; also `null` while that is unknown."),
            field("SemiSync", or_null(boolean()), "Whether semi-synchronous replication is active."),
            field("Channels", list(channel()), "Its replication channels."),
            field("ExecutedGTIDs", or_null(text()), "The transactions that it has."),
            field("ErrantGTIDs", text(), "Those that its source lacks."),
            field("PromotionRule", text(), "`prefer`, `neutral`, `prefer_not` or `must_not`."),
            field("Datacenter", text(), "Where it is."),
            field("Downtime", hold(), "Its downtime, if it has one."),
            field("Maintenance", hold(), "Its maintenance, if it has one."),
            field("Findings", list(finding()), "What is wrong with it."),
            field(
                "MoveTargets",
                or_null(texts()),
                "The servers that it may be moved below. `null` with more than 100 servers: ask for a plan.",
            ),
        ],
    )
}

fn channel() -> Value {
    let thread = || one_of(&["running", "connecting", "stopped"]);
    object(
        "ReplicationChannel",
        "A replica's link to a source.",
        [
            field("Name", text(), "Its name; empty for the default one."),
            field("Source", or_null(text()), "The source."),
            field("Receiver", thread(), "The IO thread."),
            field("Applier", thread(), "The SQL thread."),
            field("ReceiverError", or_null(text()), "The IO thread's error."),
            field("ApplierError", or_null(text()), "The SQL thread's error."),
            field("DelaySeconds", unsigned(), "The delay that is configured."),
        ],
    )
}

fn plan() -> Value {
    object(
        "DatabasePlan",
        "What a change would do.",
        [
            field("ID", or_null(text()), "Send it as `plan` to confirm; `null` if the change is not possible."),
            field("Name", text(), "The change, for people."),
            field("Steps", texts(), "The steps, for people."),
            field("Successor", or_null(text()), "The new primary of a takeover."),
            field("Refusal", or_null(text()), "Why the change is not possible."),
        ],
    )
}

fn steps() -> Value {
    let fields = [field("Time", time(), "When it happened."), field("Text", text(), "What happened.")];
    list(object("DatabaseStep", "Something that has happened.", fields))
}

fn progress() -> Value {
    object(
        "DatabaseOperation",
        "A move or a takeover that has begun.",
        [
            field("ID", text(), "Its id."),
            field("Name", text(), "The change, for people."),
            field("State", state(), "How far it is."),
            field("Steps", steps(), "What has happened. This doesn't match the plan line by line."),
            field("Error", or_null(text()), "Why it has failed."),
            field("Recovery", or_null(unsigned()), "A takeover is also the recovery with this id."),
        ],
    )
}

fn recovery() -> Value {
    let vote = object(
        "ObserverVote",
        "What a Quorate server said about a database server.",
        [
            field("Observer", text(), "Its name."),
            field(
                "Vote",
                one_of(&["down", "up", "unsure", "none"]),
                "`unsure` if its probe failed in a way that proves nothing.",
            ),
            field("Text", text(), "Its reason."),
        ],
    );
    let acknowledgement = object(
        "Acknowledgement",
        "Somebody has looked at a recovery.",
        [
            field("By", text(), "`token ACCESSOR`, `anonymous`, or a user of orchestrator's API."),
            field("Comment", text(), "Their comment."),
            field("Time", time(), "When."),
        ],
    );
    let kinds = one_of(&["failover", "forced", "takeover", "rehome", "detection"]);
    object(
        "Recovery",
        "The record of a failure or a takeover.",
        [
            field("ID", unsigned(), "Its id."),
            field(
                "Kind",
                kinds,
                "`rehome`: a dead replica's replicas got a new source. `detection`: the failure was only announced.",
            ),
            field("Cluster", text(), "The cluster's alias."),
            field("Description", text(), "What was wrong."),
            field("Failed", text(), "The server that failed, or that handed over."),
            field("Successor", or_null(text()), "The server that took over."),
            field("State", state(), "How far it is."),
            field("Error", or_null(text()), "Why it has failed."),
            field("RequestedBy", or_null(text()), "Who asked for it, such as `token ACCESSOR` or `anonymous`."),
            field("Started", time(), "When it began."),
            field("Ended", or_null(time()), "When it ended."),
            field(
                "LostTransactions",
                unsigned(),
                "How many the successor is known to lack. Without GTIDs, 1 stands for any number.",
            ),
            field("LostReplicas", texts(), "The replicas that it left behind."),
            field("Steps", steps(), "What has happened."),
            field(
                "Votes",
                list(vote),
                "The votes on `Failed` when it began. Takeovers have none, nor do records of older releases.",
            ),
            field("NeedsAcknowledgement", boolean(), "Whether it can still block a later recovery."),
            field("Acknowledgement", or_null(acknowledgement), "Its acknowledgement."),
        ],
    )
}
