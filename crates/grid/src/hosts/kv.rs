//! A host in a Quorate cluster: it follows the descriptor in the key/value store, and reports there.
//!
//! A status is locked by a session that ends with the check of the host's service, and takes the key along. Each report
//! starts from what the store has, so it also repairs a status that was deleted or restored from a backup.

use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::providers::Consul;
use quorate_actor::persistence::KvJournal;
use quorate_actor::remote::Remote;
use quorate_api::client::{Client, Delete, Error, PutCondition, Query, Write};
use quorate_api::{KvPair, ServiceCheck, SessionCreate};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{error, info, warn};

use super::host::{Host, HostBuilder, HostError};
use super::messages;
use super::steadiness::Steadiness;
use crate::Descriptor;
use crate::deployment::{Keys, Phase, Refusal, Status};
use crate::picture::Counters;

/// The pause between two reports, and after a failed read. Each report that differs is a write through Raft.
const PAUSE: Duration = Duration::from_secs(1);

/// The pause between two reads of the descriptor, so that a server that never waits is not flooded.
const READ_PAUSE: Duration = Duration::from_millis(100);

/// How long a read waits for a change. After a restore has lowered the index, a change can be this late.
const WAIT: Duration = Duration::from_secs(10);

/// How long a request may take besides. It covers the 7 s for which a server holds requests during an election.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Ends the session of a host that lives but no longer reports. Consul allows no less.
const SESSION_TTL: &str = "10s";

/// How many schemas the store keeps. Those of stopped builds let `quorate grid plan` compare a new one with them.
const BUILDS_MAX: usize = 16;

impl HostBuilder {
    /// [Starts](Self::start) the host in the Quorate or Consul cluster of this client. Needs the feature `consul`.
    ///
    /// The host becomes an instance of the service that is named like the system, with a check. Unless you have set a
    /// [journal](Self::journal), snapshots go to the [key/value store](Keys::journal). Then call [`Host::follow_kv`].
    ///
    /// # Errors
    /// Those of [`start`](Self::start).
    pub async fn start_in_quorate(mut self, remote: &Remote, client: &Client) -> Result<Host, HostError> {
        let name = &self.system.schema().name;
        let provider = Consul::with_client(client.clone(), name);
        self.journal.get_or_insert_with(|| Arc::new(KvJournal::new(client.clone(), &Keys::new(name).journal())));
        self.start(remote, provider).await
    }
}

impl Host {
    /// [Applies](Self::apply) the descriptor in the key/value store whenever it changes, and keeps this host's
    /// [`Status`] and its build's schema there, for `quorate grid`. It never ends; drop it to stop. Needs the feature
    /// `consul`.
    ///
    /// Call it on every host. The host must have joined through the same agent, with
    /// [`start_in_quorate`](HostBuilder::start_in_quorate) or the provider [`Consul`]: its status is removed when the
    /// check of its service fails. [`Keys`] lists the keys, and `docs/operating/grid.md` the rights that a token needs.
    ///
    /// A descriptor that is invalid or refused changes nothing, and the status says why. Nor does deleting the key. The
    /// status is written at most once a second, and only if it has changed. Failed requests are logged and repeated.
    ///
    /// ```no_run
    /// # use quorate_actor::remote::Remote;
    /// # use quorate_grid::{StaticSystem, hosts::Host};
    /// # async fn serve(system: StaticSystem, remote: Remote) -> Result<(), Box<dyn std::error::Error>> {
    /// let client = quorate_grid::Client::new("127.0.0.1:8500".parse()?);
    /// let host = Host::builder("front", &system).start_in_quorate(&remote, &client).await?;
    /// tokio::select! {
    ///     never = host.follow_kv(&client) => match never {},
    ///     _ = tokio::signal::ctrl_c() => Ok(host.leave().await?),
    /// }
    /// # }
    /// ```
    pub async fn follow_kv(&self, client: &Client) -> Infallible {
        let keys = Keys::new(&self.post.layout.schema().name);
        let (followed, seen) = watch::channel(Followed::default());
        let link = Link { host: self, client, keys };
        tokio::join!(link.follow(followed), link.report(seen)).0
    }
}

