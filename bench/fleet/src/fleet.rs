//! What the agents do: they register, follow services, renew sessions and change checks.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_protocol::feed::Subscription;
use quorate_protocol::{Answer, Ask, Consistency, Query, StatusFreshness, Txn, Wait, calls};
use quorate_state::{Operation, Response, Session, SessionId};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::agent::{Agent, Cluster};
use crate::ledger::Ledger;
use crate::shape::{self, Shape};
use crate::view::{self, View};

/// The consistency of a client agent's views, and the range of their waits.
const CONSISTENCY: Consistency = Consistency::Stale(Some(Duration::from_millis(500)));
const WAIT_MIN: Duration = Duration::from_secs(150);
const WAIT_MAX: Duration = Duration::from_mins(5);
/// The shortest that servers allow by default, and so the easiest to lose.
const SESSION_TTL: Duration = Duration::from_secs(10);
/// Large enough to load the catalog quickly, and small enough not to stall a server.
const TXN_STEPS: usize = 512;
/// How many agents start at a time.
const STARTING_MAX: usize = 32;

pub(crate) struct Fleet {
    shape: Shape,
    pub(crate) cluster: Rc<Cluster>,
    /// Sets up and inspects the cluster, over connections of its own.
    pub(crate) operator: Agent,
    pub(crate) ledger: RefCell<Ledger>,
    agents: Vec<Agent>,
    views: RefCell<Vec<Rc<RefCell<View>>>>,
    /// Ends the run with the first error of a task.
    errors: mpsc::Sender<anyhow::Error>,
}

impl Fleet {
    pub(crate) fn new(shape: Shape, cluster: Rc<Cluster>, errors: mpsc::Sender<anyhow::Error>) -> Self {
        Self {
            shape,
            operator: Agent::new(cluster.clone(), shape.agents),
            ledger: RefCell::new(Ledger::new(shape)),
            agents: (0..shape.agents).map(|number| Agent::new(cluster.clone(), number)).collect(),
            views: RefCell::default(),
            cluster,
            errors,
        }
    }

    /// Loads the catalog, and waits until every server has it.
    pub(crate) async fn register(&self) -> Result<()> {
        let mut steps = (0..self.shape.agents).flat_map(|agent| self.shape.steps(agent)).peekable();
        while steps.peek().is_some() {
            let mut txn = Txn { writes: true, ..Txn::default() };
            steps.by_ref().take(TXN_STEPS).for_each(|step| txn.push(Ok(step)));
            if let Err(errors) = self.operator.ask(calls::txn(txn)).await.outcome {
                bail!("a transaction failed: {:?}", errors.first());
            }
        }
        for server in self.cluster.alive() {
            self.operator.ask_at(server, calls::status(StatusFreshness::After(Consistency::Default))).await;
        }
        Ok(())
    }

    /// Starts all agents. Returns when they have their snapshots and sessions.
    pub(crate) async fn start(self: &Rc<Self>) -> Result<()> {
        let agents = stream::iter(0..self.shape.agents).map(anyhow::Ok);
        agents.try_for_each_concurrent(STARTING_MAX, |agent| self.start_agent(agent)).await
    }

    async fn start_agent(self: &Rc<Self>, agent: usize) -> Result<()> {
        for service in self.shape.followed_by(agent) {
            let subscription = Subscription::new(vec![shape::health(service)])?;
            let snapshot = self.agents[agent].ask(calls::read(subscription.after(None), CONSISTENCY)).await;
            let view = Rc::new(RefCell::new(View { service, cursor: None, rows: Vec::new() }));
            view.borrow_mut().apply(snapshot.content(), self.shape, &mut self.ledger.borrow_mut())?;
            self.views.borrow_mut().push(view.clone());
            self.spawn(self.clone().follow(agent, subscription, view));
        }
        if agent < self.shape.sessions {
            let id = SessionId::new(shape::node_id(agent)).context("a node's id is nil")?;
            let session = Session {
                node: shape::node_name(agent),
                ttl: format!("{}s", SESSION_TTL.as_secs()),
                ttl_ms: SESSION_TTL.as_secs() * 1_000,
                ..Session::new(id)
            };
            self.commit(agent, Operation::SessionCreate(session)).await?;
            self.spawn(self.clone().renew(agent, id));
        }
        Ok(())
    }

