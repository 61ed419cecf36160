//! `#[derive(Protocol)]`, the formats, and nodes whose versions of a protocol differ.

use quorate_actor::remote::{Codec, Format, Registry, RegistryError};
use quorate_actor::{AskError, Envelope};
use serde::{Deserialize, Serialize};

use crate::remote::*;

#[derive(Clone, PartialEq, prost::Message, Protocol)]
#[protocol(protobuf)]
struct Ping {
    #[prost(uint32, tag = "1")]
    number: u32,
}

impl prost::Name for Ping {
    const NAME: &str = "Ping";
    const PACKAGE: &str = "demo";
}

#[derive(Debug, PartialEq, Serialize, Deserialize, Protocol)]
#[protocol(json)]
struct Whole {
    text: String,
}

#[derive(Debug, Protocol)]
#[protocol(name = "shop")]
enum Shapes {
    Unit,
    One(u8),
    Two(u8, bool),
    #[protocol(json)]
    Named {
        #[serde(rename = "n")]
        count: u8,
        reply: Reply<()>,
    },
    #[protocol(name = "other", answer = "result")]
    Bare(quorate_actor::Reply<u8>),
    #[protocol(protobuf)]
    Proto(Ping, Reply<Ping>),
    #[protocol(local)]
    Local(#[allow(dead_code, reason = "it only has to be unfit for serde")] std::sync::mpsc::Sender<()>),
}

/// The name, format and body of a message on the wire, and the message as it is read again.
fn travel<M: Protocol + std::fmt::Debug>(remote: &Remote, message: M) -> (String, Format, Vec<u8>) {
    let sent = format!("{message:?}");
    let packet = remote.encode("target", Envelope::new(message)).unwrap();
    let payload = packet.payload.clone();
    assert_eq!(format!("{:?}", remote.decode::<M>(packet).unwrap().message), sent);
    (payload.type_name.to_string(), payload.format, payload.body.into())
}

#[test]
fn each_shape_of_message_has_its_name_and_its_bytes() {
    use Format::{Json, MessagePack, Protobuf};
    with_two_nodes(async |_, a, _| {
        let is = |name: &str, format, body: &[u8]| (name.to_owned(), format, body.to_vec());
        let named = Shapes::Named { count: 3, reply: Reply::from_fn(drop) };
        assert_eq!(travel(&a, Shapes::Unit), is("shop.Unit", MessagePack, b"\xc0"));
        assert_eq!(travel(&a, Shapes::One(7)), is("shop.One", MessagePack, b"\x07"));
        assert_eq!(travel(&a, Shapes::Two(7, true)), is("shop.Two", MessagePack, b"\x92\x07\xc3"));
        assert_eq!(travel(&a, named), is("shop.Named", Json, br#"{"n":3}"#));
        assert_eq!(travel(&a, Shapes::Bare(Reply::from_fn(drop))), is("other", MessagePack, b"\xc0"));
        let proto = Shapes::Proto(Ping { number: 5 }, Reply::from_fn(drop));
        assert_eq!(travel(&a, proto), is("demo.Ping", Protobuf, b"\x08\x05"));
        assert_eq!(travel(&a, Ping { number: 5 }), is("demo.Ping", Protobuf, b"\x08\x05"));
        assert_eq!(travel(&a, Whole { text: "x".into() }), is("Whole", Json, br#"{"text":"x"}"#));

        let answers = Shapes::message_types().into_iter().filter_map(|message| message.answer);
        assert!(answers.map(|answer| answer.name).eq(["shop.Named.Answer", "result", "demo.Ping"]));
        let local = Shapes::Local(std::sync::mpsc::channel().0);
        assert_eq!(a.address("b:1", "echo").try_tell(local), Err(SendError::Unencodable));
    });
}

/// What a node with different ideas sends to an actor that takes [`Note`].
#[derive(Protocol)]
#[protocol(name = "Note")]
enum OtherNote {
    Unknown(Reply<()>),
    /// The payload is of the wrong type.
    Long(String, Reply<String>),
    /// The answer is.
    Echo(String, Reply<u64>),
    #[protocol(json)]
    Number(u64),
}

#[test]
fn a_message_that_can_not_be_decoded_harms_only_itself() {
    with_two_nodes(async |_, a, b| {
        let (echo, undecodable) = (a.address("b:1", "echo"), AskError::from(SendError::Undecodable));
        let before = ping(&echo_on(&a, "b:1"));
        assert_eq!(echo.ask(OtherNote::Unknown).await, Err(undecodable.clone()));
        assert_eq!(echo.ask(|reply| OtherNote::Long("x".into(), reply)).await, Err(undecodable.clone()));
        assert_eq!(echo.ask(|reply| OtherNote::Echo("x".into(), reply)).await, Err(AskError::Unanswered));
        let _unregistered = Probe::<OtherNote>::named(b.system(), "probe");
        assert_eq!(a.address("b:1", "probe").ask(OtherNote::Unknown).await, Err(undecodable));
        before.await.unwrap();
        assert_eq!((count_dead_letters(&a), count_dead_letters(&b), a.statistics().connections), (1, 3, 1));
    });
}

/// The sender's version, which passes its own check.
#[derive(Serialize, Deserialize, Protocol)]
#[protocol(name = "Bomb")]
struct Harmless;

#[derive(Serialize, Protocol)]
struct Bomb;

impl<'de> Deserialize<'de> for Bomb {
    fn deserialize<D>(_: D) -> Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        panic!("a bug in a decoder")
    }
}

#[test]
fn a_panic_in_a_decoder_or_a_service_harms_only_its_message() {
    with_two_nodes(async |_, a, b| {
        b.register::<Bomb>().unwrap();
        let _probe = Probe::<Bomb>::named(b.system(), "probe");
        let _serving = b.serve("service", |_, _| panic!("a bug in a service")).unwrap();
        for name in ["probe", "service"] {
            a.address("b:1", name).tell(Harmless).await.unwrap();
        }
        ping(&echo_on(&a, "b:1")).await.unwrap();
        assert_eq!((count_dead_letters(&b), a.statistics().connections), (2, 1));
    });
}

#[derive(Protocol)]
#[protocol(name = "Account")]
enum OldAccount {
    Open { owner: String, branch: String },
    Pay(f64),
}

#[derive(Debug, PartialEq, Protocol)]
enum Account {
    Open {
        owner: String,
        #[serde(default)]
        limit: u64,
    },
    #[protocol(name = "Account.Deposit.v2")]
    Deposit(u64),
}

#[test]
fn an_older_node_is_understood_through_defaults_aliases_and_upgrades() {
    with_two_nodes(async |world, a, _| {
        let mut registry = Registry::new();
        registry.alias("Account.Pay", "Account.Deposit").unwrap();
        let (old, new) = (Codec::message_pack("Account.Deposit"), Codec::message_pack("Account.Deposit.v2"));
        registry.upgrade(old, new, |euros: f64| (euros * 100.0) as u64).unwrap();
        let c = start(world.node("c:1").protocol::<Account>().registry(registry)).await;

        let (mut probe, account) = (Probe::<Account>::named(c.system(), "account"), a.address("c:1", "account"));
        account.tell(OldAccount::Open { owner: "ada".into(), branch: "north".into() }).await.unwrap();
        account.tell(OldAccount::Pay(2.5)).await.unwrap();
        assert_eq!(probe.expect().await, Account::Open { owner: "ada".into(), limit: 0 });
        assert_eq!(probe.expect().await, Account::Deposit(250));

        let mut probe = Probe::<Note>::named(c.system(), "notes");
        a.address("c:1", "notes").tell(OtherNote::Number(4)).await.unwrap();
        assert_eq!(probe.expect().await.number(), 4, "JSON is read where MessagePack is written");
    });
}

#[derive(Protocol)]
#[protocol(protobuf)]
enum Twice {
    First(Ping),
    Second(Ping),
}

#[test]
fn a_name_has_one_meaning() {
    let mut registry = Registry::new();
    registry.protocol::<Note>().unwrap();
    registry.protocol::<Note>().unwrap();
    let count = registry.types().count();
    assert!(matches!(registry.protocol::<OtherNote>(), Err(RegistryError::Conflict(name, ..)) if name == "Note.Long"));
    assert!(matches!(registry.protocol::<Twice>(), Err(RegistryError::Ambiguous(..))));
    assert_eq!(registry.types().count(), count);

    assert_eq!(registry.alias("Note.Text", "x"), Err(RegistryError::Replaced("Note.Text".into())));
    registry.alias("Whole", "x").unwrap();
    assert_eq!(registry.protocol::<Whole>(), Err(RegistryError::Replaced("Whole".into())));
    assert_eq!(registry.alias("x", "Whole"), Err(RegistryError::Circle("x".into())));
}
