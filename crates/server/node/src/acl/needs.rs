//! The permissions that each request needs, by Consul's model. What a list leaves out is up to
//! [`AclFilter`](quorate_protocol::AclFilter).
//!
//! A write needs permission for what it names and for what it would replace. Consul skips the second in a few places:
//! for checks, for services in transactions, and for a node that is renamed by its id. We don't.
//!
//! No match here has a wildcard arm: a new query or operation doesn't compile until it says what it needs.

#![deny(clippy::wildcard_enum_match_arm)]

use quorate_protocol::Access::{List, Read, Write};
use quorate_protocol::{
    Access, AclQuery, ConfigQuery, DefaultPolicy, Need, Permissions, Pull, Query, Refusal, Resource, SummaryQuery,
};
use quorate_state::{
    ANONYMOUS_TOKEN, CatalogVerb, Check, Deregistration, Feed, Key, KeyOperation, KeyVerb, MESH_GATEWAY, Node,
    Operation, PreparedQuery, Registration, SERVER_SERVICE, Service, SessionId, State, TxnError, TxnOperation, Witness,
};
use uuid::Uuid;

use super::Acl;
use crate::server::Authorised;

type Decision = Result<(), Refusal>;

impl Acl {
    /// Whether permissions cover what a request needs.
    pub(super) fn check(&self, permissions: &Permissions, need: Need<'_>) -> Decision {
        let state = self.store.published();
        let needs = Needs::new(permissions, &state);
        let operator = || permissions.require(Resource::Operator, Write, "");
        match need {
            Need::Nothing | Need::CheckedLater => Ok(()),
            Need::Forbidden => Err(Refusal::denied_without_reason()),
            Need::Permission(resource, access, name) => permissions.require(resource, access, name),
            Need::ThisAgent(access) => permissions.require(Resource::Agent, access, self.local.name()),
            Need::Node(name) => needs.node(name),
            Need::Session(id) => needs.session(id),
            Need::Operation(operation) => needs.operation(operation),
            Need::Query(query) => self.check_query(permissions, query),
            // It would reach the log without any write permission.
            Need::Txn(txn) if txn.writes && txn.is_understood() && !txn.operations.iter().any(writes) => {
                Err(Refusal::denied("a transaction that only reads can't be sent as a write"))
            }
            Need::Txn(_) => Ok(()),
            Need::Feed(pull) => reads_feed(permissions, pull),
            Need::OperatorAndKeys(prefix) => operator().and_then(|()| all_keys(permissions, Write, prefix)),
            Need::OperatorAndAcl => operator().and_then(|()| permissions.require(Resource::Acl, Write, "")),
        }
    }

    /// The accessor of a token that somebody has trusted on purpose. Where the default is to allow, every token has
    /// `operator:write`, so it takes `acl:write`, which no default grants.
    pub(crate) fn trusted_accessor(&self, permissions: &Permissions) -> Option<Uuid> {
        let is_trusted =
            self.config()?.default_policy == DefaultPolicy::Deny || permissions.allows(Resource::Acl, Write, "");
        permissions.accessor().filter(|accessor| is_trusted && *accessor != ANONYMOUS_TOKEN)
    }

    /// What it takes to find a key without knowing its name.
    pub(crate) fn key_access(&self) -> Access {
        if self.config().is_some_and(|config| config.has_key_list_policy) { List } else { Read }
    }

