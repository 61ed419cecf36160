//! The single entry point to a node's state: a request in, a reply out.
//!
//! The checks, in order: the datacenter, the caller's rights (once there are tokens), whether to answer here or
//! forward, and whether the state is fresh enough. A question that waits is parked by [`crate::parked`]; the entire
//! cost of the wait is in its [`Waiting`] and in the parked question.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_consensus::ProposeError;
use quorate_state::{Index, Operation, Response};

use crate::asked::Asked;
use crate::client_answers;
use crate::error::{ReadError, Refusal};
use crate::evaluation;
use crate::forward::{self, Forwarded};
use crate::freshness::{Consistency, Freshness};
use crate::handle::Handle;
use crate::lost_leader::while_fresh;
use crate::near::nearest_first;
use crate::park;
use crate::parked::{Ended, Joined};
use crate::question::Indexed;
use crate::request::{Answered, Archive, Ask, AskEvents, Body, Proposal, Reply, Request, StatusFreshness};
use crate::served::Served;
use crate::status::Counts;
use crate::txn::{Txn, TxnAnswer};

impl Handle {
    /// Answers a request, locally or by forwarding it.
    pub async fn serve(&self, request: Request) -> Served {
        let served = self.serve_here(&request).await;
        let Served::Now(Err(refusal)) = served else { return served };
        let Some(server) = forward::server_to_ask(self, &request, &refusal) else {
            return Served::Now(Err(refusal));
        };
        let waits = matches!(&request.body, Body::Ask(Ask { wait: Some(_), .. }));
        // Boxed, so that requests answered locally don't pay for this future's size.
        let forwarded = Forwarded::new(self.clone(), request, Some(server)).waiting();
        if waits { Served::Later(forwarded) } else { Served::Now(forwarded.await) }
    }

    /// Answers a request locally, as far as this server can.
    pub(crate) async fn serve_here(&self, request: &Request) -> Served {
        if let Err(refusal) = self.check_datacenter(&request.datacenter) {
            return Served::Now(Err(refusal));
        }
        // The one place where the caller's rights are checked, by `body.right()`, once there are tokens.
        match &request.body {
            Body::Ask(ask) if !self.is_server() => Box::pin(client_answers::ask(self, request, ask)).await,
            Body::Ask(ask) => match &ask.near {
                None => self.ask(request, ask).await,
                Some(near) => Box::pin(self.ask_near(request, ask, near)).await,
            },
            Body::Events(ask) => self.ask_events(request.client, ask).await,
            // Boxed, because a write's future is much larger than a read's.
            body => Served::Now(Box::pin(self.serve_now(body)).await),
        }
    }

    /// The one place where a datacenter is chosen; an empty name stands for this one.
    pub(crate) fn check_datacenter(&self, name: &str) -> Result<(), Refusal> {
        if name.is_empty() || name == self.datacenter() { Ok(()) } else { Err(Refusal::NoPath) }
    }

    /// Answers requests that never wait for a change.
    async fn serve_now(&self, body: &Body) -> Result<Reply, Refusal> {
        Ok(match body {
            Body::Propose(Proposal { operation, term }) => Reply::Written(self.commit(operation, *term).await?),
            Body::Txn(txn) => Reply::Txn(self.transact(txn).await?),
            Body::RenewSession(id) => {
                self.lead_now().await?;
                Reply::Session(self.renew_session(*id))
            }
            Body::Fire(event) => {
                self.fire(event).await?;
                Reply::Done
            }
            Body::Save(consistency) => {
                let freshness = self.ready(*consistency).await?;
                let index = self.published().index().max(1);
                Reply::Archive(Archive { index, freshness, pieces: self.save_archive() })
            }
            Body::Status(StatusFreshness::Local) => Reply::Status(Box::new(self.status())),
            Body::Status(StatusFreshness::After(consistency)) => {
                self.ready(*consistency).await?;
                Reply::Status(Box::new(self.status()))
            }
            Body::Counts => {
                self.ready(Consistency::STALE).await?;
                Reply::Counts(self.counts().await?)
            }
            Body::Datacenters => Reply::Datacenters(vec![self.datacenter().into()]),
            Body::Position(consistency) => Reply::Position(self.position_as_leader(*consistency).await?),
            Body::Govern(change) => {
                self.govern(change).await?;
                Reply::Done
            }
            Body::Servers => {
                self.lead_now().await?;
                Reply::Servers(self.servers_health().clone())
            }
            Body::ReportCoordinate(_) if !self.is_server() => return Err(client_answers::no_state(self).into()),
            Body::ReportCoordinate(report) => {
                self.reports().add(report.clone());
                Reply::Done
            }
            Body::Explain(name, consistency) => self.explain(name, *consistency).await?,
            Body::Execute(execute, consistency) => self.execute(execute, *consistency).await?,
            Body::Pool(request) => Reply::Pool(self.ask_pool(request).await?),
            Body::Ask(_) | Body::Events(_) => return Err(Refusal::stopping()),
        })
    }

