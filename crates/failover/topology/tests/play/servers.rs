//! Database servers as a transcript describes them, and what actions do to them. Nothing happens by itself: appliers
//! only apply what they have when they are started or unblocked.

use std::collections::BTreeMap;

use quorate_topology::*;

/// A server and how it answers.
#[derive(Clone, Default)]
pub(crate) struct Described {
    pub(crate) instance: Instance,
    /// What each observer gets instead of an answer.
    pub(crate) symptoms: BTreeMap<ObserverId, Symptom>,
    /// The number of the last transaction that it has received, and of the last that it has applied.
    received: u64,
    applied: u64,
    /// The `server_id` of the server that has written those, if it is not `a`.
    origin: Option<u8>,
    is_blocked: bool,
    is_empty: bool,
    /// Whether all positions are zero, as with MariaDB's InnoDB binary log.
    lacks_offsets: bool,
    /// How many binary logs its source had rotated when it last received something.
    rotations: u64,
    /// Transactions of its own.
    errant: u64,
    /// Further entries of its GTID state.
    also: String,
    /// Whether a new source refuses its account.
    is_unwelcome: bool,
    /// The action at which a client gets a write in.
    writes_at: String,
    /// The action that always fails, the one that fails once, and those at which it dies and freezes.
    fails: String,
    slips: String,
    dies: String,
    freezes: String,
}

pub(crate) const OBSERVERS: [ObserverId; 3] = [1, 2, 3];

pub(crate) fn key(name: &str) -> InstanceKey {
    name.parse().unwrap()
}

impl Described {
    pub(crate) fn new(name: &str) -> Self {
        let instance = Instance {
            identity: name.to_owned(),
            server_id: name.bytes().last().unwrap().into(),
            version: Version::parse("10.11.0-MariaDB", ""),
            binlog: Some(Binlog { has_replicated: true, ..Binlog::default() }),
            uptime_s: 1_000_000,
            has_gtids: true,
            has_details: true,
            filters: Some(String::new()),
            ..Instance::default()
        };
        Self { instance, received: 100, applied: 100, ..Self::default() }
    }

    /// Applies a word such as `read-only` or `received=7`.
    pub(crate) fn set(&mut self, word: &str) {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        let number = || value.parse::<u64>().unwrap();
        let it = &mut self.instance;
        match name {
            "from" => (it.is_read_only, it.channels) = (true, value.split(',').enumerate().map(channel).collect()),
            "alone" => it.channels.clear(),
            "up" => self.symptoms.clear(),
            "gone" => self.fail(Symptom::Gone, value),
            "silent" => self.fail(Symptom::Silent, value),
            "refusing" => self.fail(Symptom::Refusing, value),
            "crowded" => self.fail(Symptom::TooManyConnections, value),
            "stalled" => it.writes = Writes::Stalled,
            "committing" => it.writes = Writes::Committed,
            "untested" => it.writes = Writes::Untested,
            "full" => it.writes = Writes::DiskFull,
            "read-only" | "writable" => it.is_read_only = name == "read-only",
            "received" => self.received = number(),
            "applied" => self.applied = number(),
            "has" => (self.received, self.applied) = (number(), number()),
            "errant" => self.errant = number(),
            "also" => self.also = value.to_owned(),
            "uuid" => it.uuid = value.to_owned(),
            "purged" => it.purged = Gtids::parse(&format!("0-97-{value}")).unwrap(),
            "filters" => {
                it.filters = Some(value.to_owned());
                it.channels
                    .iter_mut()
                    .for_each(|it| (it.has_filters, it.filters) = (!value.is_empty(), value.to_owned()));
            }
            "events" => {
                it.events =
                    Events { is_scheduler_on: true, enabled: vec![("app".into(), value.into())], listed_s: None }
            }
            "binlog-filters" => {
                let ignored = value.split(',').map(str::to_owned).collect();
                it.binlog.as_mut().unwrap().filters = Some(BinlogFilters { only: Vec::new(), ignored });
            }
            "hung" => self.fail(Symptom::Hung, value),
            "unresolved" => self.fail(Symptom::Untried, value),
            "locked" => it.writes = Writes::Blocked,
            "required" => it.semi_sync.timeout_ms = SemiSync::TIMEOUT_MS_MAX,
            "durable" => it.semi_sync.timeout_ms = 3_600_000,
            "waiting" => it.semi_sync.waiting = value.parse().unwrap_or(1),
            "released" => it.semi_sync.unacknowledged = number(),
            "clients" => it.semi_sync.clients = number() as u32,
            "harmless" => it.harmless = Gtids::parse(value).unwrap(),
            "id" => it.server_id = value.bytes().next().unwrap().into(),
            "freezes" => self.freezes = value.to_owned(),
            "unwelcome" => self.is_unwelcome = true,
            "writes-at" => self.writes_at = value.to_owned(),
            "origin" => self.origin = value.bytes().next(),
            "blocked" => self.is_blocked = true,
            "fails" => self.fails = value.to_owned(),
            "slips" => self.slips = value.to_owned(),
            "dies" => self.dies = value.to_owned(),
            "rule" => it.labels.rule = PromotionRule::named(value),
            "dc" => it.labels.datacenter = value.to_owned(),
            "alias" => it.labels.cluster_alias = value.to_owned(),
            "same-as" => it.identity = value.to_owned(),
            "version" => it.version = Version::parse(value, ""),
            "no-gtids" => (it.has_gtids, it.gtid_mode) = (false, "OFF".to_owned()),
            "synced" => it.binlog.as_mut().unwrap().is_synced = true,
            "no-relaying" => it.binlog.as_mut().unwrap().has_replicated = false,
            "format" => {
                let formats = [BinlogFormat::Statement, BinlogFormat::Mixed, BinlogFormat::Row];
                it.binlog.as_mut().unwrap().format = formats.into_iter().find(|it| format!("{it:?}") == value).unwrap();
            }
            "group" => {
                let members = value.split(',').map(key).collect::<Vec<_>>();
                let (primary, is_primary) = (members.first().cloned(), members[0] == key(&it.identity));
                it.group = Some(Group { state: "ONLINE".into(), primary, is_primary, members, ..Group::default() });
            }
            "galera" => it.group = Some(Group { kind: GroupKind::Galera, is_primary: true, ..Group::default() }),
            "uptime" => it.uptime_s = number(),
            "started-with" => {
                it.started_s = Some(it.started_s.unwrap_or(0) + 1);
                it.executed_at_start = Gtids::parse(&format!("0-97-{value}")).ok();
                it.binlog_at_start = Some(Position { file: format!("bin.{}", it.started_s.unwrap()), offset: 0 });
            }
            "rotations" => self.rotations = number(),
            "lists" => it.replicas = value.split(',').map(key).collect(),
            "empty" => self.is_empty = true,
            "no-offsets" => self.lacks_offsets = true,
            "restarted" => {
                (it.is_read_only, it.semi_sync.is_source_enabled, it.semi_sync.is_source_active) = (true, false, false)
            }
            "semi-sync" => {
                let sync = &mut it.semi_sync;
                (sync.is_source_enabled, sync.is_source_active, sync.wait_count) = (true, value != "timed-out", 1);
                sync.clients = value.parse().unwrap_or(0);
            }
            "acknowledges" => {
                let sync = &mut it.semi_sync;
                (sync.is_available, sync.is_replica_enabled, sync.is_replica_active) =
                    (true, value != "no", value != "no");
            }
            _ => set_channel(&mut it.channels[0], name, value),
        }
    }

