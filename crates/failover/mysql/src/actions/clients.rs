//! Stopping the clients of a server: all of them, those that write, or those that block an applier.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_topology::{InstanceKey, Symptom};
use tokio::time::{Instant, sleep};

use super::{Actor, Outcome, POLL};
use crate::Settings;
use crate::connection::{Connection, Connector};
use crate::dialect::VARIABLES;
use crate::failure::Failure;
use crate::locks::{self, Locks};
use crate::rows::Rows;
use crate::sessions::{Session, in_order_of_killing, sessions};

/// InnoDB renews what it shows about locks only when nobody has asked for 100 ms.
pub(super) const LOCK_TABLES_RENEWAL: Duration = Duration::from_millis(110);
/// If `read_only` still waits this long after the writers were killed, an idle session holds a table lock. The process
/// list does not say which, so all are killed.
const IDLE_HOLDER_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a login that is under way may take before we go on without it.
const LOGIN_TIMEOUT: Duration = Duration::from_millis(100);

impl Actor<'_> {
    pub(super) async fn set_read_only(&mut self, grace: Option<Duration>) -> Outcome {
        let variables = self.connection.query(VARIABLES).await?.transposed();
        // `super_read_only` sets both. It already shows as set while it waits for `read_only`.
        let name = if variables.first().has("super_read_only") { "super_read_only" } else { "read_only" };
        if variables.first().is_on(name) && variables.first().is_on("read_only") {
            return Ok(());
        }
        let statement = format!("SET GLOBAL {name} = ON");
        let Some(grace) = grace else { return self.connection.run(&statement).await };
        let Self { settings, connector, key, connection, notes, .. } = self;
        let closer = connection.id;
        let killing = async {
            sleep(grace).await;
            loop {
                match connector.connect(key).await {
                    // The waiting statement already holds back new writes, so it must not be given up.
                    Err(failure) if grace.is_zero() && failure.symptom == Symptom::TooManyConnections => {
                        sleep(POLL).await
                    }
                    second => return kill_writers(&mut second?, closer, connector, key, settings, notes).await,
                }
            }
        };
        tokio::select! {
            biased;
            result = connection.run(&statement) => result,
            result = killing => result,
        }
    }

    pub(super) async fn kill_clients(&mut self) -> Outcome {
        self.kill_clients_where(|_| true).await
    }

    /// A program that reads the binary log finds the primary by its name, like any client.
    pub(super) async fn kill_remote_clients(&mut self) -> Outcome {
        let list = self.connection.sessions().await?;
        for sender in sessions(&list).filter(|it| it.is_sender() && it.is_remote()) {
            kill(&mut self.connection, sender.id()).await?;
        }
        self.kill_clients_where(|it| it.is_remote()).await
    }

    async fn kill_clients_where(&mut self, is_chosen: fn(Session) -> bool) -> Outcome {
        let list = self.sessions_after_logins().await?;
        let mut ids = BTreeSet::new();
        let mut refusal = None;
        for session in in_order_of_killing(&list).filter(|it| it.is_client(self.settings) && is_chosen(*it)) {
            match kill(&mut self.connection, session.id()).await {
                Ok(()) => ids.extend([session.id()]),
                // One that may not be killed must not save the others.
                Err(failure) if failure.code.is_some() => {
                    refusal = Some(format!("{}: {}", session.name(), failure.message))
                }
                Err(failure) => return Err(failure),
            }
        }
        self.notes.extend((!ids.is_empty()).then(|| format!("sessions killed: {}", ids.len())));
        loop {
            // One that waits for a replica may stay. Its client is cut off, and its transaction is in the binary log.
            let list = self.connection.sessions().await?;
            if !sessions(&list).any(|session| ids.contains(&session.id()) && !session.waits_for_replica()) {
                return refusal.map_or(Ok(()), |refusal| Err(format!("can't kill {refusal}").into()));
            }
            sleep(POLL).await;
        }
    }

    pub(super) async fn disconnect_replicas(&mut self, hosts: &[String]) -> Outcome {
        let list = self.connection.sessions().await?;
        for sender in sessions(&list).filter(|it| it.is_sender() && hosts.iter().any(|host| host == it.host())) {
            kill(&mut self.connection, sender.id()).await?;
            self.notes.push(format!("killed {}", sender.name()));
        }
        Ok(())
    }

    pub(super) async fn break_global_lock(&mut self) -> Outcome {
        const LOCK_WAIT_TIMEOUT: u16 = 1205;
        // This changes nothing, but asks for the lock that any write needs.
        const TRIAL: &str =
            "SET SESSION sql_log_bin = 0, lock_wait_timeout = 1; DROP EVENT IF EXISTS quorate.quorate_trial";
        match self.connection.run(TRIAL).await {
            Err(Failure { code: Some(LOCK_WAIT_TIMEOUT), .. }) => {
                self.notes.push("a global lock holds up all writes".to_owned());
                self.kill_clients().await
            }
            result => result,
        }
    }

    /// Kills a worker of MySQL's applier if the relay log ends in half a transaction, which rolls that back. Otherwise
    /// stopping the applier would wait a minute for the rest. In 5.7 nothing ends that wait once it has begun.
    pub(super) async fn roll_back_half_transaction(&mut self, name: &str) -> Outcome {
        // 5.7 lacks this column.
        const BEING_READ: &str = "SELECT 1 FROM performance_schema.replication_applier_status_by_coordinator \
            WHERE PROCESSING_TRANSACTION <> ''";
        let is_half_read = loop {
            let seen = self.channel(name).await?;
            let is_half_read = self.connection.query_if_allowed(BEING_READ).await?.iter().next().is_some();
            if seen.channel.is_applier_idle {
                break is_half_read;
            }
            if !is_half_read || !seen.answers.has_waiting_workers() {
                return Ok(());
            }
            // The workers first finish the whole transactions.
            sleep(POLL).await;
        };
        let open = self
            .connection
            .query_if_allowed("SELECT trx_mysql_thread_id AS id FROM information_schema.INNODB_TRX")
            .await?;
        let list = self.connection.sessions().await?;
        let is_open = |worker: &Session| open.iter().any(|it| it.number("id") == Some(worker.id()));
        let workers = || sessions(&list).filter(|it| it.is_idle_worker());
        // Before its first row, no worker has the transaction open. The death of any one stops them all.
        let victim = workers().find(is_open).or_else(|| workers().next().filter(|_| is_half_read));
        let Some(id) = victim.map(Session::id) else { return Ok(()) };
        kill(&mut self.connection, id).await?;
        self.notes.push("rolled back a transaction of which only a part had arrived".to_owned());
        while sessions(&self.connection.sessions().await?).any(|it| it.id() == id) {
            sleep(POLL).await;
        }
        Ok(())
    }

    /// The process list, once those who were logging in have a name.
    async fn sessions_after_logins(&mut self) -> Outcome<Rows> {
        let mut list = self.connection.sessions().await?;
        let deadline = Instant::now() + LOGIN_TIMEOUT;
        let last = sessions(&list).map(Session::id).max();
        while sessions(&list).any(|it| it.is_logging_in() && Some(it.id()) <= last) && Instant::now() < deadline {
            sleep(POLL / 4).await;
            list = self.connection.sessions().await?;
        }
        Ok(list)
    }

    /// Returns the clients that certainly block the applier.
    async fn name_blockers(&mut self, name: &str) -> Outcome<Vec<u64>> {
        let answers = self.channel(name).await?.answers;
        let locks = self.locks().await?;
        let mut blockers = locks.blockers();
        if answers.channels()?.len() > 1 {
            // The process list does not say which channel a thread belongs to.
            blockers.possible.append(&mut blockers.certain);
        }
        let mut clients = Vec::new();
        for session in sessions(&locks.sessions) {
            if blockers.certain.contains(&session.id()) {
                self.notes.push(format!("{} blocks the applier", session.name()));
                clients.extend(session.is_client(self.settings).then(|| session.id()));
            } else if blockers.possible.contains(&session.id()) {
                self.notes.push(format!("{} may block the applier", session.name()));
            }
        }
        let waiting = sessions(&locks.sessions).find(|session| session.is_internal() && session.waits_for_lock());
        if let Some(applier) = waiting.filter(|_| self.notes.is_empty()) {
            let state = crate::rows::shortened(applier.state());
            self.notes
                .push(format!("the applier is in the state {state:?}; the server does not show who has the lock"));
        }
        Ok(clients)
    }

    async fn locks(&mut self) -> Outcome<Locks> {
        sleep(LOCK_TABLES_RENEWAL).await;
        let connection = &mut self.connection;
        let mut locks = Locks { sessions: connection.sessions().await?, ..Locks::default() };
        locks.row_waits = connection.query(&locks::row_waits(self.dialect)).await?;
        if sessions(&locks.sessions).any(|session| session.is_internal() && session.waits_for_lock()) {
            locks.metadata = connection.query_if_allowed(locks::METADATA_LOCKS).await?;
            locks.global = connection.query_if_allowed(locks::GLOBAL_LOCKS).await?;
        }
        Ok(locks)
    }

    pub(super) async fn kill_blockers(&mut self, name: &str) -> Outcome {
        for id in self.name_blockers(name).await? {
            kill(&mut self.connection, id).await?;
            self.notes.push(format!("killed session {id}"));
        }
        Ok(())
    }
}

