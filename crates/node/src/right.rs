//! The rights that requests need, in terms of Consul's ACL rules.
//!
//! There are no tokens yet, so nothing is refused. Requests name their rights all the same, so that none is forgotten.

pub use quorate_acl::{Access, Resource};
use quorate_state::{KeyOperation, KeyVerb, Operation};

use crate::pool::{KeyRequest, PoolRequest};
use crate::question::Question;
use crate::request::Body;

/// The right that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// None: anybody may ask.
    Nothing,
    /// Without this right the whole request is refused.
    To(Resource, Access),
    /// Entries that the caller has no right to are left out of the answer.
    Filtered(Resource),
    /// Each step needs its own right.
    EachStep,
    /// A management token.
    Management,
}

impl Body {
    /// The right that a caller needs for this request.
    pub fn right(&self) -> Right {
        match self {
            Self::Propose(proposal) => of_operation(&proposal.operation),
            Self::Txn(_) => Right::EachStep,
            Self::Ask(ask) => of_question(&ask.question),
            Self::RenewSession(_) => Right::To(Resource::Session, Access::Write),
            Self::Fire(_) => Right::To(Resource::Event, Access::Write),
            Self::Events(_) => Right::Filtered(Resource::Event),
            Self::Save(_) => Right::Management,
            Self::Status(_) | Self::Counts | Self::Datacenters | Self::Position(_) => Right::Nothing,
            Self::Govern(_) => Right::To(Resource::Operator, Access::Write),
            Self::Servers => Right::To(Resource::Operator, Access::Read),
            Self::ReportCoordinate(_) => Right::To(Resource::Node, Access::Write),
            Self::Explain(..) => Right::To(Resource::Query, Access::Read),
            // By the query's own token, if it has one.
            Self::Execute(..) => Right::Filtered(Resource::Service),
            Self::Pool(request) => of_pool(request),
        }
    }
}

fn of_pool(request: &PoolRequest) -> Right {
    match request {
        PoolRequest::Members | PoolRequest::Member(_) => Right::Filtered(Resource::Node),
        PoolRequest::Statistics => Right::To(Resource::Agent, Access::Read),
        PoolRequest::Join(_) => Right::To(Resource::Agent, Access::Write),
        PoolRequest::ForceLeave { .. } => Right::To(Resource::Operator, Access::Write),
        PoolRequest::Keys { request: KeyRequest::List, .. } => Right::To(Resource::Keyring, Access::Read),
        PoolRequest::Keys { .. } => Right::To(Resource::Keyring, Access::Write),
    }
}

fn of_operation(operation: &Operation) -> Right {
    match operation {
        Operation::Key(KeyOperation { verb: KeyVerb::Get | KeyVerb::GetOrEmpty, .. }) => {
            Right::To(Resource::Key, Access::Read)
        }
        Operation::Key(_) => Right::To(Resource::Key, Access::Write),
        Operation::Txn(_) => Right::EachStep,
        Operation::SessionCreate(_) | Operation::SessionDestroy(_) => Right::To(Resource::Session, Access::Write),
        Operation::Register(registration) if registration.service.is_some() => {
            Right::To(Resource::Service, Access::Write)
        }
        Operation::Deregister(what) if !what.service_id.is_empty() => Right::To(Resource::Service, Access::Write),
        Operation::Register(_) | Operation::Deregister(_) | Operation::UpdateCoordinates(_) => {
            Right::To(Resource::Node, Access::Write)
        }
        Operation::SetAutopilot(..) => Right::To(Resource::Operator, Access::Write),
        Operation::QueryCreate(_) | Operation::QueryUpdate(_) | Operation::QueryDelete(_) => {
            Right::To(Resource::Query, Access::Write)
        }
        Operation::Reap(_) | Operation::Restore(_) | Operation::ActivateFormat(_) => Right::Management,
    }
}

fn of_question(question: &Question) -> Right {
    match question {
        Question::Key(_) => Right::To(Resource::Key, Access::Read),
        Question::Keys(_) | Question::KeyNames { .. } => Right::Filtered(Resource::Key),
        Question::Nodes { .. } | Question::NodesAt(_) | Question::Coordinates(_) => Right::Filtered(Resource::Node),
        Question::Services { .. }
        | Question::Instances { .. }
        | Question::InstancesAt(_)
        | Question::Health(_)
        | Question::ServiceChecks { .. }
        | Question::ChecksIn { .. } => Right::Filtered(Resource::Service),
        Question::NodeServices { .. }
        | Question::NodeChecks { .. }
        | Question::NodeEntries(_)
        | Question::NodeChange(_)
        | Question::NodeCoordinate { .. } => Right::To(Resource::Node, Access::Read),
        Question::Queries => Right::Filtered(Resource::Query),
        Question::Query(_) => Right::To(Resource::Query, Access::Read),
        Question::Autopilot => Right::To(Resource::Operator, Access::Read),
        Question::Session(_) | Question::NodeSessions(_) | Question::Sessions => Right::Filtered(Resource::Session),
    }
}
