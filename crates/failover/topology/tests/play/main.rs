//! Transcripts of discovery, analysis, upkeep and recovery. Three observers probe all servers after each command.
//!
//! ```text
//! new                  starts afresh, with the servers on the indented lines: NAME WORD... (see servers.rs)
//! set                  changes servers in the same way
//! policy WORD...       changes the policy, which at first recovers everything, asynchronously
//! wait SECONDS
//! restart              forgets all that is not in the registry
//! note                 keeps the servers' answers for `restart late`
//! restart late NAME... like `restart`; observers send the noted answers again, and probe the named servers only later
//! order-acknowledgements NAME | cancel-acknowledgements NAME   notes that a replica was told to begin, or to stop
//! record               updates the registry without probing first
//! maintenance NAME | end-maintenance NAME
//! clusters | analyse | upkeep | check | review | heartbeats | published | lost | rebuilds
//! protection | problems | untrusted | forget-cluster ALIAS
//! rebuild NAME [DONOR]         says what a rebuild would do
//! recover [KIND [CANDIDATE]]   runs what the findings call for, or `forced` or `takeover`, to its end
//! resume                       runs the recovery that is under way
//! before KIND LINE, LINE...    changes servers when the next recovery reaches the hooks of this kind
//! ```
//!
//! A recovery goes through the documents after each step, as if each had a new leader.

mod servers;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use quorate_topology::*;

use self::servers::{Described, OBSERVERS, key};

quorate_transcript::transcripts!(play: acknowledgements, analysis, discovery, durability, evidence, feeds, fitness, listing, losses, outages, overtaken, promotion, protection, rebuilds, restarts, rivals, setbacks, takeover, trust, upkeep_after);

#[derive(Default)]
struct World {
    servers: BTreeMap<InstanceKey, Described>,
    registry: Registry,
    observations: Observations,
    policy: Policy,
    /// The kind of hook that there is one of, and that fails.
    failing_hook: String,
    /// The kind of hooks at which servers change, and the lines that say how.
    surprise: Option<(String, String)>,
    /// The servers as they were at some time.
    noted: (u64, BTreeMap<InstanceKey, Described>),
    /// What was last published.
    listed: BTreeMap<InstanceKey, Listing>,
    now_ms: u64,
}

fn play(path: &Path) {
    let mut world = World::default();
    quorate_transcript::play(path, |command, lines| {
        let words: Vec<&str> = command.split_whitespace().collect();
        let output = world.run(&words, lines);
        output.map(|text| if text.is_empty() { "nothing\n".to_owned() } else { text.replace(":3306", "") })
    });
}

fn protection_of(cluster: &Cluster) -> String {
    format!("{:?}", cluster.protection).split('(').next().unwrap().to_owned() + "\n"
}

