//! Refuses a request that asks for more than its route takes: in the query, in a header, or with a body.

use hyper::Method;
use hyper::header::{HeaderMap, HeaderName, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use quorate_api::go_json;

use crate::call::Call;
use crate::options::Options;
use crate::query::admission::{Admission, Admitted};
use crate::reply::Refused;
use crate::routes::{Action, Verb};

/// Headers of Consul Enterprise: the name, as errors spell it, and the feature.
static ENTERPRISE: [(HeaderName, &str, &str); 2] = [
    (HeaderName::from_static("x-consul-namespace"), "X-Consul-Namespace", "Namespaces"),
    (HeaderName::from_static("x-consul-partition"), "X-Consul-Partition", "Partitions"),
];

/// The headers with which HTTP makes a write conditional.
static CONDITIONS: [HeaderName; 3] = [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE];

/// Afterwards the call has only the parameters that its route declares.
pub(super) async fn enforce(call: &mut Call, verb: &Verb) -> Result<(), Refused> {
    if matches!(verb.action, Action::Refuse(_)) {
        return Ok(());
    }
    let is_write = verb.method != Method::GET;
    let node = &call.server.node;
    let admitted = Admission { takes: &verb.takes, is_write, is_remote: &|name| node.is_remote(name) }
        .admit(std::mem::take(&mut call.parameters));
    let Admitted { declared, passed_over } = admitted.map_err(|error| Refused::bad_request(error.to_string()))?;
    call.parameters = declared;
    Options::of(&passed_over, &call.head.headers)?;
    check_headers(&call.head.headers, is_write)?;
    // Some clients send `{}` with every write. Boxed, so that other requests don't pay for this future's size.
    if is_write && !verb.takes.body && !go_json::is_empty(&Box::pin(call.take_json_body()).await?) {
        return Err(Refused::bad_request("This route takes no body; its parameters go into the query"));
    }
    Ok(())
}

fn check_headers(headers: &HeaderMap, is_write: bool) -> Result<(), Refused> {
    for (name, shown, feature) in &ENTERPRISE {
        let is_unset = |value: &[u8]| value.is_empty() || value.eq_ignore_ascii_case(b"default");
        if !headers.get_all(name).iter().all(|value| is_unset(value.as_bytes())) {
            let text = format!("Invalid header: \"{shown}\" - {feature} are a Consul Enterprise feature");
            return Err(Refused::bad_request(text));
        }
    }
    match CONDITIONS.iter().find(|name| is_write && headers.contains_key(*name)) {
        Some(name) => Err(Refused::bad_request(format!("The header {name} is not supported; use ?cas"))),
        None => Ok(()),
    }
}
