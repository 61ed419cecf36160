//! What a member hands to its provider's store of summaries. `testing/acceptance/actor-summary` tests the real store.

use std::future::pending;
use std::time::Duration;

use quorate_actor::cluster::membership::{Call, Member, Provider, Stored, SummaryStore, View};
use quorate_actor::cluster::providers::{Consul, Test};
use quorate_actor::cluster::{Cluster, ClusterBuilder, Kind};
use quorate_actor::remote::{Protocol, Remote};
use quorate_actor::{Actor, Context, Failure, System};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::membership::node::in_time;

struct Recording(Test, watch::Sender<Value>);

struct Latest(watch::Sender<Value>);

impl Provider for Recording {
    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        self.0.announce(me)
    }

    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        self.0.withdraw(me)
    }

    fn discover(&self) -> Call<'_, Vec<Member>> {
        self.0.discover()
    }

    fn read(&self) -> Call<'_, Stored> {
        self.0.read()
    }

    fn swap(&self, version: u64, view: View) -> Call<'_, ()> {
        self.0.swap(version, view)
    }

    fn summary_store(&self) -> Option<Box<dyn SummaryStore>> {
        Some(Box::new(Latest(self.1.clone())))
    }
}

impl SummaryStore for Latest {
    fn store<'a>(&'a mut self, _: &'a str, json: &'a str) -> Call<'a, ()> {
        Box::pin(async { Ok(self.0.send(quorate_json::from_str(json)?)?) })
    }
}

struct Stuck;

#[derive(Protocol)]
enum Job {
    Hang,
}

impl Actor for Stuck {
    type Message = Job;

    async fn receive(&mut self, _: &mut Context<Self>, Job::Hang: Job) -> Result<(), Failure> {
        pending().await
    }
}

async fn start(kinds: &[String]) -> (Cluster, watch::Receiver<Value>) {
    let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await.unwrap();
    let (sender, summaries) = watch::channel(Value::Null);
    let builder = Cluster::builder(&remote, Recording(Test::new(), sender));
    let builder = kinds.iter().map(|kind| Kind::new(kind, |_| Stuck)).fold(builder, ClusterBuilder::kind);
    (builder.start().await.unwrap(), summaries)
}

async fn until(summaries: &mut watch::Receiver<Value>, holds: impl FnMut(&Value) -> bool) -> Value {
    in_time(summaries.wait_for(holds)).await.unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn it_follows_activations_mailboxes_and_dead_letters() {
    let (cluster, mut summaries) = start(&["busy".into(), "idle".into()]).await;
    // More actors than are visited in one turn. Each takes one message, and leaves the rest in its mailbox.
    for identity in (0..600).chain(0..600).chain([599; 4]) {
        cluster.address("busy", &identity.to_string()).tell(Job::Hang).await.unwrap();
    }
    let summary = until(&mut summaries, |it| it["mailboxes"]["queued"] == 604 && it["mailboxes"]["longest"] == 5).await;
    let longest = cluster.activations().into_iter().find(|it| it.identity == "599").unwrap().pid;
    assert_eq!(summary["mailboxes"]["longest_actor"], *longest.name());
    assert_eq!(summary["activations"], json!({ "total": 600, "by_kind": { "busy": 600, "idle": 0 } }));
    assert_eq!(summary["actors"], cluster.system().metrics().actors);

    // Its successor gets its second message.
    cluster.activations()[0].pid.kill();
    until(&mut summaries, |it| it["mailboxes"]["queued"] == 603).await;

    let before = Instant::now();
    cluster.activations()[0].pid.kill();
    (0..5).for_each(|_| assert!(cluster.address("unknown", "a").try_tell(Job::Hang).is_err()));
    let summary = until(&mut summaries, |it| it["activations"]["total"] == 599).await;
    assert_eq!(summary["dead_letters"], json!({ "total": 7, "by_reason": { "no_route": 5, "stopped": 2 } }));
    assert!(before.elapsed() >= Duration::from_secs(1));

    let left = cluster.leave();
    until(&mut summaries, |it| it["status"] == "leaving").await;
    assert!(left.await.unwrap_err().to_string().contains("because it hung"));
}

#[tokio::test(start_paused = true)]
async fn it_lists_the_largest_kinds_and_cuts_their_names() {
    let kinds: Vec<_> = (100..200).map(|number| format!("{number}{}", "é".repeat(100))).collect();
    let (cluster, mut summaries) = start(&kinds).await;
    for (kind, identity) in kinds.iter().map(|kind| (kind, "a")).chain([(&kinds[99], "b")]) {
        cluster.activate(kind, identity).await.unwrap();
    }
    let summary = until(&mut summaries, |it| it["activations"]["total"] == 101).await;
    let listed = summary["activations"]["by_kind"].as_object().unwrap();
    assert_eq!((listed.len(), &listed[&kinds[99][..127]]), (64, &json!(2)));
}

#[tokio::test]
async fn it_can_be_turned_off() {
    let provider = Consul::new("127.0.0.1:0", "shop").unwrap();
    assert!(provider.summary_store().is_some());
    assert!(provider.without_summary().summary_store().is_none());
}
