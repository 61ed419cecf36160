//! Federation states, in which Consul's datacenters tell each other of their mesh gateways.
//!
//! Quorate has no such gateways. So each datacenter has a state without any, and no other state can be written.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{Access, Refusal, Resource, calls};
use quorate_state::Index;

use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output};

/// A state never changes.
const INDEX: Index = 1;

pub(super) async fn apply(context: &Context, verb: &[u8], state: &Value<'_>) -> Outcome {
    require_operator(context, Access::Write).await?;
    let has_gateways = !field(state, "MeshGateways").items().is_empty();
    if has_gateways || verb != b"upsert" {
        return Err(Refusal::Rejected("a primary datacenter of Quorate keeps no list of mesh gateways".to_owned()));
    }
    Ok(Output::of(true))
}

pub(super) async fn get(context: &Context, target: String, wanted: String) -> Outcome {
    let context = &context.to(&target);
    require_operator(context, Access::Read).await?;
    let meta = after_wait(context).await?;
    Ok(meta
        .with(
            "State",
            datacenters(context).await?.iter().find(|name| name.eq_ignore_ascii_case(&wanted)).map(|it| state(it)),
        )
        .into())
}

pub(super) async fn list(context: &Context) -> Outcome {
    require_operator(context, Access::Read).await?;
    let meta = after_wait(context).await?;
    Ok(meta.with("States", Vec::from_iter(datacenters(context).await?.iter().map(|it| state(it)))).into())
}

pub(super) async fn gateways(context: &Context) -> Outcome {
    context.node().acl().permissions(context.caller()).await?;
    Ok(after_wait(context).await?.with("DatacenterNodes", Fields::new()).into())
}

fn state(datacenter: &str) -> Fields {
    let indexes = ["PrimaryModifyIndex", "CreateIndex", "ModifyIndex"];
    indexes.iter().fold(Fields::new().with("Datacenter", datacenter), |state, name| state.with(name, INDEX))
}

async fn require_operator(context: &Context, access: Access) -> Result<(), Refusal> {
    context.node().acl().permissions(context.caller()).await?.require(Resource::Operator, access, "")
}

async fn datacenters(context: &Context) -> Result<Vec<Box<str>>, Refusal> {
    let mut names = context.send(calls::datacenters()).await?;
    names.sort();
    Ok(names)
}

/// The query's metadata, once a caller that has the answer has waited.
async fn after_wait(context: &Context) -> Result<Fields, Refusal> {
    if let Some(wait) = context.wait().filter(|wait| wait.seen == INDEX) {
        context.sleep(wait.at_most).await?;
    }
    Ok(Fields::new().with("Index", INDEX).with("KnownLeader", context.node().is_in_touch()))
}
