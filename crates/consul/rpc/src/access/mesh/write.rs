//! Changes config entries and intentions. The servers validate them.

use quorate_archive::structs::field;
use quorate_mesh::{Entry, Intention, Kind, remote};
use quorate_protocol::{ConfigRequest, Configured, IntentionId, Refusal, Reply};
use quorate_state::Index;

use super::intentions::{exact, require_named_intentions};
use crate::access::results::{require_release, unavailable};
use crate::call::Call;
use crate::error::Error;
use crate::fields::{Binary, Encode as _, Encoded, Fields};

pub(crate) async fn configure(call: &Call, request: &ConfigRequest) -> Result<Reply, Error> {
    let (operation, arguments) = match request {
        ConfigRequest::Put { entry, cas } => return put(call, entry.clone(), *cas).await,
        ConfigRequest::Delete { kind, name, cas } => return delete(call, kind, name, *cas).await,
        ConfigRequest::CreateIntention(json) => ("create", intention(call, json, None)?),
        ConfigRequest::UpdateIntention { id, intention: json } => ("update", intention(call, json, Some(id))?),
        ConfigRequest::UpsertIntention(json) => {
            require_named_intentions(call)?;
            ("upsert", intention(call, json, None)?)
        }
        ConfigRequest::DeleteIntention(IntentionId::Legacy(id)) => {
            ("delete", Fields::new().with("Intention", Fields::new().with("ID", id)))
        }
        ConfigRequest::DeleteIntention(IntentionId::Exact { source, destination }) => {
            ("delete", Fields::new().with("Intention", exact(call, source, destination)?))
        }
    };
    let id = call.write("Intention.Apply", arguments.with("Op", operation)).await?.value()?.text();
    Ok(Reply::Configured(Configured { is_done: true, id, ..Configured::default() }))
}

fn intention(call: &Call, json: &str, id: Option<&str>) -> Result<Fields, Error> {
    let intention = Intention::from_json(json.as_bytes()).map_err(Refusal::rejected)?;
    intention.check_namespaces().map_err(Refusal::rejected)?;
    match remote::unknown_in_intention(&intention, call.version()) {
        Some(path) => Err(unavailable(call, &path)),
        None => Ok(Fields::new().with("Intention", Encoded(&remote::pack_intention(&intention, id)))),
    }
}

async fn put(call: &Call, json: String, cas: Option<Index>) -> Result<Reply, Error> {
    let there = call.clone();
    // An entry may have a megabyte.
    let encoding = call.host().offload(move || {
        let entry = Entry::from_json(json.as_bytes()).map_err(Refusal::rejected)?;
        match remote::unknown_in_entry(&entry, there.version()) {
            Some(path) => Err(unavailable(&there, &path)),
            None => Ok(arguments(&there, "upsert", &entry, cas)),
        }
    });
    let arguments = encoding.await.ok_or_else(Refusal::stopping)??;
    let is_done = call.write_encoded("ConfigEntry.Apply", &arguments).await?.value()?.is_true();
    Ok(Reply::Configured(Configured { is_done, ..Configured::default() }))
}

async fn delete(call: &Call, kind: &str, name: &str, cas: Option<Index>) -> Result<Reply, Error> {
    if cas.is_some() {
        require_release(call, [1, 11, 0], "deleting a config entry with cas")?;
    }
    let entry = Entry::named(Kind::parse(kind).map_err(Refusal::rejected)?, name);
    let returned = call.write_encoded("ConfigEntry.Delete", &arguments(call, "delete", &entry, cas)).await?;
    let is_done = cas.is_none() || field(&returned.value()?, "Deleted").is_true();
    Ok(Reply::Configured(Configured { is_done, ..Configured::default() }))
}

/// A string of bytes that holds the kind and then the request.
fn arguments(call: &Call, operation: &str, entry: &Entry, cas: Option<Index>) -> Vec<u8> {
    let mut content = Vec::new();
    let mut out = Vec::new();
    entry.kind().word().encode(&mut content);
    call.envelope()
        .with("Op", format!("{operation}{}", if cas.is_some() { "-cas" } else { "" }))
        .with("Entry", Encoded(&remote::pack(entry, cas.unwrap_or_default())))
        .encode(&mut content);
    Binary(&content).encode(&mut out);
    out
}
