//! The rights that each request needs, by Consul's model. What a list leaves out is up to [`Screen`](crate::rights::Screen).
//!
//! A write needs the right to what it names and to what it would replace. Consul skips the second in a few places: for
//! checks, for services in transactions, and for a node that is renamed by its id. We don't.

use quorate_state::{
    CatalogVerb, Changes, Check, Command, Deregistration, KeyOperation, KeyVerb, Node, Operation, PreparedQuery,
    Registration, Response, SERVER_SERVICE, Service, SessionId, State, TxnError, TxnOperation,
};
use uuid::Uuid;

use crate::caller::Caller;
use crate::certificates::AuthorityRequest;
use crate::error::{ProposeError, ReadError, Refusal};
use crate::freshness::Consistency;
use crate::handle::Handle;
use crate::pool::{KeyRequest, PoolRequest};
use crate::question::{AclQuestion, Question, SummaryQuestion};
use crate::request::{AclRequest, Body, Proposal};
use crate::rights::Access::{List, Read, Write};
use crate::rights::{Resource, Rights};

type Decision = Result<(), Refusal>;

/// Whose knowledge of the caller's token decides about a request.
enum Judge {
    /// Nobody's: the token is not even looked at.
    Nobody,
    /// This agent's.
    Agent,
    /// That of a server, although this agent carries out the request: it acts on the whole cluster.
    ServerFromAfar,
    /// That of a server whose state is this fresh.
    Server(Consistency),
    /// The leader's.
    Leader,
}

fn judge(body: &Body) -> Judge {
    match body {
        Body::Status(_) | Body::Counts | Body::Datacenters | Body::Position(_) | Body::Resolve => Judge::Nobody,
        Body::Acl(AclRequest::Bootstrap(_)) | Body::Login(_) | Body::Logout => Judge::Nobody,
        // No token is enough: see `is_for_servers`.
        Body::Control(_) => Judge::Nobody,
        // The query's own token may stand in for the caller's.
        Body::Execute(..) => Judge::Nobody,
        // Roots are public, and an intro token is checked while it is answered.
        Body::Authority(AuthorityRequest::Roots | AuthorityRequest::Introduce(..)) => Judge::Nobody,
        Body::Authority(AuthorityRequest::Rotate | AuthorityRequest::Sign(_)) => Judge::Leader,
        Body::Pool(PoolRequest::Keys { .. }) | Body::Fire(_) => Judge::ServerFromAfar,
        Body::Pool(_) | Body::Events(_) => Judge::Agent,
        Body::Ask(ask) => Judge::Server(ask.consistency),
        Body::Txn(txn) if !txn.writes => Judge::Server(txn.consistency),
        Body::Save(consistency) | Body::Explain(_, consistency) => Judge::Server(*consistency),
        Body::ReportCoordinate(_) => Judge::Server(Consistency::STALE),
        Body::Propose(_) | Body::Txn(_) | Body::RenewSession(_) | Body::Govern(_) | Body::Servers | Body::Acl(_) => {
            Judge::Leader
        }
    }
}

/// Whether only a server itself may ask this, even while ACLs are off.
fn is_for_servers(body: &Body) -> bool {
    matches!(body, Body::Control(_) | Body::Propose(Proposal { operation: Operation::Documents(_), .. }))
}

impl Handle {
    /// The caller's rights, if they cover a request. If a different node has to decide, the error names it.
    pub(crate) async fn admit(&self, caller: &Caller, body: &Body) -> Result<Rights, Refusal> {
        if is_for_servers(body) && !(caller.is_itself() && self.is_server()) {
            return Err(Refusal::denied("only servers may ask this"));
        }
        let rights = match judge(body) {
            _ if caller.is_itself() => return Ok(Rights::all(caller.clone())),
            // Whatever this agent's own configuration says about ACLs.
            Judge::ServerFromAfar if !self.is_server() => self.rights_by_servers(caller).await?,
            _ if self.acl().is_none() => return Ok(Rights::all(caller.clone())),
            Judge::Nobody => return Ok(Rights::all(caller.clone())),
            Judge::Agent | Judge::ServerFromAfar => self.rights(caller).await?,
            Judge::Server(consistency) => {
                self.ready(consistency).await?;
                self.rights_in_state(caller).await?
            }
            Judge::Leader => {
                let led = if let Body::Acl(_) = body { self.lead_for_acls().await } else { self.lead_now().await };
                led.map_err(|error| if let Body::Propose(_) = body { not_written(error) } else { error.into() })?;
                self.rights_in_state(caller).await?
            }
        };
        self.check_body(&rights, body)?;
        Ok(rights)
    }

