//! Which call carries out which operation.

use quorate_protocol::{Refusal, Reply};
use quorate_state::Operation;

use super::{coordinates, keys, operator, prepared, registration, sessions, txn};
use crate::call::Call;
use crate::error::Error;

/// Commits an operation.
pub(crate) async fn propose(call: &Call, operation: &Operation) -> Result<Reply, Error> {
    let response = match operation {
        Operation::Key(operation) => keys::apply(call, operation).await,
        Operation::Txn(steps) => txn::apply(call, steps).await,
        Operation::SessionCreate(session) => sessions::create(call, session).await,
        Operation::SessionDestroy(id) => sessions::destroy(call, *id).await,
        Operation::Register(entries) => registration::register(call, entries).await,
        Operation::Deregister(what) => registration::deregister(call, what).await,
        Operation::UpdateCoordinates(updates) => coordinates::update(call, updates).await,
        Operation::SetAutopilot(autopilot, index) => operator::set_autopilot(call, autopilot, *index).await,
        Operation::QueryCreate(query) => return prepared::create(call, query).await,
        Operation::QueryUpdate(query) => prepared::update(call, query).await,
        Operation::QueryDelete(id) => prepared::delete(call, *id).await,
        Operation::Restore(_) => Err(Refusal::NeedsOwnServers(
            "to restore a snapshot into a datacenter of Consul, ask one of its agents, or a server".to_owned(),
        )
        .into()),
        Operation::Folder(_) => Err(Error::needs_quorate("moving or deleting a large folder in one step")),
        // Servers propose these for themselves.
        Operation::Reap(_)
        | Operation::ActivateFormat(_)
        | Operation::Roster(_)
        | Operation::SetCa(_)
        | Operation::Acl(_)
        | Operation::Documents(_)
        | Operation::Federation(_)
        | Operation::Config(_)
        | Operation::SetServiceCa(_)
        | Operation::AdvanceIndex
        | Operation::SetManualIps(..)
        | Operation::History(_)
        | Operation::Migrate(..) => Err(Error::needs_quorate("this operation")),
    };
    response.map(Reply::Written)
}
