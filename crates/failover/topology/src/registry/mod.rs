//! What all servers of Quorate agree on: the database servers, their clusters, what operators have said about them, the
//! recoveries and the audit.
//!
//! Only the leader changes it: it edits a copy, and commits the [documents](Registry::changes_since) that differ.

mod acknowledgements;
mod annotations;
mod clusters;
mod discovery;
mod documents;
mod durability;
mod evidence;
mod rebuilds;
mod recoveries;
mod relay_logs;
mod rewinds;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use annotations::check_alias_text;
pub(crate) use clusters::declared_alias;
pub use documents::DocumentError;
pub use rebuilds::Rebuild;

use crate::protection::Watermark;
use crate::recovery::Recovery;
use crate::{
    Action, ChannelOptions, ClusterFilter, GroupKind, Gtids, Instance, InstanceKey, Labels, LastAddress, PromotionRule,
    Protection, RecoveryError, Resume,
};

pub use crate::recovery::{ClusterId, Locality};

/// The most database servers. The leader needs some 10 kB for each.
const SERVERS_MAX: usize = 20_000;
/// How many entries the audit keeps.
const AUDIT_ENTRIES_MAX: usize = 2_000;
/// The longest message in the audit.
const AUDIT_BYTES_MAX: usize = 1_000;

/// The reason of the downtime of servers that a recovery has left behind.
pub const LOST_IN_RECOVERY: &str = "lost-in-recovery";

/// The replicated data. A copy shares all entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Registry {
    header: Header,
    servers: BTreeMap<InstanceKey, Arc<Server>>,
    clusters: BTreeMap<ClusterId, Arc<Cluster>>,
    recoveries: BTreeMap<u64, Arc<Recovery>>,
    audit: BTreeMap<u64, Arc<AuditEntry>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Header {
    /// The last id of a cluster, a recovery or a hold.
    last_id: u64,
    are_recoveries_disabled: bool,
    /// The index of the last restore that this data was adjusted to.
    restored: u64,
}

