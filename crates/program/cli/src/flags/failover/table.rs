//! The commands of `failover`: for each its route, and what is printed of the answer.

use self::Form::*;
use self::Verb::*;

#[derive(Debug)]
pub(crate) struct FailoverCommand {
    pub(crate) name: &'static str,
    pub(crate) verb: Verb,
    /// The path after `/api/`. `{flag}` stands for the value of a flag, and `[flag]` for one that may be missing. `i`
    /// and `d` are the instance and the destination as `host/port`; `cluster` is the alias, or else the instance.
    pub(crate) route: &'static str,
    pub(crate) form: Form,
    pub(crate) summary: &'static str,
}

impl FailoverCommand {
    /// The name with the flags that it takes, such as `recover -i [-d]`.
    pub(crate) fn usage(&self) -> String {
        let mut usage = self.name.to_owned();
        for part in self.route.split(['/', '?', '&', '=']) {
            let flag = match part.trim_matches(['{', '}', '[', ']']) {
                "instance" => "-i".to_owned(),
                "cluster" => "-a|-i".to_owned(),
                name => format!("-{name}"),
            };
            // The owner and the duration have defaults.
            if part.starts_with('[') || matches!(part, "{owner}" | "{duration}") {
                usage += &format!(" [{flag}]");
            } else if part.starts_with('{') {
                usage += &format!(" {flag}");
            }
        }
        usage
    }
}

/// How a request is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    /// It reads, and is repeated if no answer comes.
    Get,
    /// It changes something, and is never repeated.
    Post,
    /// It reads, may be repeated, and fails unless the server itself leads.
    GetOfLeader,
    /// It changes something, is never repeated, and fails unless the server itself leads.
    PostToLeader,
}