    fn fail(&mut self, symptom: Symptom, observers: &str) {
        let listed = OBSERVERS.into_iter().filter(|it| observers.is_empty() || observers.contains(&it.to_string()));
        self.symptoms.extend(listed.map(|observer| (observer, symptom)));
    }

    pub(crate) fn probe(&self, observer: ObserverId) -> Result<Instance, ProbeError> {
        if let Some(symptom) = self.symptoms.get(&observer) {
            return Err(ProbeError { symptom: *symptom, message: format!("{symptom:?}") });
        }
        let mut instance = self.instance.clone();
        let gtids =
            |text: String| Gtids::parse(if self.instance.has_gtids && !self.is_empty { &text } else { "" }).unwrap();
        let file = format!("bin.{}", self.rotations + 1);
        let position = |offset| Position { file: file.clone(), offset: if self.lacks_offsets { 0 } else { offset } };
        let origin = self.origin.unwrap_or(b'a');
        let own = if self.errant > 0 { format!(",1-{}-{}", instance.server_id, self.errant) } else { String::new() };
        instance.executed = gtids(format!("0-{origin}-{}{own},{}", self.applied, self.also));
        instance.binlog.iter_mut().for_each(|binlog| binlog.position = position(self.applied));
        for channel in &mut instance.channels {
            (channel.uses_gtids, channel.received) =
                (instance.has_gtids, gtids(format!("0-{origin}-{}", self.received)));
            (channel.received_position, channel.applied_position) = (position(self.received), position(self.applied));
            channel.is_applier_idle = channel.applier == Thread::Running && self.applied == self.received;
        }
        Ok(instance)
    }

