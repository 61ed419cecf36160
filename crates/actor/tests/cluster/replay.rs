//! A long replay is no hang.

use std::sync::Arc;

use quorate_actor::cluster::Kind;
use quorate_actor::persistence::{Change, Head, Journal, JournalFuture, MemoryJournal, Opened, Persistent};
use quorate_actor::{Actor, Context, Epoch, Failure};

use crate::cluster::members::World;
use crate::cluster::workers::{Job, SECOND, count};
use crate::persistence::holders::Sum;

/// Reads one event a second.
struct Slow(MemoryJournal);

impl Journal for Slow {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        self.0.open(stream, epoch)
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        self.0.write(stream, epoch, expected, change)
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        Box::pin(async move {
            tokio::time::sleep(SECOND).await;
            Ok(self.0.read(stream, after).await?[..1].to_vec())
        })
    }
}

pub(crate) struct Adder(pub(crate) Persistent<Sum>);

impl Actor for Adder {
    type Message = Job;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        Ok(self.0.open("sum", cx.epoch()).await?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, job: Job) -> Result<(), Failure> {
        match job {
            Job::Count(reply) => reply.send(self.0.state()?.total as u64),
            _ => _ = self.0.persist(1.0).await?,
        }
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_replay_may_take_longer_than_the_hang_timeout() {
    let journal = Arc::new(Slow(MemoryJournal::new()));
    journal.write("sum", Epoch::default(), 0, Change::Append(vec![b"1.0".into(); 10])).await.unwrap();
    let kind = Kind::new("worker", move |_| Adder(Persistent::new(journal.clone()))).hang_timeout(2 * SECOND);
    let member = World::default().member().await.kind(kind).start().await.unwrap();
    assert_eq!(count(&member, 0).await, 10);
}
