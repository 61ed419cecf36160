//! Serves the replication of config entries, and of intentions to a Consul from before 1.9.

use quorate_mesh::remote::{self, Release};
use quorate_protocol::{Access, Answered, ConfigQuery, Consistency, Refusal, Resource};

use crate::fields::{Binary, Encode as _, Encoded, Fields};
use crate::serve::access::mesh::{list_intentions, show_answer};
use crate::serve::context::{Context, Outcome, Output, query_meta};
use crate::serve::secondary;

/// The kinds that Consul 1.8 knows. It names none, and can't read a list that has any other.
const FIRST_KINDS: [&str; 7] = [
    "service-defaults",
    "proxy-defaults",
    "service-router",
    "service-splitter",
    "service-resolver",
    "ingress-gateway",
    "terminating-gateway",
];

/// From this release on, Consul copies intentions as config entries.
const INTENTIONS_AS_ENTRIES: Release = [1, 9, 0];

pub(super) async fn entries(context: &Context, mut kinds: Vec<String>) -> Outcome {
    if kinds.is_empty() {
        kinds.extend(FIRST_KINDS.map(str::to_owned));
    }
    // No client agent of Consul makes this call, so its address need not show that it comes from a secondary.
    let answered = match context.consistency() {
        Consistency::Stale(_) => ask_unfiltered(&context.fresh(), all_entries()).await?,
        Consistency::Default | Consistency::Consistent => context.ask(all_entries().into()).await?,
    };
    let release = secondary::release(context).max(INTENTIONS_AS_ENTRIES);
    let modified_min = secondary::modified_min(context);
    let show = move |json: &str, meta: Fields| {
        let entries = remote::pack_copies(json, &kinds, release, modified_min)?;
        let mut bytes = Vec::new();
        entries.len().encode(&mut bytes);
        for (kind, entry) in entries {
            kind.encode(&mut bytes);
            bytes.extend(entry);
        }
        meta.encode(&mut bytes);
        Ok(Output::of(Binary(&bytes)))
    };
    show_answer(context, answered, Box::new(show)).await
}

pub(super) async fn intentions(context: &Context, is_legacy: bool, filter: String) -> Outcome {
    if is_legacy {
        // A secondary drops its old table once ours is empty, and it has copied config entries up to this index.
        let Answered { answer, freshness, .. } = context.ask(all_entries().into()).await?;
        return Ok(query_meta(answer.index, freshness, false).with("DataOrigin", "legacy").into());
    }
    let is_copied = secondary::is_calling(context) && secondary::release(context) < INTENTIONS_AS_ENTRIES;
    if !is_copied || !filter.is_empty() {
        return list_intentions(context, filter).await;
    }
    let answered = ask_unfiltered(context, ConfigQuery::Intentions { filter: String::new() }).await?;
    let show =
        |json: &str, meta: Fields| Ok(meta.with("Intentions", Encoded(&remote::pack_old_intentions(json))).into());
    show_answer(context, answered, Box::new(show)).await
}

fn all_entries() -> ConfigQuery {
    ConfigQuery::Entries { kind: String::new(), filter: String::new() }
}

async fn ask_unfiltered(context: &Context, query: ConfigQuery) -> Result<Answered, Refusal> {
    if context.wait().is_some() {
        // Changes to hidden entries end no wait, so the refusal would come minutes late.
        refuse_filtered(&context.without_wait(), query.clone()).await?;
    }
    refuse_filtered(context, query).await
}

async fn refuse_filtered(context: &Context, query: ConfigQuery) -> Result<Answered, Refusal> {
    let could_tell = can_tell_if_filtered(context).await?;
    let answered = secondary::ask(context, query.into()).await?;
    if could_tell && !answered.answer.is_filtered && can_tell_if_filtered(context).await? {
        return Ok(answered);
    }
    Err(Refusal::denied("a secondary datacenter needs a token that may read all services, intentions and the mesh"))
}

/// An answer to a caller without a token never says so.
async fn can_tell_if_filtered(context: &Context) -> Result<bool, Refusal> {
    if context.caller().token().is_some() {
        return Ok(true);
    }
    let permissions = context.node().acl().permissions(context.caller()).await?;
    let resources = [Resource::Service, Resource::Intention, Resource::Mesh];
    Ok(resources.iter().all(|it| permissions.allows_all_under(*it, Access::Read, "")))
}
