//! Reads and writes config entries. Each message with an entry is a string of bytes that holds several values, so that
//! the kind comes before the entry.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_mesh::{Entry, remote};
use quorate_protocol::{ConfigQuery, ConfigRequest, LONG_BYTES, Refusal};
use quorate_state::Index;

use super::requests::{ask, change};
use crate::fields::{Binary, Encode, Encoded, Fields};
use crate::request::check_nested;
use crate::serve::arguments::only_fields;
use crate::serve::context::{Context, Outcome, Output};

pub(super) async fn get(context: &Context, kind: String, name: String) -> Outcome {
    let query = ConfigQuery::Entry { kind, name };
    let show = |json: &str, meta: Fields| {
        let (kind, entry) = remote::pack_entries(json)?.pop().unwrap_or_default();
        Ok(nested(&[&kind, &Encoded(&entry), &meta]))
    };
    ask(context, query, Box::new(show)).await
}

pub(super) async fn list(context: &Context, kind: String, filter: String) -> Outcome {
    let query = ConfigQuery::Entries { kind: kind.clone(), filter };
    let show = move |json: &str, meta: Fields| {
        let packed = remote::pack_entries(json)?;
        let entries = Vec::from_iter(packed.iter().map(|(_, entry)| Encoded(entry)));
        Ok(nested(&[&packed.len(), &kind, &meta.with("Kind", &kind).with("Entries", entries)]))
    };
    ask(context, query, Box::new(show)).await
}

pub(super) fn nested(values: &[&dyn Encode]) -> Output {
    let mut bytes = Vec::new();
    values.iter().for_each(|value| value.encode(&mut bytes));
    Output::of(Binary(&bytes))
}

pub(super) async fn apply(context: &Context, arguments: &Value<'_>) -> Outcome {
    write(context, arguments, |entry, cas| ConfigRequest::Put { entry: entry.to_json(), cas }).await.map(Output::of)
}

pub(super) async fn delete(context: &Context, arguments: &Value<'_>) -> Outcome {
    let request =
        |entry: Entry, cas| ConfigRequest::Delete { kind: entry.kind().word().into(), name: entry.name().into(), cas };
    Ok(Fields::new().with("Deleted", write(context, arguments, request).await?).into())
}

/// Returns whether the change was made.
async fn write(
    context: &Context,
    arguments: &Value<'_>,
    request: fn(Entry, Option<Index>) -> ConfigRequest,
) -> Result<bool, Refusal> {
    let outer = context.clone();
    let bytes = arguments.bytes().to_vec();
    let decoded = context.node().workers().run_if_long(bytes.len() > LONG_BYTES, move || {
        let mut rest = &bytes[..];
        let mut next = || {
            check_nested(rest)?;
            Value::take(&mut rest).map_err(|error| Refusal::Rejected(format!("the arguments are malformed: {error}")))
        };
        let kind = next()?.text();
        let arguments = next()?;
        only_fields(&arguments, &["Op", "Entry", "Datacenter", "Token"]).map_err(Refusal::rejected)?;
        check_nested(field(&arguments, "Entry").bytes())?;
        let (entry, index) = remote::sent_entry(&kind, field(&arguments, "Entry"))?;
        let cas = field(&arguments, "Op").bytes().ends_with(b"-cas").then_some(index);
        Ok::<_, Refusal>((outer.with_options(&arguments)?, request(entry, cas)))
    });
    let (context, request) = decoded.await??;
    Ok(change(&context, request).await?.is_done)
}