    /// Makes sure that this server leads. Even to be forwarded, ACL requests need the format that is active once the
    /// ACL system is set up.
    pub(crate) async fn lead_for_acls(&self) -> Result<(), ReadError> {
        let led = self.lead_now().await;
        if self.is_server() {
            self.acls_set_up().await;
        }
        led
    }

    /// The response to an operation that needs no right because it names something that doesn't exist. Without this,
    /// anybody could write to the log.
    pub(crate) async fn without_effect(&self, operation: &Operation) -> Result<Option<Response>, Refusal> {
        if self.acl().is_none() || !names_nothing(operation, &self.published()) {
            return Ok(None);
        }
        // A leader that was deposed may only not know about it.
        self.ready(Consistency::Consistent).await.map_err(not_written)?;
        let mut state = State::clone(&self.published());
        Ok(names_nothing(operation, &state).then(|| {
            let command = Command { now_ms: 0, operation: operation.clone() };
            state.apply(state.index() + 1, command, &mut Changes::default())
        }))
    }

    fn check_body(&self, rights: &Rights, body: &Body) -> Decision {
        let state = self.published();
        let check = Needs { rights, state: &state };
        match body {
            Body::Propose(proposal) => check.operation(&proposal.operation),
            Body::Ask(ask) => self.check_question(rights, &ask.question),
            Body::RenewSession(id) => check.session(*id),
            Body::Fire(event) => rights.require(Resource::Event, Write, &event.name),
            Body::Save(_) | Body::Acl(_) => rights.require(Resource::Acl, Write, ""),
            Body::Authority(AuthorityRequest::Sign(applicant)) => check.node(&applicant.names.node),
            Body::Govern(_) | Body::Authority(AuthorityRequest::Rotate) => {
                rights.require(Resource::Operator, Write, "")
            }
            Body::Servers => rights.require(Resource::Operator, Read, ""),
            Body::ReportCoordinate(report) => check.node(&report.node),
            Body::Pool(request) => check_pool(rights, request, self.name()),
            // These are checked step by step, or screened, while they are answered.
            Body::Txn(_) | Body::Events(_) | Body::Explain(..) | Body::Execute(..) => Ok(()),
            Body::Status(_) | Body::Counts | Body::Datacenters | Body::Position(_) | Body::Resolve => Ok(()),
            Body::Login(_) | Body::Logout | Body::Control(_) => Ok(()),
            Body::Authority(AuthorityRequest::Roots | AuthorityRequest::Introduce(..)) => Ok(()),
        }
    }

    /// Refuses the questions that are refused as a whole. All others are screened.
    pub(crate) fn check_question(&self, rights: &Rights, question: &Question) -> Decision {
        match question {
            Question::Key(key) => rights.require(Resource::Key, Read, key.as_bytes()),
            Question::Keys(prefix) | Question::KeyNames { prefix, .. }
                if self.acl().is_some_and(|config| config.has_key_list_policy) =>
            {
                rights.require(Resource::Key, List, prefix.as_bytes())
            }
            Question::NodeCoordinate { node, .. } => rights.require(Resource::Node, Read, &**node),
            Question::Autopilot
            | Question::Summary(SummaryQuestion::Overview | SummaryQuestion::Usage | SummaryQuestion::Federation) => {
                rights.require(Resource::Operator, Read, "")
            }
            Question::Summary(SummaryQuestion::Links(service)) => rights.require(Resource::Service, Read, &**service),
            Question::Query(id) => match self.published().query(*id).and_then(|query| query.acl_name()) {
                Some(name) if !rights.allows(Resource::Acl, Write, "") => {
                    rights.require(Resource::Query, Read, name).map_err(|_| Refusal::denied_without_reason())
                }
                _ => Ok(()),
            },
            Question::Acl(_) if self.acl().is_none() => Err(Refusal::AclsDisabled),
            Question::Acl(AclQuestion::OwnToken) => Ok(()),
            Question::Acl(_) => rights.require(Resource::Acl, Read, ""),
            _ => Ok(()),
        }
    }

    /// The errors of those steps of a transaction that the caller may not take.
    pub(crate) fn denied_steps(&self, rights: &Rights, steps: &[TxnOperation]) -> Vec<TxnError> {
        if rights.is_unlimited() {
            return Vec::new();
        }
        let state = self.published();
        let check = Needs { rights, state: &state };
        let denied = |(operation, step)| Some(TxnError { operation, reason: check.step(step).err()?.to_string() });
        steps.iter().enumerate().filter_map(denied).collect()
    }
}

