//! Checks and healthy instances: `/v1/health/`.

use quorate_protocol::{HealthQuery, Query, Wanted};
use quorate_state::Reach;

use super::Action;
use super::narrowing::{self, Instances};
use crate::ask::Ask;
use crate::call::Call;
use crate::render::Form;
use crate::reply::Refused;

pub(super) const SERVICE: Action = Action::Ask(|call| ask_service(call, Reach::Direct));
pub(super) const IN_MESH: Action = Action::Ask(|call| ask_service(call, Reach::Mesh));
pub(super) const INGRESS: Action = Action::Ask(|call| ask_service(call, Reach::Ingress));

pub(super) fn ask_node(call: &Call) -> Result<Ask, Refused> {
    call.refuse_namespace()?;
    let options = call.discovery_options()?;
    let node = call.named("Missing node name")?.into();
    Ok(Ask { query: Query::NodeChecks { node, filter: narrowing::filter(call) }, options, form: Form::Checks })
}

pub(super) fn ask_checks(call: &Call) -> Result<Ask, Refused> {
    call.refuse_namespace()?;
    let options = call.discovery_options()?;
    let service = call.named("Missing service name")?.into();
    let query = Query::ServiceChecks { service, meta: narrowing::node_meta(call)?, filter: narrowing::filter(call) };
    Ok(Ask { query, options, form: Form::Checks })
}

pub(super) fn ask_state(call: &Call) -> Result<Ask, Refused> {
    call.refuse_namespace()?;
    let options = call.discovery_options()?;
    let status = Wanted::from_word(&call.named("Missing check state")?);
    let query = Query::ChecksIn { status, meta: narrowing::node_meta(call)?, filter: narrowing::filter(call) };
    Ok(Ask { query, options, form: Form::Checks })
}

fn ask_service(call: &Call, reach: Reach) -> Result<Ask, Refused> {
    call.refuse_namespace()?;
    let options = call.discovery_options()?;
    let service = call.named("Missing service name")?.into();
    let passing = narrowing::passing(call);
    let query = HealthQuery {
        service,
        tags: narrowing::tags(call)?,
        only_passing: passing == Some(true),
        is_imported: narrowing::instances(call) == Instances::Unserved,
        meta: narrowing::node_meta(call)?,
        filter: narrowing::filter(call),
    };
    let form = if passing.is_some() { Form::Health } else { Form::HealthInvalidPassing };
    Ok(Ask { query: Query::health(reach, query), options, form })
}
