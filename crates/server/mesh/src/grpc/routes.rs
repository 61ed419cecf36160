//! The conditions of a route (A28, A63), its timeout (A31) and its retries (A44).

use std::collections::BTreeSet;
use std::time::Duration;

use super::gaps::Notes;
use crate::model::{Comparison, Destination, HeaderEdits, HeaderMatch, HttpMatch, RetryOn, Route, Split, Test};

/// gRPC makes at most five attempts.
const RETRIES_MAX: u32 = 4;
/// The HTTP statuses that say that a server is unavailable. gRPC turns them into its status of that name.
const UNAVAILABLE_CODES: [u32; 3] = [502, 503, 504];
const CONTENT_TYPE: &str = "content-type";

/// The calls that a route matches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The test of `/SERVICE/METHOD`, unless any will do.
    pub path: Option<Test>,
    /// All of these must hold.
    pub headers: Vec<Header>,
}

/// A condition on the metadata of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// In lower case, since some of gRPC's libraries compare it exactly.
    pub name: String,
    /// `None` if any value will do.
    pub test: Option<Test>,
    /// Whether the opposite must hold.
    pub is_inverted: bool,
}

/// When a call is repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retries {
    /// Only those that are statuses of gRPC, and at least one.
    pub statuses: BTreeSet<RetryOn>,
    /// At least 1.
    pub count: u32,
}

/// The condition of a route, its own timeout, which is zero if it is switched off, and its retries. `None` if the route
/// must be left out.
pub(super) fn route(route: &Route, gaps: &mut Notes<'_>) -> Option<(Condition, Option<Duration>, Option<Retries>)> {
    let Route { matches: _, destination } = route;
    let condition = route.http().map_or(Ok(Condition::default()), |http| condition(http, gaps));
    let condition = condition.map_err(|gap| gaps.add(gap)).ok()?;
    let Some(destination) = destination else { return Some((condition, None, None)) };
    let Destination {
        request_timeout,
        idle_timeout,
        prefix_rewrite,
        num_retries,
        retry_on_connect_failure,
        retry_on,
        retry_on_status_codes,
        request_headers,
        response_headers,
        // The chain has followed these.
        service: _,
        service_subset: _,
        namespace: _,
        partition: _,
    } = destination;
    gaps.add_if(idle_timeout.get().is_some_and(|it| !it.is_zero()), "IdleTimeout has no effect");
    gaps.add_if(!prefix_rewrite.is_empty(), "PrefixRewrite has no effect");
    edits(request_headers.as_ref(), response_headers.as_ref(), gaps);
    let reasons = retry_on.iter().copied().chain(retry_on_connect_failure.then_some(RetryOn::ConnectFailure));
    Some((condition, request_timeout.get(), retries(reasons, retry_on_status_codes, *num_retries, gaps)))
}

pub(super) fn split(split: &Split, gaps: &mut Notes<'_>) {
    let Split {
        request_headers,
        response_headers,
        weight: _,
        service: _,
        service_subset: _,
        namespace: _,
        partition: _,
    } = split;
    edits(request_headers.as_ref(), response_headers.as_ref(), gaps);
}

fn edits(request: Option<&HeaderEdits>, response: Option<&HeaderEdits>, gaps: &mut Notes<'_>) {
    let edits_any = |edits: &HeaderEdits| *edits != HeaderEdits::default();
    gaps.add_if(request.is_some_and(edits_any), "RequestHeaders has no effect");
    gaps.add_if(response.is_some_and(edits_any), "ResponseHeaders has no effect");
}

