//! Leases: a primary that is cut off stops taking writes before the other side promotes.
//!
//! The agent beside a database holds the key `quorate/leases/HOST:PORT` with a session; the value is the time to live
//! in milliseconds. If it can't renew the session for that long, it keeps the database fenced. It never makes it
//! writable: the key's flags tell the controller that it has closed the database, and also when its probes fail.
//!
//! Before a promotion the controller ends the session, and waits until that time has passed. An agent that is not cut
//! off notices sooner. It locks the key again only after the database is read-only or gone, which ends the wait.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::panics::OrAbort as _;
use quorate_node::Handle;
use quorate_protocol::{Caller, Consistency, LEASE_PREFIX, Proposal, Query, calls};
use quorate_state::{
    KeyOperation, KeyValue, KeyVerb, Operation, Response, Session, SessionId, SessionReference, State,
};
use quorate_topology::{Action, Databases, Heartbeat, InstanceKey, Registry, Symptom};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{error, info, warn};

use crate::error::Error;

/// How much longer than the time to live the controller waits: for the agent's statements, and for clocks that drift.
const MARGIN: Duration = Duration::from_secs(2);
/// The pause between looks at a database that has no lease, and at a lease that was revoked.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause between renewals, as a part of the time to live.
const RENEWALS: u32 = 10;
/// How long a lookup of the database's name may take.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);
/// A flag of the key: the agent can't use its database, and so could not fence it.
const CANNOT_FENCE: u64 = 1;
/// A flag of the key: the agent has fenced a database that took writes, and has not seen it writable since.
const HAS_CLOSED: u64 = 2;

/// The lease of the database beside this agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The database, under the name by which the controller knows it.
    pub database: InstanceKey,
    /// How long it stays writable without a renewal. It must outlast an election of Quorate's leader and a restart of
    /// this agent. The failover of a primary that is cut off takes this much longer.
    pub ttl: Duration,
}

/// What the key of a lease says.
struct Entry {
    holder: Option<SessionId>,
    ttl: Duration,
    flags: u64,
}

impl Lease {
    /// The longest time to live. So whoever can write the key can't delay a failover for longer.
    pub const TTL_MAX: Duration = Duration::from_secs(60);

    /// Holds the lease, and keeps the database read-only while it can't. Runs until dropped.
    pub async fn hold(self, node: Handle, databases: Arc<dyn Databases>) {
        // An agent that restarts has this long to take over its session.
        let (valid_until, watching) = watch::channel(Instant::now() + self.ttl);
        let (found, address) = watch::channel(None);
        let database = Database { name: &self.database, address, databases: &*databases, access: Mutex::default() };
        let resolving = async {
            loop {
                let first = first_address(&self.database).await;
                if let Some(key) = first.and_then(|it| InstanceKey::new(&it.to_string(), self.database.port()).ok()) {
                    found.send_replace(Some(key));
                }
                sleep(self.ttl).await;
            }
        };
        let renewing = async {
            let mut is_failing = false;
            loop {
                let began = Instant::now();
                let renewed = timeout(self.ttl / 2, self.renew(&node, &database)).await;
                let renewed = renewed.unwrap_or_else(|_| Err(Error::cluster("no answer in time")));
                match &renewed {
                    Ok(()) => valid_until.send_modify(|until| *until = began + self.ttl),
                    Err(error) if !is_failing => warn!(%error, "the lease of the database was not renewed"),
                    Err(_) => {}
                }
                is_failing = renewed.is_err();
                sleep(self.ttl / RENEWALS).await;
            }
        };
        tokio::join!(resolving, renewing, self.verify_access(&database), self.enforce(watching, &database));
    }

    /// Keeps a session on the database.
    async fn verify_access(&self, database: &Database<'_>) {
        loop {
            database.probe().await;
            sleep(self.ttl / RENEWALS).await;
        }
    }