    /// Refuses the queries that are refused as a whole. All others are filtered.
    pub(crate) fn check_query(&self, permissions: &Permissions, query: &Query) -> Decision {
        if permissions.caller().is_borrower() && !permissions.is_granted_the_catalog() {
            return Err(Refusal::denied("a borrowed token must be able to read all services and nodes"));
        }
        match query {
            Query::Key(key) => permissions.require(Resource::Key, Read, key.as_bytes()),
            Query::Keys(prefix) | Query::KeyNames { prefix, .. }
                if self.config().is_some_and(|config| config.has_key_list_policy) =>
            {
                permissions.require(Resource::Key, List, prefix.as_bytes())
            }
            Query::Changes(it) => it.lists().iter().try_for_each(|list| self.check_query(permissions, list)),
            Query::NodeCoordinate { node, .. } => permissions.require(Resource::Node, Read, &**node),
            Query::Autopilot
            | Query::Summary(SummaryQuery::Overview | SummaryQuery::Usage | SummaryQuery::Federation) => {
                permissions.require(Resource::Operator, Read, "")
            }
            Query::Summary(SummaryQuery::Links(service)) => permissions.require(Resource::Service, Read, &**service),
            Query::Prepared(id) => match self.store.published().query(*id).and_then(|query| query.acl_name()) {
                Some(name) if !permissions.allows(Resource::Acl, Write, "") => {
                    permissions.require(Resource::Query, Read, name).map_err(|_| Refusal::denied_without_reason())
                }
                Some(_) | None => Ok(()),
            },
            Query::ServiceRoots if !self.local.connect => Err(Refusal::ConnectDisabled),
            Query::ServiceRoots => Ok(()),
            Query::Config(query) if query.needs_connect() && !self.local.connect => Err(Refusal::ConnectDisabled),
            Query::Config(query) => {
                if let ConfigQuery::Rules(_) = **query {
                    self.require_intentions()?;
                }
                query.needs().iter().try_for_each(|need| permissions.require(need.resource, need.access, &need.name))
            }
            Query::Acl(_) if self.config().is_none() => Err(Refusal::AclsDisabled),
            Query::Acl(AclQuery::OwnToken) => Ok(()),
            Query::Acl(_) => permissions.require(Resource::Acl, Read, ""),
            Query::Keys(_)
            | Query::KeyNames { .. }
            | Query::Nodes { .. }
            | Query::Services { .. }
            | Query::Instances { .. }
            | Query::NodeServices { .. }
            | Query::NodeChecks { .. }
            | Query::ServiceChecks { .. }
            | Query::ChecksIn { .. }
            | Query::Health(_)
            | Query::MeshInstances { .. }
            | Query::MeshHealth(_)
            | Query::IngressHealth(_)
            | Query::Summary(SummaryQuery::Nodes(_) | SummaryQuery::Node(_) | SummaryQuery::Services(_))
            | Query::NodeEntries(_)
            | Query::Session(_)
            | Query::NodeSessions(_)
            | Query::Sessions
            | Query::Coordinates(_)
            | Query::NodesAt(_)
            | Query::InstancesAt(_)
            | Query::AllPrepared => Ok(()),
            // The answer is only an index, and every answer has one.
            Query::NodeChange(_) => Ok(()),
        }
    }

    /// Refuses in a secondary datacenter that has no copy of the intentions yet.
    pub(crate) fn require_intentions(&self) -> Decision {
        const REASON: &str = "the primary's intentions have not arrived here; see quorate operator datacenters";
        if self.lacks_intentions() { Err(Refusal::Failed(REASON.to_owned())) } else { Ok(()) }
    }

    /// Checks a write on the current state. Its request was admitted, but perhaps on an earlier one.
    pub(crate) fn authorise(&self, permissions: &Permissions, operation: &Operation) -> Result<Authorised, Refusal> {
        let replaces = matches!(
            operation,
            Operation::Register(_)
                | Operation::Deregister(_)
                | Operation::SessionCreate(_)
                | Operation::QueryUpdate(_)
                | Operation::QueryDelete(_)
        );
        if !replaces || permissions.is_unlimited() {
            return Ok(permissions.author().into());
        }
        let state = self.store.published();
        let needs = Needs::new(permissions, &state);
        needs.operation(operation).map(|()| needs.authorised())
    }

    /// Checks a transaction on the current state. The errors are those of the steps that the caller may not take.
    pub(crate) fn authorise_steps(
        &self,
        permissions: &Permissions,
        steps: &[TxnOperation],
    ) -> Result<Authorised, Vec<TxnError>> {
        if permissions.is_unlimited() {
            return Ok(permissions.author().into());
        }
        let state = self.store.published();
        let needs = Needs::new(permissions, &state);
        let denied = |(operation, step)| Some(TxnError { operation, reason: needs.step(step).err()?.to_string() });
        let denied = Vec::from_iter(steps.iter().enumerate().filter_map(denied));
        if denied.is_empty() { Ok(needs.authorised()) } else { Err(denied) }
    }
}

