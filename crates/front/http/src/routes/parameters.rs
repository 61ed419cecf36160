//! The parameters that the table of routes hands out, by topic. Those that most routes have are in `query::declared`.

use crate::query::declared::{DC, Kind, Parameter, WAIT, flag, number, text, words};

/// A `filter` over the fields of something.
macro_rules! filter {
    ($what:literal) => {
        text("filter", concat!("A [filter](../filters.md) over the fields of ", $what, "."))
    };
}

const DRY_RUN: Parameter = flag("dry-run", "Changes nothing, and answers with what would change.");

// Keys and transactions.

pub(super) const READ_KEYS: &[Parameter] = &[
    flag("raw", "Answers with the bytes of the value alone."),
    flag("recurse", "Reads all keys that start with `{key}`, sorted."),
    flag("keys", "Lists only the names of those keys."),
    text("separator", "With `keys`: cuts each name after the next separator, like a listing of a folder."),
    text("seperator", "An old spelling of `separator`."),
];
const RAW_IN_WRITE: Parameter = flag("raw", "").harmless("Changes nothing. Scripts use one URL to read and to write.");
pub(super) const WRITE_KEY: &[Parameter] = &[
    number("flags", "A number to store with the value; 0 by default."),
    number("cas", "Writes only if this is the key's `ModifyIndex`. With 0, only if the key doesn't exist."),
    text(
        "acquire",
        "The id of a [session](sessions.md). Writes and locks the key, unless a different session holds it or a lock \
         delay is running. The holder may repeat this to change the value.",
    ),
    text("release", "The id of a session. Writes and unlocks the key, if that session holds it."),
    RAW_IN_WRITE,
];
pub(super) const DELETE_KEYS: &[Parameter] = &[
    flag("recurse", "Deletes all keys that start with `{key}`. With an empty one, that is every key."),
    number("cas", "Deletes only if this is the key's `ModifyIndex`. Not with `recurse`."),
    DRY_RUN,
    RAW_IN_WRITE,
];
pub(super) const TRANSACTION: &[Parameter] = &[DRY_RUN];
pub(super) const SEARCH_KEYS: &[Parameter] = &[
    text("q", "The text, of 1 to 256 bytes.").required(),
    text("prefix", "Searches only the keys with this prefix."),
    limit("The most matches, up to 1,000; 100 by default."),
];
const FOLDER: Parameter = text("prefix", "The prefix of the keys.").required();
const SEEN: Parameter = number("seen", "Fails if one of the keys was written after this index.");
pub(super) const DELETE_FOLDER: &[Parameter] = &[FOLDER, SEEN];
pub(super) const MOVE_FOLDER: &[Parameter] =
    &[FOLDER, text("to", "The prefix that they get instead.").required(), SEEN];
pub(super) const WRITE_GRID: &[Parameter] =
    &[number("cas", "The grid's `Index`. Required, except with `dry-run`."), DRY_RUN];

const fn limit(meaning: &'static str) -> Parameter {
    Parameter::new("limit", Kind::Between(1, 1_000), meaning)
}

// The catalog and health.

const NODE_META: Parameter =
    text("node-meta", "`KEY:VALUE`: only nodes with this metadata. Repeat it to require several.").repeated();
const NEAR: Parameter =
    text("near", "Sorts by the estimated round trip from this node; `_agent` stands for the agent's own.");
const TAG: Parameter =
    text("tag", "Only instances with this tag, in any case. Repeat it to require several.").repeated();
const PASSING: Parameter = flag("passing", "Only instances whose checks all pass.");
const DEFAULTS: Parameter =
    flag("merge-central-config", "Merges `proxy-defaults` and `service-defaults` into proxies.");
const PEER: Parameter = text("peer", "Asks for what a peered cluster has. There is none, so this finds nothing.");

pub(super) const REGISTER: &[Parameter] =
    &[text("node-meta", "`KEY:VALUE`: adds to `NodeMeta`, which python-consul does this way. Repeat it for several.")
        .repeated()];