/// A database server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Server {
    /// `None` until it, or one of its replicas, has answered.
    pub cluster: Option<ClusterId>,
    /// Its source when it last answered.
    pub source: Option<InstanceKey>,
    /// Set if this is only another name of that server.
    pub same_as: Option<InstanceKey>,
    /// Whether it is known only because it has attached itself as a replica. It is sent no password, and has no role.
    pub is_untrusted: bool,
    /// Its `server_id` when it last answered.
    pub server_id: u32,
    /// Where it was when it last answered.
    pub place: Locality,
    /// Its address when it last answered, if it has a name.
    pub address: Option<LastAddress>,
    /// The options of its first channel when it last had one.
    pub channel_options: ChannelOptions,
    /// Whether a recovery has left it out.
    pub standing: Standing,
    /// Whether it is deposed, or still refuses privileged writes because it was.
    pub(crate) was_deposed: bool,
    /// Whether it was seen as a read-only replica since its last maintenance.
    pub(crate) was_read_only: bool,
    /// Whether it has skipped or disowned transactions, so that its GTIDs look right and its rows may not be. A
    /// rebuild ends that, or an operator's word.
    pub(crate) has_hidden_differences: bool,
    /// The filters by which it, or a replica above it, was seen to miss writes. That ends in the same ways.
    pub(crate) filtered_by: Option<String>,
    /// Whether its GTIDs may stand for different transactions than they do elsewhere.
    pub may_have_diverged: bool,
    /// Whether it was seen without transactions that it once wrote. Only a maintenance or a rebuild ends that: after it has
    /// skipped them, its GTIDs may look whole.
    pub(crate) is_rewound: bool,
    /// What it had as the primary, before it came back with less. Only a maintenance or a rebuild ends that, too.
    pub(crate) before_rewind: Option<Gtids>,
    /// When its process started. For a primary, this is noted only once the restart has been checked for such a loss.
    pub(crate) started_s: Option<u64>,
    /// The replicas that must answer before that check can end.
    pub(crate) witnesses: BTreeSet<InstanceKey>,
    /// When an operator last accepted such a loss.
    pub(crate) rewind_accepted_ms: Option<u64>,
    /// For MariaDB: what its primary had with this server's `server_id`, when it last lacked none of that.
    pub(crate) own_on_primary: Option<Gtids>,
    /// For MariaDB: those of its own transactions that change no data.
    #[serde(rename = "emptied")]
    pub(crate) harmless: Gtids,
    /// While a recovery has left it out: the `server_id` of the replaced primary, and what the successor had.
    pub(crate) left_at: Option<(u32, Gtids)>,
    /// The kind of group that it was in when it last answered.
    pub(crate) group_kind: Option<GroupKind>,
    /// Its last rebuild.
    pub rebuild: Option<Rebuild>,
    /// The last answer of a primary that no longer gives any, with its time.
    pub(crate) last_answer: Option<(u64, Arc<Instance>)>,
    /// While it receives nothing: since when its source has had more.
    pub(crate) lagging_since_ms: Option<u64>,
    /// What it had received before it discarded its relay log, until it has that again or gets a different source.
    pub(crate) discarded: Option<Gtids>,
    /// Until when it may have acknowledged commits; `u64::MAX` while it does. A restart or a repair may turn that off.
    /// It is in the future while it may have been told to begin.
    pub(crate) acknowledged_until_ms: Option<u64>,
    /// What its source had once this replica could no longer acknowledge, with the time of that answer.
    pub(crate) watermark: Option<(u64, Watermark)>,
    /// How many replicas acknowledged its commits when it last answered.
    pub(crate) acknowledger_count: u32,
    /// In a durable cluster: a time after its last start at which it had received all that its source had.
    pub(crate) caught_up_ms: Option<u64>,
    /// A channel that a failed recovery or refactoring may have left stopped, which is then started at the first
    /// chance.
    pub left_stopped: Option<String>,
    /// Whether only the receiver of that channel is to be started.
    pub(crate) is_left_paused: bool,
    /// Since when it has not answered; `None` while it does.
    pub silent_since_ms: Option<u64>,
    /// The promotion rule that was registered for it, and when that ends.
    pub rule: Option<(PromotionRule, u64)>,
    /// While this lasts, its failure starts no recovery.
    pub downtime: Option<Hold>,
    /// While this lasts, it is not analysed.
    pub maintenance: Option<Hold>,
    /// Its tags, with their values.
    pub tags: BTreeMap<String, String>,
    /// Its pools, with the time at which it leaves each.
    pub pools: BTreeMap<String, u64>,
    /// Its attributes, with their values.
    pub attributes: BTreeMap<String, String>,
    /// The name under which replicas are to follow it, if that is not its own.
    pub unresolve: Option<InstanceKey>,
}

/// Whether a server takes part in its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// It does.
    #[default]
    Member,
    /// It was a primary, or may have become one, and was replaced. It is kept read-only.
    Deposed,
    /// It could not be moved when the source of this channel was replaced.
    Stray(String),
}

/// A downtime or a maintenance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// Unique among all holds.
    pub id: u64,
    /// Who is responsible.
    pub owner: String,
    /// Why.
    pub reason: String,
    /// When it began.
    pub since_ms: u64,
    /// When it ends.
    pub until_ms: u64,
}