    async fn enforce(&self, valid_until: watch::Receiver<Instant>, database: &Database<'_>) {
        let deadline = || *valid_until.borrow();
        loop {
            sleep_until(deadline()).await;
            if deadline() > Instant::now() {
                continue;
            }
            warn!(database = %self.database, "the lease has run out; the database stays read-only until it is renewed");
            let mut is_failing = false;
            while deadline() <= Instant::now() {
                let stopped = database.stop_writes().await;
                if let Some(error) = stopped.as_ref().err().filter(|_| !is_failing) {
                    error!(%error, "the database could not be made read-only, and may be taking writes without a lease");
                }
                is_failing = stopped.is_err();
                sleep(PAUSE).await;
            }
            info!(database = %self.database, "the lease is held again");
        }
    }

    async fn renew(&self, node: &Handle, database: &Database<'_>) -> Result<(), Error> {
        let caller = node.acl().agent_caller();
        let entry = read(node, &caller, &self.database).await?;
        let stored = entry.as_ref().map_or(0, |entry| entry.flags);
        let session = match entry {
            Some(Entry { holder: Some(session), ttl, .. }) => {
                let renewal = calls::renew_session(session).by(caller.clone());
                if node.call(renewal).await.map_err(Error::cluster)?.is_none() {
                    return Err(Error::cluster("its session has ended"));
                }
                if ttl == self.ttl && stored == database.flags(stored) {
                    return Ok(());
                }
                session
            }
            // It was revoked, or has run out.
            Some(Entry { holder: None, .. }) => {
                database.stop_writes().await?;
                self.create_session(node, &caller).await?
            }
            None => self.create_session(node, &caller).await?,
        };
        let value =
            KeyValue { value: self.ttl.as_millis().to_string().into_bytes().into(), flags: database.flags(stored) };
        let verb = KeyVerb::Lock(value, SessionReference(session.to_string()));
        let lock = Operation::Key(KeyOperation { key: key_name(&self.database).as_str().into(), verb });
        match propose(node, &caller, lock, None).await? {
            Response::Flag(true) => Ok(()),
            _ => Err(Error::cluster("its key could not be locked")),
        }
    }

    async fn create_session(&self, node: &Handle, caller: &Caller) -> Result<SessionId, Error> {
        let session = Session {
            name: format!("lease of {}", self.database),
            node: node.name().to_owned(),
            ttl: format!("{}ms", self.ttl.as_millis()),
            ttl_ms: self.ttl.as_millis() as u64,
            ..Session::new(SessionId::new(node.host().random.uuid()).expect("a random UUID is not nil"))
        };
        match propose(node, caller, Operation::SessionCreate(session), None).await? {
            Response::Session(id) => Ok(id),
            other => Err(Error::cluster(format_args!("it got no session: {other:?}"))),
        }
    }
}

/// The agent's way to its database.
struct Database<'a> {
    name: &'a InstanceKey,
    /// Where that name last led. A machine that is cut off may not reach its resolver either.
    address: watch::Receiver<Option<InstanceKey>>,
    databases: &'a dyn Databases,
    access: Mutex<Access>,
}

/// What the agent has seen of its database since it started.
#[derive(Default)]
struct Access {
    is_failing: bool,
    /// When it last stopped its writes.
    closed_at: Option<Instant>,
    /// When the last probe began that found it writable.
    open_at: Option<Instant>,
}