/// Fails with the reason why the route is left out.
fn condition(http: &HttpMatch, gaps: &mut Notes<'_>) -> Result<Condition, &'static str> {
    let HttpMatch {
        case_insensitive: _,
        headers,
        query_parameters,
        methods,
        path_exact: _,
        path_prefix: _,
        path_regex: _,
    } = http;
    if !query_parameters.is_empty() {
        return Err("a route with QueryParam is left out, because calls have no query");
    }
    // gRPC routes without a method, so even POST would never match.
    if !methods.is_empty() && !methods.iter().any(|method| method == "POST") {
        return Err("a route whose Methods lack POST is left out, because each call is a POST");
    }
    let path = http.path_with_case();
    let mut headers: Vec<_> = headers.iter().map(header).collect::<Result<_, _>>()?;
    // Despite A28, grpc-go routes as if a call had no content type.
    headers.retain(|header| !takes_any_content_type(header));
    for header in headers.iter().filter(|header| header.name == CONTENT_TYPE) {
        if header.is_inverted {
            return Err("a route with an inverted Header content-type is left out");
        }
        gaps.add("grpc-go skips a route on the Header content-type, unless that is the Prefix application/grpc");
    }
    if path.iter().chain(headers.iter().filter_map(|it| it.test.as_ref())).any(|test| test.check().is_err()) {
        return Err("a route with an invalid regular expression is left out");
    }
    Ok(Condition { path, headers })
}

fn header(wanted: &HeaderMatch) -> Result<Header, &'static str> {
    let HeaderMatch { name, invert, present: _, exact: _, prefix: _, suffix: _, regex: _ } = wanted;
    let name = visible_header(name).ok_or(
        "a route is left out if its Header is one that gRPC can't route by, such as :authority, user-agent, grpc-* or *-bin",
    )?;
    Ok(Header { name, test: wanted.test(), is_inverted: *invert })
}

fn takes_any_content_type(Header { name, test, is_inverted }: &Header) -> bool {
    let is_common =
        |test: &Test| test.comparison == Comparison::Prefix && "application/grpc".starts_with(&test.operand);
    name == CONTENT_TYPE && !is_inverted && test.as_ref().is_none_or(is_common)
}

/// The name in lower case, unless gRPC routes as if no call had this header. An inverted match would then take all calls.
pub(super) fn visible_header(name: &str) -> Option<String> {
    let name = name.to_ascii_lowercase();
    let is_added_later =
        name.starts_with(':') || name.starts_with("grpc-") || ["host", "te", "user-agent"].contains(&&*name);
    (!is_added_later && !name.ends_with("-bin")).then_some(name)
}

fn retries(reasons: impl Iterator<Item = RetryOn>, codes: &[u32], count: u32, gaps: &mut Notes<'_>) -> Option<Retries> {
    let mut statuses = BTreeSet::new();
    for reason in reasons {
        match reason {
            RetryOn::Cancelled
            | RetryOn::DeadlineExceeded
            | RetryOn::Internal
            | RetryOn::ResourceExhausted
            | RetryOn::Unavailable => _ = statuses.insert(reason),
            RetryOn::ServerError | RetryOn::GatewayError | RetryOn::Reset => {
                statuses.insert(RetryOn::Unavailable);
                gaps.add("RetryOn 5xx, gateway-error and reset mean the status UNAVAILABLE");
            }
            // Those are safe for any call. UNAVAILABLE would also repeat calls that an instance has seen.
            RetryOn::ConnectFailure | RetryOn::RefusedStream => gaps.add(
                "RetryOnConnectFailure and RetryOn connect-failure and refused-stream have no effect; gRPC itself \
                 chooses a connected instance, and repeats a refused call once",
            ),
            RetryOn::RateLimited | RetryOn::Retriable4xx => {
                gaps.add("RetryOn envoy-ratelimited and retriable-4xx have no effect");
            }
        }
    }
    for code in codes {
        if UNAVAILABLE_CODES.contains(code) {
            statuses.insert(RetryOn::Unavailable);
            gaps.add("RetryOnStatusCodes 502, 503 and 504 mean the status UNAVAILABLE");
        } else {
            gaps.add("RetryOnStatusCodes other than 502, 503 and 504 have no effect");
        }
    }
    if statuses.is_empty() {
        gaps.add_if(count > 0, "NumRetries has no effect without a status of gRPC in RetryOn");
        return None;
    }
    gaps.add_if(count > RETRIES_MAX, "NumRetries is at most 4");
    Some(Retries { statuses, count: count.clamp(1, RETRIES_MAX) })
}