pub(super) const SERVICES: &[Parameter] = &[
    text("tag", "Counts only instances with exactly this tag. Repeat it to require several.").repeated(),
    NODE_META,
    filter!("an instance, as `/v1/catalog/service/{service}` lists it"),
];
pub(super) const INSTANCES: &[Parameter] = &[
    TAG,
    NODE_META,
    NEAR,
    filter!("an element of the answer"),
    DEFAULTS,
    PEER,
    flag("passing", "Only instances whose checks all pass. Not together with `filter`."),
];
pub(super) const NODES: &[Parameter] = &[NODE_META, NEAR, filter!("a node")];
pub(super) const INSTANCE_FILTER: &[Parameter] = &[filter!("an instance")];
pub(super) const NODE_SERVICES: &[Parameter] = &[filter!("an instance"), DEFAULTS];
pub(super) const DATACENTERS: &[Parameter] = &[flag("cached", "Adds the header `X-Cache`, which some clients expect.")];
pub(super) const HEALTH: &[Parameter] = &[
    PASSING,
    TAG,
    NODE_META,
    NEAR,
    filter!("an element of the answer, such as `Service.Meta.version`"),
    DEFAULTS,
    PEER,
];
pub(super) const INGRESS: &[Parameter] = &[PASSING, TAG, NODE_META, NEAR, filter!("an element of the answer"), PEER];
pub(super) const CHECKS: &[Parameter] = &[NODE_META, NEAR, filter!("a check")];
const PASSING_CHECKS: Parameter = flag("passing", "Only checks that pass.");
pub(super) const SERVICE_CHECKS: &[Parameter] = &[PASSING_CHECKS, TAG, NODE_META, NEAR, filter!("a check")];
pub(super) const NODE_CHECKS: &[Parameter] = &[PASSING_CHECKS, filter!("a check")];
pub(super) const CHECK_FILTER: &[Parameter] = &[filter!("a check")];
pub(super) const COORDINATES: &[Parameter] =
    &[text("segment", "Only coordinates with this `Segment`. Those of agents have an empty one.")];
pub(super) const EXECUTE_QUERY: &[Parameter] = &[
    text("near", "Sorts by the round trip from this node, `_agent` or `_ip`, whatever the query says."),
    number("limit", "The most instances to return; all by default."),
    flag("connect", "Looks only for proxies and native instances of the service mesh."),
];
pub(super) const CHANGES: &[Parameter] = &[
    text("prefix", "A prefix of keys; empty for all. Repeat it for several. None may start with another.").repeated(),
    text("service", "The name of a service. Repeat it for several.").repeated(),
    PASSING,
    TAG,
    NODE_META,
    filter!("an instance, as in `/v1/health/service/{service}`"),
    text("index", "Resumes after the event with this id, or after this `X-Consul-Index`."),
    Parameter::new("wait", Kind::Duration, "Ends the answer after one event, which comes within this time."),
];

// Summaries.

pub(super) const SUMMARY_OF_SERVICES: &[Parameter] =
    &[filter!("an instance, as `/v1/health/service/{service}` lists it"), PEER];
pub(super) const SUMMARY_OF_NODES: &[Parameter] = &[filter!("an element of the answer")];
pub(super) const SUMMARY_OF_NODE: &[Parameter] = &[PEER];
pub(super) const TOPOLOGY: &[Parameter] = &[text("kind", "Empty, or `ingress-gateway`.").required()];
pub(super) const EXPORTED: &[Parameter] = &[PEER.required()];
pub(super) const USAGE: &[Parameter] = &[flag("global", "Asks all datacenters.")];

// Events.

pub(super) const FIRE_EVENT: &[Parameter] = &[
    text("node", "A regular expression: only nodes with such a name get it."),
    text("service", "A regular expression: only nodes with such a service get it."),
    text("tag", "A regular expression: that service must have such a tag. Needs `service`."),
];
pub(super) const EVENTS: &[Parameter] = &[text("name", "Only events with this name.")];

// The agent.

const WAN: Parameter = flag("wan", "Means the pool of all datacenters' servers.");

pub(super) const REGISTER_SERVICE: &[Parameter] =
    &[flag("replace-existing-checks", "Removes the instance's checks that the body doesn't have.")];
pub(super) const DEREGISTER: &[Parameter] =
    &[flag("must-exist", "Makes an unknown id an error even while ACLs are off.")];
pub(super) const OWN_SERVICE: &[Parameter] =
    &[text("hash", "Waits until the instance's `ContentHash` differs from this."), WAIT];
pub(super) const NOTE: &[Parameter] = &[text("note", "The check's output.").or_empty()];
pub(super) const MAINTENANCE: &[Parameter] = &[
    Parameter::new("enable", Kind::Boolean, "Whether maintenance begins or ends.").required(),
    text("reason", "Becomes the `Notes` of the check.").or_empty(),
];
const HEALTH_FORMAT: Parameter = words("format", &["json", "text"], "With `text`, answers with the status as a word.");
pub(super) const OWN_HEALTH: &[Parameter] = &[HEALTH_FORMAT];
pub(super) const OWN_HEALTH_BY_NAME: &[Parameter] = &[HEALTH_FORMAT, PASSING];
pub(super) const METRICS: &[Parameter] =
    &[words("format", &["json", "prometheus"], "With `prometheus`, answers in Prometheus's text format.")];
pub(super) const MONITOR: &[Parameter] = &[
    text("loglevel", "The lowest level: `trace`, `debug`, `info`, `warn` or `error`. The default is `info`."),
    flag("logjson", "Makes each line a JSON object."),
];
pub(super) const MEMBERS: &[Parameter] =
    &[WAN, text("segment", "Empty or `_all`, since there is only one segment."), filter!("a member")];
