//! A cluster of counters, and a ledger of what its activations did.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::{Cluster, ClusterBuilder, Kind};
use quorate_actor::remote::Protocol;
use quorate_actor::{Actor, Address, Context, Epoch, Failure, Reply, System};

use crate::remote::pipes;

#[derive(Protocol)]
pub(crate) enum Count {
    Add(u64),
    /// Answers with its node.
    Where(Reply<String>),
    /// Answers, and never returns.
    Hang(Reply<()>),
    Sleep(Duration),
    /// Takes so many steps of 10 s, and then answers.
    Work(u32, Reply<()>),
}

#[derive(Clone, Default)]
pub(crate) struct Record {
    pub(crate) is_alive: bool,
    pub(crate) has_overlapped: bool,
    /// Of each activation, in order.
    pub(crate) epochs: Vec<Epoch>,
    pub(crate) added: Vec<u64>,
}

type Ledger = Arc<Mutex<BTreeMap<String, Record>>>;

pub(crate) struct Counter {
    identity: String,
    node: String,
    ledger: Ledger,
}

impl Actor for Counter {
    type Message = Count;

    async fn receive(&mut self, _: &mut Context<Self>, message: Count) -> Result<(), Failure> {
        match message {
            Count::Add(number) => self.ledger.lock().unwrap().get_mut(&self.identity).unwrap().added.push(number),
            Count::Where(reply) => reply.send(self.node.clone()),
            Count::Sleep(time) => tokio::time::sleep(time).await,
            Count::Work(steps, reply) => {
                for _ in 0..steps {
                    tokio::time::sleep(Duration::from_secs(10)).await;
                }
                reply.send(());
            }
            Count::Hang(reply) => {
                reply.send(());
                std::future::pending::<()>().await;
            }
        }
        Ok(())
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        self.ledger.lock().unwrap().get_mut(&self.identity).unwrap().is_alive = false;
    }
}

#[derive(Default)]
pub(crate) struct World {
    pub(crate) provider: Test,
    ledger: Ledger,
}

impl World {
    pub(crate) fn counters(&self) -> Kind<Counter> {
        let ledger = self.ledger.clone();
        Kind::new("counter", move |activation| {
            let (identity, node) = (activation.identity().to_owned(), node(activation.cluster()));
            let mut all = ledger.lock().unwrap();
            let record = all.entry(identity.clone()).or_default();
            record.has_overlapped |= std::mem::replace(&mut record.is_alive, true);
            record.epochs.push(activation.epoch());
            Counter { identity, node, ledger: ledger.clone() }
        })
    }

    /// It has default times, so its test must pause the clock: a machine that stalls would cost it its lease.
    pub(crate) async fn member(&self) -> ClusterBuilder {
        Cluster::builder(&pipes::node(&System::new()).await, self.provider.clone())
    }

    pub(crate) async fn join(&self, kind: Kind<Counter>) -> Cluster {
        self.member().await.kind(kind).start().await.unwrap()
    }

    pub(crate) async fn client(&self) -> Cluster {
        self.member().await.start().await.unwrap()
    }

    /// Waits until all of these route by the newest view.
    pub(crate) async fn agree(&self, members: &[&Cluster]) {
        until("the members agree", || {
            let view = self.provider.view();
            let hosts = view.members.iter().filter(|it| !it.kinds.is_empty() && !it.is_leaving).count();
            members.iter().all(|member| {
                let homes = (0..64).filter_map(|it| Some(member.home("counter", &it.to_string())?.id));
                *member.membership().view() == view && homes.collect::<std::collections::BTreeSet<_>>().len() == hosts
            })
        })
        .await;
    }

    pub(crate) fn record(&self, identity: &str) -> Record {
        self.ledger.lock().unwrap().get(identity).cloned().unwrap_or_default()
    }

    pub(crate) fn added(&self) -> usize {
        self.ledger.lock().unwrap().values().map(|record| record.added.len()).sum()
    }

    /// No two activations of an identity lived at once, and each had a higher epoch than the one before.
    pub(crate) fn assert_single_activations(&self) {
        for (identity, record) in self.ledger.lock().unwrap().clone() {
            assert!(!record.has_overlapped, "{identity} had two activations");
            assert!(record.epochs.is_sorted_by(|one, next| one < next), "{identity}: {:?}", record.epochs);
        }
    }
}

pub(crate) fn node(cluster: &Cluster) -> String {
    cluster.remote().node().to_string()
}

pub(crate) fn counter(cluster: &Cluster, identity: &str) -> Address<Count> {
    cluster.address("counter", identity)
}

pub(crate) async fn locate(cluster: &Cluster, identity: &str) -> String {
    counter(cluster, identity).ask(Count::Where).timeout(PATIENCE).await.unwrap()
}

/// An identity whose home is this member.
pub(crate) fn at_home_on(cluster: &Cluster) -> String {
    let is_at_home = |identity: &String| cluster.home("counter", identity).unwrap().node == node(cluster);
    (0..1_000).map(|it| it.to_string()).find(is_at_home).unwrap()
}

pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("never: {what}"));
}

/// Lets time pass in a loop that is never idle. Otherwise a paused clock would stand still.
pub(crate) async fn tick() {
    tokio::time::advance(Duration::from_millis(1)).await;
}