/// Kills the sessions that may keep `read_only` from taking effect. `closer` is the one that sets it. Only a failure ends
/// this.
async fn kill_writers(
    connection: &mut Connection,
    closer: u64,
    connector: &Connector,
    key: &InstanceKey,
    settings: &Settings,
    notes: &mut Vec<String>,
) -> Outcome {
    let since = Instant::now();
    let mut killed = BTreeSet::new();
    let mut guard: Option<Connection> = None;
    loop {
        let is_late = since.elapsed() > IDLE_HOLDER_TIMEOUT;
        let list = connection.sessions().await?;
        // If the leader of a group commit is killed, the other sessions in it report a success that no replica has
        // confirmed. So new writes must be held back first, and idle sessions go too: they may have a transaction open.
        let has_waiting_commits = sessions(&list).any(Session::waits_for_replica);
        let holds_back_writes = sessions(&list).any(|it| it.id() == closer && it.waits_for_lock());
        if has_waiting_commits && !holds_back_writes && !is_late {
            sleep(POLL).await;
            continue;
        }
        for session in in_order_of_killing(&list).filter(|it| it.is_client(settings) || it.is_heartbeat()) {
            if (session.may_be_writing() || has_waiting_commits || is_late) && killed.insert(session.id()) {
                notes.push(format!("killed {}", session.name()));
                kill(connection, session.id()).await?;
            }
        }
        // In MySQL a killed commit goes on waiting. No client is left to be acknowledged, and new ones wait for the guard.
        if is_late && has_waiting_commits {
            match guard.as_ref().map(|guard| guard.id) {
                None => guard = request_global_lock(connector, key).await.ok(),
                Some(id) if sessions(&list).any(|it| it.id() == id && it.waits_for_global_lock()) => {
                    release_commits(connection).await?;
                }
                Some(_) => {}
            }
        }
        sleep(POLL).await;
    }
}