    /// Names of services are counted one by one, with their tags: on another thread if there are many.
    async fn counts(&self) -> Result<Counts, Refusal> {
        const MANY: usize = 4_096;
        let state = self.snapshot();
        let has_many = state.service_tags().nth(MANY).is_some();
        let count = move || Counts::of(&state);
        if has_many { self.host().offload(count).await.ok_or_else(Refusal::stopping) } else { Ok(count()) }
    }

    async fn transact(&self, txn: &Txn) -> Result<TxnAnswer, Refusal> {
        if !txn.writes {
            let freshness = self.ready(txn.consistency).await?;
            if !txn.may_read_much() {
                return Ok(txn.read(&self.published(), freshness));
            }
            // Trees may be large, and their size is not known in advance.
            let (there, txn) = (self.clone(), txn.clone());
            return self.in_turn(move || txn.read(&there.snapshot(), freshness)).await;
        }
        if !txn.is_understood() || txn.may_read_much() {
            self.ready(Consistency::Default).await?;
            let (there, txn) = (self.clone(), txn.clone());
            let errors = self.in_turn(move || txn.errors_before(&there.snapshot())).await?;
            if !errors.is_empty() {
                return Ok(TxnAnswer { outcome: Err(errors), freshness: None });
            }
        }
        match self.commit(&txn.to_operation(), None).await? {
            Response::Txn(outcome) => Ok(TxnAnswer { outcome, freshness: None }),
            Response::Refused(refusal) => Err(Refusal::Other(refusal.to_string())),
            other => Err(unexpected(&other)),
        }
    }

    async fn ask(&self, request: &Request, ask: &Ask) -> Served {
        let Ask { question, consistency, wait, near: _ } = ask;
        let freshness = match self.ready(*consistency).await {
            Ok(freshness) => freshness,
            Err(error) => return Served::Now(Err(error.into())),
        };
        let asked = Asked { caller: request.caller.clone(), question: question.clone() };
        let Some(wait) = wait.map(|wait| while_fresh(wait, *consistency, freshness)) else {
            return Served::Now(self.answer(asked, freshness).await);
        };
        match park::join(self, request.client, asked.clone(), wait).await {
            Ok(Joined::Waiting(waiter)) => {
                let (node, consistency) = (self.clone(), *consistency);
                Served::Later(Box::pin(async move {
                    let ended = waiter.wait().await;
                    let asked = waiter.asked().clone();
                    drop(waiter);
                    // Boxed, so that this future takes no memory during the long wait.
                    Box::pin(node.answer_after_wait(asked, consistency, wait.seen, ended)).await
                }))
            }
            Ok(Joined::Old(answer)) => Served::Now(Ok(shared(answer, freshness))),
            Ok(Joined::OldAndUnknown) => Served::Now(self.answer(asked, freshness).await),
            Err(refusal) => Served::Now(Err(refusal)),
        }
    }

    /// Asks, and sorts the answer once it is ready.
    async fn ask_near(&self, request: &Request, ask: &Ask, near: &str) -> Served {
        match self.ask(request, ask).await {
            Served::Now(reply) => Served::Now(nearest_first(self, near, reply).await),
            Served::Later(waiting) => {
                let (node, near): (_, Box<str>) = (self.clone(), near.into());
                Served::Later(Box::pin(async move {
                    let reply = waiting.await;
                    // Boxed, so that this future takes no memory during the long wait.
                    Box::pin(nearest_first(&node, &near, reply)).await
                }))
            }
        }
    }