    /// Carries out an action. `all` says what the other servers have.
    pub(crate) fn act(&mut self, action: &Action, all: &BTreeMap<InstanceKey, Self>) -> Result<(), String> {
        let is = |names: &str| names.split_terminator(',').any(|name| format!("{action:?}").starts_with(name));
        if is(&self.dies) {
            self.fail(Symptom::Gone, "");
        }
        if is(&self.freezes) {
            self.fail(Symptom::Silent, "");
        }
        if is(&self.writes_at) {
            (self.applied, self.received) = (self.applied + 1, self.received + 1);
        }
        if is(&self.slips) {
            self.slips.clear();
            return Err("it failed".to_owned());
        }
        if is(&self.fails) || self.symptoms.get(&OBSERVERS[0]).is_some_and(|it| *it != Symptom::Hung) {
            return Err("it failed".to_owned());
        }
        let it = &mut self.instance;
        match action {
            Action::SetReadOnly { .. } => it.is_read_only = true,
            Action::SetWritable => (it.is_read_only, it.is_transaction_read_only) = (false, false),
            Action::Fence { .. } => (it.is_read_only, it.is_transaction_read_only) = (true, true),
            Action::RequireSemiSync => {
                let sync = &mut it.semi_sync;
                (sync.is_source_enabled, sync.is_source_active) = (true, true);
                (sync.timeout_ms, sync.wait_count) = (SemiSync::TIMEOUT_MS_MAX, 1);
            }
            Action::SetSemiSyncReplica(is_on) => {
                (it.semi_sync.is_replica_enabled, it.semi_sync.is_replica_active) = (*is_on, *is_on);
            }
            Action::AllowPrivilegedWrites => it.is_transaction_read_only = false,
            Action::StartEvents(events) => it.events = events.clone(),
            Action::SetSemiSyncSource(is_on) => {
                it.semi_sync.is_source_enabled = *is_on;
                it.semi_sync.is_source_active &= *is_on;
            }
            Action::PassHarmless(_) => (it.channels[0].applier, it.channels[0].applier_error) = (Thread::Running, None),
            Action::StopEvents => it.events.is_scheduler_on = false,
            Action::Start(_) if self.is_unwelcome && !it.channels.is_empty() => {
                set_channel(&mut it.channels[0], "denied", "")
            }
            Action::Reset(_) => it.channels.clear(),
            Action::Follow { source, .. } => {
                let (delay_s, stopped) = (it.channel().map_or(0, |it| it.delay_s), Thread::Stopped);
                let channel = Channel { delay_s, receiver: stopped, applier: stopped, ..channel((0, source.host())) };
                (it.channels, self.received) = (vec![channel], self.applied);
            }
            Action::StartReceiver(_) => set_channel(&mut it.channels[0], "running", ""),
            Action::StartApplier(_) | Action::StopReceiver(_) | Action::Start(_) if it.channels.is_empty() => {
                return Err("it has no channel".to_owned());
            }
            Action::StopReceiver(_) => {
                (it.channels[0].receiver, it.channels[0].receiver_error) = (Thread::Stopped, None)
            }
            Action::KillBlockers(_) => self.is_blocked = false,
            Action::Reconnect(_) => {
                (it.channels[0].receiver, it.channels[0].receiver_error) = (Thread::Connecting, None)
            }
            Action::StartApplier(_) if it.channels[0].applier_error.is_none() => {
                it.channels[0].applier = Thread::Running
            }
            Action::Start(_) => {
                if it.channels[0].is_paused() {
                    it.channels[0].applier = Thread::Running;
                }
                let source =
                    it.channels[0].source.as_ref().map(|source| &all[source]).filter(|it| it.symptoms.is_empty());
                self.received = source.map_or(self.received, |source| source.applied.max(self.received));
                set_channel(&mut it.channels[0], if source.is_some() { "running" } else { "lost" }, "");
            }
            _ => {}
        }
        if !self.is_blocked && it.channel().is_some_and(|it| it.applier == Thread::Running && it.delay_s == 0) {
            self.applied = self.received;
        }
        Ok(())
    }
}

fn channel((number, source): (usize, &str)) -> Channel {
    let (name, source) = ("x".repeat(number), Some(key(source)));
    Channel { name, source, receiver: Thread::Running, applier: Thread::Running, lag_s: Some(0), ..Channel::default() }
}

fn set_channel(channel: &mut Channel, name: &str, value: &str) {
    let error = |code| Some(ThreadError { code, text: format!("error {code}") });
    match name {
        "running" => (channel.receiver, channel.receiver_error) = (Thread::Running, None),
        "lost" => (channel.receiver, channel.receiver_error) = (Thread::Connecting, error(2003)),
        "denied" => (channel.receiver, channel.receiver_error) = (Thread::Connecting, error(1045)),
        "stopped" => (channel.receiver, channel.receiver_error) = (Thread::Stopped, None),
        "not-applying" => channel.applier = Thread::Stopped,
        "applying" => channel.applier = Thread::Running,
        "broken" => (channel.applier, channel.applier_error) = (Thread::Stopped, error(1062)),
        "out-of-order" => (channel.applier, channel.applier_error) = (Thread::Stopped, error(1950)),
        "detached" => (channel.detached_from, channel.receiver) = (channel.source.take(), Thread::Stopped),
        "our-account" => channel.has_our_account = true,
        "ignores" => _ = channel.options.insert("IGNORE_SERVER_IDS".to_owned(), value.to_owned()),
        "filtered" => channel.has_filters = true,
        "delay" => channel.delay_s = value.parse().unwrap(),
        "lag" => channel.lag_s = value.parse().ok(),
        "heartbeat" => channel.heartbeat_period_ms = value.parse().unwrap(),
        _ => panic!("{name} is not a word of transcripts"),
    }
}