/// A primary with everything that replicates from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// Stays the same when the primary changes.
    pub id: ClusterId,
    /// The server that takes writes. Its name is also the cluster's name.
    pub primary: InstanceKey,
    /// Whether that server was ever seen writable. Only then is it published.
    pub is_confirmed: bool,
    /// Whether a recovery that has failed may have left that server read-only, which is then undone at the first
    /// chance.
    pub is_left_read_only: bool,
    /// When the process started that was last seen to take the writes. `None` once somebody has made that one read-only.
    #[serde(default)]
    pub(crate) open_since_s: Option<u64>,
    /// Whether the agent with that server's lease has made it read-only, and holds the lease again.
    #[serde(default, rename = "has_lease")]
    pub(crate) is_closed_by_lease: bool,
    /// Unique. Without any other, the name of its first primary; so it too outlasts a failover.
    pub alias: String,
    /// Whether an operator has set the alias. Queries and patterns don't change it then.
    pub is_alias_fixed: bool,
    /// An alias that a query or a pattern gave it while a different cluster had that. It never takes it by itself.
    #[serde(default)]
    pub(crate) declined_alias: Option<String>,
    /// Its domain; empty for none.
    pub domain: String,
    /// What its primaries of MariaDB have had from other servers.
    #[serde(default)]
    pub(crate) history: Gtids,
    /// What its first primary of MariaDB had already purged. Nobody can tell any more what belongs to that.
    #[serde(default)]
    pub(crate) prehistory: Option<Gtids>,
    /// Whether commits waited for replicas before its primary was replaced or restarted, and don't yet again.
    #[serde(default)]
    pub(crate) awaits_semi_sync: bool,
    /// Whether they did when its primary last took writes.
    #[serde(default)]
    pub(crate) was_semi_sync: bool,
    /// Whether the policy makes them wait.
    #[serde(default)]
    pub is_synchronous: bool,
    /// Whether its replicas must get everything, even if all servers have the same filters.
    #[serde(default)]
    pub(crate) forbids_filters: bool,
    #[serde(default)]
    pub protection: Protection,
    /// When its primary's process started, and the uptime at which its commits were first seen to wait. Both are by that
    /// server's clock, since those of leaders differ.
    #[serde(default)]
    pub(crate) waits_since_s: Option<(u64, u64)>,
    /// Whether the policy makes them wait even if no replica can acknowledge.
    #[serde(default)]
    pub requires_semi_sync: bool,
    /// Whether that has ever held. From then on, it holds even if no replica can acknowledge.
    #[serde(default)]
    pub(crate) has_met_requirement: bool,
    /// For how many replicas commits waited with a long timeout when its primary last took writes. All observers may restart
    /// while that one is down.
    #[serde(default)]
    pub(crate) durable_wait_count: Option<u32>,
    /// The `server_id` of each `server_uuid` that its primaries have had. A restored server may have a new UUID.
    #[serde(default)]
    pub(crate) origins: BTreeMap<String, u32>,
}

/// Who did what, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// When.
    pub at_ms: u64,
    /// The user; empty for Quorate itself.
    pub who: String,
    /// The name of the operation.
    pub operation: String,
    /// The server that it was about.
    pub key: Option<InstanceKey>,
    pub message: String,
}

/// Why something that an operator asked for was not done. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

impl From<RecoveryError> for Refused {
    fn from(RecoveryError(reason): RecoveryError) -> Self {
        Self(reason)
    }
}

impl Refused {
    pub(crate) fn unknown(key: &InstanceKey) -> Self {
        Self(format!("{key} is not known; discover it first"))
    }
}

impl Cluster {
    /// Whether any of the filters selects it.
    pub fn is_selected(&self, filters: &[ClusterFilter]) -> bool {
        filters.iter().any(|filter| filter.matches(&self.primary.to_string(), &self.alias))
    }
}

impl Locality {
    fn of(labels: &Labels) -> Self {
        let Labels { datacenter, region, environment, .. } = labels;
        Self { datacenter: datacenter.clone(), region: region.clone(), environment: environment.clone() }
    }
}

impl Registry {
    /// All names that are probed, including second names of a server.
    pub fn names(&self) -> impl Iterator<Item = (&InstanceKey, &Server)> {
        self.servers.iter().map(|(key, server)| (key, &**server))
    }

    /// All servers, each under one name.
    pub fn servers(&self) -> impl Iterator<Item = (&InstanceKey, &Server)> {
        self.names().filter(|(_, server)| server.same_as.is_none())
    }

    /// The entry for a name. [`Self::canonical`] finds the one that counts.
    pub fn server(&self, key: &InstanceKey) -> Option<&Server> {
        self.servers.get(key).map(|server| &**server)
    }

    /// The name under which a server is known.
    pub fn canonical<'a>(&'a self, name: &'a InstanceKey) -> &'a InstanceKey {
        match self.server(name) {
            Some(server) => server.same_as.as_ref().unwrap_or(name),
            None => self.servers().find(|(_, it)| it.unresolve.as_ref() == Some(name)).map_or(name, |(key, _)| key),
        }
    }

    /// The name under which replicas are to follow a server.
    pub fn address_of(&self, key: &InstanceKey) -> InstanceKey {
        self.server(key).and_then(|server| server.unresolve.as_ref()).unwrap_or(key).clone()
    }

    /// The action that points a server's channel at a source.
    pub fn follow_action(&self, key: &InstanceKey, channel: &str, source: &InstanceKey, from: Resume) -> Action {
        let options = self.channel_options(key, source);
        Action::Follow { channel: channel.to_owned(), source: self.address_of(source), from, options }
    }

