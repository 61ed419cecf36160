//! The clients of a run about the change feed. Some change a few lists, restore them and change who may read them. The
//! others keep copies, and report each version to the property `feed`.

mod readers;
mod writers;

use std::sync::Arc;

use quorate_protocol::{Caller, FilterText, HealthQuery, Indexed, NodeMeta, Query, Site, Tags};
use tokio::task::JoinSet;
use uuid::Uuid;

use super::{Accounts, Router, restores};

/// No list depends on this.
pub const SITE: Site<'static> = Site { datacenter: "dc1", cluster: None, allows_by_default: true };
/// The versions of the readers' policy. Each hides rows of every list that the other shows.
pub const RULES: [&str; 2] = [
    "node \"row-0\" { policy = \"deny\" }\nkey \"rows/0\" { policy = \"deny\" }",
    "node_prefix \"row-2\" { policy = \"deny\" }\nkey_prefix \"rows/2\" { policy = \"deny\" }",
];
/// Several, because a fault holds each one up for seconds.
const WRITERS: usize = 3;
/// The position in [`lists`] of a service that client agents have a view of.
const SERVICE: usize = 0;
/// The position of that service's instances in the mesh, which are a view of their own.
const MESH: usize = 1;

/// What is read.
pub fn lists() -> Vec<Query> {
    let web = Box::new(HealthQuery { service: "web".into(), ..HealthQuery::default() });
    let tags = Tags::new(["v1"].into_iter());
    vec![
        Query::Health(web.clone()),
        Query::MeshHealth(web),
        Query::Instances { service: "db".into(), tags, meta: NodeMeta::default(), filter: FilterText::default() },
        Query::Keys("rows/".into()),
    ]
}

/// How the clients behave.
#[derive(Clone, Copy)]
pub struct Options {
    /// Whether the readers have a token whose policy changes.
    pub has_acls: bool,
    /// Whether subscribers are broken on purpose.
    pub loses_removals: bool,
}

/// Somebody who keeps copies. Those with an even number accept stale answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reader {
    /// Patches all lists with the batches of one subscription.
    Subscriber(usize),
    /// Makes blocking queries on a client agent, for the list with its number.
    Watcher(usize),
    /// Looks into a client agent's views, as DNS does.
    Views,
}

impl Reader {
    pub fn all() -> impl Iterator<Item = Self> {
        (0..lists().len()).map(Self::Watcher).chain([Self::Subscriber(0), Self::Subscriber(1), Self::Views])
    }
}

/// What the readers have to report.
pub struct Readings {
    /// The policy of their token, if there are ACLs.
    pub policy: Option<Uuid>,
    /// Who had which copy of which list, oldest first.
    pub copies: Vec<(Reader, usize, Arc<Indexed>)>,
}

impl Accounts {
    /// Whether the readers of the change feed have started.
    pub fn has_feed(&self) -> bool {
        self.lock().feed.is_some()
    }

    /// What the readers of the change feed have had since the last call.
    pub fn take_readings(&self) -> Option<Readings> {
        self.lock().feed.as_mut().map(|feed| Readings { policy: feed.policy, copies: std::mem::take(&mut feed.copies) })
    }

    fn note_copy(&self, reader: Reader, list: usize, copy: Arc<Indexed>) {
        self.lock().feed.as_mut().expect("the readers have started").copies.push((reader, list, copy));
    }
}

/// Writes until asked to stop. The readers go on until the run ends.
#[allow(clippy::disallowed_methods, reason = "clients live outside the simulated machines")]
pub async fn run(options: Options, mut router: Router) {
    writers::fill(&mut router).await;
    let mut writing = JoinSet::new();
    let (caller, policy) = if options.has_acls {
        let (caller, policy) = writers::create_token(&mut router).await;
        writing.spawn(writers::change_rules(policy.clone(), router.fork()));
        (caller, Some(policy.id))
    } else {
        (Caller::anonymous(), None)
    };
    router.accounts.lock().feed = Some(Readings { policy, copies: Vec::new() });
    for reader in Reader::all() {
        tokio::spawn(readers::read(reader, caller.clone(), options, router.fork()));
    }
    for _ in 0..WRITERS {
        writing.spawn(writers::change_rows(router.fork()));
    }
    writing.spawn(restores::rewind(router));
    while writing.join_next().await.is_some() {}
}