impl World {
    fn run(&mut self, words: &[&str], lines: &[&str]) -> Option<String> {
        match words {
            ["new"] => {
                let every = vec![ClusterFilter::all()];
                let policy = Policy {
                    recover_primaries: every.clone(),
                    recover_intermediates: every.clone(),
                    asynchronous: every,
                    ..Policy::default()
                };
                *self = Self { policy, now_ms: 1_000_000, ..Self::default() };
                self.describe(lines);
            }
            ["set"] => self.describe(lines),
            // The controller acts on probes at once, and updates the registry only now and then.
            ["set", "unrecorded"] => {
                let registry = self.registry.clone();
                self.describe(lines);
                self.registry = registry;
            }
            ["order-acknowledgements", name] => self.registry.expect_acknowledgements(&key(name), self.now_ms),
            ["cancel-acknowledgements", name] => self.registry.expect_no_acknowledgements(&key(name), self.now_ms),
            ["policy", words @ ..] => words.iter().for_each(|word| self.set_policy(word)),
            ["wait", seconds] => (0..seconds.parse::<u32>().unwrap() * 4).for_each(|_| self.observe()),
            ["acknowledge"] => {
                let acknowledgement = Acknowledgement { who: "me".into(), comment: "seen".into(), at_ms: self.now_ms };
                self.registry.acknowledge(|_| true, &acknowledgement).unwrap();
            }
            ["restart"] => {
                self.observations = Observations::default();
                self.describe(&[]);
            }
            ["note"] => self.noted = (self.now_ms, self.servers.clone()),
            ["restart", "late", names @ ..] => self.restart_with_old_answers(names),
            ["record"] => self.record(),
            ["restore"] => self.registry.adjust_to_restore(self.now_ms, self.now_ms),
            ["before", kind, line @ ..] => self.surprise = Some(((*kind).to_owned(), line.join(" "))),
            ["clusters"] => return Some(self.clusters()),
            ["protection"] => return Some(self.registry.clusters().map(protection_of).collect()),
            ["problems"] => {
                let picture = self.picture();
                let findings = analyse(&picture, &self.policy);
                let problems = problems(&findings, &picture, &self.policy);
                return Some(problems.map(|(_, it)| format!("{} {}: {}\n", it.server, it.code, it.text)).collect());
            }
            ["untrusted"] => {
                let untrusted = self.registry.names().filter(|(_, server)| server.is_untrusted);
                return Some(untrusted.map(|(key, _)| format!("{key}\n")).collect());
            }
            ["forget-cluster", alias] => {
                let id = self.registry.cluster_named(alias).unwrap().id;
                self.servers.retain(|key, _| self.registry.cluster_of(key).is_none_or(|it| it.id != id));
                self.registry.forget_cluster(id).unwrap();
            }
            ["analyse"] => return Some(self.analyse()),
            ["check"] => return Some(self.check()),
            ["maintenance", name] => {
                let hold = self.registry.new_hold("me", "work", self.now_ms, 3_600_000).unwrap();
                self.registry.begin_maintenance(&key(name), hold).unwrap();
            }
            ["end-maintenance", name] => self.registry.end_maintenance(&key(name)).unwrap(),
            ["accept-data", name] => return self.registry.accept_data(&key(name)).err().map(|it| format!("{it}\n")),
            ["discover", name] => self.registry.add(&key(name), self.now_ms).unwrap(),
            ["closed-by-lease", name] => self.registry.note_leases(|it| *it == key(name)),
            ["review"] => return Some(self.review()),
            ["published"] => return Some(self.published()),
            ["lost"] => {
                return Some(self.registry.recoveries().map(|it| format!("{}\n", it.lost_transactions)).collect());
            }
            ["rebuild", name, donor @ ..] => return Some(self.rebuild(name, donor.first().copied())),
            ["rebuilds"] => {
                let due = due_rebuilds(&self.picture(), &self.policy);
                return Some(due.iter().map(|plan| format!("{} from {}\n", plan.key, plan.donor)).collect());
            }
            ["resume"] => {
                let (id, mut text) = (self.registry.active_recoveries().next()?.id, String::new());
                while self.step(id, &mut text) {}
                return Some(text);
            }
            ["heartbeats"] => {
                let targets = assign(&self.picture(), &OBSERVERS, OBSERVERS[0], &self.policy).into_values().flatten();
                return Some(
                    targets.filter(|it| it.heartbeat == Heartbeat::Write).map(|it| format!("{}\n", it.key)).collect(),
                );
            }
            ["upkeep"] => return Some(self.upkeep()),
            ["recover", words @ ..] => {
                return Some(self.recover(words).unwrap_or_else(|refused| format!("{refused}\n")));
            }
            _ => panic!("{words:?}"),
        }
        None
    }

    fn describe(&mut self, lines: &[&str]) {
        for mut words in lines.iter().map(|line| line.split_whitespace()) {
            let name = words.next().unwrap();
            let server = self.servers.entry(key(name)).or_insert_with(|| Described::new(name));
            let (undiscovered, words): (Vec<_>, Vec<_>) = words.partition(|word| *word == "undiscovered");
            words.into_iter().for_each(|word| server.set(word));
            if undiscovered.is_empty() {
                self.registry.add(&key(name), self.now_ms).unwrap();
            }
        }
        (0..3).for_each(|_| self.observe());
    }

    fn restart_with_old_answers(&mut self, late: &[&str]) {
        self.observations = Observations::default();
        let ((noted_ms, noted), mut current) = (self.noted.clone(), self.servers.clone());
        current.retain(|key, _| !late.contains(&key.host()));
        self.report(&noted, self.now_ms - noted_ms);
        self.report(&current, 0);
    }

