//! Database servers as models: binary logs, relay logs, the two threads of replication, and what can go wrong with
//! them.

use std::collections::{BTreeSet, VecDeque};

use quorate_topology::{
    Action, Binlog, Channel, Gtids, Instance, InstanceKey, Labels, Position, PromotionRule, SemiSync, Thread,
    ThreadError, Version,
};

/// The time that one [`Databases::tick`] stands for.
pub(super) const TICK_MS: u64 = 20;
/// How long a receiver waits for a silent source, as by default in both families.
const NET_TIMEOUT_MS: u64 = 60_000;

/// How many commits can wait at once.
const CLIENTS: usize = 3;

/// The server on which a transaction was first committed, and its number.
pub(super) type Transaction = (usize, u64);

/// Something that has a place in the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    Database(usize),
    Observer(usize),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Power {
    #[default]
    On,
    Frozen,
    Off,
}

/// Whether an operator has stopped a server's applier. A recovery leaves that to the operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Pause {
    #[default]
    None,
    Held,
    /// The operator starts it as soon as no recovery keeps its receiver stopped.
    Ending,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Database {
    pub(super) power: Power,
    pub(super) pause: Pause,
    pub(super) is_writable: bool,
    pub(super) refuses_account: bool,
    /// It answers, but commits nothing, and can't be made read-only.
    pub(super) is_stalled: bool,
    /// Its commits wait for a semi-synchronous replica, and so does each statement about its binary log.
    pub(super) awaits_replica: bool,
    /// Whether its commits wait until a replica that acknowledges has them.
    pub(super) waits: bool,
    /// Whether it acknowledges what it receives.
    acknowledges: bool,
    /// The commits whose clients are waiting, oldest first.
    pub(super) pending: Vec<Transaction>,
    /// How many commits replicas have acknowledged.
    acknowledgements: u64,
    /// Its name does not resolve.
    pub(super) is_nameless: bool,
    /// Clients that may ignore `read_only` can't write either.
    pub(super) stops_privileged: bool,
    /// How much of the start of its log it can no longer send.
    pub(super) purged: usize,
    /// How many of a hundred actions fail.
    pub(super) failures: u8,
    pub(super) rule: PromotionRule,
    pub(super) log: Vec<Transaction>,
    /// The transactions in `log`, as a set.
    pub(super) committed: BTreeSet<Transaction>,
    /// All that has ever reached its relay log.
    pub(super) received: BTreeSet<Transaction>,
    pub(super) link: Option<Link>,
    /// The number of the last transaction that was written on it.
    last_number: u64,
}

/// Replication from a source.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    pub(super) source: usize,
    pub(super) receiver: Thread,
    pub(super) is_applying: bool,
    /// A client's lock keeps the applier waiting.
    pub(super) is_blocked: bool,
    /// In how many of a hundred ticks nothing arrives.
    pub(super) slowness: u8,
    pub(super) is_detached: bool,
    was_refused: bool,
    /// Its source has ended the connection, and it has not noticed.
    is_dropped: bool,
    pub(super) relay: VecDeque<Transaction>,
    /// How much of the source's log it has fetched.
    fetched: usize,
    silent_ms: u64,
    heartbeats: u64,
}

/// All database servers.
#[derive(Debug)]
pub(super) struct Databases {
    pub(super) all: Vec<Database>,
    pub(super) cuts: BTreeSet<(End, End)>,
    pub(super) random: fastrand::Rng,
    /// The commits that clients have been told of, until somebody takes them from here.
    pub(super) acknowledged: Vec<Transaction>,
    /// The replication filters of all of them.
    filters: &'static str,
    is_mariadb: bool,
    heartbeat_period_ms: u64,
}

pub(super) fn key_of(number: usize) -> InstanceKey {
    InstanceKey::new(&format!("10.1.0.{}", number + 1), 3306).expect("it is an address")
}

pub(super) fn number_of(key: &InstanceKey) -> Option<usize> {
    key.host().strip_prefix("10.1.0.")?.parse::<usize>().ok()?.checked_sub(1)
}

impl Link {
    pub(super) fn to(source: usize) -> Self {
        Self { source, receiver: Thread::Connecting, is_applying: true, ..Self::default() }
    }

    /// Whether its applier waits for a client's lock.
    fn is_waiting(&self) -> bool {
        self.is_blocked && self.is_applying && !self.relay.is_empty()
    }
}

impl Database {
    pub(super) fn takes_writes(&self) -> bool {
        self.power == Power::On && self.is_writable && !self.is_stalled && !self.awaits_replica
    }

    /// Whether it lacks something that `source` has purged.
    pub(super) fn needs_purged_logs_of(&self, source: &Self) -> bool {
        source.log[..source.purged].iter().any(|it| !self.committed.contains(it))
    }