/// What has come of the last value of the descriptor's key.
#[derive(Default, PartialEq)]
struct Followed {
    applied: Option<Descriptor>,
    refusal: Option<Refusal>,
}

impl Followed {
    fn log(&self, key: &str) {
        match (&self.applied, &self.refusal) {
            (Some(descriptor), _) => info!(key, version = descriptor.version, "applied the descriptor"),
            (_, Some(refusal)) => error!(key, reason = ?refusal.reason, "refused the descriptor"),
            _ => warn!(key, "the descriptor was deleted; this host keeps the one that it has"),
        }
    }
}

struct Session {
    id: String,
    /// A host that is evicted comes back as a new member, with a new check.
    member: String,
}

struct Link<'a> {
    host: &'a Host,
    client: &'a Client,
    keys: Keys,
}

impl Link<'_> {
    async fn follow(&self, followed: watch::Sender<Followed>) -> Infallible {
        let key = self.keys.descriptor();
        let mut index = 0;
        let mut last = None;
        let mut trouble = Trouble::default();
        loop {
            let query = Query { index, wait: Some(WAIT), ..Query::default() };
            let answer = within(WAIT + REQUEST_TIMEOUT, self.client.kv_get(&key, &query)).await;
            let Some(answer) = trouble.note("read the descriptor", answer) else {
                index = 0;
                sleep(PAUSE).await;
                continue;
            };
            // The index may also fall. Only the key itself says whether it has changed.
            index = answer.index.max(1);
            // A refusal may pass, such as one that lasts while hosts of two builds run.
            if answer.value != last || followed.borrow().refusal.is_some() {
                last = answer.value;
                let now = match &last {
                    Some(pair) => self.apply(pair).await,
                    None => Followed::default(),
                };
                if now != *followed.borrow() {
                    now.log(&key);
                    followed.send_replace(now);
                }
            }
            sleep(READ_PAUSE).await;
        }
    }

    async fn apply(&self, pair: &KvPair<'_>) -> Followed {
        let applied = async {
            let text = str::from_utf8(pair.value_bytes()).map_err(|_| "it is not UTF-8")?;
            let descriptor = Descriptor::parse(text).map_err(|error| error.to_string())?;
            self.host.apply(descriptor.clone()).await.map(|()| descriptor).map_err(|error| match error {
                HostError::Descriptor(reason) => reason,
                other => other.to_string(),
            })
        };
        match applied.await {
            Ok(descriptor) => Followed { applied: Some(descriptor), refusal: None },
            Err(reason) => Followed { applied: None, refusal: Some(Refusal::new(pair.modify_index, &reason)) },
        }
    }

    async fn report(&self, followed: watch::Receiver<Followed>) -> Infallible {
        let mut session = None;
        let mut trouble = Trouble::default();
        let mut steadiness = Steadiness::default();
        let mut earlier = (Counters::default(), Instant::now());
        loop {
            let counters = self.host.counters().with_rates(&earlier.0, earlier.1.elapsed());
            earlier = (counters.clone(), Instant::now());
            let status = self.status(&followed.borrow(), counters);
            let published = within(REQUEST_TIMEOUT, self.publish(&mut session, &mut steadiness, status)).await;
            trouble.note("publish the status", published);
            sleep(PAUSE).await;
        }
    }

    fn status(&self, followed: &Followed, counters: Counters) -> Status {
        let me = self.host.registration.borrow();
        let phase = |phase| match phase {
            messages::Phase::Starting => Phase::Starting,
            messages::Phase::Running => Phase::Running,
            messages::Phase::Leaving => Phase::Leaving,
        };
        Status {
            name: me.name.clone(),
            node: me.node.clone(),
            build: self.host.post.build,
            has_journal: self.host.post.journal.is_some(),
            is_leaving: me.is_leaving,
            version: me.descriptor.as_ref().map(|it| it.version),
            descriptor: me.descriptor.as_ref().filter(|_| me.descriptor != followed.applied).map(Descriptor::to_string),
            refusal: followed.refusal.clone(),
            // Of two starts of one subsystem, the later comes last.
            subsystems: me.held.iter().map(|held| (held.path.clone(), phase(held.phase))).collect(),
            counters,
        }
    }

    async fn publish(
        &self,
        session: &mut Option<Session>,
        steadiness: &mut Steadiness,
        status: Status,
    ) -> Result<(), Error> {
        let session = self.renew(session).await?;
        let troubles = self.host.registration.borrow().troubles.clone();
        let key = self.keys.host(&status.name, &session);
        let gauges = self.host.gauges();
        let steady = steadiness.note(&status, &troubles, &gauges, self.host.membership.view().members.len());
        let value = status.into_report_since(&troubles, gauges, Some(steady));
        let stored = self.client.kv_get(&key, &Query::default()).await?.value.filter(|it| it.session == session);
        // First, so that any client that sees the host can draw it.
        if stored.is_none() {
            match self.publish_schema().await {
                // These servers have a lower limit than the default.
                Err(error) if error.status() == Some(413) => warn!("can't publish the schema: {error}"),
                outcome => outcome?,
            }
        }
        if stored.is_none_or(|it| it.value_bytes() != value) {
            let write = Write { condition: PutCondition::Acquire(session), ..Write::default() };
            self.client.kv_put(&key, value, &write).await?;
        }
        Ok(())
    }

    /// The id of a session that lives. Renewing one writes nothing.
    async fn renew(&self, session: &mut Option<Session>) -> Result<String, Error> {
        let member = self.host.membership.me().id;
        match session {
            Some(it) if it.member != member => self.client.session_destroy(&it.id).await?,
            Some(it) if self.client.session_renew(&it.id).await?.is_some() => return Ok(it.id.clone()),
            _ => {}
        }
        *session = None;
        let wanted = SessionCreate {
            name: format!("quorate-grid {}", self.host.post.layout.schema().name),
            behavior: Some("delete".into()),
            ttl: SESSION_TTL.into(),
            service_checks: Some(vec![ServiceCheck { id: format!("service:{member}"), ..ServiceCheck::default() }]),
            ..SessionCreate::default()
        };
        let id = self.client.session_create(&wanted).await?;
        Ok(session.insert(Session { id, member }).id.clone())
    }

    async fn publish_schema(&self) -> Result<(), Error> {
        let key = self.keys.build(self.host.post.build);
        let schema = self.host.post.layout.schema().json();
        // The commands can do with a file instead, but not without the status.
        if schema.len() > Keys::VALUE_BYTES_MAX {
            warn!("can't publish the schema: it has {} bytes, and a key takes {}", schema.len(), Keys::VALUE_BYTES_MAX);
            return Ok(());
        }
        // A key that does not change keeps its index, and an old build that runs again must count as the newest.
        let write = Write { flags: self.host.membership.view().epoch, ..Write::default() };
        self.client.kv_put(&key, schema, &write).await?;
        let mut builds = self.client.kv_list(&self.keys.builds(), &Query::default()).await?.value;
        builds.sort_by_key(|it| it.modify_index);
        for old in builds.iter().rev().skip(BUILDS_MAX) {
            self.client.kv_delete(&old.key, Delete::Cas(old.modify_index)).await?;
        }
        Ok(())
    }
}

/// Logs when requests begin to fail and when they work again, so that an outage does not fill the log.
#[derive(Default)]
struct Trouble {
    is_failing: bool,
}

impl Trouble {
    fn note<T>(&mut self, what: &str, outcome: Result<T, String>) -> Option<T> {
        match (&outcome, std::mem::replace(&mut self.is_failing, outcome.is_err())) {
            (Err(problem), false) => warn!("can't {what}, and will keep trying: {problem}"),
            (Ok(_), true) => info!("can {what} again"),
            _ => {}
        }
        outcome.ok()
    }
}

async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, impl Display>>) -> Result<T, String> {
    timeout(limit, request).await.map_err(|_| format!("no answer within {limit:?}"))?.map_err(|error| error.to_string())
}
