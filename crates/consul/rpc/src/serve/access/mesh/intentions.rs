//! Reads and writes single intentions.

use quorate_archive::structs::{field, given};
use quorate_base::msgpack::Value;
use quorate_mesh::{Outcome as Meaning, remote};
use quorate_protocol::{ConfigQuery, ConfigRequest, IntentionId, Refusal};

use super::requests::{ask, change, require_default};
use crate::fields::{Encoded, Fields};
use crate::serve::context::{Context, Outcome, Output};

pub(crate) async fn list(context: &Context, arguments: &Value<'_>) -> Outcome {
    ask(context, ConfigQuery::Intentions { filter: field(arguments, "Filter").text() }, Box::new(show)).await
}

pub(super) async fn get(context: &Context, arguments: &Value<'_>) -> Outcome {
    let id = match given(arguments, "Exact") {
        Some(exact) => by_ends(exact)?,
        None => IntentionId::Legacy(id(field(arguments, "IntentionID"))?),
    };
    ask(context, ConfigQuery::Intention(id), Box::new(show)).await
}

fn show(json: &str, meta: Fields) -> Result<Output, Refusal> {
    if Meaning::of(json) == Meaning::Missing {
        return Err(Refusal::rejected("Intention not found"));
    }
    Ok(meta.with("Intentions", Encoded(&remote::pack_intentions(json))).with("DataOrigin", "config").into())
}

pub(super) async fn matches(context: &Context, arguments: &Value<'_>) -> Outcome {
    let wanted = field(arguments, "Match");
    let name =
        |entry: &Value<'_>| require_default(entry, &["Namespace", "Partition"]).map(|()| field(entry, "Name").text());
    let names = field(wanted, "Entries").items().iter().map(name).collect::<Result<Vec<_>, _>>()?;
    let by_source = match field(wanted, "Type").bytes() {
        b"source" => true,
        b"destination" => false,
        _ => return Err(Refusal::Rejected("intentions are matched by source or by destination".to_owned())),
    };
    // The agent would take an empty list to mean that nothing is denied.
    if !context.is_remote() {
        context.internals().require_intentions()?;
    }
    let pack = if by_source { remote::pack_matches_by_source } else { remote::pack_matches_by_destination };
    let query = ConfigQuery::Match { by_source, names: names.clone() };
    ask(context, query, Box::new(move |json, meta| Ok(meta.with("Matches", Encoded(&pack(json, &names))).into()))).await
}

pub(super) async fn check(context: &Context, arguments: &Value<'_>) -> Outcome {
    let case = field(arguments, "Check");
    let [source, destination] = ends(case)?;
    let kind = field(case, "SourceType").text();
    if kind != "consul" {
        return Err(Refusal::Rejected(format!("unsupported SourceType: {kind:?}")));
    }
    let show = |json: &str, _| quorate_json::value(json).map(Output::of).map_err(Refusal::rejected);
    ask(&context.without_wait(), ConfigQuery::Check { source, destination }, Box::new(show)).await
}

pub(super) async fn apply(context: &Context, arguments: &Value<'_>) -> Outcome {
    let sent = field(arguments, "Intention");
    let own_id = field(sent, "ID");
    let json = || remote::sent_intention(sent).map(|it| it.to_json()).map_err(Refusal::rejected);
    let request = match &*field(arguments, "Op").text() {
        "create" => ConfigRequest::CreateIntention(json()?),
        "update" => ConfigRequest::UpdateIntention { id: id(own_id)?, intention: json()? },
        "upsert" => ConfigRequest::UpsertIntention(json()?),
        "delete" if own_id.bytes().is_empty() => ConfigRequest::DeleteIntention(by_ends(sent)?),
        "delete" => ConfigRequest::DeleteIntention(IntentionId::Legacy(id(own_id)?)),
        other => return Err(Refusal::Rejected(format!("Invalid Intention operation: {other}"))),
    };
    Ok(Output::of(change(context, request).await?.id))
}

/// An agent answers 400 to an error that mentions a UUID.
fn id(value: &Value<'_>) -> Result<String, Refusal> {
    let invalid =
        || Refusal::Rejected("failed config entry lookup: index error: UUID must be 36 characters".to_owned());
    Some(value.text()).filter(|id| id.len() == uuid::fmt::Hyphenated::LENGTH).ok_or_else(invalid)
}

fn by_ends(of: &Value<'_>) -> Result<IntentionId, Refusal> {
    let [source, destination] = ends(of)?;
    let peer = field(of, "SourcePeer").text();
    Ok(IntentionId::Exact {
        source: if peer.is_empty() { source } else { format!("peer:{peer}/{source}") },
        destination,
    })
}

fn ends(of: &Value<'_>) -> Result<[String; 2], Refusal> {
    require_default(of, &["SourceNS", "SourcePartition", "DestinationNS", "DestinationPartition"])?;
    Ok(["SourceName", "DestinationName"].map(|name| field(of, name).text()))
}