    fn commit(&mut self, transaction: Transaction) {
        if self.committed.insert(transaction) {
            self.log.push(transaction);
        }
    }
}

impl Databases {
    /// A primary and its replicas.
    pub(super) fn new(seed: u64, count: usize) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut all = vec![Database { link: Some(Link::to(0)), ..Database::default() }; count];
        all[0] = Database { is_writable: true, ..Database::default() };
        all[count - 1].rule = [PromotionRule::MustNot, PromotionRule::Prefer][random.usize(..2)];
        let heartbeat_period_ms = [2_000, 30_000][random.usize(..2)];
        let filters = if seed.is_multiple_of(3) { "replicate_wild_ignore_table=scratch.%" } else { "" };
        Self {
            all,
            cuts: BTreeSet::new(),
            acknowledged: Vec::new(),
            filters,
            is_mariadb: random.bool(),
            heartbeat_period_ms,
            random,
        }
    }

    pub(super) fn reaches(&self, one: End, other: End) -> bool {
        one == other || !(self.cuts.contains(&(one, other)) || self.cuts.contains(&(other, one)))
    }

    /// Commits a transaction on a server, if it takes one.
    pub(super) fn write(&mut self, number: usize) -> Option<Transaction> {
        (self.all[number].takes_writes() && self.all[number].pending.len() < CLIENTS).then(|| self.commit_own(number))
    }

    /// Commits a transaction for a client that may ignore `read_only`. Only MySQL has `super_read_only`.
    pub(super) fn write_privileged(&mut self, number: usize) -> Option<Transaction> {
        let server = &self.all[number];
        let is_allowed =
            server.power == Power::On && if self.is_mariadb { !server.stops_privileged } else { server.is_writable };
        (is_allowed && server.pending.len() < CLIENTS).then(|| self.commit_own(number))
    }

    fn commit_own(&mut self, number: usize) -> Transaction {
        let is_mariadb = self.is_mariadb;
        let server = &mut self.all[number];
        let counted = server.log.iter().filter(|(origin, _)| is_mariadb || *origin == number);
        // A server that was rebuilt must not use a number again.
        server.last_number = counted.map(|(_, number)| *number).fold(server.last_number, u64::max) + 1;
        let transaction = (number, server.last_number);
        server.commit(transaction);
        if server.waits { &mut server.pending } else { &mut self.acknowledged }.push(transaction);
        transaction
    }

    /// Lets all threads of replication work for a moment.
    pub(super) fn tick(&mut self) {
        for number in 0..self.all.len() {
            let Some(mut link) = self.all[number].link.clone().filter(|_| self.all[number].power == Power::On) else {
                continue;
            };
            self.receive(number, &mut link);
            let server = &mut self.all[number];
            link.is_applying |= server.pause == Pause::Ending && link.receiver != Thread::Stopped;
            if link.is_applying && !link.is_blocked {
                link.relay.drain(..link.relay.len().min(2)).for_each(|transaction| server.commit(transaction));
            }
            server.link = Some(link);
        }
        (0..self.all.len()).for_each(|number| self.end_waits(number));
    }

    /// The replicas that a server counts as acknowledging its commits.
    fn acknowledgers(&self, source: usize) -> impl Iterator<Item = (usize, &Database)> {
        let is_connected = move |it: &Link| it.source == source && it.receiver == Thread::Running && !it.is_dropped;
        let replicas = self.all.iter().enumerate().filter(move |(_, it)| it.link.as_ref().is_some_and(is_connected));
        replicas.filter(|(_, it)| it.acknowledges && it.power != Power::Off)
    }

    fn end_waits(&mut self, number: usize) {
        let is_heard = |(other, it): &(usize, &Database)| {
            it.power == Power::On && self.reaches(End::Database(number), End::Database(*other))
        };
        let is_safe =
            |it: &&Transaction| self.acknowledgers(number).filter(is_heard).any(|(_, to)| to.received.contains(it));
        let count = self.all[number].pending.iter().take_while(is_safe).count();
        let server = &mut self.all[number];
        match server.power {
            Power::On => {
                server.acknowledgements += count as u64;
                self.acknowledged.extend(server.pending.drain(..count));
            }
            Power::Frozen => {}
            Power::Off => server.pending.clear(),
        }
    }

    fn receive(&mut self, number: usize, link: &mut Link) {
        let is_reached = self.reaches(End::Database(number), End::Database(link.source));
        link.silent_ms += TICK_MS;
        match self.all[link.source].power {
            _ if link.receiver == Thread::Stopped => {}
            Power::Off if is_reached => (link.receiver, link.was_refused) = (Thread::Connecting, true),
            Power::On if is_reached => {
                (link.receiver, link.was_refused, link.is_dropped) = (Thread::Running, false, false);
                if self.random.u8(..100) >= link.slowness {
                    self.fetch(number, link);
                }
                if link.silent_ms >= self.heartbeat_period_ms {
                    (link.heartbeats, link.silent_ms) = (link.heartbeats + 1, 0);
                }
            }
            _ if link.silent_ms > NET_TIMEOUT_MS => link.receiver = Thread::Connecting,
            _ => {}
        }
    }

    /// Fetches the next transaction that the replica lacks.
    fn fetch(&mut self, number: usize, link: &mut Link) {
        while let Some(&transaction) = self.all[link.source].log.get(link.fetched) {
            link.fetched += 1;
            if !self.all[number].committed.contains(&transaction) && !link.relay.contains(&transaction) {
                if link.fetched <= self.all[link.source].purged {
                    (link.receiver, link.fetched) = (Thread::Stopped, link.fetched - 1);
                    break;
                }
                self.all[number].received.insert(transaction);
                link.relay.push_back(transaction);
                link.silent_ms = 0;
                break;
            }
        }
    }

    /// Carries out an action on a server that answers.
    pub(super) fn act(&mut self, number: usize, action: &Action) -> Result<(), String> {
        let is_mariadb = self.is_mariadb;
        if let Action::DisconnectReplicas(hosts) = action {
            let named =
                self.all.iter_mut().enumerate().filter(|(it, _)| hosts.contains(&key_of(*it).host().to_owned()));
            named.flat_map(|(_, it)| &mut it.link).for_each(|link| link.is_dropped = true);
            return Ok(());
        }
        let server = &mut self.all[number];
        match (action, &mut server.link) {
            (Action::SetReadOnly { .. } | Action::Fence { .. }, _) if server.is_stalled => {
                return Err("it waits for a commit".to_owned());
            }
            (Action::SetReadOnly { .. }, _) => (server.is_writable, server.pending) = (false, Vec::new()),
            (Action::RequireSemiSync | Action::SetSemiSyncSource(true), _) => server.waits = true,
            (Action::SetSemiSyncSource(false), _) => {
                server.waits = false;
                self.acknowledged.append(&mut server.pending);
            }
            (Action::SetSemiSyncReplica(is_on), _) => server.acknowledges = *is_on,
            (Action::SetWritable, _) => (server.is_writable, server.stops_privileged) = (true, false),
            (Action::Fence { .. }, _) => {
                (server.is_writable, server.stops_privileged) = (false, is_mariadb);
                server.pending.clear();
            }
            (Action::AllowPrivilegedWrites, _) => server.stops_privileged = false,
            (Action::KillClients | Action::KillRemoteClients | Action::BreakGlobalLock, _) => {}
            (Action::TryFollowing(..) | Action::VerifyNoBatch { .. } | Action::ReviewRequirements, _) => {}
            (Action::SetWaitRules(_) | Action::InterruptApplier(_), _) => {}
            (Action::Follow { .. } | Action::Reset(_), Some(link)) if link.is_waiting() => {
                return Err("the applier does not stop".to_owned());
            }
            (Action::Reset(_), _) => server.link = None,
            (Action::Follow { source, .. }, _) => {
                server.link = Some(Link { source: number_of(source).ok_or("no such host")?, ..Link::default() });
            }
            (Action::StartApplier(_), Some(link)) => link.is_applying = true,
            (Action::StartReceiver(_), Some(link)) if link.receiver == Thread::Stopped => {
                link.receiver = Thread::Connecting;
            }
            (Action::StopReceiver(_), Some(link)) => (link.receiver, link.was_refused) = (Thread::Stopped, false),
            (Action::Reconnect(_), Some(link)) if link.is_applying => link.receiver = Thread::Connecting,
            (Action::KillBlockers(_), Some(link)) => link.is_blocked = false,
            (Action::Start(_), Some(link)) => {
                if is_mariadb && link.receiver == Thread::Stopped && !link.is_applying {
                    (link.relay, link.fetched) = (VecDeque::new(), 0);
                }
                link.is_applying = true;
                if link.receiver == Thread::Stopped {
                    link.receiver = Thread::Connecting;
                }
            }
            (Action::Detach(_), Some(link)) => {
                *link = Link { source: link.source, is_detached: true, ..Link::default() }
            }
            (Action::Reconnect(_) | Action::StartReceiver(_), Some(_)) => {}
            (action, _) => return Err(format!("{action:?} makes no sense here")),
        }
        Ok(())
    }

    /// What a probe finds on a server that answers.
    pub(super) fn describe(&self, number: usize) -> Instance {
        let server = &self.all[number];
        let is_connected = |it: &Link| it.source == number && it.receiver == Thread::Running && !it.is_dropped;
        let replicas = self.all.iter().enumerate().filter(|(_, it)| it.link.as_ref().is_some_and(is_connected));
        let replicas = replicas.filter(|(_, it)| it.power != Power::Off);
        let end = if server.awaits_replica { Position::default() } else { position(server.log.len()) };
        let semi_sync = SemiSync {
            is_available: true,
            is_source_enabled: true,
            is_source_active: true,
            timeout_ms: 3_600_000,
            wait_count: 1,
            waiting: 1,
            ..SemiSync::default()
        };
        let managed = SemiSync {
            is_available: true,
            is_source_enabled: server.waits,
            is_source_active: server.waits,
            timeout_ms: SemiSync::TIMEOUT_MS_MAX,
            wait_count: 1,
            clients: self.acknowledgers(number).count() as u32,
            waiting: server.pending.len() as u32,
            acknowledged: server.acknowledgements,
            is_replica_enabled: server.acknowledges,
            is_replica_active: server.acknowledges
                && server.link.as_ref().is_some_and(|it| it.receiver != Thread::Stopped),
            ..SemiSync::default()
        };
        // MySQL lists a commit only after its wait.
        let shown = server.log.iter().filter(|it| self.is_mariadb || !server.pending.contains(it));
        Instance {
            identity: number.to_string(),
            addresses: key_of(number).host().parse().into_iter().collect(),
            server_id: number as u32 + 1,
            uuid: if self.is_mariadb { String::new() } else { uuid(number) },
            version: Version::parse(if self.is_mariadb { "10.11.0-MariaDB" } else { "8.4.0" }, ""),
            // A server that is switched on again has lost nothing, so that is no restart.
            uptime_s: u32::MAX.into(),
            is_read_only: !server.is_writable,
            is_super_read_only: (!self.is_mariadb).then_some(!server.is_writable),
            is_transaction_read_only: server.stops_privileged,
            binlog: Some(Binlog { position: end, has_replicated: true, ..Binlog::default() }),
            has_gtids: true,
            executed: self.gtids(shown),
            purged: self.gtids(&server.log[..server.purged]),
            filters: Some(self.filters.to_owned()),
            has_details: true,
            semi_sync: if server.awaits_replica { semi_sync } else { managed },
            channels: server.link.iter().map(|link| self.channel(link)).collect(),
            replicas: replicas.map(|(number, _)| key_of(number)).collect(),
            labels: Labels { rule: Some(server.rule), cluster_alias: "main".to_owned(), ..Labels::default() },
            ..Instance::default()
        }
    }

    fn channel(&self, link: &Link) -> Channel {
        let source = Some(key_of(link.source));
        Channel {
            source: source.clone().filter(|_| !link.is_detached),
            detached_from: source.filter(|_| link.is_detached),
            uses_gtids: true,
            has_filters: !self.filters.is_empty(),
            filters: self.filters.to_owned(),
            receiver: link.receiver,
            applier: if link.is_applying { Thread::Running } else { Thread::Stopped },
            receiver_error: link.was_refused.then(|| ThreadError { code: 2003, text: "refused".to_owned() }),
            is_applier_idle: link.is_applying && link.relay.is_empty(),
            received: self.gtids(&link.relay),
            received_position: position(link.fetched),
            applied_position: position(link.fetched.saturating_sub(link.relay.len())),
            lag_s: (link.is_applying && link.receiver == Thread::Running).then_some(link.relay.len() as u64 / 10),
            heartbeat_period_ms: self.heartbeat_period_ms,
            heartbeats: link.heartbeats,
            ..Channel::default()
        }
    }

    fn gtids<'a>(&self, transactions: impl IntoIterator<Item = &'a Transaction>) -> Gtids {
        // The first and the last number of each run.
        let mut runs: Vec<(usize, u64, u64)> = Vec::new();
        for &(origin, number) in transactions {
            match runs.last_mut() {
                Some((same, _, last)) if *same == origin && *last + 1 == number => *last = number,
                _ => runs.push((origin, number, number)),
            }
        }
        let text = |(origin, first, last): (usize, u64, u64)| match self.is_mariadb {
            true => format!("0-{}-{last},", origin + 1),
            false => format!("{}:{first}-{last},", uuid(origin)),
        };
        Gtids::parse(&runs.into_iter().map(text).collect::<String>()).expect("they are GTIDs")
    }
}

fn uuid(number: usize) -> String {
    uuid::Uuid::from_u128(number as u128 + 1).to_string()
}

fn position(count: usize) -> Position {
    Position { file: "bin.000001".to_owned(), offset: count as u64 }
}

impl std::fmt::Display for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { power, is_writable, rule, log, link, .. } = self;
        write!(f, "{power:?}, writable: {is_writable}, {rule:?}, {} transactions up to {:?}", log.len(), log.last())?;
        link.iter().try_for_each(|Link { source, receiver, is_applying, relay, .. }| {
            write!(f, ", from {source}: {receiver:?}, applying: {is_applying}, {} in its relay log", relay.len())
        })
    }
}
