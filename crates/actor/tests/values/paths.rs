//! Random values on each wire and in each store, and against rmp-serde and serde_json, which earlier releases use.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate_actor::cluster::gossip::{Gossip, SetError};
use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::pubsub::Topics;
use quorate_actor::cluster::reminders::{Reminders, Schedule};
use quorate_actor::cluster::{ClusterBuilder, Kind, grain};
use quorate_actor::persistence::{Durable, EventSourced, MemoryJournal, Persistent, Stored};
use quorate_actor::remote::{Codec, Payload, Protocol};
use quorate_actor::testkit::Probe;
use quorate_actor::{Actor, Address, Context, Epoch, Failure, Reply, System};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::model::{Any, values};
use crate::services::members::{Member, until};

#[test]
fn through_both_codecs() {
    for codec in [Codec::message_pack("Any"), Codec::json("Any")] {
        for value in values(2_000) {
            assert_eq!(codec.encode(&value).and_then(|payload| codec.decode(&payload)), Ok(value));
        }
    }
}

#[test]
fn what_earlier_releases_could_send_has_the_same_bytes_and_they_misread_nothing() {
    let (mut same, mut different) = (0, 0);
    for value in values(2_000) {
        let mut compare = |ours: &[u8], theirs: &[u8], read: fn(&[u8]) -> Option<Any>| {
            if read(theirs).as_ref() == Some(&value) {
                assert_eq!(ours, theirs, "{value:?}");
                same += 1;
            } else {
                assert_eq!(read(ours), None, "{value:?}");
                different += 1;
            }
        };
        let ours = Codec::message_pack("Any").encode(&value).unwrap().body;
        compare(&ours, &rmp_serde::to_vec_named(&value).unwrap(), |bytes| rmp_serde::from_slice(bytes).ok());
        let theirs = serde_json::to_vec(&value).unwrap_or_default();
        compare(&value.to_bytes().unwrap(), &theirs, |bytes| quorate_json::from_slice(bytes).ok());
    }
    assert!(same > 500 && different > 500, "{same} and {different}");
}

