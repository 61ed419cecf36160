//! Archives written, damaged and read.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::Arc;

use quorate_archive::{ArchiveError, ArchiveReader, ArchiveWriter, Contents, Next};
use quorate_base::Coordinate;
use quorate_base::msgpack::{put_list, put_map, put_text};
use quorate_mesh::parts::read as part;
use quorate_state::{
    ANONYMOUS_TOKEN, AclEntry, AuthMethod, Autopilot, BindingRule, Check, CheckStatus, Failover, FailoverTarget,
    Grants, Header, Key, KeyEntry, Link, MANAGEMENT_POLICY, Node, NodeCoordinate, NodeIdentity, Policy, PreparedQuery,
    Record, Role, Selector, Service, ServiceAddress, ServiceCheckReference, ServiceIdentity, Session, SessionBehavior,
    SessionId, Stamp, State, TemplatedPolicy, Token, Weights,
};

const STAMP: Stamp = Stamp { created: 3, modified: 5 };

fn text(text: &str) -> String {
    text.to_owned()
}

fn map(name: &str, value: &str) -> BTreeMap<String, String> {
    [(text(name), text(value))].into()
}

/// One of everything, with a different value in each field.
fn records() -> Vec<Record> {
    let session = SessionId::new(uuid::Uuid::from_u128(7)).expect("it is not zero");
    let node = Node {
        id: text("6c9a5a3e-0000-4000-8000-000000000001"),
        name: text("shelf"),
        address: text("10.0.0.7"),
        tagged_addresses: map("lan", "10.0.0.7"),
        meta: map("rack", "7"),
        locality: part(r#"{"Region":"eu","Zone":"a"}"#),
        stamp: STAMP,
    };
    let service = Service {
        node: text("shelf"),
        id: text("web1"),
        name: text("web"),
        tags: [text("b"), text("a")].into(),
        address: text("10.0.0.8"),
        tagged_addresses: [(text("wan"), ServiceAddress { address: text("1.2.3.4"), port: 81 })].into(),
        meta: map("version", "2"),
        port: 80,
        socket_path: text("/run/web.sock"),
        weights: Weights { passing: 10, warning: 2 },
        enable_tag_override: true,
        kind: text("connect-proxy"),
        proxy: part(r#"{"DestinationServiceName":"db","Mode":"","Config":{"limit":7},"MeshGateway":{},"Expose":{}}"#),
        connect: part(r#"{"Native":true}"#),
        ports: part(r#"[{"Name":"admin","Port":81,"Default":true}]"#),
        locality: part(r#"{"Region":"eu","Zone":"b"}"#),
        ai: part(r#"{"Model":"m"}"#),
        stamp: STAMP,
    };
    let check = Check {
        node: text("shelf"),
        id: text("web-alive"),
        name: text("web alive"),
        status: CheckStatus::Warning,
        notes: text("a note"),
        output: text("slow\n"),
        service_id: text("web1"),
        service_name: text("web"),
        service_tags: service.tags.clone(),
        kind: text("http"),
        interval: text("10s"),
        timeout: text("1s"),
        exposed_port: 21500,
        definition: part(r#"{"Interval":"10s","Timeout":"1s","HTTP":"http://localhost/","TTL":15000000000}"#),
        stamp: STAMP,
    };
    let of_session = Session {
        id: session,
        name: text("leader"),
        node: text("shelf"),
        lock_delay_ns: 15_000_000_000,
        behavior: SessionBehavior::Delete,
        ttl: text("30s"),
        ttl_ms: 30_000,
        node_checks: Some(vec![text("serfHealth")]),
        checks: vec![text("old")],
        service_checks: Some(vec![ServiceCheckReference { id: text("web-alive"), namespace: String::new() }]),
        stamp: STAMP,
    };
    let autopilot = Autopilot {
        cleanup_dead_servers: false,
        last_contact_threshold_ns: 1_500_000_000,
        max_trailing_logs: 7,
        min_quorum: 3,
        server_stabilization_time_ns: 60_000_000_000,
        redundancy_zone_tag: text("zone"),
        disable_upgrade_migration: true,
        upgrade_version_tag: text("release"),
        stamp: STAMP,
    };
    let key = |value: &[u8], session| {
        Arc::new(KeyEntry { value: value.into(), flags: u64::MAX, session, lock_index: 2, stamp: STAMP })
    };
    vec![
        Record::Header(Header { index: 900, ..Header::default() }),
        Record::Node(Arc::new(node)),
        Record::Service(Arc::new(service)),
        Record::Check(Arc::new(check)),
        Record::Session(Arc::new(of_session)),
        Record::Key("lock".into(), key(b"held", Some(session))),
        Record::Key(Key::from(&b"\xff\x00any"[..]), key(&[0xc1; 300], None)),
        Record::Tombstone("deleted".into(), 7),
        Record::Coordinate(Arc::new(coordinate())),
        Record::Autopilot(Arc::new(autopilot)),
        Record::Query(Arc::new(query(session))),
        Record::LockDelay("lost".into(), 1_500),
    ]
}

/// One that looks in peered clusters. `testing/acceptance/archives` compares the other fields with Consul's.
fn query(session: SessionId) -> PreparedQuery {
    let target = FailoverTarget { peer: text("a"), datacenter: text("b"), partition: text("c"), namespace: text("d") };
    let failover = Failover { targets: Some(vec![target]), ..Failover::default() };
    let selector = Selector { failover, peer: text("west"), tags: Some(Vec::new()), ..Selector::default() };
    PreparedQuery { session: Some(session), selector, stamp: STAMP, ..PreparedQuery::default() }
}

fn coordinate() -> NodeCoordinate {
    let position = [0.001, -2e-9, 0.0, 0.003, 0.004, 0.005, 0.006, 7.0];
    let coordinate = Coordinate { position, error: 0.25, adjustment: -0.0005, height: 1e-5 };
    // An archive doesn't say when it changed, so that is the archive's own index.
    NodeCoordinate { node: text("shelf"), segment: text("alpha"), coordinate, modified: 900 }
}

fn archive(records: &[Record]) -> Vec<u8> {
    let mut builder = State::from_records();
    records.iter().cloned().for_each(|record| builder.push(record));
    let state = builder.finish();
    let mut contents = Contents::new("dc1", state.index());
    contents.count(records, &state);
    let mut writer = ArchiveWriter::begin(contents, 2, 1_700_000_000_000).expect("memory takes it");
    writer.write(records, &state).expect("memory takes it");
    let begin = writer.take();
    [begin, writer.finish().expect("memory takes it")].concat()
}

/// Packs files as Consul does, with the right checksums.
fn pack(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    let mut append = |name: &str, content: &[u8]| {
        let mut head = tar::Header::new_ustar();
        head.set_size(content.len() as u64);
        if name == "extras" {
            head.set_entry_type(tar::EntryType::XHeader);
        }
        tar.append_data(&mut head, name, content).expect("memory takes it");
    };
    let mut sums = String::new();
    for (name, content) in files {
        append(name, content);
        let sum = ring::digest::digest(&ring::digest::SHA256, content);
        let digits: String = quorate_base::hex(sum.as_ref());
        sums.push_str(&format!("{digits}  {name}\n"));
    }
    append("SHA256SUMS", sums.as_bytes());
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&tar.into_inner().expect("memory takes it")).expect("memory takes it");
    gzip.finish().expect("memory takes it")
}

/// All records of an archive that arrives in pieces.
fn read(archive: &[u8], piece: usize) -> Result<Vec<Record>, ArchiveError> {
    Ok(read_all(archive, piece)?.0)
}

/// All records of an archive, and what is left out.
fn read_all(archive: &[u8], piece: usize) -> Result<(Vec<Record>, Vec<&'static str>), ArchiveError> {
    let mut reader = ArchiveReader::default();
    let mut records = Vec::new();
    let mut left_out_all = Vec::new();
    let mut pieces = archive.chunks(piece);
    loop {
        match reader.next(&mut records)? {
            Next::Starved => match pieces.next() {
                Some(piece) => reader.feed(piece),
                None => reader.end_input(),
            },
            Next::End => return Ok((records, left_out_all)),
            Next::Entry { left_out, .. } => left_out_all.extend(left_out),
            Next::Meta(_) | Next::Assembled(_) => {}
        }
    }
}

#[test]
fn everything_reads_back_however_it_arrives() {
    let archive = archive(&records());
    for piece in [1, 2, 3, 100, archive.len()] {
        assert_eq!(read(&archive, piece), Ok(records()), "in pieces of {piece}");
    }
}

/// What the archive of Consul 1.13.9 has of the same things: neither a locality nor ports, and nothing of Quorate's own.
fn records_of_consul() -> Vec<Record> {
    let mut records = records();
    records.truncate(8);
    for record in &mut records {
        match record {
            Record::Node(node) => Arc::make_mut(node).locality = Default::default(),
            Record::Service(service) => {
                let service = Arc::make_mut(service);
                (service.ports, service.locality, service.ai) = Default::default();
                service.proxy = part(concat!(
                    r#"{"DestinationServiceName":"db","Mode":"","#,
                    r#""Config":{"limit":7,"list":[1,null,{"a":true}],"ratio":0.5,"text":"x"},"#,
                    r#""Upstreams":[{"DestinationType":"","DestinationName":"u","Datacenter":"","LocalBindPort":5432,"#,
                    r#""Config":{"b":null},"MeshGateway":{}}],"MeshGateway":{},"Expose":{}}"#,
                ));
            }
            Record::Check(check) => {
                Arc::make_mut(check).definition = part(concat!(
                    r#"{"Interval":"10s","Timeout":"1s","DeregisterCriticalServiceAfter":"72h0m0s","#,
                    r#""HTTP":"http://localhost/","Header":{"A":["b"]},"TTL":15000000000}"#,
                ));
            }
            Record::Session(session) => Arc::make_mut(session).checks.clear(),
            _ => {}
        }
    }
    let plain =
        Service { node: text("shelf"), id: text("plain"), name: text("plain"), stamp: STAMP, ..Service::default() };
    records.insert(3, Record::Service(Arc::new(plain)));
    let health = Check {
        node: text("shelf"),
        id: text("serfHealth"),
        name: text("Serf Health Status"),
        status: CheckStatus::Passing,
        stamp: STAMP,
        ..Check::default()
    };
    records.insert(5, Record::Check(Arc::new(health)));
    // Consul did not save the indices of nodes then, and uses the last one.
    let old_stamp = Stamp { created: 900, modified: 900 };
    let old = Node { name: text("before-1.9"), address: text("10.0.0.9"), stamp: old_stamp, ..Node::default() };
    records.insert(6, Record::Node(Arc::new(old)));
    let none = KeyEntry { value: [].into(), flags: 0, session: None, lock_index: 0, stamp: STAMP };
    records.insert(10, Record::Key("none".into(), Arc::new(none)));
    let mut of_shelf = NodeCoordinate { node: text("shelf"), modified: 900, ..NodeCoordinate::default() };
    of_shelf.coordinate.position[0] = 1e-5;
    records.insert(7, Record::Coordinate(Arc::new(of_shelf)));
    let anonymous = Token {
        accessor: ANONYMOUS_TOKEN,
        secret: "anonymous".into(),
        created_ns: 1_700_000_000_000_000_005,
        stamp: STAMP,
        ..Token::default()
    };
    records.insert(8, Record::Acl(AclEntry::Token(Arc::new(anonymous))));
    records
}

/// The file was written by Consul's MessagePack library from structs with the fields of Consul 1.13.9.
#[test]
fn an_archive_of_consul_is_read_in_full() {
    let (records, left_out) = read_all(include_bytes!("consul-1.13.snap"), 100).expect("it is whole");
    assert_eq!(records, records_of_consul());
    assert_eq!(left_out, ["nodes, services and checks of peered clusters"]);
}

/// One ACL entry of each kind, with a different value in each field.
fn acl_records() -> Vec<Record> {
    let [policy, role, rule, accessor] = [0xa, 0xb, 0xc, 0xd].map(uuid::Uuid::from_u128);
    let template =
        |template, name| TemplatedPolicy { template: text(template), name: text(name), datacenters: vec![text("dc4")] };
    let grants = Grants {
        policies: vec![Link::to(policy)],
        roles: Vec::new(),
        services: vec![ServiceIdentity { service: text("web"), datacenters: vec![text("dc2")] }],
        nodes: vec![NodeIdentity { node: text("shelf"), datacenter: text("dc3") }],
        templates: vec![template("builtin/service", "db"), template("builtin/dns", "")],
    };
    let token = Token {
        accessor,
        secret: "not a UUID".into(),
        name: String::new(),
        description: text("a token"),
        grants: Grants { roles: vec![Link::to(role)], ..grants.clone() },
        is_local: true,
        auth_method: text("ci"),
        created_ns: 1_700_000_000_000_000_001,
        expires_ns: Some(1_800_000_000_999_999_999),
        stamp: STAMP,
    };
    let method = AuthMethod {
        name: text("ci"),
        kind: text("jwt"),
        display_name: text("CI"),
        description: text("a method"),
        token_ttl_ns: 60_000_000_000,
        token_locality: text("global"),
        token_name_format: String::new(),
        config: r#"{"BoundAudiences":["a"],"ClockSkewLeeway":-1}"#.into(),
        stamp: STAMP,
    };
    let rule = BindingRule {
        id: rule,
        description: text("a rule"),
        auth_method: text("ci"),
        selector: text("value.a == b"),
        bind_type: text("templated-policy"),
        bind_name: text("builtin/node"),
        bind_variables: map("name", "${value.a}"),
        stamp: STAMP,
    };
    let rules = "acl = \"read\"".into();
    let datacenters = vec![text("dc1")];
    let policy =
        Policy { id: policy, name: text("p"), description: text("a policy"), rules, datacenters, stamp: STAMP };
    let role = Role { id: role, name: text("r"), description: text("a role"), grants, stamp: STAMP };
    vec![
        Record::Header(Header { index: 900, ..Header::default() }),
        Record::Acl(AclEntry::Policy(Arc::new(policy))),
        Record::Acl(AclEntry::Role(Arc::new(role))),
        Record::Acl(AclEntry::AuthMethod(Arc::new(method))),
        Record::Acl(AclEntry::BindingRule(Arc::new(rule))),
        Record::Acl(AclEntry::Token(Arc::new(token))),
        Record::AclBootstrap(4),
    ]
}

#[test]
fn acls_read_back() {
    assert_eq!(read_all(&archive(&acl_records()), 7), Ok((acl_records(), Vec::new())));
}

/// A real Consul 1.13.9 saved the file, in the time zone +05:30, after `fill` of `testing/acceptance/archives/acl.py`.
#[test]
fn the_acls_of_a_real_consul_are_restored() {
    let (records, _) = read_all(include_bytes!("consul-1.13-acl.snap"), 100).expect("it is whole");
    assert!(records.contains(&Record::AclBootstrap(9)));
    let mut builder = State::from_records();
    records.into_iter().for_each(|record| builder.push(record));
    let state = builder.finish();
    let token = |secret: &str| state.token_by_secret(&quorate_state::SecretDigest::of(secret)).expect("it is there");
    assert_eq!(token("097ed6f3-b1cf-8ffd-84fb-e55acd704a0b").grants.policies, [Link::to(MANAGEMENT_POLICY)]);
    // Consul had kept its link to a deleted policy.
    let expiring = token("aaaaaaaa-1111-4111-8111-111111111111");
    assert_eq!(expiring.grants.policies, [Link::to(state.policy_named("no-a").expect("it is there").id)]);
    let expires = quorate_api::acl::Time::parse("2026-12-26T01:11:03.387158317+05:30").expect("it is a time");
    assert_eq!((expiring.expires_ns, expiring.is_local), (expires.ns(), true));
    let of_login = token("57bd0cde-baaa-46d4-4d4f-1181f1cd6bf1");
    let role = state.role_named("ops").expect("it is there");
    assert_eq!((&*of_login.auth_method, &of_login.grants.roles[..]), ("ci", &[Link::to(role.id)][..]));
    assert_eq!((&*role.grants.services[0].service, &*role.grants.nodes[0].node), ("web", "shelf"));
    let config = &state.auth_method("ci").expect("it is there").config.exposed;
    assert!(config.starts_with(r#"{"ClaimMappings":{"team":"team"},"ClockSkewLeeway":5000000000,"#), "{config}");
}

#[test]
fn a_token_is_left_out_rather_than_given_other_rights() {
    let read = |changes: &[(&str, &str)]| {
        let mut fields = BTreeMap::from([("AccessorID", "aaaaaaaa-0000-4000-8000-000000000001"), ("SecretID", "s")]);
        fields.extend(changes.iter().copied());
        let mut state = b"\x80\x11".to_vec();
        put_map(&mut state, fields.len());
        fields.iter().flat_map(|(name, value)| [name, value]).for_each(|text| put_text(&mut state, text.as_bytes()));
        read_all(&pack(&[("meta.json", b"{}"), ("state.bin", &state)]), 100)
    };
    let anonymous = read(&[("SecretID", "anonymous"), ("Rules", "key \"\" { policy = \"deny\" }")]);
    assert!(matches!(anonymous, Err(ArchiveError::LegacyAnonymous)), "it would come back without its rules");
    let outcome = |changes: &[(&str, &str)]| {
        let (records, left_out) = read(changes).expect("it is whole");
        assert_eq!(records.len() + left_out.len(), 2, "the header, and the token or its description");
        left_out.first().copied()
    };
    assert_eq!(outcome(&[("Type", "client")]), None);
    for legacy in [("Rules", "key \"\" { policy = \"deny\" }"), ("Type", "management"), ("AccessorID", "")] {
        assert_eq!(outcome(&[legacy]), Some("legacy ACL tokens"), "{legacy:?}");
    }
    for unreadable in [("ExpirationTime", "soon"), ("AccessorID", "7"), ("SecretID", "")] {
        assert_eq!(outcome(&[unreadable]), Some("ACL entries that can't be read"), "{unreadable:?}");
    }
}

/// Appends an entry whose fields are all texts.
fn put_entry(state: &mut Vec<u8>, kind: u8, fields: &[(&str, &str)]) {
    state.push(kind);
    put_map(state, fields.len());
    fields.iter().flat_map(|(name, value)| [name, value]).for_each(|text| put_text(state, text.as_bytes()));
}

#[test]
fn intentions_from_before_config_entries_are_joined_by_destination() {
    let mut state = b"\x80".to_vec();
    for (id, source, destination, action) in
        [("1", "*", "db", "deny"), ("2", "db", "log", "deny"), ("3", "web", "db", "allow")]
    {
        put_entry(
            &mut state,
            12,
            &[("ID", id), ("SourceName", source), ("DestinationName", destination), ("Action", action)],
        );
    }
    // The first yields to the one above.
    for destination in ["db", "*"] {
        put_entry(&mut state, 12, &[("SourceNS", "*"), ("SourceName", "*"), ("DestinationName", destination)]);
    }
    // Consul 1.2 saved this although it had no CA.
    put_entry(&mut state, 15, &[("Provider", "")]);
    let records = read(&pack(&[("meta.json", b"{}"), ("state.bin", &state)]), 3).expect("it is whole");
    let [Record::Header(_), Record::Config(all), Record::Config(db), Record::Config(log)] = &records[..] else {
        panic!("{records:?}")
    };
    assert_eq!((&*db.kind, &*all.name, &*db.name, &*log.name), ("service-intentions", "*", "db", "log"));
    let body: serde_json::Value = quorate_json::from_str(&db.body).expect("it is JSON");
    let sources = [0, 1].map(|at| ["LegacyID", "Name", "Action"].map(|name| body["Sources"][at][name].clone()));
    assert_eq!(sources, [["3", "web", "allow"], ["1", "*", "deny"]]);
}

/// Appends the intentions for all services of a namespace, as a config entry or as Consul 1.8 has them.
fn put_wildcard(state: &mut Vec<u8>, is_old: bool, namespace: &str, sources: &[(&str, &str)]) {
    if is_old {
        let to = [("DestinationNS", namespace), ("DestinationName", "*")];
        for &(name, action) in sources {
            put_entry(state, 12, &[to, [("SourceName", name), ("Action", action)]].concat());
        }
        return;
    }
    let texts = |out: &mut Vec<u8>, texts: &[&str]| texts.iter().for_each(|text| put_text(out, text.as_bytes()));
    let mut entry = b"\xb2service-intentions\x81\xa5Entry\x83".to_vec();
    texts(&mut entry, &["Name", "*", "Namespace", namespace, "Sources"]);
    put_list(&mut entry, sources.len());
    for (name, action) in sources {
        put_map(&mut entry, 2);
        texts(&mut entry, &["Name", name, "Action", action]);
    }
    state.push(22);
    put_text(state, &entry);
}

#[test]
fn intentions_for_all_namespaces_hold_where_the_default_one_is_silent() {
    let everywhere = [("web", "allow"), ("api", "allow"), ("*", "deny")];
    for (here, expected) in [("web", "web deny, api allow, * deny"), ("*", "* deny")] {
        for (is_old, first) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
            let both = [("*", &everywhere[..]), ("default", &[(here, "deny")])];
            let mut state = b"\x80".to_vec();
            for (namespace, sources) in [both[first], both[1 - first]] {
                put_wildcard(&mut state, is_old, namespace, sources);
            }
            let records = read(&pack(&[("meta.json", b"{}"), ("state.bin", &state)]), 100).unwrap();
            let mut builder = State::from_records();
            records.into_iter().for_each(|record| builder.push(record));
            let entry = builder.finish().config_entry("service-intentions", "*").unwrap().clone();
            let body: serde_json::Value = quorate_json::from_str(&entry.body).unwrap();
            assert!(body.get("Namespace").is_none(), "{body}");
            let sources = body["Sources"].as_array().unwrap().iter();
            let shown: Vec<_> =
                sources.map(|it| ["Name", "Action"].map(|at| it[at].as_str().unwrap()).join(" ")).collect();
            assert_eq!(shown.join(", "), expected, "old: {is_old}, first: {first}");
        }
    }
}

#[test]
fn unknown_entries_are_named_and_left_out() {
    let state = [
        &b"\x81\xa9LastIndex\x07"[..],
        b"\x02\x81\xa3Key\xa1a",
        b"\x2a\xa2..",
        b"\x02\x82\xa3Key\xa1a\xa9Namespace\xa1n",
    ];
    let archive = pack(&[("meta.json", b"{}"), ("state.bin", &state.concat())]);
    let (records, left_out) = read_all(&archive, 100).expect("it is whole");
    assert_eq!(records.len(), 2, "the header and a key: {records:?}");
    let expected = [
        "entries that only newer or Enterprise releases of Consul write",
        "entries in namespaces or partitions of Consul Enterprise",
    ];
    assert_eq!(left_out, expected);
}

#[test]
fn a_file_that_the_checksums_miss_is_refused() {
    let meta = ("meta.json", &b"{}"[..]);
    let state = ("state.bin", &b"\x81\xa9LastIndex\x07"[..]);
    let extras = ("extras", &b"8 a=bcd\n".repeat(100_000)[..]);
    for (files, expected) in [
        (&[meta, state][..], None),
        (&[meta, state, state], Some("it contains state.bin twice")),
        (&[meta, meta, state], Some("it contains meta.json twice")),
        (&[state, meta], Some("meta.json is missing")),
        (&[meta, state, ("more", b"")], Some("it contains the unexpected file \"more\"")),
        // Otherwise a small file could unpack to any amount of memory.
        (&[meta, extras, extras, state], Some("an extended header is too large")),
    ] {
        let expected = expected.map(|reason| ArchiveError::Damaged(text(reason)));
        assert_eq!(read(&pack(files), 1_000).err(), expected);
    }
}

#[test]
fn settings_of_a_proxy_are_restored_however_deep() {
    let mut records = records();
    // A request may have 128 levels, of which the outermost three lead to this.
    let config = format!("{}7{}", "[".repeat(125), "]".repeat(125));
    for record in &mut records {
        if let Record::Service(service) = record {
            Arc::make_mut(service).proxy =
                part(format!(r#"{{"Mode":"","Config":{{"deep":{config}}},"MeshGateway":{{}},"Expose":{{}}}}"#));
        }
    }
    assert_eq!(read(&archive(&records), 1_000), Ok(records));
}

#[test]
fn no_damage_goes_unnoticed() {
    let whole = archive(&records());
    for length in 0..whole.len() {
        assert!(read(&whole[..length], 1_000).is_err(), "cut to {length}");
    }
    assert!(read(&[&whole[..], b"x"].concat(), 1_000).is_err());
    for bit in 0..whole.len() * 8 {
        let mut damaged = whole.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        // Some bits make no difference: gzip's header has a time, and the same zeroes can be copied from two places.
        assert!(!read(&damaged, 1_000).is_ok_and(|read| read != records()), "bit {bit} flipped");
    }
}

#[test]
fn anything_but_an_archive_is_refused() {
    for (bytes, expected) in [
        (&b""[..], "the snapshot is cut short"),
        (b"something else entirely", "the snapshot is damaged: gzip: invalid gzip header"),
    ] {
        assert_eq!(read(bytes, 7).map_err(|error| error.to_string()), Err(text(expected)));
    }
}

#[test]
fn documents_read_back_and_no_key_poses_as_one() {
    let value = b"QuorateDocument"[..].into();
    let entry = KeyEntry { value, flags: 1, session: None, lock_index: 0, stamp: STAMP };
    let records = vec![
        Record::Header(Header { index: 900, ..Header::default() }),
        Record::Document("clusters/main".into(), b"\x00\xff any bytes"[..].into()),
        Record::Document("empty".into(), [].into()),
        Record::Key("quorate/documents/clusters/main".into(), Arc::new(entry)),
    ];
    assert_eq!(read(&archive(&records), 7), Ok(records));
}
