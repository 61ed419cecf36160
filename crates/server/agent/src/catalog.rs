//! The catalog as an agent sees it: reading the entries of a node, writing them, and waiting for changes.
//!
//! The node answers ([`NodeCatalog`]): a server from its own state, a client agent through a server.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_mesh::ConfigQuery;
use quorate_node::{AgentToken, Handle, OwnershipError};
use quorate_protocol::{
    Answered, Ask, Caller, Consistency, Denial, NodeEntries, Permissions, ProposeError, Query, Refusal, Wait, calls,
};
use quorate_state::{CheckStatus, Index, MEMBERSHIP_CHECK, Node, Operation, Response, Secret};
use tokio::sync::watch;

use crate::definition::{Alias, Source};
use crate::machine::{DefaultsQuery, NodeView, Outcome, Step, Writer};

pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// What the catalog has of an alias's target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AliasView {
    /// Whether the service exists, or the node if no service is named.
    pub exists: bool,
    /// The name, status and output of each check that counts.
    pub checks: Vec<(String, CheckStatus, String)>,
}

/// Why the catalog was not read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    NotOwner(#[from] OwnershipError),
    #[error("the live node {node:?} has this node's id")]
    IdInUse { node: String },
    #[error("Consul's servers don't report restores")]
    RestoresNotReported,
}

/// A catalog. Errors that are texts are for the log; the agent retries those in any case.
pub trait Catalog: Send + Sync + 'static {
    /// The entries of this agent's node. Fails unless the node is this agent's to write.
    fn view(&self, node: &str) -> BoxFuture<Result<NodeView, CatalogError>>;
    /// Makes a write, and waits for its outcome.
    fn write(&self, step: &Step, writer: &Writer) -> BoxFuture<Outcome>;
    /// The index of the last change to the entries of a node, once it is larger than `seen`.
    fn changed(&self, node: &str, seen: Index) -> BoxFuture<Result<Index, CatalogError>>;
    /// An index that changes with each restore of a snapshot, and seldom otherwise. Unless `seen` is 0, this waits a
    /// while for a larger one.
    fn restored(&self, seen: Index) -> BoxFuture<Result<Index, CatalogError>>;
    /// The health of a service of a node, or of the node itself, as far as this token may see it.
    fn health(&self, alias: &Alias, token: &Secret) -> BoxFuture<Result<AliasView, CatalogError>>;
    /// Succeeds if the servers have service identities.
    fn find_mesh(&self) -> BoxFuture<Result<(), Refusal>>;
    /// The central defaults of a proxy with their index. Unless `seen` is 0, this waits a while for a larger one.
    fn defaults(&self, query: &DefaultsQuery, seen: Index) -> BoxFuture<Result<(Index, Arc<str>), Refusal>>;
    /// What a token may do.
    fn permissions(&self, token: &Secret) -> BoxFuture<Result<Permissions, Refusal>>;
    /// Signals each change of the agent's tokens, if it has any.
    fn token_changes(&self) -> Option<watch::Receiver<()>> {
        None
    }
}

/// The catalog as the node of the agent knows it.
#[derive(Clone)]
pub struct NodeCatalog(pub Handle);

/// The longest wait for a change before the next one begins.
const WATCH_WAIT: Duration = Duration::from_secs(600);

impl NodeCatalog {
    /// The holder of a token or, if that is empty, of the agent's token for a purpose.
    fn caller(&self, token: &Secret, purpose: AgentToken) -> Caller {
        Caller::with_token(&token.exposed).or_else(|| self.0.acl().tokens().for_use(purpose))
    }

    async fn propose(&self, caller: Caller, operation: Operation) -> Outcome {
        match self.0.call(calls::commit(operation).by(caller)).await {
            Ok(Response::Refused(refusal)) => Outcome::Refused(refusal.to_string()),
            Ok(_) => Outcome::Applied,
            Err(Refusal::Denied(Denial::UnconfirmedToken(reason))) => Outcome::Failed(reason),
            Err(Refusal::Denied(denial)) => Outcome::Denied(denial.to_string()),
            // Without the right to the node, removing a missing entry is an error. Either way, it is gone.
            Err(Refusal::NothingToRemove(_)) => Outcome::Applied,
            // It would be as large next time.
            Err(error @ Refusal::NotWritten(ProposeError::TooLarge { .. })) => Outcome::Refused(error.to_string()),
            Err(error) => Outcome::Failed(error.to_string()),
        }
    }

