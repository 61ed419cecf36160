//! Checks and healthy instances: `/v1/health/`.

use quorate_base::spelling::nearest;
use quorate_protocol::{HealthQuery, Query, Wanted};
use quorate_state::Reach;

use super::Action;
use super::narrowing::{self, Instances};
use crate::ask::Ask;
use crate::call::Call;
use crate::go::quote;
use crate::render::Form;
use crate::reply::Refused;

pub(super) const SERVICE: Action = Action::Ask(|call| ask_service(call, Reach::Direct));
pub(super) const IN_MESH: Action = Action::Ask(|call| ask_service(call, Reach::Mesh));
pub(super) const INGRESS: Action = Action::Ask(|call| ask_service(call, Reach::Ingress));

pub(super) fn ask_node(call: &Call) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let node = call.named("Missing node name")?.into();
    Ok(Ask {
        query: Query::NodeChecks { node, filter: narrowing::extended_filter(call)? },
        options,
        form: Form::Checks,
    })
}

pub(super) fn ask_checks(call: &Call) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let service = call.named("Missing service name")?.into();
    let query =
        Query::ServiceChecks { service, meta: narrowing::node_meta(call)?, filter: narrowing::extended_filter(call)? };
    Ok(Ask { query, options, form: Form::Checks })
}

pub(super) fn ask_state(call: &Call) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let word = call.named("Missing check state")?;
    let status = Wanted::from_word(&word);
    // No check has any other status, so a typo would look like a healthy cluster.
    if status == Wanted::Unknown
        && let Some(meant) = nearest(&word, ["any", "passing", "warning", "critical"])
    {
        return Err(Refused::bad_request(format!("Unknown check state {}; did you mean {meant:?}?", quote(&word))));
    }
    let query = Query::ChecksIn { status, meta: narrowing::node_meta(call)?, filter: narrowing::filter(call) };
    Ok(Ask { query, options, form: Form::Checks })
}

fn ask_service(call: &Call, reach: Reach) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let service = call.named("Missing service name")?.into();
    let query = HealthQuery {
        service,
        tags: narrowing::tags(call)?,
        only_passing: call.parameters.has("passing"),
        is_imported: narrowing::instances(call) == Instances::Unserved,
        meta: narrowing::node_meta(call)?,
        filter: narrowing::filter(call),
    };
    Ok(Ask { query: Query::health(reach, query), options, form: Form::Health })
}