fn names_nothing(operation: &Operation, state: &State) -> bool {
    match operation {
        Operation::SessionDestroy(id) => state.session(*id).is_none(),
        Operation::QueryDelete(id) => state.query(*id).is_none(),
        Operation::QueryUpdate(query) => state.query(query.id).is_none(),
        // One without a name needs a session instead.
        Operation::QueryCreate(query) => {
            query.acl_name().is_none() && query.session.is_none_or(|id| state.session(id).is_none())
        }
        _ => false,
    }
}

/// The error of a write that only the leader may decide about. It must say that nothing was written.
fn not_written(error: ReadError) -> Refusal {
    match error {
        ReadError::NotLeader { leader } => ProposeError::NotLeader { leader: Some(leader) }.into(),
        ReadError::NoLeader => ProposeError::NotLeader { leader: None }.into(),
        error => error.into(),
    }
}

fn check_pool(rights: &Rights, request: &PoolRequest, agent: &str) -> Decision {
    match request {
        PoolRequest::Members | PoolRequest::Member(_) => Ok(()),
        PoolRequest::Statistics => rights.require(Resource::Agent, Read, agent),
        PoolRequest::Join(_) => rights.require(Resource::Agent, Write, agent),
        PoolRequest::ForceLeave { .. } => rights.require(Resource::Operator, Write, ""),
        PoolRequest::Keys { request: KeyRequest::List, .. } => rights.require(Resource::Keyring, Read, ""),
        PoolRequest::Keys { .. } => rights.require(Resource::Keyring, Write, ""),
    }
}

/// The service that a sidecar proxy stands for. Registering the proxy needs the right to that one, too.
pub fn proxy_destination(service: &Service) -> Option<String> {
    let proxy = Some(&service.proxy).filter(|_| service.kind == "connect-proxy")?;
    let proxy: serde_json::Value = serde_json::from_str(proxy).ok()?;
    Some(proxy.get("DestinationServiceName")?.as_str()?.to_owned())
}

/// Decides about writes, whose needs may depend on what they replace.
struct Needs<'a> {
    rights: &'a Rights,
    state: &'a State,
}

