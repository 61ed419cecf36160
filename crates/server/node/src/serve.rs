//! The single entry point to a node's state: a request in, a reply out.
//!
//! The checks, in order: the datacenter, whether to answer here or forward, whether the state is fresh enough, and the
//! caller's rights. A question that waits is parked by [`crate::parked`]; the entire
//! cost of the wait is in its [`Waiting`] and in the parked question.

use std::sync::Arc;

use quorate_consensus::ProposeError;
use quorate_state::{Index, Operation, Response};

use crate::asked::Asked;
use crate::caller::Caller;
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
use crate::question::{Indexed, Question};
use crate::request::{Answered, Archive, Ask, AskEvents, Body, Proposal, Reply, Request, StatusFreshness};
use crate::rights::Rights;
use crate::served::{Served, unexpected};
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
        match &request.body {
            Body::Ask(ask) if !self.is_server() => Box::pin(client_answers::ask(self, request, ask)).await,
            Body::Ask(ask) => match &ask.near {
                None => self.ask(request, ask).await,
                Some(near) => Box::pin(self.ask_near(request, ask, near)).await,
            },
            Body::Events(ask) => Box::pin(self.ask_events(request, ask)).await,
            // Boxed, because a write's future is much larger than a read's.
            body => Served::Now(Box::pin(self.serve_now(&request.caller, body)).await),
        }
    }

    /// The one place where a datacenter is chosen; an empty name stands for this one.
    pub fn check_datacenter(&self, name: &str) -> Result<(), Refusal> {
        if name.is_empty() || name == self.datacenter() { Ok(()) } else { Err(Refusal::NoPath) }
    }

    /// Answers requests that never wait for a change.
    async fn serve_now(&self, caller: &Caller, body: &Body) -> Result<Reply, Refusal> {
        let rights = self.admit(caller, body).await?;
        Ok(match body {
            Body::Propose(Proposal { operation, term }) => match self.without_effect(&rights, operation).await? {
                Some(response) => Reply::Written(response),
                None => Reply::Written(self.commit(operation, *term).await?),
            },
            Body::Txn(txn) => Reply::Txn(self.transact(&rights, txn).await?.screened(&rights)),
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
                Reply::Status(Box::new(self.status_after(*consistency).await?))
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
            Body::Explain(name, consistency) => self.explain(&rights, name, *consistency).await?,
            Body::Execute(execute, consistency) => self.execute(caller, execute, *consistency).await?,
            Body::Pool(request) => Reply::Pool(self.ask_pool(&rights, request).await?),
            Body::Authority(request) => Box::pin(self.ask_authority(request)).await?,
            Body::Acl(request) => Reply::Acl(self.change_acl(&rights, request.clone()).await?),
            Body::Login(login) => Box::pin(self.log_in(login)).await?,
            Body::Logout => self.log_out(caller).await?,
            Body::Control(message) => Reply::Control(self.control(message.clone()).await?),
            Body::Resolve => Reply::Holder(self.holder(caller).await?),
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

    async fn transact(&self, rights: &Rights, txn: &Txn) -> Result<TxnAnswer, Refusal> {
        let denied = self.denied_steps(rights, &txn.operations);
        if !denied.is_empty() {
            return Ok(txn.denied(denied, &self.published()));
        }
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
                return Ok(TxnAnswer::new(Err(errors), None));
            }
        }
        match self.commit(&txn.to_operation(), None).await? {
            Response::Txn(outcome) => Ok(TxnAnswer::new(outcome, None)),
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
        let asked = match self.asked(&request.caller, question.clone()).await {
            Ok(asked) => asked,
            Err(refusal) => return Served::Now(Err(refusal)),
        };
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
            Ok(Joined::OldAndUnknown) => Served::Now(Box::pin(self.answer_anew(asked, None, freshness)).await),
            Err(refusal) => Served::Now(Err(refusal)),
        }
    }

    /// A question with the rights of its caller, unless it is refused. The state must be fresh enough already.
    async fn asked(&self, caller: &Caller, question: Question) -> Result<Asked, Refusal> {
        let rights = self.rights_in_state(caller).await?;
        self.check_question(&rights, &question)?;
        Ok(Asked { rights, question })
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
            return Ok(Reply::Answered(Answered::new(answer, freshness)));
        }
        if let Some(answer) = self.kept().get(&asked) {
            self.metrics().answers_hit.increment();
            return Ok(Reply::Answered(Answered {
                is_shared: true,
                is_kept: true,
                ..Answered::new(answer, freshness)
            }));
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
        Ok(Reply::Answered(Answered { is_shared, ..Answered::new(answer, freshness) }))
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
                let request = Request::by(asked.rights.caller().clone(), Body::Ask(ask));
                return Forwarded::new(self.clone(), request, Some(leader)).waiting().await;
            }
            Err(error) => return Err(error.into()),
        };
        let news = match ended {
            // A consistent answer must be computed after the quorum check.
            Ended::News(answer) if consistency != Consistency::Consistent => Some(answer),
            Ended::News(_) | Ended::Nothing => None,
        };
        self.answer_anew(asked, news, freshness).await
    }

    /// Answers a question that was admitted a while ago. `news` is used only if the caller's rights are still the same.
    async fn answer_anew(
        &self,
        before: Asked,
        news: Option<Arc<Indexed>>,
        freshness: Freshness,
    ) -> Result<Reply, Refusal> {
        let asked = self.asked(before.rights.caller(), before.question).await?;
        let has_new_rights = asked.rights != before.rights;
        if let Some(answer) = news.filter(|_| !has_new_rights) {
            self.metrics().parked_woken.increment();
            return Ok(shared(answer, freshness));
        }
        Ok(match self.answer(asked, freshness).await? {
            Reply::Answered(answered) => Reply::Answered(Answered { has_new_rights, ..answered }),
            other => other,
        })
    }

    async fn ask_events(&self, request: &Request, ask: &AskEvents) -> Served {
        let list = match self.admit(&request.caller, &request.body).await {
            Ok(rights) => self.events().list(&ask.name, &rights),
            Err(refusal) => return Served::Now(Err(refusal)),
        };
        let Some(wait) = ask.wait.filter(|wait| wait.seen == list.index) else {
            return Served::Now(Ok(Reply::Events(list)));
        };
        let (node, client, caller, ask) = (self.clone(), request.client, request.caller.clone(), ask.clone());
        Served::Later(Box::pin(
            async move { Ok(Reply::Events(node.wait_for_events(client, &caller, &ask, wait).await?)) },
        ))
    }

    /// Commits an operation and gives the state's answer. For callers inside the node and for tests of it.
    pub async fn propose(&self, operation: Operation) -> Result<Response, ProposeError> {
        match self
            .serve(Request::by(Caller::itself(), Body::Propose(Proposal { operation, term: None })))
            .await
            .reply()
            .await
        {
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
    Reply::Answered(Answered { is_shared: true, ..Answered::new(answer, freshness) })
}
