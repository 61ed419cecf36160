//! After a move back, Consul's data says so in a prepared query. An agent that missed the move reads it if no other agent
//! is there to [tell it](super::handed_back).
//!
//! It is a prepared query because anybody may run one by its name, whatever the ACLs are, and writing one needs a
//! permission. It is written only once the move is committed, and removed when the next switch begins.

use quorate_node::extension::SendError;
use quorate_protocol::{Body, Caller, Consistency, ConsulServer, Execute, Proposal, Query, Request, calls};
use quorate_state::{Operation, PreparedQuery, Selector};
use uuid::Uuid;

use super::handed_back::HandedBack;
use crate::transport::ConsulTransport;

const NAME: &str = "quorate-moved-back";

/// The marker in the data of one of Consul's servers.
pub(crate) struct Marker<'a> {
    pub(crate) consul: &'a dyn ConsulTransport,
    pub(crate) server: &'a ConsulServer,
}

impl Marker<'_> {
    /// `None` if there is none, or the server doesn't say.
    pub(crate) async fn read(&self) -> Option<HandedBack> {
        let execute =
            calls::execute(Box::new(Execute { name: NAME.into(), ..Execute::default() }), Consistency::Default);
        let answered =
            execute.by(Caller::anonymous()).via(|request| self.consul.ask(self.server, request)).await.ok()?;
        HandedBack::parse(&answered.content().execution().ok()?.as_ref()?.service)
    }

    pub(crate) async fn write(&self, caller: &Caller, handed_back: HandedBack) -> Result<(), SendError> {
        let selector = Selector { service: handed_back.text(), ..Selector::default() };
        let query = |id| Box::new(PreparedQuery { id, name: NAME.to_owned(), selector, ..PreparedQuery::default() });
        let operation = match self.find(caller).await? {
            Some(id) => Operation::QueryUpdate(query(id)),
            // Consul chooses the id.
            None => Operation::QueryCreate(query(Uuid::max())),
        };
        self.propose(caller, operation).await
    }

    pub(crate) async fn remove(&self, caller: &Caller) -> Result<(), SendError> {
        match self.find(caller).await? {
            Some(id) => self.propose(caller, Operation::QueryDelete(id)).await,
            None => Ok(()),
        }
    }

    async fn find(&self, caller: &Caller) -> Result<Option<Uuid>, SendError> {
        let list = calls::read(Query::AllPrepared, Consistency::Default).by(caller.clone());
        let answered = list.via(|request| self.consul.ask(self.server, request)).await?;
        Ok(answered.content().queries()?.iter().find(|query| query.name == NAME).map(|query| query.id))
    }

    async fn propose(&self, caller: &Caller, operation: Operation) -> Result<(), SendError> {
        let request = Request::by(caller.clone(), Body::Propose(Proposal { operation, term: None }));
        self.consul.ask(self.server, request).await.map(drop)
    }
}
