//! Reads what a request subscribes to, and where it resumes.

use quorate_protocol::feed::{BadSubscription, Cursor, LISTS_MAX, Subscription};
use quorate_protocol::{HealthQuery, Query};
use quorate_state::Key;

use crate::call::Call;
use crate::options::Options;
use crate::reply::Refused;
use crate::routes::narrowing;

/// The parameters that select instances.
const SELECTORS: [&str; 4] = ["tag", "passing", "node-meta", "filter"];
/// The memory that a list or a selector takes on top of its text.
const ITEM_BYTES: usize = 64;
/// Each service has its own copy of the selectors. This bounds all copies together.
const SELECTOR_BYTES_MAX: usize = 256 << 10;

/// The subscription, and roughly how much more memory it takes than the request.
pub(super) fn subscription(call: &Call) -> Result<(Subscription, usize), Refused> {
    refuse_unsupported(call)?;
    let parameters = &call.parameters;
    let services = parameters.values("service").count();
    let count = services + parameters.values("prefix").count();
    match count {
        0 => return Err(Refused::bad_request("Missing ?prefix or ?service")),
        1..=LISTS_MAX => {}
        _ => return Err(Refused::bad_request(BadSubscription::Size.to_string())),
    }
    let selectors = SELECTORS.into_iter().flat_map(|name| parameters.values(name));
    let bytes = services * selectors.map(|value| ITEM_BYTES + value.len()).sum::<usize>();
    if bytes > SELECTOR_BYTES_MAX {
        return Err(Refused::bad_request(format!(
            "The tags, metadata and filters of all services take {bytes} bytes; the limit is {SELECTOR_BYTES_MAX}"
        )));
    }
    let subscription = Subscription::new(lists(call)?).map_err(|error| Refused::bad_request(error.to_string()))?;
    Ok((subscription, bytes + count * ITEM_BYTES))
}

fn refuse_unsupported(call: &Call) -> Result<(), Refused> {
    let parameters = &call.parameters;
    if parameters.first("dc") == "*" {
        return Err(Refused::bad_request("?dc=* is not supported on this route; open one stream for each datacenter"));
    }
    match SELECTORS.into_iter().find(|name| parameters.has(name)) {
        Some(name) if !parameters.has("service") => Err(Refused::bad_request(format!("?{name} needs a ?service"))),
        _ => Ok(()),
    }
}

fn lists(call: &Call) -> Result<Vec<Query>, Refused> {
    let selection = HealthQuery {
        tags: narrowing::tags(call)?,
        only_passing: call.parameters.has("passing"),
        meta: narrowing::node_meta(call)?,
        filter: narrowing::filter(call),
        ..HealthQuery::default()
    };
    let mut lists: Vec<_> = call.parameters.values("prefix").map(|prefix| Query::Keys(Key::from(prefix))).collect();
    for service in call.parameters.all("service") {
        if service.is_empty() {
            return Err(Refused::bad_request("Missing service name"));
        }
        lists.push(Query::Health(Box::new(HealthQuery { service: service.into(), ..selection.clone() })));
    }
    Ok(lists)
}

/// How fresh each batch must be. `discovery_max_stale` never applies to keys.
pub(super) fn freshness(call: &Call) -> Result<Options, Refused> {
    let options = Options::of_freshness(&call.parameters, &call.head.headers)?;
    Ok(if call.parameters.has("prefix") { options } else { call.for_discovery(options) })
}

/// Where to resume. The header comes first, because a browser that reconnects adds it to the URL that it began with.
pub(super) fn cursor(call: &Call) -> Result<Option<Cursor>, Refused> {
    let (name, text) = match call.head.headers.get("last-event-id").filter(|value| !value.is_empty()) {
        Some(value) => ("Last-Event-ID", String::from_utf8_lossy(value.as_bytes())),
        None => ("index", call.parameters.first("index")),
    };
    if matches!(&*text, "" | "0") {
        return Ok(None);
    }
    text.parse::<Cursor>().map(Some).map_err(|error| Refused::bad_request(format!("Invalid {name}: {error}")))
}
