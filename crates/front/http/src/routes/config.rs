//! `config` and `discovery-chain`. Bodies are decoded and their values checked here, for a quick 400. The leader
//! validates them.

use hyper::Method;
use quorate_mesh::model::ChainOverrides;
use quorate_mesh::{ConfigQuery, ConfigRequest, Entry, Kind};
use quorate_protocol::{Configured, calls};
use serde_json::{Value, json};

use crate::ask::{self, Ask};
use crate::call::Call;
use crate::config_form::{ConfigForm, show_warnings};
use crate::go;
use crate::render::Form;
use crate::reply::{Outcome, Refused};

/// The overrides of a chain are three short fields.
const OVERRIDES_BYTES_MAX: usize = 4 << 10;

pub(super) fn query(call: &Call, query: ConfigQuery, form: ConfigForm) -> Result<Ask, Refused> {
    let options = call.options()?;
    Ok(Ask { query: query.into(), options, form: Form::Config(form) })
}

/// Sends a write to the leader, and answers with what `show` makes of the result.
pub(super) async fn write(
    call: &Call,
    request: ConfigRequest,
    show: fn(&Configured) -> Value,
) -> Result<Outcome, Refused> {
    call.server.requests.increment();
    let done = call.ask(calls::configure(request.into())).await?;
    let mut reply = call.json(&show(&done));
    show_warnings(&mut reply, &done.warnings);
    for warning in &done.warnings {
        tracing::warn!("config entry {}", quorate_base::printable::line(warning));
    }
    Ok(Outcome::Ready(reply))
}

pub(super) fn is_done(done: &Configured) -> Value {
    done.is_done.into()
}

pub(super) fn get(call: &Call) -> Result<Ask, Refused> {
    let rest = call.rest_text();
    if let Some((kind, name)) = rest.split_once('/') {
        if !call.parameters.first("filter").is_empty() {
            return Err(Refused::bad_request("A filter needs a list; leave out the name of the entry"));
        }
        return query(call, ConfigQuery::Entry { kind: kind.into(), name: name.into() }, ConfigForm::Entry);
    }
    query(
        call,
        ConfigQuery::Entries { kind: rest.into(), filter: call.parameters.first("filter").into() },
        ConfigForm::Entries,
    )
}

pub(super) async fn put(mut call: Call) -> Result<Outcome, Refused> {
    let body = call.take_json_body().await?;
    let decode = |body: &[u8]| {
        let decoded = Entry::from_json(body);
        let entry = decoded.map_err(|error| Refused::bad_request(format!("Request decoding failed: {error}")))?;
        entry.check_values().map_err(|error| Refused::bad_request(error.to_string()))?;
        Ok(entry.to_json())
    };
    let entry = call.server.decode(body, decode).await?;
    write(&call, ConfigRequest::Put { entry, cas: cas(&call)? }, is_done).await
}

pub(super) async fn delete(call: Call) -> Result<Outcome, Refused> {
    let rest = call.rest_text();
    let (kind, name) = rest.split_once('/').ok_or(Refused::not_found("Must provide both a kind and name to delete"))?;
    Kind::parse(kind).map_err(Refused::bad_request)?;
    let cas = cas(&call)?;
    let request = ConfigRequest::Delete { kind: kind.into(), name: name.into(), cas };
    write(&call, request, if cas.is_some() { is_done } else { |_| json!({}) }).await
}

fn cas(call: &Call) -> Result<Option<u64>, Refused> {
    match &*call.parameters.first("cas") {
        "" => Ok(None),
        index => go::parse_unsigned(index).map(Some).map_err(Refused::internal),
    }
}

pub(super) async fn chain(mut call: Call) -> Result<Outcome, Refused> {
    let service = call.named("Missing chain name")?;
    let overrides =
        if call.head.method == Method::POST { call.take_body(OVERRIDES_BYTES_MAX, None).await? } else { "{}".into() };
    let overrides = ChainOverrides::from_json(&overrides).map_err(Refused::bad_request)?;
    let chain = ConfigQuery::chain(&service, &call.parameters.first("compile-dc"), &overrides);
    let parse = |call: &Call| query(call, chain.clone(), ConfigForm::Derived);
    Ok(ask::answer(call, &parse, false).await)
}