    fn set_policy(&mut self, word: &str) {
        match word.split_once('=').unwrap_or((word, "")) {
            ("manual", _) => self.policy.recover_primaries.clear(),
            ("loses", count) => self.policy.loss_max = count.parse().unwrap(),
            ("synchronous", _) => self.policy.asynchronous.clear(),
            ("asynchronous", _) => self.policy.asynchronous = vec![ClusterFilter::all()],
            ("alias", pattern) => self.policy.aliases.push((pattern.parse().unwrap(), "shop".to_owned())),
            ("trusts", pattern) => self.policy.trusted.push(pattern.parse().unwrap()),
            ("admits-untrusted", _) => self.policy.admits_untrusted = true,
            ("lag-max", seconds) => self.policy.promotion_lag_max_s = seconds.parse().ok(),
            ("only-co-primary", _) => self.policy.promotes_only_co_primary = true,
            ("same-datacenter", _) => self.policy.reach = Reach::Datacenter,
            ("impatient", _) => self.policy.drain_patience_ms = 1_000,
            ("repairs", _) => {
                (self.policy.recovers_read_only, self.policy.enforces_semi_sync_count) = (Some(true), true)
            }
            ("delay", seconds) => self.policy.delay_ms = seconds.parse::<u64>().unwrap() * 1_000,
            ("requires-semi-sync", _) => self.policy.require_semi_sync = vec![ClusterFilter::all()],
            ("rebuilds", _) => self.policy.rebuild_diverged = vec![ClusterFilter::all()],
            ("failing-hook", kind) => self.failing_hook = kind.to_owned(),
            _ => panic!("{word}"),
        }
    }

    fn observe(&mut self) {
        self.now_ms += 250;
        self.report(&self.servers.clone(), 0);
        self.record();
    }

    fn record(&mut self) {
        self.registry.follow(&self.picture().sightings, &self.policy, self.now_ms);
        let picture = self.picture();
        let listed = listings(&picture, &self.policy, |key, _| self.listed.get(key).copied().unwrap_or_default());
        self.listed = listed.into_iter().map(|(key, listing)| (key.clone(), listing)).collect();
    }

    fn report(&mut self, servers: &BTreeMap<InstanceKey, Described>, age_ms: u64) {
        for observer in OBSERVERS {
            let probe = |(key, server): (&InstanceKey, &Described)| Probed {
                key: key.clone(),
                age_ms,
                valid_ms: age_ms + 5_000,
                result: server.probe(observer).map(Into::into),
            };
            self.observations.report(observer, servers.iter().map(probe).collect(), self.now_ms);
        }
    }

    fn picture(&self) -> Picture {
        Picture::new(
            self.registry.clone().into(),
            self.observations.sightings(OBSERVERS.len(), self.now_ms),
            self.now_ms,
        )
    }

    fn clusters(&self) -> String {
        let mut text = String::new();
        for cluster in self.registry.clusters() {
            let unconfirmed = if cluster.is_confirmed { "" } else { " (unconfirmed)" };
            write!(text, "{} {}: primary {}{unconfirmed}", cluster.id, cluster.alias, cluster.primary).unwrap();
            for (key, server) in self.registry.servers_of(cluster.id).filter(|(key, _)| **key != cluster.primary) {
                let standing = Some(&server.standing).filter(|it| **it != Standing::Member);
                write!(text, ", {key}{}", standing.map(|it| format!(" {it:?}")).unwrap_or_default()).unwrap();
            }
            text += "\n";
        }
        text
    }

    fn analyse(&self) -> String {
        let line = |finding: Finding| {
            let names = finding.code.map(Code::name).into_iter().chain(finding.warnings.iter().map(|it| it.name()));
            let remedy = finding.remedy.map(|remedy| format!(" -> {remedy:?}")).unwrap_or_default();
            format!("{}: {}{remedy}\n", finding.key, names.collect::<Vec<_>>().join(", "))
        };
        analyse(&self.picture(), &self.policy).into_iter().map(line).collect()
    }

    fn check(&self) -> String {
        let picture = self.picture();
        let report = |cluster| {
            let state = outage(cluster, &picture, &self.policy).unwrap_or("it takes writes".to_owned());
            format!(
                "{state}; next: {}\n",
                forecast(cluster, &picture, &self.policy).map_or_else(|why| why.to_string(), String::from)
            )
        };
        self.registry.clusters().map(report).collect()
    }

    fn review(&self) -> String {
        let reviews = self.registry.clusters().map(|cluster| review(cluster, &self.picture(), &self.policy));
        let lines = reviews.flat_map(|it| {
            let problems = it.problems.into_iter().map(|line| format!("problem: {line}\n"));
            problems.chain(it.risks.into_iter().map(|line| format!("risk: {line}\n")))
        });
        lines.collect()
    }

    fn published(&self) -> String {
        let names = |has: fn(&Listing) -> bool| {
            self.listed.iter().filter(|(_, it)| has(it)).map(|(key, _)| format!(" {key}")).collect::<String>()
        };
        format!("primary:{}; replica:{}\n", names(|it| it.is_primary), names(|it| it.is_replica))
    }

