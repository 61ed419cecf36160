//! Connections to servers. Nothing here has a time-out: the callers do.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_topology::{Gtids, InstanceKey, LastAddress, Position, Symptom, Version};
use tokio::time::{Instant, sleep};

use crate::credentials::Credentials;
use crate::dialect::{APPLIERS, Dialect, GREETING, SESSIONS, VARIABLES};
use crate::failure::Failure;
use crate::link::Link;
use crate::logins::{Applicant, Logins};
use crate::reading::identity;
use crate::rows::Rows;
use crate::sessions::{SYSTEM_USER, Session, sessions};
use crate::wire::Reader;
use crate::{Account, InvalidSettings, Settings};

/// How many of a name's addresses are remembered.
const ADDRESSES_MAX: usize = 4;

/// Where a server is looked for.
pub(crate) struct Route {
    addresses: Vec<SocketAddr>,
    /// Who must answer there, if the name did not resolve and these are its last addresses.
    identity: Option<String>,
}

/// Opens connections.
pub(crate) struct Connector {
    logins: Arc<Logins>,
    pub(crate) credentials: Credentials,
    pub(crate) host: Host,
    /// How long a name may take to resolve, if its last address is known, or a connection to become free. Most of a
    /// probe's time is left then.
    step_timeout: Duration,
    last_addresses: Mutex<HashMap<InstanceKey, LastAddress>>,
}

impl Connector {
    pub(crate) fn new(settings: &Settings, host: Host) -> Result<Self, InvalidSettings> {
        let logins = Logins::new(settings, host.clone())?;
        let step_timeout = settings.probe_timeout / 4;
        Ok(Self {
            logins,
            credentials: Credentials::new(settings),
            host,
            step_timeout,
            last_addresses: Mutex::default(),
        })
    }

    /// Sets or forgets where to look for a server whose name does not resolve.
    pub(crate) fn remember(&self, key: &InstanceKey, address: Option<&LastAddress>) {
        let mut all = self.last_addresses.lock().or_abort();
        match address {
            Some(address) if all.get(key) != Some(address) => drop(all.insert(key.clone(), address.clone())),
            Some(_) => {}
            None => drop(all.remove(key)),
        }
    }

    /// Finds the server, connects, and logs in with our own account.
    pub(crate) async fn connect(&self, key: &InstanceKey) -> Result<Connection, Failure> {
        self.connect_by(&self.route(key).await?, key).await
    }

    /// The addresses that a name has now, or else those that it last had.
    pub(crate) async fn route(&self, key: &InstanceKey) -> Result<Route, Failure> {
        let last = self.last_addresses.lock().or_abort().get(key).cloned();
        let resolving = async { resolve(key).await.map(|addresses| Route { addresses, identity: None }) };
        let Some(LastAddress { addresses, identity }) = last else { return resolving.await };
        Ok(tokio::time::timeout(self.step_timeout, resolving).await.ok().and_then(Result::ok).unwrap_or_else(|| {
            let addresses = addresses.into_iter().map(|address| SocketAddr::new(address, key.port())).collect();
            Route { addresses, identity: Some(identity) }
        }))
    }

    pub(crate) async fn connect_by(&self, route: &Route, key: &InstanceKey) -> Result<Connection, Failure> {
        let connected = self.log_in_when_free(key, &route.addresses).await;
        let Some(wanted) = &route.identity else {
            let is_name = key.host().parse::<IpAddr>().is_err();
            let mut addresses: Vec<_> = route.addresses.iter().filter(|_| is_name).map(SocketAddr::ip).collect();
            addresses.sort();
            addresses.truncate(ADDRESSES_MAX);
            return connected.map(|connection| Connection { addresses, ..connection });
        };
        let explain = |message: &str| format!("{} does not resolve; at its last address: {message}", key.host());
        let mut connection = connected.map_err(|it| Failure { message: explain(&it.message), ..it })?;
        if identity(connection.query(VARIABLES).await?.transposed().first()) == *wanted {
            return Ok(connection);
        }
        connection.close().await;
        Err(Failure::new(Symptom::Gone, explain("a different server answers")))
    }

    /// On a full server, probes and actions share the one connection that is reserved for administrators.
    async fn log_in_when_free(&self, key: &InstanceKey, addresses: &[SocketAddr]) -> Result<Connection, Failure> {
        const PAUSE: Duration = Duration::from_millis(50);
        const TRIES_MAX: u32 = 10;
        let deadline = Instant::now() + self.step_timeout.min(PAUSE * TRIES_MAX);
        let mut result = self.log_in(key, addresses).await;
        while result.as_ref().is_err_and(|it| it.symptom == Symptom::TooManyConnections) && Instant::now() < deadline {
            sleep(PAUSE).await;
            // It has shown that it lives, however long a further try takes.
            result = tokio::time::timeout_at(deadline, self.log_in(key, addresses)).await.unwrap_or(result);
        }
        result
    }

