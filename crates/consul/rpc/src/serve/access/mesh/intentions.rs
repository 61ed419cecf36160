//! Reads and writes single intentions.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_mesh::{Outcome as Meaning, remote};
use quorate_protocol::{ConfigQuery, ConfigRequest, IntentionId, Refusal};

use super::requests::{ask, change};
use crate::fields::{Encoded, Fields};
use crate::serve::arguments::{Argument as _, OnlyDefault, arguments};
use crate::serve::context::{Context, Outcome, Output};

arguments! {
    pub(super) open struct Ends {
        source: String = "SourceName",
        source_type: String = "SourceType",
        source_peer: String = "SourcePeer",
        _source_namespace: OnlyDefault = "SourceNS",
        _source_partition: OnlyDefault = "SourcePartition",
        destination: String = "DestinationName",
        _destination_namespace: OnlyDefault = "DestinationNS",
        _destination_partition: OnlyDefault = "DestinationPartition",
    }

    pub(super) open struct Match<'a> {
        end: &'a [u8] = "Type",
        services: Vec<Matched> = "Entries",
    }

    pub(super) open struct Matched {
        name: String = "Name",
        _namespace: OnlyDefault = "Namespace",
        _partition: OnlyDefault = "Partition",
    }
}

pub(crate) async fn list(context: &Context, filter: String) -> Outcome {
    ask(context, ConfigQuery::Intentions { filter }, Box::new(show)).await
}

pub(super) async fn get(context: &Context, legacy: &Value<'_>, exact: Option<Ends>) -> Outcome {
    let id = match exact {
        Some(exact) => by_ends(exact),
        None => IntentionId::Legacy(id(legacy)?),
    };
    ask(context, ConfigQuery::Intention(id), Box::new(show)).await
}

fn show(json: &str, meta: Fields) -> Result<Output, Refusal> {
    if Meaning::of(json) == Meaning::Missing {
        return Err(Refusal::rejected("Intention not found"));
    }
    Ok(meta.with("Intentions", Encoded(&remote::pack_intentions(json))).with("DataOrigin", "config").into())
}

pub(super) async fn matches(context: &Context, wanted: Match<'_>) -> Outcome {
    let names = Vec::from_iter(wanted.services.into_iter().map(|it| it.name));
    let by_source = match wanted.end {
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

pub(super) async fn check(context: &Context, Ends { source, source_type, destination, .. }: Ends) -> Outcome {
    if source_type != "consul" {
        return Err(Refusal::Rejected(format!("unsupported SourceType: {source_type:?}")));
    }
    let show = |json: &str, _| quorate_json::value(json).map(Output::of).map_err(Refusal::rejected);
    ask(&context.without_wait(), ConfigQuery::Check { source, destination }, Box::new(show)).await
}

pub(super) async fn apply(context: &Context, verb: String, sent: &Value<'_>) -> Outcome {
    let own_id = field(sent, "ID");
    let json = || remote::sent_intention(sent).map(|it| it.to_json()).map_err(Refusal::rejected);
    let request = match &*verb {
        "create" => ConfigRequest::CreateIntention(json()?),
        "update" => ConfigRequest::UpdateIntention { id: id(own_id)?, intention: json()? },
        "upsert" => ConfigRequest::UpsertIntention(json()?),
        "delete" if own_id.bytes().is_empty() => ConfigRequest::DeleteIntention(by_ends(Ends::parse(sent, "")?)),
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

fn by_ends(Ends { source, source_peer, destination, .. }: Ends) -> IntentionId {
    let source = if source_peer.is_empty() { source } else { format!("peer:{source_peer}/{source}") };
    IntentionId::Exact { source, destination }
}