    async fn follow(self: Rc<Self>, agent: usize, subscription: Subscription, view: Rc<RefCell<View>>) -> Result<()> {
        let agent = &self.agents[agent];
        loop {
            let cursor = view.borrow().cursor;
            let wait = Some(Wait::for_batch(agent.between(WAIT_MIN, WAIT_MAX)));
            let ask = Ask { query: subscription.after(cursor), consistency: CONSISTENCY, wait, near: None };
            let answered = match agent.attempt(calls::ask(ask)).await {
                Some(answered) => answered,
                None => {
                    self.ledger.borrow_mut().interrupted += 1;
                    // Without a wait, because only an answer shows that the view of a quiet service is current.
                    let answered = Box::pin(agent.ask(calls::read(subscription.after(cursor), CONSISTENCY))).await;
                    self.ledger.borrow_mut().interrupted -= 1;
                    self.ledger.borrow_mut().resumed_at = Some(Instant::now());
                    answered
                }
            };
            view.borrow_mut().apply(answered.content(), self.shape, &mut self.ledger.borrow_mut())?;
        }
    }

    /// Renews a session until it is lost.
    async fn renew(self: Rc<Self>, agent: usize, id: SessionId) -> Result<()> {
        let agent = &self.agents[agent];
        sleep(agent.between(Duration::ZERO, SESSION_TTL / 2)).await;
        while agent.ask(calls::renew_session(id)).await.is_some() {
            sleep(SESSION_TTL / 2).await;
        }
        Ok(())
    }

    /// Makes `rate` changes a second, on schedule, however long the earlier ones take.
    pub(crate) async fn change(self: &Rc<Self>, rate: u32, seconds: u32) -> Result<()> {
        let started = Instant::now();
        for number in 1..=u64::from(rate) * u64::from(seconds) {
            let due = started + Duration::from_secs(number) / rate;
            sleep_until(due).await;
            let (instance, version) = self.ledger.borrow_mut().begin(due)?;
            self.spawn(self.clone().write(instance, version));
        }
        Ok(())
    }

    async fn write(self: Rc<Self>, instance: usize, version: u32) -> Result<()> {
        self.commit(self.shape.agent_of(instance), self.shape.change(instance, version)).await?;
        self.ledger.borrow_mut().confirm(instance, version)
    }

    async fn commit(&self, agent: usize, operation: Operation) -> Result<()> {
        if let Response::Refused(refusal) = self.agents[agent].ask(calls::commit(operation)).await {
            bail!("a write was refused: {refusal}");
        }
        Ok(())
    }

    pub(crate) async fn sessions_lost(&self) -> Result<usize> {
        let answered = self.operator.ask(calls::read(Query::Sessions, Consistency::Default)).await;
        let Answer::Sessions(sessions) = answered.content() else { bail!("the answer is not a list of sessions") };
        Ok(self.shape.sessions - sessions.len())
    }

    /// Compares every view with an ordinary query at each live server. Returns how many rows the views have.
    pub(crate) async fn verify(&self) -> Result<usize> {
        for server in self.cluster.alive() {
            let mut expected = Vec::new();
            for service in 0..self.shape.followed() {
                let call = calls::read(shape::health(service), Consistency::Default);
                expected.push(view::rows(self.operator.ask_at(server, call).await.content())?);
            }
            for view in self.views.borrow().iter() {
                let view = view.borrow();
                let service = view.service;
                ensure!(view.rows == expected[service], "a view of service {service} differs from server {server}");
            }
        }
        Ok(self.views.borrow().iter().map(|view| view.borrow().rows.len()).sum())
    }

    fn spawn(&self, task: impl Future<Output = Result<()>> + 'static) {
        let errors = self.errors.clone();
        // Boxed, because the block below would hold it twice.
        let task = Box::pin(task);
        tokio::task::spawn_local(async move {
            if let Err(error) = task.await {
                // If the channel is full, the run is already ending.
                let _ = errors.try_send(error);
            }
        });
    }
}