/// Whether an operation needs no permission on this state, because it can't change anything.
pub(super) fn is_void(operation: &Operation, state: &State) -> bool {
    match operation {
        Operation::SessionDestroy(id) => state.session(*id).is_none(),
        Operation::QueryDelete(id) => state.query(*id).is_none(),
        Operation::QueryUpdate(query) => state.query(query.id).is_none(),
        // One without a name needs a session instead.
        Operation::QueryCreate(query) => {
            query.acl_name().is_none() && query.session.is_none_or(|id| state.session(id).is_none())
        }
        Operation::Register(registration) => {
            // The state refuses a check of an unknown service.
            let is_refused = |check: &Check| {
                !check.service_id.is_empty() && state.service_on(&registration.node.name, &check.service_id).is_none()
            };
            registration.service.is_none()
                && registration.checks.iter().all(is_refused)
                && keeps_node(registration, &Witness::of(state))
        }
        Operation::UpdateCoordinates(updates) => updates.is_empty(),
        Operation::Key(_)
        | Operation::Txn(_)
        | Operation::SessionCreate(_)
        | Operation::Deregister(_)
        | Operation::Reap(_)
        | Operation::Restore(_)
        | Operation::ActivateFormat(_)
        | Operation::SetAutopilot(..)
        | Operation::Roster(_)
        | Operation::SetCa(_)
        | Operation::SetServiceCa(_)
        | Operation::AdvanceIndex
        | Operation::SetManualIps(..)
        | Operation::Folder(_)
        | Operation::History(_)
        | Operation::Migrate(..)
        | Operation::Config(_)
        | Operation::Acl(_)
        | Operation::Federation(_)
        | Operation::Documents(_) => false,
    }
}

/// Whether a registration's node exists, and stays as it is.
fn keeps_node(Registration { node, skip_node_update, .. }: &Registration, state: &Witness<'_>) -> bool {
    match skip_node_update {
        true => state.node_name(&node.name).is_some(),
        false => state.node(&node.name).is_some_and(|old| **old == Node { stamp: old.stamp, ..node.clone() }),
    }
}

/// Whether a step of a transaction can change anything.
fn writes(step: &TxnOperation) -> bool {
    match step {
        TxnOperation::Key(KeyOperation { verb, .. }) => verb.writes(),
        TxnOperation::Node(verb, _) | TxnOperation::Service(verb, _) | TxnOperation::Check(verb, _) => {
            *verb != CatalogVerb::Get
        }
    }
}

fn all_keys(permissions: &Permissions, access: Access, prefix: &Key) -> Decision {
    permissions.require_all_under(Resource::Key, access, prefix.as_bytes())
}

/// A copy is never filtered: what is left out would be deleted. With `acl:write`, one could take a snapshot anyway.
fn reads_feed(permissions: &Permissions, pull: &Pull) -> Decision {
    let acl = |access| permissions.require(Resource::Acl, access, "");
    match &pull.feed {
        Feed::Keys(prefix) => acl(Write).or_else(|_| all_keys(permissions, Read, prefix)),
        Feed::Config => acl(Write).or_else(|_| reads_all_config(permissions)),
        Feed::Acls => acl(if pull.wants_tokens { Write } else { Read }),
    }
}

fn reads_all_config(permissions: &Permissions) -> Decision {
    let mut resources = [Resource::Service, Resource::Intention, Resource::Mesh, Resource::Operator].into_iter();
    let lacking = resources.find(|resource| !permissions.allows_all_under(*resource, Read, ""));
    lacking.map_or(Ok(()), |resource| Err(permissions.lacks(resource, Read, b"")))
}

/// Decides about writes, whose needs may depend on what they replace.
pub(super) struct Needs<'a> {
    permissions: &'a Permissions,
    state: Witness<'a>,
}