pub(super) const JOIN: &[Parameter] = &[WAN];
pub(super) const FORCE_LEAVE: &[Parameter] = &[flag("prune", "Also removes it from the list of members."), WAN];

// The servers.

const RELAY_FACTOR: Parameter =
    Parameter::new("relay-factor", Kind::Between(0, 5), "How many other members also pass on each answer, up to 5.");
const ALL_DATACENTERS: Parameter = DC.harmless("Changes nothing: the request goes to all datacenters.");

pub(super) const LIST_KEYRING: &[Parameter] = &[RELAY_FACTOR, flag("local-only", "Asks only this datacenter.")];
pub(super) const CHANGE_KEYRING: &[Parameter] =
    &[RELAY_FACTOR, flag("local-only", "Is refused: all datacenters must have the same keys."), ALL_DATACENTERS];
pub(super) const DOCTOR: &[Parameter] =
    &[text("ignore", "The codes of findings that you accept, separated by commas.")];
pub(super) const REMOVE_PEER: &[Parameter] =
    &[text("id", "The server's id."), text("address", "Its address, as `IP:PORT`.")];
pub(super) const TRANSFER: &[Parameter] = &[text("id", "The id of the next leader; by default the leader chooses.")];
pub(super) const WRITE_AUTOPILOT: &[Parameter] = &[number("cas", "Writes only if this is their `ModifyIndex`.")];
pub(super) const JOIN_TOKEN: &[Parameter] = &[
    flag("server", "Makes a token for servers, instead of client agents."),
    text("new-datacenter", "Makes a token with which the datacenter of this name joins the primary."),
    Parameter::new("ttl", Kind::Duration, "How long it lasts; `1h` by default, and a year at most."),
    number("uses", "How many nodes may use it; by default one server, or any number of client agents."),
];
pub(super) const PROMOTE: &[Parameter] =
    &[flag("force", "Doesn't wait for the old primary. Changes that were not copied yet are lost.")];
pub(super) const REPLICATE: &[Parameter] = &[text("owner", "The datacenter that writes the keys.").required()];
pub(super) const ACCEPT: &[Parameter] = &[
    flag("acls", "Accepts the primary's ACLs."),
    flag("config-entries", "Accepts the primary's config entries."),
    text("prefix", "Accepts the owner's keys under this prefix."),
];

// Migration.

const POOL: Parameter = text("join", "`IP:PORT` of a member of a separate pool, whose members count too.");
const CONSUL: Parameter = text("server", "`IP:PORT` of the RPC port of Consul's server.").required();
const EPOCH: Parameter = number("epoch", "The current epoch.").required();
const DEPTH: Parameter = words(
    "depth",
    &["local", "confirmed", "contents"],
    "What it knows alone, also a consistent read, or also its data.",
);

pub(super) const MIGRATION: &[Parameter] = &[POOL];
pub(super) const IN_EPOCH: &[Parameter] = &[EPOCH, POOL];
pub(super) const AT_CONSUL: &[Parameter] = &[CONSUL, POOL];
pub(super) const IN_EPOCH_AT_CONSUL: &[Parameter] = &[EPOCH, CONSUL, POOL];
pub(super) const EXAMINE_CONSUL: &[Parameter] = &[CONSUL, DEPTH.required(), POOL];

// The history.

pub(super) const TIMELINE: &[Parameter] = &[
    text("kind", "Only these kinds, separated by commas."),
    text("service", "Only this service, its config entries, and the nodes that it runs on now."),
    text("node", "Only this node."),
    text("prefix", "Only keys and locks with this prefix."),
    text("since", "Only from this time on."),
    text("until", "Only up to this time."),
    number("before", "Only before this index."),
    limit("Roughly how many events at most; 100 by default."),
];
pub(super) const VERSIONS: &[Parameter] = &[
    text("at", "An index or a time. The first version is then the one of that moment."),
    limit("How many versions at most; 20 by default."),
];
pub(super) const AS_OF: &[Parameter] =
    &[text("at", "An index or a time.").required(), flag("recurse", "Reads all keys that start with `{key}`.")];
pub(super) const UNDO: &[Parameter] = &[
    text("prefix", "Only its keys with this prefix."),
    flag("partial", "Goes ahead without the keys that have a conflict or are missing."),
    DRY_RUN,
];
pub(super) const REVERT: &[Parameter] = &[
    text("at", "An index or a time.").required(),
    flag("partial", "Goes ahead without the keys that have a conflict."),
    DRY_RUN,
];

// Snapshots.

const REVIVE_TOKENS: Parameter =
    flag("revive-tokens", "Brings back tokens that were deleted since, and takes back updates of tokens.");