/// A session that waits for the global read lock, and then holds it. MySQL releases its own lock between `read_only` and
/// `super_read_only`. Privileged clients would commit in that gap, while no commit waits for a replica.
async fn request_global_lock(connector: &Connector, key: &InstanceKey) -> Outcome<Connection> {
    let mut connection = connector.connect(key).await?;
    connection.send("FLUSH LOCAL TABLES WITH READ LOCK").await?;
    Ok(connection)
}

/// Ends the wait of all commits for a replica. Later ones wait again.
pub(super) async fn release_commits(connection: &mut Connection) -> Outcome {
    let variables = connection.query(VARIABLES).await?;
    let is_switch = |name: &str| ["rpl_semi_sync_source_enabled", "rpl_semi_sync_master_enabled"].contains(&name);
    match variables.iter().find(|it| is_switch(it.at(0)) && it.at(1) == "ON").map(|it| it.at(0)) {
        Some(name) => connection.run(&format!("SET GLOBAL {name} = OFF; SET GLOBAL {name} = ON")).await,
        None => Ok(()),
    }
}

pub(super) async fn kill(connection: &mut Connection, id: u64) -> Outcome {
    const NO_SUCH_SESSION: u16 = 1094;
    match connection.run(&format!("KILL CONNECTION {id}")).await {
        Err(Failure { code: Some(NO_SUCH_SESSION), .. }) => Ok(()),
        result => result,
    }
}