    async fn log_in(&self, key: &InstanceKey, addresses: &[SocketAddr]) -> Result<Connection, Failure> {
        let account = self.credentials.settings_for(key).account.clone();
        Connection::new(self.logins.log_in(self.applicant(key, account), addresses).await?).await
    }

    /// Logs in with a different account, and leaves.
    pub(crate) async fn try_account(&self, key: &InstanceKey, account: Account) -> Result<(), Failure> {
        let route = self.route(key).await?;
        self.logins.log_in(self.applicant(key, account), &route.addresses).await?.close().await;
        Ok(())
    }

    fn applicant(&self, key: &InstanceKey, account: Account) -> Applicant {
        Applicant { key: key.clone(), account, is_trusted: self.credentials.is_trusted(key) }
    }
}

async fn resolve(key: &InstanceKey) -> Result<Vec<SocketAddr>, Failure> {
    match tokio::net::lookup_host((key.host(), key.port())).await {
        Ok(addresses) => Ok(addresses.collect()),
        Err(error) => Err(Failure::new(Symptom::Untried, format!("can't resolve {}: {error}", key.host()))),
    }
}

/// A session on a server. It must be dropped if a call was abandoned, or has failed without a code.
pub(crate) struct Connection {
    pub(crate) link: Link,
    /// Its id in the process list.
    pub(crate) id: u64,
    pub(crate) version: Version,
    /// What the server's name has resolved to.
    pub(crate) addresses: Vec<IpAddr>,
    /// `None` until a probe has asked.
    pub(crate) start: Option<Start>,
}

/// What a server has said about its start. Each part is `None` if it doesn't say.
#[derive(Clone, Default)]
pub(crate) struct Start {
    /// When that was, in Unix time.
    pub(crate) at_s: Option<u64>,
    /// What it had committed then, or more.
    pub(crate) executed: Option<Gtids>,
    /// The beginning of the binary log that lists those.
    pub(crate) binlog: Option<Position>,
}

impl Connection {
    async fn new(link: Link) -> Result<Self, Failure> {
        let mut connection = Self { link, id: 0, version: Version::default(), addresses: Vec::new(), start: None };
        let answer = connection.query(GREETING).await?;
        connection.id = answer.first().number("id").unwrap_or(0);
        connection.version = Version::parse(&answer.first().text("version"), &answer.first().text("comment"));
        Ok(connection)
    }

    pub(crate) fn dialect(&self) -> Dialect {
        Dialect::of(&self.version)
    }

    /// Sends statements, and does not wait for their answers. The session is of no further use until those are read.
    pub(crate) async fn send(&mut self, statements: &str) -> Result<(), Failure> {
        const QUERY: u8 = 3;
        self.link.command(QUERY, statements.as_bytes()).await
    }

    /// Sends statements in one round trip. The server stops at the first that fails. Returns the answers that have
    /// columns.
    pub(crate) async fn query_all(&mut self, statements: &str) -> Result<Vec<Rows>, Failure> {
        self.send(statements).await?;
        let mut reader = Reader::default();
        loop {
            if let Some(answers) = reader.feed(self.link.receive().await?)? {
                self.link.rest();
                return Ok(answers);
            }
        }
    }

    /// Runs statements, and returns only the last answer.
    pub(crate) async fn query(&mut self, statements: &str) -> Result<Rows, Failure> {
        Ok(self.query_all(statements).await?.pop().unwrap_or_default())
    }

    /// Runs statements, and returns the last answer. A refusal counts as an empty answer.
    pub(crate) async fn query_if_allowed(&mut self, statements: &str) -> Result<Rows, Failure> {
        match self.query(statements).await {
            Err(failure) if failure.code.is_some() => Ok(Rows::default()),
            result => result,
        }
    }

    /// The process list, in which all appliers belong to the system.
    pub(crate) async fn sessions(&mut self) -> Result<Rows, Failure> {
        let mut list = self.query(SESSIONS).await?;
        if self.dialect().is_mysql_since((8, 0, 18)) && sessions(&list).any(Session::may_be_applier) {
            let appliers = self.query_if_allowed(APPLIERS).await?;
            let ids: HashSet<u64> = appliers.iter().filter_map(|applier| applier.number("id")).collect();
            let rows = sessions(&list).enumerate().filter(|(_, session)| ids.contains(&session.id()));
            for number in rows.map(|(number, _)| number).collect::<Vec<_>>() {
                list.set(number, "user", SYSTEM_USER);
            }
        }
        Ok(list)
    }

    /// Runs statements that have no answer.
    pub(crate) async fn run(&mut self, statements: &str) -> Result<(), Failure> {
        self.query_all(statements).await.map(drop)
    }

    /// Says goodbye.
    pub(crate) async fn close(self) {
        self.link.close().await;
    }

    /// Keeps the session, with its locks, until it is killed or the server is gone.
    pub(crate) async fn stay_open(mut self) {
        drop(self.link.receive().await);
    }
}