impl Database<'_> {
    async fn probe(&self) {
        let began = Instant::now();
        let probed = self.databases.probe(self.name, Heartbeat::Skip).await;
        let mut access = self.access.lock().or_abort();
        match &probed {
            Ok(instance) if !instance.is_read_only => access.open_at = Some(began),
            Err(error) if !access.is_failing => {
                warn!(%error, "can't probe the database, so it could not be fenced if the lease ran out");
            }
            _ => {}
        }
        access.is_failing = probed.is_err();
    }

    /// The flags that its key should have. `stored` remembers a fence from before the agent's start.
    fn flags(&self, stored: u64) -> u64 {
        let access = self.access.lock().or_abort();
        let closed = match (access.closed_at, access.open_at) {
            (None, None) => stored & HAS_CLOSED,
            (closed_at, open_at) if closed_at > open_at => HAS_CLOSED,
            _ => 0,
        };
        closed | if access.is_failing { CANNOT_FENCE } else { 0 }
    }

    /// Succeeds if it is read-only afterwards, or does not run.
    async fn stop_writes(&self) -> Result<(), Error> {
        let address = self.address.borrow().clone().filter(|address| address != self.name);
        // Its certificate may only be valid for the name, so both are tried.
        let outcomes = join_all([self.name].into_iter().chain(&address).map(|key| self.stop_writes_at(key))).await;
        outcomes.into_iter().reduce(|by_name, by_address| by_address.or(by_name)).unwrap_or(Ok(()))
    }

    async fn stop_writes_at(&self, key: &InstanceKey) -> Result<(), Error> {
        let probed = self.databases.probe(key, Heartbeat::Skip).await;
        match &probed {
            Ok(instance) if instance.is_fenced() => return Ok(()),
            // The readers of a replica are left alone.
            Ok(instance) if instance.is_read_only && !instance.channels.is_empty() => return Ok(()),
            Err(error) if error.symptom == Symptom::Gone && key == self.name => return Ok(()),
            _ => {}
        }
        let fenced = self.databases.act(key, &Action::Fence { grace_ms: 0 }).await;
        // A fence that fails may still have made it read-only.
        if probed.map_or(fenced.is_ok(), |instance| !instance.is_read_only) {
            self.access.lock().or_abort().closed_at = Some(Instant::now());
        }
        fenced.map_err(|error| Error::Database { key: key.clone(), message: error.0 })?;
        warn!(database = %self.name, "made the database read-only, because it has no lease");
        Ok(())
    }
}

/// Revokes a database's lease in the leader's term, and waits until it takes no more writes. Returns a line for the
/// recovery's log; `None` if it has no lease.
pub(crate) async fn revoke(node: &Handle, term: u64, database: &InstanceKey) -> Result<Option<String>, Error> {
    let caller = Caller::itself();
    let mut revoked = None;
    let mut since = Instant::now();
    while let Some(Entry { holder, ttl, .. }) = read(node, &caller, database).await? {
        match holder {
            Some(_) if revoked.is_some_and(|revoked| holder != Some(revoked)) => {
                return Ok(Some(format!("the agent of {database} confirms that it takes no writes")));
            }
            Some(session) => {
                propose(node, &caller, Operation::SessionDestroy(session), Some(term)).await?;
                (revoked, since) = (holder, Instant::now());
            }
            None if since.elapsed() >= ttl + MARGIN => return Ok(Some(format!("the lease of {database} has run out"))),
            None => {}
        }
        sleep(PAUSE).await;
    }
    Ok(None)
}

/// Why a database's lease would not stop its writes, with the remedy; `None` if it would, or if there is no lease.
pub(crate) async fn problem(node: &Handle, database: &InstanceKey) -> Result<Option<String>, Error> {
    Ok(match read(node, &Caller::itself(), database).await? {
        Some(Entry { holder: None, .. }) => {
            Some(format!("no agent holds its lease. Remedy: start the agent, or delete the key {}", key_name(database)))
        }
        Some(Entry { flags, .. }) if flags & CANNOT_FENCE != 0 => {
            Some("the agent with its lease could not fence it. Remedy: see that agent's log".to_owned())
        }
        _ => None,
    })
}

