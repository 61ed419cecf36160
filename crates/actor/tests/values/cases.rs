//! Particular values: those that are refused, those that must not be, and bytes that must stay readable.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};

use bytes::Bytes;
use quorate_actor::encoding::{Settings, encode};
use quorate_actor::persistence::Stored;
use quorate_actor::remote::{Codec, CodecError, Format, Payload, Protocol};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};

macro_rules! data {
    ($($item:item)*) => {$(
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        $item
    )*};
}

fn unpack<T: Serialize + DeserializeOwned>(body: &[u8]) -> Result<T, CodecError> {
    let payload = Payload { type_name: "T".into(), format: Format::MessagePack, body: body.to_vec().into() };
    Codec::message_pack("T").decode(&payload)
}

#[track_caller]
fn assert_refused<T: Serialize + DeserializeOwned>(value: &T, reason: &str) {
    let sent = [Codec::message_pack("T"), Codec::json("T")].map(|codec| codec.encode(value).unwrap_err().to_string());
    for error in sent.into_iter().chain([value.to_bytes().unwrap_err().to_string()]) {
        assert!(error.contains(reason), "{error}");
    }
}

/// Checks that the bytes are those of earlier releases, and returns what arrives.
#[track_caller]
fn sent_plainly<T: Serialize + DeserializeOwned>(value: &T) -> T {
    assert_eq!(value.to_bytes().unwrap(), serde_json::to_vec(value).unwrap());
    let body = Codec::message_pack("T").encode(value).unwrap().body;
    assert_eq!(body, rmp_serde::to_vec_named(value).unwrap());
    unpack(&body).unwrap()
}

data! {
    #[serde(tag = "type")]
    enum Event {
        Login { from: IpAddr },
        Route { via: Vec<SocketAddr>, gateway: Ipv4Addr, mask: [u8; 4], peer: SocketAddrV4 },
        Paid { amount: u128 },
    }

    #[serde(untagged)]
    enum Loose { Small(u8), Large(u64), Name(String), Ip(IpAddr), Point { x: u8 }, Pixel { x: u8, y: u8 } }
}

const HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 200);

#[test]
fn stored_floats_keep_their_last_bit() {
    for number in (0..1_000).map(|step| f64::from(step) * 1.1) {
        assert_eq!(f64::from_bytes(number.to_string().as_bytes()).unwrap(), number);
        assert_eq!(sent_plainly(&number), number);
    }
}

#[test]
fn the_extended_form_keeps_its_bytes() {
    let value = (Some(None::<u8>), Some(f32::INFINITY), Event::Login { from: HOST.into() });
    let bytes = b"\xc1\x01\x93\xc1\xc0\xca\x7f\x80\0\0\x82\xa4type\xa5Login\xa4from\xaa10.0.0.200";
    assert_eq!(value.to_bytes().unwrap(), bytes);
    assert_eq!(Stored::from_bytes(bytes).ok(), Some(value));
    assert!(f64::from_bytes(b"\xc1\x02\x00").unwrap_err().to_string().contains("later release"));
}

#[test]
fn addresses_that_earlier_releases_wrote_into_tagged_types_are_read() {
    let via = vec!["[::1]:443".parse().unwrap(), "10.0.0.1:80".parse().unwrap()];
    let route = Event::Route { via, gateway: HOST, mask: [255, 255, 0, 0], peer: SocketAddrV4::new(HOST, 8) };
    let state = BTreeMap::from([(IpAddr::from(HOST), vec![Event::Login { from: HOST.into() }, route])]);
    assert_eq!(unpack(&rmp_serde::to_vec_named(&state).unwrap()), Ok(state));
    // As text, this one would be taken for a name.
    assert!(unpack::<Loose>(&rmp_serde::to_vec_named(&Loose::Ip(HOST.into())).unwrap()).is_err());
}

