//! A cluster with a support node, whose members share only the database.

use std::collections::BTreeSet;

use quorate_actor::cluster::providers::SupportNode;
use quorate_actor::cluster::{Cluster, Kind};
use quorate_actor::persistence::{EventSourced, Persistent};
use quorate_actor::remote::{Protocol, Remote};
use quorate_actor::{Actor, Context, Failure, Reply, System};
use serde::{Deserialize, Serialize};

use crate::{Database, LONG};

/// The numbers of the deposits. A set, so that an ask can be repeated.
#[derive(Default, Serialize, Deserialize)]
struct Deposits(BTreeSet<usize>);

impl EventSourced for Deposits {
    type Event = usize;

    fn apply(&mut self, number: &usize) {
        self.0.insert(*number);
    }
}

#[derive(Protocol)]
enum Order {
    Deposit(usize, Reply<usize>),
}

struct Account(String, Persistent<Deposits>);

impl Actor for Account {
    type Message = Order;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        Ok(self.1.open(&self.0, cx.epoch()).await?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, Order::Deposit(number, reply): Order) -> Result<(), Failure> {
        reply.send(self.1.persist(number).await?.0.len());
        Ok(())
    }
}

async fn node() -> Remote {
    Remote::builder(&System::new()).listen("127.0.0.1:0").start().await.unwrap()
}

async fn member(database: Database<'_>, support: &str) -> Cluster {
    let journal = database.journal().await;
    let kind = Kind::new("account", move |activation| {
        Account(activation.identity().to_string(), Persistent::new(journal.clone()).snapshot_every(2).keep_events(0))
    });
    Cluster::builder(&node().await, SupportNode::new([support])).kind(kind).start().await.unwrap()
}

/// Makes a deposit to each account, which must still have all earlier ones.
async fn deposit(member: &Cluster, number: usize) {
    for account in 0..16 {
        let address = member.address("account", &account.to_string());
        let answered = async {
            loop {
                match address.ask(|reply| Order::Deposit(number, reply)).await {
                    Ok(count) => return count,
                    Err(_) => tokio::time::sleep(LONG / 1_000).await,
                }
            }
        };
        assert_eq!(tokio::time::timeout(LONG, answered).await, Ok(number));
    }
}

pub(crate) async fn with_a_support_node(database: Database<'_>) {
    let remote = node().await;
    let support = remote.node().to_string();
    let _serving = SupportNode::new([&*support]).serve(&remote).unwrap();
    let first = member(database, &support).await;
    deposit(&first, 1).await;
    let second = member(database, &support).await;
    deposit(&second, 2).await;
    first.leave().await.unwrap();
    deposit(&second, 3).await;
    let third = member(database, &support).await;
    // It disappears from the network without leaving.
    second.remote().shutdown().await;
    deposit(&third, 4).await;
}
