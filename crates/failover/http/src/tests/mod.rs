//! Tests that need no cluster: transcripts on a fixed picture, the list of orchestrator's routes, and admission.

mod admission;
mod routes;

use std::sync::Arc;

use quorate_topology::{
    Binlog, Channel, ClusterFilter, Gtids, Instance, InstanceKey, Observations, Picture, Policy, Position, ProbeError,
    Probed, Registry, Symptom, Thread, ThreadError, Version, analyse, react,
};
use serde_json::Value;

use crate::rehearse;

/// 2026-01-01 00:00:00.
const START_MS: u64 = 1_767_225_600_000;

fn key(host: &str) -> InstanceKey {
    host.parse().unwrap()
}

/// Two clusters. In `shop`, db2 and db3 follow db1, and db4 follows db2 but has stopped. In `blog`, b2 follows b1.
struct World {
    servers: Vec<(InstanceKey, Result<Instance, ProbeError>)>,
    observations: Observations,
    picture: Picture,
    policy: Policy,
}

fn mariadb(server_id: u32, alias: &str, source: Option<&str>) -> Instance {
    let position = Position { file: "bin.000001".to_owned(), offset: 400 };
    let channel = source.map(|source| Channel {
        source: Some(key(source)),
        uses_gtids: true,
        receiver: Thread::Running,
        applier: Thread::Running,
        received_position: position.clone(),
        applied_position: position.clone(),
        lag_s: Some(server_id.into()),
        ..Channel::default()
    });
    let mut instance = Instance {
        identity: server_id.to_string(),
        server_id,
        version: Version::parse("10.11.6-MariaDB", "Debian"),
        is_read_only: source.is_some(),
        binlog: Some(Binlog { position, has_replicated: true, ..Binlog::default() }),
        has_gtids: true,
        executed: Gtids::parse("0-1-5").unwrap(),
        channels: channel.into_iter().collect(),
        ..Instance::default()
    };
    instance.labels.cluster_alias = alias.to_owned();
    instance
}

impl World {
    fn new() -> Self {
        let shop = [("db1", None), ("db2", Some("db1")), ("db3", Some("db1")), ("db4", Some("db2"))];
        let all = shop.map(|it| ("shop", it)).into_iter().chain([("blog", ("b1", None)), ("blog", ("b2", Some("b1")))]);
        let servers = all.zip(1..).map(|((alias, (host, source)), id)| (key(host), Ok(mariadb(id, alias, source))));
        let mut world = Self {
            servers: servers.collect(),
            observations: Observations::default(),
            picture: Picture::new(Arc::default(), Default::default(), START_MS),
            policy: Policy {
                recover_primaries: vec![ClusterFilter::parse("alias=shop").unwrap()],
                asynchronous: vec![ClusterFilter::parse("*").unwrap()],
                ..Policy::default()
            },
        };
        world.servers[3].1.as_mut().unwrap().channels[0].applier = Thread::Stopped;
        world.observe();
        world
    }

    /// Probes all servers a few times, a second apart.
    fn observe(&mut self) {
        for _ in 0..3 {
            let mut registry = Registry::clone(&self.picture.registry);
            let now_ms = self.picture.now_ms + 1_000;
            let probes = self.servers.iter().map(|(key, result)| {
                registry.add(key, now_ms).unwrap();
                Probed { key: key.clone(), age_ms: 0, valid_ms: 5_000, result: result.clone().map(Arc::new) }
            });
            self.observations.report(1, probes.collect(), now_ms);
            let sightings = self.observations.sightings(1, now_ms);
            registry.follow(&sightings, &self.policy, now_ms);
            self.picture = Picture::new(Arc::new(registry), sightings, now_ms);
        }
    }

    /// Kills a server, and begins what its death calls for.
    fn kill(&mut self, dead: &InstanceKey) {
        for (key, result) in &mut self.servers {
            let channels = result.iter_mut().flat_map(|instance| &mut instance.channels);
            for channel in channels.filter(|channel| channel.source.as_ref() == Some(dead)) {
                channel.receiver = Thread::Connecting;
                channel.receiver_error = Some(ThreadError { code: 2003, text: "can't connect".to_owned() });
            }
            if key == dead {
                *result = Err(ProbeError { symptom: Symptom::Gone, message: "connection refused".to_owned() });
            }
        }
        self.observe();
        let finding = analyse(&self.picture, &self.policy).into_iter().find(|finding| finding.key == *dead).unwrap();
        let recovery = react(&finding, &self.picture, &self.policy).unwrap();
        Arc::make_mut(&mut self.picture.registry).begin(recovery).unwrap();
    }

    fn ask(&mut self, target: &str) -> Value {
        quorate_json::from_slice(&rehearse(target, &mut self.picture, &self.policy)).unwrap()
    }

    /// `kill HOST`, or a target followed by the fields to show of each object in its answer or its details.
    fn run(&mut self, line: &str) -> Option<String> {
        let words: Vec<_> = line.split(' ').collect();
        if let ["kill", host] = words[..] {
            self.kill(&key(host));
            return None;
        }
        let answer = self.ask(words[0]);
        let (heading, value) = match answer.get("Code").and_then(Value::as_str) {
            Some(code) => (format!("{code}: {}\n", answer["Message"].as_str().unwrap()), &answer["Details"]),
            None => (String::new(), &answer),
        };
        let show = |value: &Value| match (&words[1..], value) {
            (["*"], _) => value.as_object().unwrap().iter().map(|(name, it)| format!("{name}: {it}\n")).collect(),
            (_, Value::Null) => String::new(),
            (_, Value::String(text)) => format!("{text}\n"),
            ([], _) => format!("{value}\n"),
            (fields, _) => {
                fields.iter().map(|it| value.pointer(it).unwrap().to_string()).collect::<Vec<_>>().join(" ") + "\n"
            }
        };
        let body: String = match value.as_array() {
            Some(values) if !values.is_empty() => values.iter().map(show).collect(),
            Some(_) => "[]".to_owned(),
            None => show(value),
        };
        Some(heading + &body)
    }
}

#[test]
fn transcripts() {
    let folder = quorate_transcript::folder(env!("CARGO_MANIFEST_DIR"));
    for file in quorate_transcript::files(&folder) {
        let mut world = World::new();
        quorate_transcript::play(&folder.join(file), |line, _| world.run(line));
    }
}