#[test]
fn a_value_that_would_be_read_as_a_different_one_is_refused() {
    data! {
        struct Query { #[serde(flatten)] page: Option<Page> }
        struct Page { limit: Option<u8> }
    }
    for value in [Loose::Large(1), Loose::Ip(HOST.into()), Loose::Pixel { x: 1, y: 2 }] {
        assert_refused(&value, "it would be read as a different value");
    }
    assert_eq!(sent_plainly(&Loose::Large(256)), Loose::Large(256));
    assert_refused(&Query { page: None }, "it would be read as a different value");
}

#[test]
fn a_value_that_its_type_can_not_read_is_refused() {
    data! { struct Post { #[serde(skip_serializing_if = "String::is_empty")] title: String } }
    assert_refused(&Post { title: String::new() }, "it can't be read back: missing field `title`");
    assert_refused(&Event::Paid { amount: 1 }, "u128 is not supported");

    fn share<'a, D: Deserializer<'a>>(from: D) -> Result<u8, D::Error> {
        u8::deserialize(from).map(|divisor| 100 / divisor)
    }
    data! { struct Share(#[serde(deserialize_with = "share")] u8); }
    assert_refused(&Share(0), "it can't be read back: panic: attempt to divide by zero");
}

#[test]
fn a_value_that_nests_too_deeply_is_refused() {
    data! { struct Chain { next: Option<Box<Chain>> } }
    let chain = |length| (1..length).fold(Chain { next: None }, |next, _| Chain { next: Some(next.into()) });
    assert_eq!(sent_plainly(&chain(127)), chain(127));
    assert_refused(&chain(129), "it nests more than 128 levels deep");
    // Dropping it would overflow the stack.
    assert_refused(&*Box::leak(Box::new(chain(100_000))), "it nests more than 128 levels deep");

    data! { struct Endless(Option<Box<Endless>>); }
    assert!(unpack::<Endless>(&[1]).unwrap_err().to_string().contains("it nests"));
}

#[test]
fn a_protobuf_message_that_nests_too_deeply_is_refused() {
    #[derive(PartialEq, prost::Message)]
    struct Chain {
        #[prost(message, optional, boxed, tag = "1")]
        next: Option<Box<Chain>>,
    }
    let chain = |depth| (0..depth).fold(Chain { next: None }, |next, _| Chain { next: Some(next.into()) });
    let codec = Codec::protobuf_named("Chain");
    assert_eq!(codec.decode(&codec.encode(&chain(100)).unwrap()), Ok(chain(100)));
    assert!(matches!(codec.encode(&chain(101)), Err(CodecError::Encode(..))));
}

#[test]
fn types_with_conventions_of_their_own_keep_them() {
    fn present<'a, D: Deserializer<'a>>(from: D) -> Result<Option<Option<u8>>, D::Error> {
        Option::deserialize(from).map(Some)
    }
    data! {
        struct Patch {
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
            age: Option<Option<u8>>,
            #[serde(skip_deserializing)]
            cached: Option<u8>,
            unordered: HashSet<u8>,
        }
    }
    let patch = |age, cached| Patch { age, cached, unordered: (0..50).collect() };
    assert_eq!(sent_plainly(&patch(Some(None), None)), patch(Some(None), None));
    assert_eq!(sent_plainly(&patch(None, Some(1))), patch(None, None));
    assert_eq!(sent_plainly(&patch(Some(None), Some(1))), patch(Some(None), None));
    let raw = serde_json::value::RawValue::from_string("[1, 2]".into()).unwrap();
    assert_eq!(sent_plainly(&raw).get(), "[1, 2]");
}

#[test]
fn a_type_may_drop_items_on_purpose_but_that_hides_no_wrong_guess() {
    data! {
        struct Order { sizes: Vec<Loose>, #[serde(skip_deserializing)] cache: (Vec<IpAddr>, Option<u8>) }
        struct Bill { #[serde(flatten)] total: Option<Total> }
        struct Total { amount: u128 }
    }
    let order = |size, cache| Order { sizes: vec![Loose::Small(1), Loose::Large(256), Loose::Large(size)], cache };
    let cache = || (vec![HOST.into()], Some(1));
    assert_eq!(sent_plainly(&order(300, cache())), order(300, Default::default()));
    assert_refused(&order(1, cache()), "it would be read as a different value");
    // serde turns a flattened option that it can't read into `None`.
    assert_refused(&Bill { total: Some(Total { amount: 1 }) }, "it would be read as a different value");
}

#[test]
fn during_an_upgrade_only_plain_forms_are_written() {
    let extended = Some(()).to_bytes().unwrap();
    Settings::new().plain_only(true).in_scope(|| {
        assert_eq!(sent_plainly(&Some(())), None);
        assert!(f64::NAN.to_bytes().is_err());
        assert_eq!(Stored::from_bytes(&extended).ok(), Some(Some(())));
    });
    assert_eq!(Some(()).to_bytes().unwrap(), extended);
}

#[test]
fn lengths_and_integers_at_each_boundary_are_those_of_message_pack() {
    data! {
        #[serde(rename = "_ExtStruct")]
        struct Extension((i8, Bytes));
        struct Unannounced { #[serde(flatten)] entries: BTreeMap<String, ()> }
    }
    for length in [0, 1, 2, 3, 4, 8, 15, 16, 31, 32, 255, 256, 65_535, 65_536] {
        let (bytes, entries) = (Bytes::from(vec![7; length]), (0..length.min(32)).map(|key| (key.to_string(), ())));
        let unannounced = Unannounced { entries: entries.collect() };
        let value = ("x".repeat(length), vec![(); length], Extension((-1, bytes.clone())), bytes, unannounced);
        assert!(sent_plainly(&value) == value, "{length}");
    }
    let edges = (0..63).flat_map(|bit| [1_i64 << bit, (1 << bit) - 1]).flat_map(|edge| [edge, !edge]);
    let edges = Vec::from_iter(edges.chain([i64::MIN, i64::MAX]));
    assert_eq!(sent_plainly(&edges), edges);
}

#[test]
fn a_type_may_change_between_versions() {
    data! {
        struct Old { count: u8, data: Bytes, removed: Vec<Option<()>> }
        struct New { count: Option<u128>, data: Vec<u8>, added: Option<u8> }
    }
    for removed in [vec![None], vec![Some(())]] {
        let old = Codec::message_pack("T").encode(&Old { count: 1, data: "a".into(), removed }).unwrap();
        assert_eq!(unpack(&old.body), Ok(New { count: Some(1), data: "a".into(), added: None }));
    }
}

data! {
    #[serde(untagged)]
    enum Owner { User(String), Group(String), Nobody, Everybody }
}

#[test]
fn a_variant_that_is_written_like_an_earlier_one_is_refused() {
    assert_eq!(sent_plainly(&Owner::User("a".into())), Owner::User("a".into()));
    assert_refused(&Owner::Group("a".into()), "it would be read as a different value");
    assert_refused(&Owner::Everybody, "it would be read as a different value");
}

#[test]
fn in_a_protocol_such_a_variant_is_found_at_any_depth() {
    data! {
        #[derive(Default)]
        enum Cache { #[default] Cold, Warm(u8), Stale }
        struct File { owner: Option<Owner>, size: f32, tags: HashSet<String>, #[serde(skip)] cache: [Cache; 2] }
    }
    #[derive(Serialize, Deserialize)]
    struct NoDebug;
    #[derive(Protocol)]
    enum Files {
        Packed(NoDebug, Vec<File>),
        #[protocol(json)]
        Json {
            files: Vec<File>,
        },
    }
    for wrap in [|files| Files::Packed(NoDebug, files), |files| Files::Json { files }] {
        let send = |owner| {
            let (tags, cache) = (["\"A(".into(), "B(".into()].into(), [Cache::Warm(1), Cache::Stale]);
            wrap(vec![File { owner: Some(owner), size: f32::NAN, tags, cache }]).encode()
        };
        send(Owner::User("a".into())).unwrap();
        let error = send(Owner::Group("a".into())).unwrap_err().to_string();
        assert!(error.contains("`Group` would become `User`"), "{error}");
    }
}

#[test]
fn a_type_may_normalise_what_it_reads_also_beside_tagged_and_untagged_parts() {
    fn tidy<'a, D: Deserializer<'a>>(from: D) -> Result<Form, D::Error> {
        let Form { name, mut roles, limit, .. } = Form::deserialize(from)?;
        roles.push("all".into());
        roles.sort();
        Ok(Form { name: name.trim().to_lowercase(), roles, limit: limit.or(Some(9)), plan: Plan::Paid(1) })
    }
    data! {
        enum Plan { Trial, Paid(u8) }
        struct Form { name: String, roles: Vec<String>, limit: Option<u8>, plan: Plan }
        #[serde(tag = "type")]
        enum Request { Join { #[serde(deserialize_with = "tidy")] form: Form, size: Loose } }
    }
    let raw = || Form { name: " Ada".into(), roles: vec!["dev".into()], limit: None, plan: Plan::Trial };
    let form =
        Form { name: "ada".into(), roles: vec!["all".into(), "dev".into()], limit: Some(9), plan: Plan::Paid(1) };
    let join = |form, size| Request::Join { form, size: Loose::Large(size) };
    assert_eq!(sent_plainly(&join(raw(), 256)), join(form, 256));
    assert_refused(&join(raw(), 1), "all::values::cases::Loose");
}

#[test]
fn a_change_on_purpose_hides_no_loss_by_the_format() {
    data! { struct Peer { address: SocketAddr, #[serde(skip_deserializing)] seen: u8 } }
    let address = "[fe80::1%3]:80".parse().unwrap();
    let body = Codec::message_pack("T").encode(&Peer { address, seen: 1 }).unwrap().body;
    assert_eq!(unpack(&body), Ok(Peer { address, seen: 0 }));
}

#[test]
fn a_type_may_be_allowed_to_change() {
    data! {
        #[serde(untagged)]
        enum Count { Small(u8), Large(u64), Same(u8) }
    }
    let send = |size| encode(&(Box::new(Count::Large(1)), Loose::Large(size)));
    assert!(send(256).unwrap_err().to_string().contains("::Count` would"));
    Settings::new().allow_changes::<Count>().in_scope(|| {
        send(256).unwrap();
        encode(&Count::Same(1)).unwrap();
        assert!(send(1).unwrap_err().to_string().contains("::Loose` would"));
    });
    send(256).unwrap_err();
}

#[test]
fn a_lenient_partial_eq_hides_no_wrong_guess() {
    #[derive(Serialize, Deserialize, Protocol)]
    struct Size(Loose);
    impl PartialEq for Size {
        fn eq(&self, _: &Self) -> bool {
            true
        }
    }
    Size(Loose::Large(256)).encode().unwrap();
    Size(Loose::Pixel { x: 1, y: 2 }).encode().unwrap_err();
}

#[test]
fn exact_protobuf_refuses_a_zero_that_would_lose_its_sign() {
    #[derive(prost::Message, Protocol)]
    #[protocol(protobuf_exact, name = "Angles")]
    struct Angles {
        #[prost(double, tag = "1")]
        plain: f64,
        #[prost(double, optional, tag = "2")]
        optional: Option<f64>,
    }
    let angles = |plain| Angles { plain, optional: Some(-0.0) };
    Protocol::encode(angles(-0.05)).unwrap();
    assert!(Protocol::encode(angles(-0.0)).unwrap_err().to_string().contains("-0.0 would arrive as 0.0"));
    Codec::protobuf_named("Angles").encode(&angles(-0.0)).unwrap();
}