/// A line for each lease that no recovery would wait for, since it has a name that no server goes by.
pub(crate) fn of_unknown_servers(state: &State, registry: &Registry) -> Vec<String> {
    let held = state.keys_under(LEASE_PREFIX.as_bytes()).filter(|(_, entry)| entry.session.is_some());
    let names = held.map(|(key, _)| String::from_utf8_lossy(&key.as_bytes()[LEASE_PREFIX.len()..]));
    let is_known = |key: InstanceKey| registry.server(&key).is_some_and(|server| server.same_as.is_none());
    let unknown = names.filter(|name| !name.parse().is_ok_and(is_known));
    let line = |name| format!("the lease of {name:?} fences no known server. Remedy: use the name that topology shows");
    unknown.map(line).collect()
}

/// Whether an agent has made a database read-only for want of its lease, and holds that again.
pub(crate) fn has_closed(database: &InstanceKey, state: &State) -> bool {
    state
        .key(key_name(database).as_bytes())
        .is_some_and(|entry| entry.session.is_some() && entry.flags & HAS_CLOSED != 0)
}

async fn first_address(key: &InstanceKey) -> Option<IpAddr> {
    if let Ok(address) = key.host().parse() {
        return Some(address);
    }
    let found = timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((key.host(), key.port()))).await;
    Some(found.ok()?.ok()?.next()?.ip())
}

fn key_name(database: &InstanceKey) -> String {
    format!("{LEASE_PREFIX}{database}")
}

async fn read(node: &Handle, caller: &Caller, database: &InstanceKey) -> Result<Option<Entry>, Error> {
    let query = Query::Key(key_name(database).as_str().into());
    let call = calls::read(query, Consistency::Default).by(caller.clone());
    let answered = node.call(call).await.map_err(Error::cluster)?;
    let Some(entry) = answered.content().key().map_err(Error::cluster)? else { return Ok(None) };
    let ttl = std::str::from_utf8(&entry.value).ok().and_then(|text| text.parse().ok()).map(Duration::from_millis);
    Ok(Some(Entry {
        holder: entry.session,
        ttl: ttl.unwrap_or(Lease::TTL_MAX).min(Lease::TTL_MAX),
        flags: entry.flags,
    }))
}

async fn propose(node: &Handle, caller: &Caller, operation: Operation, term: Option<u64>) -> Result<Response, Error> {
    node.call(calls::propose(Proposal { operation, term }).by(caller.clone())).await.map_err(Error::cluster)
}

#[cfg(test)]
mod tests {
    use quorate_topology::{ActionError, Call, Instance, ProbeError};

    use super::*;

    /// A writable database on a machine that has lost its resolver.
    #[derive(Default)]
    struct Unresolved(Mutex<Vec<Action>>);

    impl Databases for Unresolved {
        fn probe<'a>(&'a self, _: &'a InstanceKey, _: Heartbeat) -> Call<'a, Result<Instance, ProbeError>> {
            Box::pin(async { Err(ProbeError { symptom: Symptom::Untried, message: String::new() }) })
        }

        fn act<'a>(&'a self, key: &'a InstanceKey, action: &'a Action) -> Call<'a, Result<Vec<String>, ActionError>> {
            Box::pin(async move {
                key.host().parse::<std::net::IpAddr>().map_err(|_| ActionError("no resolver".to_owned()))?;
                self.0.lock().unwrap().push(action.clone());
                Ok(Vec::new())
            })
        }

        fn forget(&self, _: &InstanceKey) {}
    }

    #[tokio::test]
    async fn writes_are_stopped_without_a_resolver() {
        let databases = Unresolved::default();
        let (found, address) = watch::channel(None);
        let database =
            Database { name: &"db1".parse().unwrap(), address, databases: &databases, access: Mutex::default() };
        assert!(database.stop_writes().await.is_err());
        assert_eq!((database.flags(0), database.flags(HAS_CLOSED)), (0, HAS_CLOSED));
        found.send_replace("10.0.0.1".parse().ok());
        database.stop_writes().await.unwrap();
        assert_eq!(*databases.0.lock().unwrap(), [Action::Fence { grace_ms: 0 }]);
        assert_eq!(database.flags(0), HAS_CLOSED);
    }
}
