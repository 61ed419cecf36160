//! Runs the commands of a transcript.
//!
//!     node NAME ADDRESS [meta.KEY=VALUE] [tagged.KEY=ADDRESS]
//!     service NODE ID NAME PORT [address=] [tags=a,b] [weights=PASSING/WARNING] [tagged.KEY=ADDRESS]
//!     check NODE ID STATUS [SERVICE-ID]
//!     query NAME SERVICE [template] [near=NODE] [ttl=DURATION]
//!     many COUNT NAME            this many nodes, each with an instance of a service
//!     set KEY=VALUE ...          settings; times in seconds
//!     outside NAME TYPE VALUE [OWNER]
//!                                what a recursor says about a name; NXDOMAIN instead of a type if it does not exist
//!     ask NAME TYPE [tcp] [edns=SIZE] [subnet=HEX] [version=N] [class=N] [norec]
//!     send HEX [tcp]             a raw message
//!     remote LABEL NAME DC [MISSING]  that label leads to the node or service NAME, as if it were in DC
//!     forget                     from now on this is a client agent, which learns from servers what it needs

use std::net::IpAddr;

use quorate_dns::{
    Executed, Fetched, Foreign, Outcome, RecursorStrategy, RemoteName, RemoteSubject, Responder, Settings, Shuffle,
    Source, Transport, WithQueries, Zone,
};
use quorate_node::{Subject, Templates};
use quorate_protocol::Execute;
use quorate_state::{
    Changes, Check, CheckStatus, Command, ConfigChange, ConfigEdit, Node, Operation, PreparedQuery, Reach,
    Registration, Response, Service, ServiceAddress, Stamp, State, Topic, Weights, parse_id, upgrade,
};

use crate::transcripts::print;

/// A catalog, settings, and what recursors said.
#[derive(Default)]
pub(crate) struct Machine {
    state: State,
    log_index: u64,
    settings: Settings,
    foreign: Foreign,
    /// What other datacenters say.
    remote: Vec<(RemoteName, Fetched)>,
    /// What a client agent knows.
    known: Option<Vec<Subject>>,
}

/// The catalog of a client agent, which has only what it knows.
struct Parts<'a>(&'a State, &'a [Subject]);

impl Source for Parts<'_> {
    fn instances(&self, reach: Reach, name: &str) -> Option<(&State, u64)> {
        let subject = Subject::instances(reach, name);
        self.1.contains(&subject).then_some((self.0, 0))
    }

    fn virtual_ip(&self, name: &str) -> Option<&State> {
        self.1.contains(&Subject::virtual_ip(name)).then_some(self.0)
    }

    fn node(&self, name: &str) -> Option<&State> {
        self.1.contains(&Subject::node(name)).then_some(self.0)
    }

    fn address(&self, address: IpAddr) -> Option<&State> {
        self.1.contains(&Subject::Address(address)).then_some(self.0)
    }

    fn index(&self) -> u64 {
        self.0.index()
    }
}

impl Machine {
    /// Runs one command. Questions return their output.
    pub(crate) fn run(&mut self, line: &str) -> Option<String> {
        let mut words = line.split(' ');
        let verb = words.next().unwrap_or_default();
        let words: Vec<&str> = words.collect();
        match verb {
            "node" => self.node(&words),
            "service" => self.service(&words),
            "check" => self.check(&words),
            "gateway" => self.gateway(&words),
            "finalize" => self.carry_out(Operation::ActivateFormat(upgrade::VIRTUAL_IPS)),
            "connect" => self.carry_out(Operation::SetServiceCa(Box::default())),
            "query" => self.query(&words),
            "many" => self.many(words[0].parse().expect("a count"), words[1]),
            "set" => words.iter().for_each(|word| set(&mut self.settings, word)),
            "outside" => {
                let owner = words.get(3).unwrap_or(&words[0]);
                self.foreign.note(words[0], &print::message(owner, words[1], words.get(2).unwrap_or(&"")));
            }
            "ask" => return Some(self.send(&query(&words), &words)),
            "send" => return Some(self.send(&hex(words[0]), &words)),
            "remote" => self.remote(&words),
            "forget" => self.known = Some(Vec::new()),
            other => panic!("no command: {other}"),
        }
        None
    }

    fn node(&mut self, words: &[&str]) {
        let mut node = Node { name: words[0].into(), address: words[1].into(), ..Node::default() };
        for word in &words[2..] {
            let (key, value) = word.split_once('=').expect("KEY=VALUE");
            match key.split_once('.') {
                // An underscore stands for a space.
                Some(("meta", key)) => node.meta.insert(key.into(), value.replace('_', " ")),
                Some(("tagged", key)) => node.tagged_addresses.insert(key.into(), value.into()),
                _ => panic!("no part of a node: {word}"),
            };
        }
        self.apply(Registration { node, ..Registration::default() });
    }