#[test]
fn bytes_that_are_cut_off_are_an_error_and_damaged_ones_cause_no_panic() {
    let (codec, mut rng) = (Codec::message_pack("Any"), fastrand::Rng::with_seed(1));
    for value in values(2_000) {
        let payload = codec.encode(&value).unwrap();
        let (at, mut damaged) = (rng.usize(..payload.body.len()), payload.body.to_vec());
        assert!(codec.decode(&Payload { body: payload.body.slice(..at), ..payload.clone() }).is_err());
        damaged[at] = rng.u8(..);
        let theirs = rmp_serde::from_slice::<Any>(&damaged);
        if let (Ok(ours), Ok(theirs)) = (codec.decode(&Payload { body: damaged.into(), ..payload }), theirs) {
            assert_eq!(ours, theirs);
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
struct History(Vec<Any>);

impl EventSourced for History {
    type Event = Any;

    fn apply(&mut self, event: &Any) {
        self.0.push(event.clone());
    }
}

#[tokio::test]
async fn as_events_snapshots_and_durable_states() {
    for value in values(500) {
        let (journal, epoch, expected) = (Arc::new(MemoryJournal::new()), Epoch::default(), vec![value.clone()]);
        let mut history = Persistent::<History>::new(journal.clone());
        history.open("history", epoch).await.unwrap();
        assert_eq!(history.persist(value).await.unwrap().0, expected);
        for snapshot in [0, 1] {
            history.open("history", epoch).await.unwrap();
            assert_eq!((history.head().snapshot, &history.state().unwrap().0), (snapshot, &expected));
            history.snapshot().await.unwrap();
        }
        let mut durable = Durable::<History>::new(journal);
        durable.open("durable", epoch).await.unwrap();
        durable.save(History(expected.clone())).await.unwrap();
        durable.open("durable", epoch).await.unwrap();
        assert_eq!(durable.state().unwrap().0, expected);
    }
}

#[derive(Debug, Protocol)]
enum Parcel {
    Packed(Any),
    #[protocol(json)]
    Json(Any),
    Registered(Any, Reply<()>),
}

impl Parcel {
    fn open(self) -> Any {
        match self {
            Self::Packed(value) | Self::Json(value) => value,
            Self::Registered(value, reply) => {
                reply.send(());
                value
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn as_remote_messages_and_in_topics() {
    let members = Member::many(2, &Test::new(), |member| member.topics(Topics::default())).await;
    members[1].remote().register::<Parcel>().unwrap();
    let mut probe = Probe::<Parcel>::named(members[1].system(), "probe");
    let _subscription = members[1].topic::<Parcel>("post").subscribe(probe.address()).await.unwrap();
    let address = members[0].remote().address(members[1].remote().node().clone(), "probe");
    for value in values(100) {
        for wrap in [Parcel::Packed, Parcel::Json] {
            address.tell(wrap(value.clone())).await.unwrap();
            assert_eq!(probe.expect().await.open(), value);
            members[0].topic("post").publish(wrap(value.clone())).await.unwrap();
            assert_eq!(probe.expect().await.open(), value);
        }
    }
}

#[grain]
trait Mirror {
    async fn reflect(&mut self, value: Any) -> Any;
}

impl Mirror for () {
    async fn reflect(&mut self, value: Any) -> Any {
        value
    }
}

#[tokio::test(start_paused = true)]
async fn as_arguments_and_answers_of_grains() {
    let members = Member::many(2, &Test::new(), |member| member.kind(MirrorActor::kind(|_| ()))).await;
    for value in values(200) {
        for member in &members {
            assert_eq!(MirrorClient::new(member, "hall").reflect(value.clone()).await.unwrap(), value);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn in_gossip() {
    let members = Member::many(2, &Test::new(), |member| member).await;
    let [from, to] = [0, 1].map(|index| Gossip::start(members[index].membership()).unwrap());
    let sender = members[0].membership().me().id;
    for value in values(100) {
        match from.insert("key", &value) {
            Err(SetError::TooLarge(_)) => continue,
            outcome => outcome.unwrap(),
        }
        until(|| to.get(&sender, "key").as_ref() == Some(&value)).await;
    }
    let limits = [Some(None), Some(Some(f64::INFINITY))];
    from.insert("limits", &limits).unwrap();
    until(|| to.get(&sender, "limits") == Some(limits)).await;
}

/// Without an address, it takes a second for each parcel and stashes it.
struct Forward(Option<Address<Parcel>>);

impl Actor for Forward {
    type Message = Parcel;

    async fn receive(&mut self, cx: &mut Context<Self>, parcel: Parcel) -> Result<(), Failure> {
        if let Some(address) = &self.0 {
            return Ok(address.tell(parcel).await?);
        }
        sleep(Duration::from_secs(1)).await;
        Ok(cx.stash(parcel)?)
    }
}

#[tokio::test(start_paused = true)]
async fn in_a_mailbox_and_a_stash_that_move() {
    let (provider, mut probe) = (Test::new(), Probe::<Parcel>::new(&System::new()));
    let kind = |to: Option<Address<Parcel>>| Kind::new("forward", move |_| Forward(to.clone()));
    let first = Member::start(&provider, |member| member.kind(kind(None))).await;
    let sent = Vec::from_iter(values(200).take(200));
    for (value, wrap) in sent.iter().zip([Parcel::Packed, Parcel::Json].into_iter().cycle()) {
        first.address("forward", "ada").tell(wrap(value.clone())).await.unwrap();
    }
    sleep(Duration::from_secs(50)).await;
    let _second = Member::start(&provider, |member| member.kind(kind(Some(probe.address())))).await;
    first.leave().await.unwrap();
    for value in sent {
        assert_eq!(probe.expect().await.open(), value);
    }
}

#[tokio::test(start_paused = true)]
async fn in_reminders_that_outlive_their_member() {
    let (provider, journal) = (Test::new(), Arc::new(MemoryJournal::new()));
    let (mut probe, due) = (Probe::<Parcel>::new(&System::new()), SystemTime::UNIX_EPOCH + Duration::from_secs(60));
    let at = |now| {
        let (to, reminders) = (Some(probe.address()), Reminders::new(journal.clone()).clock(move || now));
        |member: ClusterBuilder| member.kind(Kind::new("forward", move |_| Forward(to.clone()))).reminders(reminders)
    };
    let first = Member::start(&provider, at(SystemTime::UNIX_EPOCH)).await;
    let mut sent = Vec::from_iter(values(100).take(100));
    for (name, value) in sent.iter().enumerate() {
        let message = |reply| Parcel::Registered(value.clone(), reply);
        first.reminders_of("forward", "ada").set(&name.to_string(), Schedule::at(due), message).await.unwrap();
    }
    first.leave().await.unwrap();
    let _second = Member::start(&provider, at(due)).await;
    while !sent.is_empty() {
        let arrived = probe.expect().await.open();
        sent.swap_remove(sent.iter().position(|value| *value == arrived).unwrap());
    }
}