/// What is printed of an answer, or of its `Details` if it is an envelope. Each item of a list gets a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Nothing,
    /// The URL of the API. No request is sent.
    Endpoint,
    /// The whole body, also of an error.
    Raw,
    /// JSON, in one line.
    Json,
    /// Texts without quotes.
    Text,
    /// `host:port` of servers or of keys.
    Keys,
    /// `host:port` of the servers with both threads running.
    Replicating,
    /// `host:port` of the servers with both threads stopped.
    Stopped,
    /// `host:port` of the servers that have a stopped thread and an error.
    Broken,
    /// `host:port`, but only if the message is `true`.
    IfTrue,
    /// `replica<source`.
    Moved,
    /// The server that a recovery has promoted.
    Successor,
    Field(&'static str),
    /// Two fields, with a character between them.
    Pairs(&'static str, char, &'static str),
    /// The most frequent value of a field.
    Commonest(&'static str),
    /// `host:port (cluster name): finding`.
    Analysis,
    /// A few lines for each cluster. The exit code is that of a script check.
    Check,
    /// The steps of a rebuild as they begin, until it has ended.
    Rebuild,
}

const fn row(
    name: &'static str,
    verb: Verb,
    route: &'static str,
    form: Form,
    summary: &'static str,
) -> FailoverCommand {
    FailoverCommand { name, verb, route, form, summary }
}

/// All commands, in the order of the help.
#[rustfmt::skip]
pub(crate) const FAILOVER_COMMANDS: &[FailoverCommand] = &[
    // The API itself.
    row("which-api", Get, "", Endpoint, "Prints the API in use"),
    row("api", Get, "{path}", Raw, "Reads any route"),
    row("api-post", Post, "{path}", Raw, "Posts to any route"),
    // Discovery.
    row("discover", Post, "discover/{i}", Keys, "Adds a server, and probes it"),
    row("async-discover", Post, "async-discover/{i}", Nothing, "Adds a server without waiting for it"),
    row("forget", Post, "forget/{i}", Nothing, "Forgets a server"),
    row("forget-cluster", Post, "forget-cluster/{cluster}", Nothing, "Forgets a cluster"),
    // Information.
    row("topology", Get, "topology/{cluster}", Text, "Draws a cluster"),
    row("topology-tabulated", Get, "topology-tabulated/{cluster}", Text, "Draws a cluster in columns"),
    row("topology-tags", Get, "topology-tags/{cluster}", Text, "Draws a cluster with tags"),
    row("snapshot-topologies", Post, "snapshot-topologies", Text, "Not served; see the audit"),
    row("clusters", Get, "clusters-info", Field("ClusterName"), "Lists clusters"),
    row("clusters-alias", Get, "clusters-info", Pairs("ClusterName", ',', "ClusterAlias"),
        "Lists clusters with their aliases"),
    row("search", Get, "search?s={instance}", Keys, "Finds servers by a part of their name"),
    row("instance", Get, "instance/{i}", Keys, "Prints a server's canonical name"),
    row("which-instance", Get, "instance/{i}", Keys, "Same as instance"),
    row("which-master", Get, "instance/{i}", Field("MasterKey"), "Prints a server's source"),
    row("which-replicas", Get, "instance-replicas/{i}", Keys, "Lists a server's replicas"),
    row("which-broken-replicas", Get, "instance-replicas/{i}", Broken, "Lists the replicas that an error has stopped"),
    row("which-cluster", Get, "cluster-info/{cluster}", Field("ClusterName"), "Prints a cluster's name"),
    row("which-cluster-alias", Get, "cluster-info/{cluster}", Field("ClusterAlias"), "Prints a cluster's alias"),
    row("which-cluster-master", Get, "master/{cluster}", Keys, "Prints a cluster's primary"),
    row("which-cluster-instances", Get, "cluster/{cluster}", Keys, "Lists a cluster's servers"),
    row("which-cluster-osc-replicas", Get, "cluster-osc-replicas/{cluster}", Keys,
        "Lists replicas to watch in a schema change"),
    row("which-cluster-osc-running-replicas", Get, "cluster-osc-replicas/{cluster}", Replicating,
        "Lists running replicas to watch in a schema change"),
    row("all-clusters-masters", Get, "masters", Keys, "Lists the writable primaries"),
    row("all-instances", Get, "all-instances", Keys, "Lists all servers"),
    row("downtimed", Get, "downtimed/[cluster]", Keys, "Lists servers in downtime"),
    row("dominant-dc", Get, "masters", Commonest("DataCenter"), "Prints the datacenter with most primaries"),
    row("is-replicating", Get, "instance/{i}", Replicating, "Prints a server if both replication threads run"),
    row("is-replication-stopped", Get, "instance/{i}", Stopped,
        "Prints a server if both replication threads are stopped"),
    row("can-replicate-from", Get, "can-replicate-from/{i}/{d}", IfTrue,
        "Prints the destination if the server can replicate from it"),
    row("can-replicate-from-gtid", Get, "can-replicate-from-gtid/{i}/{d}", IfTrue, "Like can-replicate-from, by GTID"),
    // Moving replicas.
    row("relocate", Post, "relocate/{i}/{d}", Moved, "Moves a replica by the best method"),
    row("relocate-replicas", Post, "relocate-replicas/{i}/{d}?pattern=[pattern]", Keys, "Moves a server's replicas"),
    row("move-up", Post, "move-up/{i}", Moved, "Moves a replica one level up"),
    row("move-up-replicas", Post, "move-up-replicas/{i}?pattern=[pattern]", Keys, "Moves a server's replicas up"),
    row("move-below", Post, "move-below/{i}/{d}", Moved, "Moves a replica below a sibling"),
    row("move-equivalent", Post, "move-equivalent/{i}/{d}", Moved, "Not served; use relocate"),
    row("move-gtid", Post, "move-below-gtid/{i}/{d}", Moved, "Moves a replica by GTID"),
    row("move-replicas-gtid", Post, "move-replicas-gtid/{i}/{d}?pattern=[pattern]", Keys, "Moves replicas by GTID"),
    row("repoint", Post, "repoint/{i}/{d}", Moved, "Points a replica at its source again"),
    row("repoint-replicas", Post, "repoint-replicas/{i}", Keys, "Points a server's replicas at it again"),
    row("regroup-replicas", Post, "regroup-replicas/{i}", Keys, "Puts a server's replicas below the best one"),
    row("regroup-replicas-gtid", Post, "regroup-replicas-gtid/{i}", Keys, "Like regroup-replicas, by GTID"),
    row("take-master", Post, "take-master/{i}", Moved, "Swaps a replica and its intermediate source"),
    row("take-siblings", Post, "take-siblings/{i}", Moved, "Moves a replica's siblings below it"),
    row("make-co-master", Post, "make-co-master/{i}", Moved, "Lets a primary replicate from its replica"),
    row("match", Post, "match/{i}/{d}", Moved, "Needs Pseudo-GTID; use relocate"),
    row("match-up", Post, "match-up/{i}", Moved, "Needs Pseudo-GTID; use move-up"),
    row("match-up-replicas", Post, "match-up-replicas/{i}", Keys, "Needs Pseudo-GTID; use move-up-replicas"),
    row("last-pseudo-gtid", Get, "last-pseudo-gtid/{i}", Text, "Needs Pseudo-GTID"),
    // One server.
    row("start-replica", Post, "start-replica/{i}", Keys, "Starts replication"),
    row("stop-replica", Post, "stop-replica/{i}", Keys, "Stops replication"),
    row("stop-replica-nice", Post, "stop-replica-nice/{i}", Keys, "Stops replication once the relay log is applied"),
    row("restart-replica", Post, "restart-replica/{i}", Keys, "Stops and starts replication"),
    row("restart-replica-statements", Get, "restart-replica-statements/{i}?q={query}", Json,
        "Prints SQL that runs a statement with replication stopped"),
    row("reset-replica", Post, "reset-replica/{i}", Keys, "Removes a replica's channel"),
    row("detach-replica", Post, "detach-replica/{i}", Keys, "Stops replication so that it can't be started"),
    row("reattach-replica", Post, "reattach-replica/{i}", Keys, "Undoes detach-replica"),
    row("detach-replica-master-host", Post, "detach-replica-master-host/{i}", Keys, "Same as detach-replica"),
    row("reattach-replica-master-host", Post, "reattach-replica-master-host/{i}", Keys, "Same as reattach-replica"),
    row("skip-query", Post, "skip-query/{i}", Keys, "Skips the transaction that has failed"),
    row("delay-replication", Post, "delay-replication/{i}/{seconds}", Json, "Sets a replica's delay"),
    row("enable-gtid", Post, "enable-gtid/{i}", Keys, "Replicates by GTID"),
    row("disable-gtid", Post, "disable-gtid/{i}", Keys, "Replicates by file and position"),
    row("which-gtid-errant", Get, "instance/{i}", Field("GtidErrant"), "Prints errant transactions"),
    row("locate-gtid-errant", Get, "locate-gtid-errant/{i}", Text, "Lists the binary logs with errant transactions"),
    row("gtid-errant-inject-empty", Post, "gtid-errant-inject-empty/{i}", Keys,
        "Commits errant transactions as empty ones on the primary"),
    row("gtid-errant-reset-master", Post, "gtid-errant-reset-master/{i}", Keys,
        "Forgets errant transactions, and all binary logs"),
    row("enable-semi-sync-master", Post, "enable-semi-sync-master/{i}", Keys, "Makes commits wait for replicas"),
    row("disable-semi-sync-master", Post, "disable-semi-sync-master/{i}", Keys,
        "Stops commits from waiting for replicas"),
    row("enable-semi-sync-replica", Post, "enable-semi-sync-replica/{i}", Keys,
        "Makes a replica acknowledge transactions"),
    row("disable-semi-sync-replica", Post, "disable-semi-sync-replica/{i}", Keys,
        "Stops a replica from acknowledging transactions"),
    row("set-read-only", Post, "set-read-only/{i}", Keys, "Makes a server read-only"),
    row("set-writeable", Post, "set-writeable/{i}", Keys, "Makes a server writable"),
    row("flush-binary-logs", Post, "flush-binary-logs/{i}", Keys, "Starts a new binary log"),
    row("purge-binary-logs", Post, "purge-binary-logs/{i}/{binlog}?force=[force]", Keys, "Deletes older binary logs"),
    row("rebuild", Post, "rebuild/{i}/[d]?force=[force]", Rebuild,
        "Saves a server's errant transactions, and copies a donor onto it"),
    row("rebuild-status", Get, "rebuild-status/{i}", Rebuild, "Follows a server's last rebuild"),
    // What operators say about servers.
    row("tags", Get, "tags/{i}", Text, "Lists a server's tags"),
    row("tag-value", Get, "tag-value/{i}?tag={tag}", Text, "Prints a tag's value"),
    row("tag", Post, "tag/{i}?tag={tag}", Keys, "Sets a tag"),
    row("untag", Post, "untag/{i}?tag={tag}", Keys, "Removes a tag"),
    row("untag-all", Post, "untag-all?tag={tag}", Keys, "Removes a tag from all servers"),
    row("tagged", Get, "tagged?tag={tag}", Keys, "Lists the servers that have a tag"),
    row("submit-pool-instances", Post, "submit-pool-instances/{pool}?instances={instance}", Text,
        "Sets a pool's servers"),
    row("which-heuristic-cluster-pool-instances", Get, "heuristic-cluster-pool-instances/{cluster}/[pool]", Keys,
        "Lists a cluster's servers in pools"),
    row("begin-downtime", Post, "begin-downtime/{i}/{owner}/{reason}/{duration}", Keys, "Suspends a server's recovery"),
    row("end-downtime", Post, "end-downtime/{i}", Keys, "Ends a server's downtime"),
    row("begin-maintenance", Post, "begin-maintenance/{i}/{owner}/{reason}/{duration}", Keys,
        "Suspends the analysis of a server"),
    row("end-maintenance", Post, "end-maintenance/{i}", Keys, "Ends a server's maintenance"),
    row("accept-data", Post, "accept-data/{i}", Keys, "Readmits a server that has skipped transactions"),
    row("register-candidate", Post, "register-candidate/{i}/{promotion-rule}", Keys, "Sets a server's promotion rule"),
    row("register-hostname-unresolve", Post, "register-hostname-unresolve/{i}/{hostname}", Keys,
        "Sets the name that a server's replicas use for it"),
    row("deregister-hostname-unresolve", Post, "deregister-hostname-unresolve/{i}", Keys,
        "Undoes register-hostname-unresolve"),
    // Recovery.
    row("check", Get, "check/[cluster]", Check, "Says what would happen if a primary died now"),
    row("replication-analysis", Get, "replication-analysis", Analysis, "Lists what is wrong"),
    row("recover", Post, "recover/{i}/[d]", Keys, "Recovers from a server's failure"),
    row("recover-lite", Post, "recover-lite/{i}/[d]", Keys, "Like recover, without hooks"),
    row("graceful-master-takeover", Post, "graceful-master-takeover/{cluster}/[d]", Successor,
        "Replaces a live primary"),
    row("graceful-master-takeover-auto", Post, "graceful-master-takeover-auto/{cluster}/[d]", Successor,
        "Replaces a live primary, by default with the best replica"),
    row("force-master-failover", Post, "force-master-failover/{cluster}", Successor, "Treats a primary as dead"),
    row("force-master-takeover", Post, "force-master-takeover/{cluster}/{d}", Successor,
        "Treats a primary as dead, and promotes the destination"),
    row("ack-cluster-recoveries", Post, "ack-recovery/cluster/{cluster}?comment={reason}", Text,
        "Allows a cluster's next recovery"),
    row("ack-all-recoveries", Post, "ack-all-recoveries?comment={reason}", Text,
        "Allows the next recovery of all clusters"),
    row("disable-global-recoveries", Post, "disable-global-recoveries", Text, "Turns automatic recovery off"),
    row("enable-global-recoveries", Post, "enable-global-recoveries", Text, "Turns automatic recovery on"),
    row("check-global-recoveries", Get, "check-global-recoveries", Text, "Prints whether automatic recovery is on"),
    row("submit-masters-to-kv-stores", Post, "submit-masters-to-kv-stores/[alias]", Pairs("Key", ':', "Value"),
        "Publishes the primaries again"),
    // Quorate's own cluster.
    row("raft-leader", GetOfLeader, "raft-leader", Text, "Prints the leader's address"),
    row("raft-leader-hostname", GetOfLeader, "status", Field("Hostname"), "Prints the leader's name"),
    row("raft-health", Get, "raft-health", Text, "Prints whether the server is healthy"),
    row("raft-elect-leader", PostToLeader, "raft-yield-hint/{hostname}", Text, "Hands leadership to a server"),
];
