//! Persistent workers that take their time, and can be made to stash, fail and hang.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::cluster::{Cluster, Kind};
use quorate_actor::persistence::Durable;
use quorate_actor::remote::Protocol;
use quorate_actor::{Actor, Address, Context, Failure, Mailbox, Overflow, Props, Reply};
use tokio::time::sleep;

use crate::cluster::members::World;
use crate::persistence::holders::Flaky;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const LONG: Duration = Duration::from_secs(600);

#[derive(Protocol)]
pub(crate) enum Job {
    /// Takes 10 ms.
    Do(u64),
    /// The worker sends itself the job.
    Defer(u64),
    /// Answers how many jobs the journal has.
    Count(Reply<u64>),
    /// This activation stashes all that follows.
    Stash,
    Sleep(Duration),
    Fail(Reply<()>),
    Stop,
    /// Its hook `stopping` will take this long, and then add 100 to the count.
    Linger(Duration),
    /// It passes so many jobs to a slow child, which passes them back.
    Delegate(u64),
    /// It gives so many jobs to a child with a small mailbox, and then asks it. The child takes 40 s for each.
    Feed(u64),
    /// It passes one job to a child, which passes it back after this long.
    Outsource(Duration),
    /// It starts a timer that is not tied to its life.
    Tick,
}

#[derive(Clone, Copy, Default)]
pub(crate) enum Start {
    #[default]
    Works,
    Fails,
    FailsSlowly,
    Hangs,
    Stops,
    /// It sends itself a job first.
    DefersAndFails,
}

#[derive(Default)]
pub(crate) struct Shop {
    pub(crate) journal: Arc<Flaky>,
    start: Mutex<Start>,
    done: Mutex<BTreeMap<String, Vec<u64>>>,
}

pub(crate) fn setup() -> (World, Arc<Shop>) {
    Default::default()
}

impl Shop {
    pub(crate) fn on(journal: Arc<Flaky>) -> Arc<Self> {
        Arc::new(Self { journal, ..Self::default() })
    }

    pub(crate) fn kind(self: &Arc<Self>) -> Kind<Worker> {
        let shop = self.clone();
        Kind::new("worker", move |activation| Worker {
            identity: activation.identity().to_owned(),
            count: Durable::new(shop.journal.clone()),
            is_stashing: false,
            linger: None,
            shop: shop.clone(),
        })
        .hang_timeout(30 * SECOND)
    }

    pub(crate) async fn join(self: &Arc<Self>, world: &World) -> Cluster {
        world.member().await.kind(self.kind()).start().await.unwrap()
    }

    pub(crate) fn set_start(&self, start: Start) {
        *self.start.lock().unwrap() = start;
    }

    pub(crate) fn done(&self, identity: u64) -> Vec<u64> {
        self.done.lock().unwrap().get(&identity.to_string()).cloned().unwrap_or_default()
    }

    /// The worker has done the jobs from 0 to `count`, once each and in order.
    #[track_caller]
    pub(crate) fn assert_done(&self, identity: u64, count: u64) {
        let done = self.done(identity);
        assert_eq!((0..).zip(&done).find(|(place, job)| place != *job), None, "worker {identity}");
        assert_eq!(done.len() as u64, count, "worker {identity}");
    }
}

pub(crate) struct Worker {
    identity: String,
    count: Durable<u64>,
    is_stashing: bool,
    linger: Option<Duration>,
    shop: Arc<Shop>,
}

impl Actor for Worker {
    type Message = Job;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        let start = *self.shop.start.lock().unwrap();
        match start {
            Start::Works => {}
            Start::Fails => return Err(Failure::new("the database is away")),
            Start::FailsSlowly => {
                sleep(2 * SECOND).await;
                return Err(Failure::new("the database is away"));
            }
            Start::DefersAndFails => {
                cx.address().try_tell(Job::Do(9))?;
                return Err(Failure::new("the database is away"));
            }
            Start::Hangs => pending().await,
            Start::Stops => cx.stop(),
        }
        // As text, so that the cluster can't rely on the type of the error.
        self.count.open(&self.identity, cx.epoch()).await.map_err(|error| Failure::new(error.to_string()))
    }

    async fn receive(&mut self, cx: &mut Context<Self>, job: Job) -> Result<(), Failure> {
        match job {
            job if self.is_stashing => cx.stash(job)?,
            Job::Do(number) => {
                sleep(SECOND / 100).await;
                self.count.save(self.count.state()? + 1).await?;
                self.shop.done.lock().unwrap().entry(self.identity.clone()).or_default().push(number);
            }
            Job::Defer(number) => cx.address().try_tell(Job::Do(number))?,
            Job::Count(reply) => reply.send(*self.count.state()?),
            Job::Tick => drop(cx.address().tell_every(SECOND / 10, || Job::Sleep(Duration::ZERO))),
            Job::Stash => self.is_stashing = true,
            Job::Sleep(time) => sleep(time).await,
            Job::Fail(_) => return Err(Failure::new("on purpose")),
            Job::Delegate(jobs) => {
                let echo = cx.spawn(echo(cx.address(), SECOND))?;
                (0..jobs).try_for_each(|it| echo.try_tell(Job::Do(it)))?;
            }
            Job::Feed(jobs) => {
                let echo = cx.spawn(echo(cx.address(), 40 * SECOND).mailbox(Mailbox::bounded(1, Overflow::Wait)))?;
                for number in 0..jobs {
                    echo.tell(Job::Do(number)).await?;
                }
                echo.ask(Job::Count).timeout(LONG).await?;
            }
            Job::Outsource(time) => cx.spawn(echo(cx.address(), time))?.try_tell(Job::Do(0))?,
            Job::Linger(time) => self.linger = Some(time),
            Job::Stop => cx.stop(),
        }
        Ok(())
    }

    async fn stopping(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        let Some(time) = self.linger else { return Ok(()) };
        sleep(time).await;
        self.count.save(self.count.state()? + 100).await?;
        Ok(())
    }
}

struct Echo(Address<Job>, Duration);

fn echo(parent: Address<Job>, delay: Duration) -> Props<Echo> {
    Props::new(move || Echo(parent.clone(), delay))
}

impl Actor for Echo {
    type Message = Job;

    async fn receive(&mut self, _: &mut Context<Self>, job: Job) -> Result<(), Failure> {
        sleep(self.1).await;
        match job {
            Job::Count(reply) => reply.send(0),
            job => self.0.tell(job).await?,
        }
        Ok(())
    }
}

pub(crate) fn worker(cluster: &Cluster, identity: u64) -> Address<Job> {
    cluster.address("worker", &identity.to_string())
}

pub(crate) async fn give(cluster: &Cluster, identity: u64, jobs: std::ops::Range<u64>) {
    let worker = worker(cluster, identity);
    for number in jobs {
        worker.tell(Job::Do(number)).await.unwrap();
    }
}

pub(crate) async fn count(cluster: &Cluster, identity: u64) -> u64 {
    worker(cluster, identity).ask(Job::Count).timeout(LONG).await.unwrap()
}