    /// Asks the leader, or a server that knows as much.
    async fn ask(&self, caller: Caller, query: Query, wait: Option<Wait>) -> Result<Answered, CatalogError> {
        Ok(self.answer(caller, query, wait).await?)
    }

    async fn answer(&self, caller: Caller, query: Query, wait: Option<Wait>) -> Result<Answered, Refusal> {
        let ask = Ask { query, consistency: Consistency::Default, wait, near: None };
        self.0.call(calls::ask(ask).by(caller)).await
    }

    /// Who owns an entry that was registered with this token.
    fn owner(&self, token: &Secret, source: Source) -> Caller {
        match source {
            Source::Api => self.caller(token, AgentToken::Default),
            Source::File => self.caller(token, AgentToken::Registration),
        }
    }

    /// Refuses while a live node of a different name has this agent's id. After a pause, the catalog shows that sooner
    /// than gossip does.
    async fn require_unused_id(&self, name: &str) -> Result<(), CatalogError> {
        let query = Query::NodeChecks { node: self.0.id().to_string().into(), filter: Default::default() };
        let answered = self.ask(self.0.acl().agent_caller(), query, None).await?;
        let checks = answered.content().checks()?;
        let mut of_others = checks.iter().filter(|check| !check.node.eq_ignore_ascii_case(name));
        match of_others.find(|check| check.id == MEMBERSHIP_CHECK && check.status == CheckStatus::Passing) {
            Some(check) => Err(CatalogError::IdInUse { node: check.node.clone() }),
            None => Ok(()),
        }
    }

    /// A node without its entries. No query names just one, so this lists them all.
    async fn node(&self, name: &str) -> Result<Option<Arc<Node>>, CatalogError> {
        let query = Query::Nodes { meta: Default::default(), filter: Default::default() };
        let answered = self.ask(self.0.acl().agent_caller(), query, None).await?;
        let nodes = answered.content().nodes()?;
        Ok(nodes.iter().find(|node| node.name.eq_ignore_ascii_case(name)).cloned())
    }

    /// The entries of a node, with their index.
    async fn entries(&self, caller: Caller, node: &str) -> Result<(Index, NodeEntries), Refusal> {
        let answered = self.answer(caller, Query::NodeEntries(node.into()), None).await?;
        Ok((answered.answer.index, answered.content().node_entries()?.clone()))
    }
}

impl Catalog for NodeCatalog {
    fn view(&self, node: &str) -> BoxFuture<Result<NodeView, CatalogError>> {
        let catalog = self.clone();
        let name = node.to_owned();
        Box::pin(async move {
            let view = match catalog.entries(catalog.0.acl().agent_caller(), &name).await {
                Ok((index, NodeEntries { node, services, checks })) => {
                    NodeView { index, node, services, checks, ..NodeView::default() }
                }
                Err(Refusal::Unsendable(_)) => {
                    NodeView { is_too_large: true, node: catalog.node(&name).await?, ..NodeView::default() }
                }
                Err(refusal) => return Err(refusal.into()),
            };
            catalog.0.require_own_node(view.node.as_deref())?;
            let ignores_methods = catalog.0.uses_consul_servers();
            if view.node.is_none() && !ignores_methods {
                catalog.require_unused_id(&name).await?;
            }
            Ok(NodeView { ignores_methods, members: catalog.0.members_alive(), ..view })
        })
    }

    fn write(&self, step: &Step, writer: &Writer) -> BoxFuture<Outcome> {
        let operation = match step {
            Step::Register(registration) => Operation::Register(registration.clone()),
            Step::Deregister(what) => Operation::Deregister(what.clone()),
        };
        let catalog = self.clone();
        let caller = match writer {
            Writer::Agent => self.0.acl().agent_caller(),
            Writer::Owner(token, source) => self.owner(token, *source),
            Writer::FormerOwner(token) => self.caller(token, AgentToken::Agent),
        };
        let is_removal = matches!(writer, Writer::FormerOwner(_));
        let mut stand_ins =
            if is_removal || reports_status(step) { self.0.acl().tokens().of_node() } else { Vec::new() };
        stand_ins.retain(|stand_in| *stand_in != caller);
        let again = (!stand_ins.is_empty()).then(|| operation.clone());
        Box::pin(async move {
            let outcome = catalog.propose(caller, operation).await;
            let (Outcome::Denied(_), Some(operation)) = (&outcome, again) else { return outcome };
            for stand_in in stand_ins {
                match catalog.propose(stand_in, operation.clone()).await {
                    Outcome::Denied(_) => {}
                    Outcome::Refused(_) if !is_removal => break,
                    later => return later,
                }
            }
            // The operator needs to know what the owner's token lacks.
            outcome
        })
    }