    fn service(&mut self, words: &[&str]) {
        let mut service = Service {
            node: words[0].into(),
            id: words[1].into(),
            name: words[2].into(),
            port: words[3].parse().expect("a port"),
            ..Service::default()
        };
        for word in &words[4..] {
            let (key, value) = word.split_once('=').expect("KEY=VALUE");
            match key {
                "address" => service.address = value.into(),
                "tags" => service.tags = value.split(',').map(str::to_owned).collect(),
                "weights" => {
                    let (passing, warning) = value.split_once('/').expect("PASSING/WARNING");
                    let number = |text: &str| text.parse().expect("a weight");
                    service.weights = Weights { passing: number(passing), warning: number(warning) };
                }
                "kind" => service.kind = value.into(),
                "native" => service.connect = quorate_mesh::parts::read(format!(r#"{{"Native":{value}}}"#)),
                "proxy_for" => {
                    service.kind = "connect-proxy".into();
                    service.proxy = quorate_mesh::parts::read(format!(r#"{{"DestinationServiceName":"{value}"}}"#));
                }
                _ => {
                    let tag = key.strip_prefix("tagged.").expect("a part of a service");
                    service.tagged_addresses.insert(tag.into(), ServiceAddress { address: value.into(), port: 0 });
                }
            }
        }
        let node = Node { name: words[0].into(), ..Node::default() };
        self.apply(Registration { node, service: Some(service), skip_node_update: true, ..Registration::default() });
    }

    /// `KIND NAME SERVICE`
    fn gateway(&mut self, words: &[&str]) {
        let services = format!(r#""Services":[{{"Name":"{}"}}]"#, words[2]);
        let body = match words[0] {
            "ingress-gateway" => format!(r#"{{"Listeners":[{{"Port":8080,"Protocol":"http",{services}}}]}}"#),
            _ => format!("{{{services}}}"),
        };
        let entry = quorate_mesh::stored_entry(words[0].into(), words[1].into(), body, Stamp::default());
        let change =
            ConfigChange { since: self.state.last_change(&Topic::Config), edits: vec![ConfigEdit::Put(entry.into())] };
        self.carry_out(Operation::Config(change.into()));
    }

    fn check(&mut self, words: &[&str]) {
        let check = Check {
            node: words[0].into(),
            id: words[1].into(),
            status: CheckStatus::from_word(words[2]).expect("a status"),
            service_id: words.get(3).copied().unwrap_or_default().into(),
            ..Check::default()
        };
        let node = Node { name: words[0].into(), ..Node::default() };
        self.apply(Registration { node, checks: vec![check], skip_node_update: true, ..Registration::default() });
    }

    fn many(&mut self, count: u8, name: &str) {
        for number in 1..=count {
            let node = format!("{name}-{number}");
            self.node(&[&node, &format!("10.9.0.{number}")]);
            self.service(&[&node, "it", name, &format!("{}", 1_000 + u32::from(number))]);
        }
    }

    fn query(&mut self, words: &[&str]) {
        let id = parse_id(&format!("00000000-0000-0000-0000-{:012}", self.state.queries().count() + 1)).expect("an id");
        let mut query = PreparedQuery { id, name: words[0].into(), ..PreparedQuery::default() };
        query.selector.service = words[1].into();
        for word in &words[2..] {
            match word.split_once('=') {
                Some(("near", node)) => query.selector.near = node.into(),
                Some(("ttl", ttl)) => query.dns_ttl = ttl.into(),
                None if *word == "template" => query.template.kind = "name_prefix_match".into(),
                _ => panic!("no part of a query: {word}"),
            }
        }
        self.carry_out(Operation::QueryCreate(query.into()));
    }

    fn remote(&mut self, words: &[&str]) {
        let name = words[1];
        let mut query = PreparedQuery::default();
        query.selector.service = name.into();
        let mut found = Execute::default().run(&query, &self.state, 7, |_| true).expect("a small answer");
        found.datacenter = Some(words[2].into());
        let nothing = Fetched { missing: words[3..].iter().map(|name| (*name).into()).collect(), ..Fetched::default() };
        let instances = Fetched { found: vec![found], ..nothing.clone() };
        let known = [
            (RemoteSubject::Datacenter, Fetched { exists: true, ..Fetched::default() }),
            (RemoteSubject::Node(name.into()), Fetched { node: self.state.node(name).cloned(), ..nothing }),
            (RemoteSubject::Service(name.into(), None), instances.clone()),
            (RemoteSubject::Mesh(name.into()), instances.clone()),
            (RemoteSubject::Query(name.into()), instances),
        ];
        self.remote
            .extend(known.map(|(subject, fetched)| (RemoteName { datacenter: words[0].into(), subject }, fetched)));
    }

    fn execute(&self, execute: Execute) -> Executed {
        let query = Templates::default().resolve(&self.state, &execute.name).expect("a valid query");
        let found = query.map(|query| execute.run(&query, &self.state, 7, |_| true).expect("a small answer").into());
        Executed { name: execute.name, found }
    }

    fn apply(&mut self, registration: Registration) {
        self.carry_out(Operation::Register(Box::new(registration)));
    }

    fn carry_out(&mut self, operation: Operation) {
        self.log_index += 1;
        let mut changes = Changes::default();
        let response = self.state.apply(self.log_index, Command::new(1, operation), &mut changes);
        assert!(matches!(response, Response::Done | Response::Flag(true)), "{response:?}");
    }

    fn send(&mut self, packet: &[u8], words: &[&str]) -> String {
        let zone = Zone::new(self.settings.clone()).expect("a zone");
        let transport = if words.contains(&"tcp") { Transport::Tcp } else { Transport::Udp };
        let mut out = Vec::new();
        let mut responder = Responder::new(zone, Shuffle::new(7));
        let mut learnt = String::new();
        let mut executed = Vec::new();
        let outcome = loop {
            let parts = self.known.as_ref().map(|known| Parts(&self.state, known));
            let source: &dyn Source = parts.as_ref().map_or(&self.state, |parts| parts);
            let source = WithQueries(source, &executed, &self.remote);
            match (responder.respond(&source, packet, transport, &self.foreign, &mut out), &mut self.known) {
                (Outcome::Learn(subjects), Some(known)) => {
                    learnt += &format!("learns {subjects:?}\n");
                    known.extend(subjects);
                }
                (Outcome::Execute(execute), _) => executed.push(self.execute(*execute)),
                (outcome, _) => break outcome,
            }
        };
        learnt
            + &match outcome {
                Outcome::Learn(subjects) => panic!("a whole state lacks {subjects:?}"),
                Outcome::Execute(execute) => panic!("{execute:?} did not run"),
                Outcome::Fetch(name) => panic!("{name:?} is neither known nor unknown"),
                Outcome::Answered(_) => print::answer(&out),
                Outcome::Ignored => "no answer\n".to_owned(),
                Outcome::Forward => "to a recursor\n".to_owned(),
                Outcome::Resolve(names) => {
                    format!("{}a recursor is asked for {}\n", print::answer(&out), names.join(" "))
                }
            }
    }
}

fn set(settings: &mut Settings, word: &str) {
    let (key, value) = word.split_once('=').expect("KEY=VALUE");
    let number = || value.parse().expect("a number");
    let is_on = value == "true";
    match key {
        "domain" => settings.domain = value.into(),
        "alt_domain" => settings.alt_domain = Some(value.into()),
        "node_ttl" => settings.node_ttl_seconds = number(),
        "only_passing" => settings.only_passing = is_on,
        "udp_answer_limit" => settings.udp_answer_limit = number() as usize,
        "a_record_limit" => settings.a_record_limit = number() as usize,
        "enable_truncate" => settings.enable_truncate = is_on,
        "disable_compression" => settings.disable_compression = is_on,
        "node_meta_txt" => settings.node_meta_txt = is_on,
        "min_ttl" => settings.soa.min_ttl = number(),
        "recursors" => {
            settings.recursors = vec![value.parse().expect("an address")];
            settings.recursor_strategy = RecursorStrategy::Random;
        }
        _ => {
            let name = key.strip_prefix("service_ttl.").expect("a setting");
            settings.service_ttl_seconds.insert(name.into(), number());
        }
    }
}

/// The query of an `ask`.
fn query(words: &[&str]) -> Vec<u8> {
    let option = |name: &str| words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    let recursion = u8::from(!words.contains(&"norec"));
    let edns = option("edns").map(|size| size.parse::<u16>().expect("a size"));
    let mut packet = vec![0x12, 0x34, recursion, 0, 0, 1, 0, 0, 0, 0, 0, u8::from(edns.is_some())];
    packet.extend(print::wire_name(words[0]));
    packet.extend(print::kind(words[1]).to_int().to_be_bytes());
    packet.extend(option("class").map_or(1u16, |class| class.parse().expect("a class")).to_be_bytes());
    if let Some(size) = edns {
        packet.extend([0, 0, 41]);
        packet.extend(size.to_be_bytes());
        packet.extend([0, option("version").map_or(0, |version| version.parse().expect("a version")), 0, 0]);
        let subnet = option("subnet").map(hex).unwrap_or_default();
        let length = if subnet.is_empty() { 0 } else { subnet.len() as u16 + 4 };
        packet.extend(length.to_be_bytes());
        if length > 0 {
            packet.extend([0, 8, 0, subnet.len() as u8]);
            packet.extend(subnet);
        }
    }
    packet
}

fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.bytes().filter(|byte| *byte != b'_').collect();
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).expect("digits"), 16).expect("hexadecimal");
    digits.chunks(2).map(byte).collect()
}