    /// The answer to a question as it is now.
    pub(crate) async fn answer(&self, asked: Asked, freshness: Freshness) -> Result<Reply, Refusal> {
        if !asked.question.is_kept() {
            let (_, answer) = evaluation::answer(self, &evaluation::ready(self, asked).await?).await?;
            return Ok(Reply::Answered(Answered { answer, freshness, is_shared: false, is_kept: false }));
        }
        if let Some(answer) = self.kept().get(&asked) {
            self.metrics().answers_hit.increment();
            return Ok(Reply::Answered(Answered { answer, freshness, is_shared: true, is_kept: true }));
        }
        self.metrics().answers_missed.increment();
        // Register the watch first, so that a change during evaluation invalidates the answer. Without a watch, the
        // answer is not cached.
        let topics = asked.question.topics(&self.published());
        let watch = self.watch(&topics).ok();
        let evaluated = evaluation::ready(self, asked).await?;
        let (_, answer) = evaluation::answer(self, &evaluated).await?;
        let is_shared = match watch {
            Some(watch) => self.kept().keep(evaluated.asked, answer.clone(), watch),
            None => false,
        };
        Ok(Reply::Answered(Answered { answer, freshness, is_shared, is_kept: false }))
    }

    async fn answer_after_wait(
        &self,
        asked: Asked,
        consistency: Consistency,
        seen: Index,
        ended: Ended,
    ) -> Result<Reply, Refusal> {
        // The client may have an answer from a server that is ahead of this one. A stale read must not return anything
        // older.
        let is_behind = matches!(ended, Ended::Nothing) && self.published().index() < seen;
        let consistency = match consistency {
            Consistency::Stale(_) if is_behind => Consistency::Default,
            given => given,
        };
        let freshness = match self.ready(consistency).await {
            Ok(freshness) => freshness,
            Err(ReadError::NotLeader { leader }) => {
                let ask = Ask { question: asked.question, consistency, wait: None, near: None };
                let request = Request { caller: asked.caller, ..Request::local(Body::Ask(ask)) };
                return Forwarded::new(self.clone(), request, Some(leader)).waiting().await;
            }
            Err(error) => return Err(error.into()),
        };
        match ended {
            // This answer was computed before the quorum check, so recompute it.
            Ended::News(_) if consistency == Consistency::Consistent => self.answer(asked, freshness).await,
            Ended::News(answer) => {
                self.metrics().parked_woken.increment();
                Ok(shared(answer, freshness))
            }
            Ended::Nothing => self.answer(asked, freshness).await,
        }
    }

    async fn ask_events(&self, client: Option<IpAddr>, ask: &AskEvents) -> Served {
        let list = self.events().list(&ask.name);
        match ask.wait {
            Some(wait) if wait.seen == list.index => {
                let (node, ask) = (self.clone(), ask.clone());
                Served::Later(Box::pin(
                    async move { Ok(Reply::Events(node.wait_for_events(client, &ask, wait).await?)) },
                ))
            }
            _ => Served::Now(Ok(Reply::Events(list))),
        }
    }

    /// Commits an operation and gives the state's answer. For callers inside the node and for tests of it.
    pub async fn propose(&self, operation: Operation) -> Result<Response, ProposeError> {
        match self.serve(Request::local(Body::Propose(Proposal { operation, term: None }))).await.reply().await {
            Ok(Reply::Written(response)) => Ok(response),
            Err(Refusal::NotWritten(error)) => Err(error),
            other => Err(ProposeError::Stopped {
                reason: format!("an operation was answered {other:?}"),
                outcome: quorate_consensus::Outcome::Unknown,
            }),
        }
    }
}

/// A reply with an answer that others may get, too.
fn shared(answer: Arc<Indexed>, freshness: Freshness) -> Reply {
    Reply::Answered(Answered { answer, freshness, is_shared: true, is_kept: false })
}

/// The error for a response from the state that doesn't match the command.
pub(crate) fn unexpected(response: &Response) -> Refusal {
    tracing::error!(?response, "the state gave an answer that does not belong to the command");
    Refusal::Other("the state gave an answer that does not belong to the request".to_owned())
}