    fn rebuild(&self, name: &str, donor: Option<&str>) -> String {
        let picture = self.picture();
        match plan_rebuild(&key(name), donor.map(key).as_ref(), false, &picture) {
            Ok(plan) => {
                let surplus = picture.surplus(&plan.key, self.registry.cluster(plan.cluster).unwrap());
                format!("from {}; to save: {surplus:?}\n", plan.donor)
            }
            Err(refused) => format!("{refused}\n"),
        }
    }

    fn upkeep(&mut self) -> String {
        let (picture, mut text) = (self.picture(), String::new());
        for (chore, task) in upkeep(&picture, &analyse(&picture, &self.policy), &self.policy) {
            write!(text, "{} ", chore.name()).unwrap();
            self.perform(&task, &mut text);
        }
        self.describe(&[]);
        text
    }

    fn perform(&mut self, task @ Task { key, actions }: &Task, text: &mut String) -> TaskResult {
        let all = self.servers.clone();
        let server = self.servers.get_mut(key).unwrap();
        let error =
            actions.iter().find_map(|action| server.act(action, &all).err().filter(|_| !task.is_optional(action)));
        if !actions.is_empty() {
            let shown = actions.iter().map(|action| match action {
                Action::Follow { source, from: Resume::Gtids, .. } => format!("Follow({source})"),
                Action::Follow { source, from: Resume::At(at), .. } => format!("Follow({source} at {at})"),
                Action::TryFollowing(source, _) => format!("TryFollowing({source})"),
                Action::SetWaitRules(rules) => format!("SetWaitRules({} ms)", rules.timeout_ms),
                Action::SetReadOnly { .. } => "SetReadOnly".to_owned(),
                Action::Fence { .. } => "Fence".to_owned(),
                Action::VerifyNoBatch { .. } => "VerifyNoBatch".to_owned(),
                action => format!("{action:?}").replace("(\"\")", ""),
            });
            writeln!(text, "{key}: {}", shown.collect::<Vec<_>>().join(", ")).unwrap();
        }
        TaskResult { notes: Vec::new(), error, seen: server.probe(OBSERVERS[0]).ok().map(Into::into) }
    }

    fn recover(&mut self, words: &[&str]) -> Result<String, Refused> {
        let (picture, mut text) = (self.picture(), String::new());
        let recovery = if let [kind, candidate @ ..] = words {
            let (kind, candidate) = (if *kind == "forced" { Kind::Forced } else { Kind::Takeover }, candidate.first());
            let request = Request {
                kind,
                key: key("a"),
                candidate: candidate.map(|it| key(it)),
                runs_hooks: true,
                who: "me".into(),
            };
            requested(&request, &picture, &self.policy)?
        } else {
            let finding = analyse(&picture, &self.policy).into_iter().find(|finding| finding.remedy.is_some());
            let finding = finding.ok_or_else(|| Refused("no finding calls for it".to_owned()))?;
            text.extend(hindrance(&finding, &picture, &self.policy).map(|reason| format!("hindered: {reason}\n")));
            let Some(recovery) = react(&finding, &picture, &self.policy) else { return Ok(text) };
            recovery
        };
        let id = self.registry.begin(recovery)?;
        while self.step(id, &mut text) {}
        Ok(text)
    }

    fn run_hooks(&mut self, kind: HookKind, text: &mut String) -> Event {
        if let Some((_, line)) = self.surprise.take_if(|(when, _)| when == kind.name()) {
            self.describe(&line.split(", ").collect::<Vec<_>>());
        }
        if kind.name() == self.failing_hook {
            return Event::Hook(Err("exit status: 1".into()));
        }
        writeln!(text, "hooks {}", kind.name()).unwrap();
        Event::NoHook
    }

    /// Returns whether there was something to do.
    fn step(&mut self, id: u64, text: &mut String) -> bool {
        let documents = self.registry.changes_since(&Registry::default());
        let documents = documents.iter().map(|(name, content)| (name.as_bytes(), content.as_deref().unwrap()));
        let mut recovery = Registry::from_documents(documents).unwrap().recovery(id).unwrap().clone();
        let event = match recovery.work(&self.picture(), &self.policy) {
            Work::Done => return false,
            Work::Hook(kind, _) => self.run_hooks(kind, text),
            Work::RevokeLeases(keys) => {
                let fenced = keys.iter().filter(|key| **key != recovery.failed);
                text.extend(fenced.map(|key| format!("revoke the lease of {key}\n")));
                Event::LeasesEnded(Vec::new())
            }
            Work::Tasks(tasks) => {
                Event::Tasks(tasks.iter().map(|it| (it.key.clone(), self.perform(it, text))).collect())
            }
        };
        self.observe();
        let said = recovery.log.len();
        recovery.advance(&event, &self.picture(), &self.policy);
        text.extend(recovery.log[said..].iter().map(|(_, line)| format!("> {line}\n")));
        self.registry.record(&recovery, self.now_ms).unwrap();
        true
    }
}