pub(super) const RESTORE: &[Parameter] = &[
    flag(
        "force",
        "Restores a different cluster's snapshot, although this one has data; or its own, although the disks have no room for a rollback.",
    ),
    REVIVE_TOKENS,
    flag("report", "Answers with what has changed."),
];
pub(super) const PLAN_RESTORE: &[Parameter] = &[REVIVE_TOKENS];
pub(super) const ROLL_BACK: &[Parameter] =
    &[number("before", "The index of the restore to go back to before; by default the last."), REVIVE_TOKENS, DRY_RUN];

// ACLs.

const POLICY: Parameter = Parameter::new("policy", Kind::Id, "Only those that link to the policy with this id.");

pub(super) const TOKEN: &[Parameter] = &[flag("expanded", "Adds its roles, and the rules of all its policies.")];
pub(super) const TOKENS: &[Parameter] = &[
    POLICY,
    Parameter::new("role", Kind::Id, "Only those that link to the role with this id."),
    text("authmethod", "Only those that this auth method issued."),
    text("servicename", "Only those with the identity of this service."),
];
pub(super) const ROLES: &[Parameter] = &[POLICY];
pub(super) const BINDING_RULES: &[Parameter] = &[text("authmethod", "Only the rules of this auth method.")];
pub(super) const EXPLAIN_ACCESS: &[Parameter] = &[
    text("resource", "The kind of resource, as [rules](../acl-rules.md) name it.").required(),
    words("access", &["read", "list", "write"], "The kind of access. Only keys have `list`.").required(),
    text("name", "The resource's name, if its kind has names."),
    Parameter::new("accessor", Kind::Accessor, "The `AccessorID` of the token to explain; by default your own."),
];
/// For a POST that only reads what every datacenter has.
pub(super) const ANY_DATACENTER: &[Parameter] =
    &[DC.harmless("Changes nothing: every datacenter has the same answer.")];

// The service mesh.

const SOURCE: Parameter = text("source", "The service that connects.").required();
const DESTINATION: Parameter = text("destination", "The service that it connects to.").required();

pub(super) const WRITE_ENTRY: &[Parameter] =
    &[number("cas", "Writes only if this is the entry's `ModifyIndex`. With 0, only if it doesn't exist.")];
pub(super) const ENTRIES: &[Parameter] = &[filter!("a `service-defaults` entry, in a list of those")];
pub(super) const DELETE_ENTRY: &[Parameter] = &[number("cas", "Deletes only if this is the entry's `ModifyIndex`.")];
pub(super) const CHAIN: &[Parameter] = &[text("compile-dc", "Compiles the chain as seen from this datacenter.")];
pub(super) const ROOTS: &[Parameter] = &[flag("pem", "Answers with one bundle of certificates.")];
pub(super) const INTENTIONS: &[Parameter] = &[filter!("an intention")];
pub(super) const ENDS: &[Parameter] = &[SOURCE, DESTINATION];
pub(super) const CHECK_INTENTION: &[Parameter] =
    &[SOURCE, DESTINATION, text("source-type", "Must be `consul`, the only type of source.")];
pub(super) const MATCH_INTENTIONS: &[Parameter] = &[
    words("by", &["source", "destination"], "Which end `name` is.").required(),
    text("name", "The service's name. Repeat it for up to 256.").required().repeated(),
];
pub(super) const EXPLAIN_CONNECTION: &[Parameter] = &[
    SOURCE,
    DESTINATION,
    text("path", "The path of an HTTP request to judge."),
    text("method", "Its method; by default `GET`."),
    Parameter::new("header", Kind::Secret, "One of its headers, as `NAME: VALUE`.").repeated(),
];

// Database failover.

const PLAN: Parameter = text("plan", "The `ID` of the plan.").required();
const REPLICA: Parameter = text("server", "The replica to move.").required();
const BELOW: Parameter = text("below", "Its new source, in the same cluster.").required();
const CLUSTER: Parameter = text("cluster", "The cluster's alias.").required();
const SUCCESSOR: Parameter = text("successor", "The new primary; by default the best replica.");

pub(super) const PLAN_MOVE: &[Parameter] = &[REPLICA, BELOW];
pub(super) const MOVE: &[Parameter] = &[REPLICA, BELOW, PLAN];
pub(super) const PLAN_TAKEOVER: &[Parameter] = &[CLUSTER, SUCCESSOR];
pub(super) const TAKEOVER: &[Parameter] = &[CLUSTER, SUCCESSOR, PLAN];
pub(super) const RECOVERIES: &[Parameter] =
    &[text("cluster", "Only those of the cluster with this alias."), number("before", "Only those with a lower id.")];
pub(super) const ACKNOWLEDGE: &[Parameter] = &[text("comment", "One line for the record.").required()];