    /// The options for a new channel of a server: those that it had before it was promoted, or else those of its source
    /// or of any other server in that one's cluster.
    pub(crate) fn channel_options(&self, key: &InstanceKey, source: &InstanceKey) -> ChannelOptions {
        let cluster = || self.cluster_of(source).into_iter().flat_map(|it| self.servers_of(it.id)).map(|(_, it)| it);
        let others = self.server(source).into_iter().chain(cluster()).map(|other| {
            let mut options = other.channel_options.clone();
            // These belong to a host.
            options.retain(|name, _| !["BIND", "NETWORK_NAMESPACE"].contains(&name.as_str()));
            options
        });
        let own = self.server(key).map(|server| server.channel_options.clone());
        let mut options = own.into_iter().chain(others).find(|options| !options.is_empty()).unwrap_or_default();
        // A channel that ignores a server of the cluster would skip all writes whenever that one is the primary.
        if let Some(ids) = options.get_mut("IGNORE_SERVER_IDS") {
            let is_outsider = |id: &&str| cluster().all(|server| id.trim().parse() != Ok(server.server_id));
            *ids = ids.split(',').filter(is_outsider).collect::<Vec<_>>().join(",");
        }
        options
    }

    /// All clusters.
    pub fn clusters(&self) -> impl Iterator<Item = &Cluster> {
        self.clusters.values().map(|cluster| &**cluster)
    }

    /// The cluster with this id.
    pub fn cluster(&self, id: ClusterId) -> Option<&Cluster> {
        self.clusters.get(&id).map(|cluster| &**cluster)
    }

    /// The cluster of a server.
    pub fn cluster_of(&self, key: &InstanceKey) -> Option<&Cluster> {
        self.cluster(self.server(self.canonical(key))?.cluster?)
    }

    /// The cluster with this alias, or with a server of this name.
    pub fn cluster_named(&self, hint: &str) -> Option<&Cluster> {
        self.clusters().find(|cluster| cluster.alias == hint).or_else(|| self.cluster_of(&hint.parse().ok()?))
    }

    /// The servers of a cluster, whatever their standing.
    pub fn servers_of(&self, cluster: ClusterId) -> impl Iterator<Item = (&InstanceKey, &Server)> {
        self.servers().filter(move |(_, server)| server.cluster == Some(cluster))
    }

    /// The audit with the numbers of its entries, oldest first.
    pub fn audit(&self) -> impl DoubleEndedIterator<Item = (u64, &AuditEntry)> {
        self.audit.iter().map(|(number, entry)| (*number, &**entry))
    }

    /// Adds to the audit, and drops its oldest entry if it is full.
    pub fn note(&mut self, mut entry: AuditEntry) {
        for text in [&mut entry.who, &mut entry.operation, &mut entry.message] {
            text.truncate(text.floor_char_boundary(AUDIT_BYTES_MAX));
        }
        let number = self.audit.last_key_value().map_or(1, |(last, _)| last + 1);
        self.audit.insert(number, Arc::new(entry));
        if self.audit.len() > AUDIT_ENTRIES_MAX {
            self.audit.pop_first();
        }
    }

    fn next_id(&mut self) -> u64 {
        self.header.last_id += 1;
        self.header.last_id
    }

    /// Changes a server's entry. It stays shared unless it really changes.
    fn edit<T>(&mut self, key: &InstanceKey, change: impl FnOnce(&mut Server) -> T) -> Result<T, Refused> {
        Ok(edit(self.servers.get_mut(key).ok_or_else(|| Refused::unknown(key))?, change))
    }

    /// Changes a server's entry, unless the server has been forgotten.
    fn edit_if_known(&mut self, key: &InstanceKey, change: impl FnOnce(&mut Server)) {
        if let Some(server) = self.servers.get_mut(key) {
            edit(server, change);
        }
    }

    fn edit_cluster(&mut self, id: ClusterId, change: impl FnOnce(&mut Cluster)) {
        if let Some(cluster) = self.clusters.get_mut(&id) {
            edit(cluster, change);
        }
    }
}

fn edit<E: Clone + PartialEq, T>(entry: &mut Arc<E>, change: impl FnOnce(&mut E) -> T) -> T {
    let mut copy = E::clone(entry);
    let result = change(&mut copy);
    store_if_changed(entry, copy);
    result
}

/// Not inlined, since comparing and dropping an entry would add much code to each edit.
#[inline(never)]
fn store_if_changed<E: PartialEq>(entry: &mut Arc<E>, new: E) {
    if new != **entry {
        *entry = Arc::new(new);
    }
}