#[test]
fn each_code_and_each_warning_is_in_the_transcript_of_the_analysis() {
    let text =
        std::fs::read_to_string(quorate_transcript::folder(env!("CARGO_MANIFEST_DIR")).join("analysis.txt")).unwrap();
    let words: Vec<&str> = text.split([' ', ',', '\n']).collect();
    let names = Code::ALL.iter().map(|it| it.name()).chain(Warning::ALL.iter().map(|it| it.name()));
    assert_eq!(names.filter(|name| !words.contains(name)).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn recoveries_that_nobody_acknowledges_do_not_crowd_out_the_newest() {
    let mut world = World::default();
    world.run(&["new"], &["a", "b from=a"]);
    world.run(&["recover", "takeover"], &[]);
    let success = world.registry.recoveries().next().unwrap().clone();
    let mut failure = success.clone();
    failure.failure = Some("it failed".to_owned());
    let all = std::iter::repeat_n(success, 1_000).chain(std::iter::repeat_n(failure, 10));
    all.for_each(|recovery| _ = world.registry.begin(recovery).unwrap());
    assert_eq!(world.registry.recoveries().filter(|it| it.failure.is_some()).count(), 10);
}

/// People's clusters hold such documents. Fields may be added if they have defaults.
#[test]
fn documents_of_version_1_are_read() {
    for name in ["documents.txt", "documents-1.1.txt"] {
        assert_eq!(read_fixture(name).votes, []);
    }
    for minor in 2..=7 {
        assert_eq!(read_fixture(&format!("documents-1.{minor}.txt")).votes, votes_of_each_kind());
    }
}

fn votes_of_each_kind() -> Vec<RecordedVote> {
    let vote = |opinion| RecordedVote { observer: "q1".to_owned(), opinion, reason: "why".to_owned() };
    [Opinion::Up, Opinion::Down, Opinion::Unsure, Opinion::Absent].map(vote).into()
}

/// Returns its last recovery.
fn read_fixture(name: &str) -> Recovery {
    let path = quorate_transcript::fixtures(env!("CARGO_MANIFEST_DIR"), 1).join(name);
    if !path.exists() {
        quorate_transcript::frozen(&path, &documents_after_a_failover());
    }
    let text = std::fs::read(path).unwrap();
    let lines: Vec<&[u8]> = text.split(|byte| *byte == b'\n').collect();
    let registry = Registry::from_documents(lines.chunks(2).map(|pair| (pair[0], pair[1]))).unwrap();
    let recovery = registry.recoveries().next().unwrap();
    assert!(recovery.is_successful() && recovery.acknowledgement.is_some());
    assert_eq!(recovery.lost().collect::<Vec<_>>(), [&key("d")]);
    assert_eq!(registry.cluster_named("main").unwrap().primary, key("b"));
    assert_eq!(registry.server(&key("a")).unwrap().standing, Standing::Deposed);
    assert_eq!(registry.server(&key("b")).unwrap().tags["role"], "backup");
    assert_eq!(registry.audit().next().unwrap().1.who, "me");
    registry.recoveries().next_back().unwrap().clone()
}

fn documents_after_a_failover() -> Vec<u8> {
    let mut world = World::default();
    world.run(&["new"], &["a alias=main", "b from=a", "c from=a no-gtids", "d from=a"]);
    world.run(&["set"], &["a gone", "b lost", "c lost", "d gone"]);
    world.run(&["recover"], &[]);
    world.run(&["acknowledge"], &[]);
    let mut with_votes = world.registry.recoveries().next().unwrap().clone();
    with_votes.votes = votes_of_each_kind();
    world.registry.begin(with_votes).unwrap();
    world.registry.set_tag(&key("b"), "role", Some("backup")).unwrap();
    let (who, operation) = ("me".to_owned(), "tag".to_owned());
    world.registry.note(AuditEntry { at_ms: 1, who, operation, key: Some(key("b")), message: "role".to_owned() });
    let documents = world.registry.changes_since(&Registry::default()).into_iter();
    let lines = documents.flat_map(|(name, content)| [name.into_bytes(), content.unwrap()]);
    lines.collect::<Vec<_>>().join(&b'\n')
}