impl<'a> Needs<'a> {
    pub(super) fn new(permissions: &'a Permissions, state: &'a State) -> Self {
        Self { permissions, state: Witness::of(state) }
    }

    fn authorised(self) -> Authorised {
        Authorised { author: self.permissions.author(), premises: self.state.into_premises() }
    }

    pub(super) fn operation(&self, operation: &Operation) -> Decision {
        match operation {
            Operation::Key(operation) => self.key(operation),
            Operation::SessionCreate(session) => {
                self.permissions.require(Resource::Session, Write, &session.node)?;
                self.permissions.require(Resource::Session, Write, self.stored_name(&session.node))
            }
            Operation::SessionDestroy(id) => self.session(*id).and_then(|()| self.locks_of(*id)),
            Operation::Register(registration) => self.register(registration),
            Operation::Deregister(what) => self.deregister(what),
            Operation::UpdateCoordinates(updates) => updates.iter().try_for_each(|update| self.node(&update.node)),
            Operation::SetAutopilot(..) | Operation::ActivateFormat(_) => {
                self.permissions.require(Resource::Operator, Write, "")
            }
            Operation::QueryCreate(query) => self.query(query),
            Operation::QueryUpdate(query) => self.query(query).and_then(|()| self.stored_query(query.id)),
            Operation::QueryDelete(id) => self.stored_query(*id),
            Operation::SetManualIps(..) => self.permissions.require(Resource::Mesh, Write, ""),
            Operation::Folder(change) => std::iter::once(&change.prefix)
                .chain(&change.target)
                .try_for_each(|prefix| all_keys(self.permissions, Write, prefix)),
            Operation::Restore(_) => self.permissions.require(Resource::Acl, Write, ""),
            // No rule grants these.
            Operation::Txn(_)
            | Operation::Acl(_)
            | Operation::Reap(_)
            | Operation::Federation(_)
            | Operation::Documents(_)
            | Operation::Config(_)
            | Operation::SetServiceCa(_)
            | Operation::AdvanceIndex
            | Operation::Migrate(..)
            | Operation::History(_)
            | Operation::Roster(_)
            | Operation::SetCa(_) => Err(Refusal::denied_without_reason()),
        }
    }