    fn changed(&self, node: &str, seen: Index) -> BoxFuture<Result<Index, CatalogError>> {
        let catalog = self.clone();
        let query = Query::NodeChange(node.into());
        let wait = (seen > 0).then_some(Wait { seen, at_most: WATCH_WAIT });
        Box::pin(async move {
            loop {
                let index = catalog.ask(catalog.0.acl().agent_caller(), query.clone(), wait).await?.answer.index;
                if index > seen {
                    return Ok(index);
                }
            }
        })
    }

    fn restored(&self, seen: Index) -> BoxFuture<Result<Index, CatalogError>> {
        // No node has the empty name, so only a restore touches it. Its index also rises when tombstones are reaped.
        let catalog = self.clone();
        let query = Query::NodeChange("".into());
        let wait = (seen > 0).then_some(Wait { seen, at_most: WATCH_WAIT });
        Box::pin(async move {
            if catalog.0.uses_consul_servers() {
                return Err(CatalogError::RestoresNotReported);
            }
            Ok(catalog.ask(catalog.0.acl().agent_caller(), query, wait).await?.answer.index)
        })
    }

    fn find_mesh(&self) -> BoxFuture<Result<(), Refusal>> {
        let catalog = self.clone();
        Box::pin(async move { catalog.answer(Caller::anonymous(), Query::ServiceRoots, None).await.map(drop) })
    }

    fn defaults(&self, query: &DefaultsQuery, seen: Index) -> BoxFuture<Result<(Index, Arc<str>), Refusal>> {
        let catalog = self.clone();
        let caller = self.owner(&query.token, query.source);
        let query =
            ConfigQuery::ProxyDefaults { service: query.destination.clone(), upstreams: query.upstreams.clone() }
                .into();
        let wait = (seen > 0).then_some(Wait { seen, at_most: WATCH_WAIT });
        Box::pin(async move {
            let found = catalog.answer(caller, query, wait).await?.answer;
            Ok((found.index, found.answer.json()?.clone()))
        })
    }

    fn permissions(&self, token: &Secret) -> BoxFuture<Result<Permissions, Refusal>> {
        let node = self.0.clone();
        let caller = self.caller(token, AgentToken::Default);
        Box::pin(async move { node.acl().permissions(&caller).await })
    }

    fn token_changes(&self) -> Option<watch::Receiver<()>> {
        Some(self.0.acl().tokens().changes())
    }

    fn health(&self, alias: &Alias, token: &Secret) -> BoxFuture<Result<AliasView, CatalogError>> {
        let catalog = self.clone();
        let alias = alias.clone();
        let caller = self.caller(token, AgentToken::Default);
        Box::pin(async move {
            let (_, entries) = catalog.entries(caller, &alias.node).await?;
            let of_service = entries.checks.iter().filter(|check| {
                check.service_id.is_empty() || !alias.service_id.is_empty() && check.service_id == alias.service_id
            });
            Ok(AliasView {
                exists: match &*alias.service_id {
                    "" => entries.node.is_some(),
                    id => entries.services.iter().any(|service| service.id.eq_ignore_ascii_case(id)),
                },
                checks: of_service.map(|check| (check.name.clone(), check.status, check.output.clone())).collect(),
            })
        })
    }
}

/// Whether a write only reports on the checks of services. That must not depend on the tokens of their owners, which may be gone.
fn reports_status(step: &Step) -> bool {
    let Step::Register(registration) = step else { return false };
    let checks = &registration.checks;
    registration.service.is_none() && !checks.is_empty() && checks.iter().all(|check| !check.service_id.is_empty())
}