impl Needs<'_> {
    fn operation(&self, operation: &Operation) -> Decision {
        match operation {
            Operation::Key(operation) => self.key(operation),
            Operation::SessionCreate(session) => {
                self.rights.require(Resource::Session, Write, &session.node)?;
                self.rights.require(Resource::Session, Write, self.stored_name(&session.node))
            }
            Operation::SessionDestroy(id) => self.session(*id),
            Operation::Register(registration) => self.register(registration),
            Operation::Deregister(what) => self.deregister(what),
            Operation::UpdateCoordinates(updates) => updates.iter().try_for_each(|update| self.node(&update.node)),
            Operation::SetAutopilot(..) => self.rights.require(Resource::Operator, Write, ""),
            Operation::QueryCreate(query) => self.query(query),
            Operation::QueryUpdate(query) => self.query(query).and_then(|()| self.stored_query(query.id)),
            Operation::QueryDelete(id) => self.stored_query(*id),
            Operation::Restore(_) => self.rights.require(Resource::Acl, Write, ""),
            // Clients have requests of their own for transactions and ACLs, which are checked more closely.
            Operation::Txn(_)
            | Operation::Acl(_)
            | Operation::Reap(_)
            | Operation::ActivateFormat(_)
            | Operation::Documents(_)
            | Operation::SetAuthority(_) => Err(Refusal::denied("only servers may propose this")),
        }
    }

    fn step(&self, step: &TxnOperation) -> Decision {
        match step {
            TxnOperation::Key(KeyOperation { verb: KeyVerb::Get | KeyVerb::GetTree | KeyVerb::GetOrEmpty, .. })
            | TxnOperation::Node(CatalogVerb::Get, _)
            | TxnOperation::Service(CatalogVerb::Get, _)
            | TxnOperation::Check(CatalogVerb::Get, _) => Ok(()),
            TxnOperation::Key(operation) => self.key(operation),
            TxnOperation::Node(_, node) => self.node_with_id(node),
            TxnOperation::Service(_, service) => self.service(&service.node, service),
            TxnOperation::Check(_, check) => {
                // A service that is not in the state yet comes with an earlier step, which was checked.
                let service = self.state.service_on(&check.node, &check.service_id);
                self.owner_of(check, service.map_or(&check.service_name, |service| &service.name))?;
                self.replaced_check(&check.node, check)
            }
        }
    }

    fn key(&self, KeyOperation { key, verb }: &KeyOperation) -> Decision {
        let key = key.as_bytes();
        match verb {
            KeyVerb::DeleteTree if self.rights.allows_all_under(Resource::Key, Write, key) => Ok(()),
            KeyVerb::DeleteTree => Err(self.rights.lacks(Resource::Key, Write, key)),
            KeyVerb::CheckIndex(_) | KeyVerb::CheckSession(_) => self.rights.require(Resource::Key, Read, key),
            _ => self.rights.require(Resource::Key, Write, key),
        }
    }

    fn session(&self, id: SessionId) -> Decision {
        self.state.session(id).map_or(Ok(()), |session| self.rights.require(Resource::Session, Write, &session.node))
    }

    fn query(&self, query: &PreparedQuery) -> Decision {
        query.acl_name().map_or(Ok(()), |name| self.rights.require(Resource::Query, Write, name))
    }

    fn stored_query(&self, id: Uuid) -> Decision {
        self.state.query(id).map_or(Ok(()), |query| self.query(query))
    }

    /// The catalog ignores case and rules don't, so a different spelling must not get around a rule.
    fn stored_name<'a>(&'a self, node: &'a str) -> &'a str {
        self.state.node(node).map_or(node, |node| &node.name)
    }

    fn node(&self, name: &str) -> Decision {
        self.rights.require(Resource::Node, Write, name)?;
        self.rights.require(Resource::Node, Write, self.stored_name(name))
    }

    /// Writing a node removes any other that has its id.
    fn node_with_id(&self, node: &Node) -> Decision {
        self.node(&node.name)?;
        self.state.node_by_id(&node.id).map_or(Ok(()), |renamed| self.node(&renamed.name))
    }

    fn service(&self, node: &str, service: &Service) -> Decision {
        self.rights.require(Resource::Service, Write, &service.name)?;
        if let Some(destination) = proxy_destination(service) {
            self.rights.require(Resource::Service, Write, destination)?;
        }
        // As in Consul, the refusal doesn't give away the other service's name.
        let id = if service.id.is_empty() { &service.name } else { &service.id };
        match self.state.service_on(node, id) {
            Some(old) if !self.rights.allows(Resource::Service, Write, &old.name) => {
                Err(Refusal::denied_without_reason())
            }
            _ => Ok(()),
        }
    }

    /// A check belongs to its service, or else to its node.
    fn owner_of(&self, check: &Check, service_name: &str) -> Decision {
        match check.service_id.is_empty() {
            true => self.node(&check.node),
            false => self.rights.require(Resource::Service, Write, service_name),
        }
    }

    fn replaced_check(&self, node: &str, check: &Check) -> Decision {
        let id = if check.id.is_empty() { &check.name } else { &check.id };
        match self.state.check(node, id) {
            Some(old) if old.service_id != check.service_id => self.owner_of(old, &old.service_name),
            _ => Ok(()),
        }
    }

    fn register(&self, Registration { node, skip_node_update, service, checks }: &Registration) -> Decision {
        // Consul looks at the service first, except for that of the servers.
        if let Some(service) = service.as_ref().filter(|service| service.name != SERVER_SERVICE) {
            self.rights.require(Resource::Service, Write, &service.name)?;
        }
        let is_same = |old: &Node| *old == Node { stamp: old.stamp, ..node.clone() };
        if !self.state.node(&node.name).is_some_and(|old| *skip_node_update || is_same(old)) {
            self.node_with_id(node)?;
        }
        service.iter().try_for_each(|service| self.service(&node.name, service))?;
        for check in checks {
            let is_with_it = service.as_ref().is_some_and(|service| service.id == check.service_id);
            match self.state.service_on(&node.name, &check.service_id) {
                _ if check.service_id.is_empty() => self.node(&node.name)?,
                Some(owner) if !is_with_it => self.rights.require(Resource::Service, Write, &owner.name)?,
                // The state refuses a check of an unknown service.
                _ => {}
            }
            self.replaced_check(&node.name, check)?;
        }
        Ok(())
    }

    fn deregister(&self, Deregistration { node, service_id, check_id }: &Deregistration) -> Decision {
        let Err(refusal) = self.node(node) else { return Ok(()) };
        if !service_id.is_empty() {
            let unknown = || Refusal::nothing_to_remove("service", service_id);
            self.rights.require(
                Resource::Service,
                Write,
                &self.state.service_on(node, service_id).ok_or_else(unknown)?.name,
            )
        } else if !check_id.is_empty() {
            let unknown = || Refusal::nothing_to_remove("check", check_id);
            let check = self.state.check(node, check_id).ok_or_else(unknown)?;
            self.owner_of(check, &check.service_name)
        } else {
            Err(refusal)
        }
    }
}