    fn step(&self, step: &TxnOperation) -> Decision {
        match step {
            TxnOperation::Key(KeyOperation { verb: KeyVerb::Get | KeyVerb::GetTree | KeyVerb::GetOrEmpty, .. })
            | TxnOperation::Node(CatalogVerb::Get, _)
            | TxnOperation::Service(CatalogVerb::Get, _)
            | TxnOperation::Check(CatalogVerb::Get, _) => Ok(()),
            TxnOperation::Key(KeyOperation { key, verb: KeyVerb::CheckIndex(_) | KeyVerb::CheckSession(_) }) => {
                self.permissions.require(Resource::Key, Read, key.as_bytes())
            }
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

    /// Outside a transaction, even a verb that only reads goes through the log, and so needs write permission.
    fn key(&self, KeyOperation { key, verb }: &KeyOperation) -> Decision {
        if *verb == KeyVerb::DeleteTree {
            return all_keys(self.permissions, Write, key);
        }
        self.permissions.require(Resource::Key, Write, key.as_bytes())
    }

    fn session(&self, id: SessionId) -> Decision {
        self.state
            .session(id)
            .map_or(Ok(()), |session| self.permissions.require(Resource::Session, Write, &session.node))
    }

    /// Ending a session releases or deletes its keys. The refusal doesn't name them.
    fn locks_of(&self, id: SessionId) -> Decision {
        let may_write = self.permissions.is_unlimited()
            || self.state.keys_held_by(id).all(|key| self.permissions.allows(Resource::Key, Write, key.as_bytes()));
        may_write.ok_or_else(|| Refusal::denied("the session holds a key that this token may not write"))
    }

    fn query(&self, query: &PreparedQuery) -> Decision {
        query.acl_name().map_or(Ok(()), |name| self.permissions.require(Resource::Query, Write, name))
    }

    fn stored_query(&self, id: Uuid) -> Decision {
        self.state.query(id).map_or(Ok(()), |query| self.query(query))
    }

    /// The catalog ignores case and rules don't, so a different spelling must not get around a rule.
    fn stored_name<'b>(&'b self, node: &'b str) -> &'b str {
        self.state.node_name(node).unwrap_or(node)
    }

    fn node(&self, name: &str) -> Decision {
        self.permissions.require(Resource::Node, Write, name)?;
        self.permissions.require(Resource::Node, Write, self.stored_name(name))
    }

    /// Writing a node removes any other that has its id.
    fn node_with_id(&self, node: &Node) -> Decision {
        self.node(&node.name)?;
        self.state.node_with_id(&node.id).map_or(Ok(()), |renamed| self.node(renamed))
    }

    fn service(&self, node: &str, service: &Service) -> Decision {
        self.permissions.require(Resource::Service, Write, &service.name)?;
        if let Some(destination) = service.proxy_destination() {
            self.permissions.require(Resource::Service, Write, destination)?;
        }
        // Callers in other datacenters send all their traffic for this one through any such instance.
        if service.kind == MESH_GATEWAY {
            self.permissions.require(Resource::Mesh, Write, "")?;
        }
        // As in Consul, the refusal doesn't give away the other service's name.
        let id = if service.id.is_empty() { &service.name } else { &service.id };
        match self.state.service_on(node, id) {
            Some(old) if !self.permissions.allows(Resource::Service, Write, &old.name) => {
                Err(Refusal::denied_without_reason())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A check belongs to its service, or else to its node.
    fn owner_of(&self, check: &Check, service_name: &str) -> Decision {
        match check.service_id.is_empty() {
            true => self.node(&check.node),
            false => self.permissions.require(Resource::Service, Write, service_name),
        }
    }

    fn replaced_check(&self, node: &str, check: &Check) -> Decision {
        let id = if check.id.is_empty() { &check.name } else { &check.id };
        match self.state.check(node, id) {
            Some(old) if old.service_id != check.service_id => self.owner_of(old, &old.service_name),
            Some(_) | None => Ok(()),
        }
    }

    fn register(&self, registration: &Registration) -> Decision {
        let Registration { node, skip_node_update: _, service, checks } = registration;
        // Consul looks at the service first, except for that of the servers.
        if let Some(service) = service.as_ref().filter(|service| service.name != SERVER_SERVICE) {
            self.permissions.require(Resource::Service, Write, &service.name)?;
        }
        if !keeps_node(registration, &self.state) {
            self.node_with_id(node)?;
        }
        service.iter().try_for_each(|service| self.service(&node.name, service))?;
        for check in checks {
            let is_with_it = service.as_ref().is_some_and(|service| service.id == check.service_id);
            // A service that comes with the check was checked above. The state refuses a check of an unknown one.
            if check.service_id.is_empty() {
                self.node(&node.name)?;
            } else if let Some(owner) = self.state.service_on(&node.name, &check.service_id).filter(|_| !is_with_it) {
                let by_owner = self.permissions.require(Resource::Service, Write, &owner.name);
                by_owner
                    .or_else(|refusal| if self.node_may_report(&node.name, check) { Ok(()) } else { Err(refusal) })?;
            }
            self.replaced_check(&node.name, check)?;
        }
        Ok(())
    }

    /// `node:write` allows reporting the status of a check that the service's owner has registered there. Otherwise DNS
    /// would stop following it when the owner's token expires.
    fn node_may_report(&self, node: &str, check: &Check) -> bool {
        let old = self.state.check(node, &check.id).filter(|old| old.service_id == check.service_id);
        old.is_some() && self.node(node).is_ok()
    }

    fn deregister(&self, Deregistration { node, service_id, check_id }: &Deregistration) -> Decision {
        let Err(refusal) = self.node(node) else { return Ok(()) };
        if !service_id.is_empty() {
            let unknown = || Refusal::nothing_to_remove("service", service_id);
            self.permissions.require(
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
