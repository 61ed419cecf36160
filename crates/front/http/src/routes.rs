//! The table of routes, and how a path finds its route.
//!
//! As in Go's `ServeMux`, a pattern that ends with a slash matches all paths below it, and the longest such pattern
//! wins; any other pattern matches only itself. The busiest routes are tried first, without a search.
//! Prepared queries also have patterns with a `*`, which stands for the name in the middle of the path.
//!
//! Each method of a route has an *action*. [`Action::Ask`] turns the request into a query about the state, which
//! `ask` answers, parks or shares; [`Action::Do`] is a handler of its own.

mod acl;
mod agent;
mod agent_checks;
mod agent_control;
mod agent_health;
mod agent_host;
mod agent_metrics;
mod agent_services;
mod agent_stats;
mod authorize;
mod autopilot;
mod autopilot_zones;
mod ca;
mod catalog;
mod changes;
mod cluster;
mod config;
mod coordinate;
mod datacenters;
mod doctor;
mod dry_run;
mod envoys;
mod event;
mod explain_connection;
mod explain_dns;
mod failover;
mod filtering;
mod folders;
mod grid;
mod health;
mod history;
mod inspect;
mod intentions;
mod keyring;
mod kv;
mod mesh;
mod migration;
mod narrowing;
mod openapi;
mod parameters;
mod pool;
mod query;
mod raft;
mod registration;
mod replacement;
mod restore_plan;
mod service_ca;
mod session;
mod snapshot;
mod status;
mod summary;
mod table;
mod txn;
mod upgrade;
mod verb;

use std::future::Future;
use std::pin::Pin;
use std::sync::LazyLock;

use hyper::{Method, StatusCode};
use quorate_base::account::NoRoom;
use quorate_protocol::{Access, ProposeError, RateLimited, ReadError, Refusal, Resource, calls};
use quorate_state::{Operation, Response};

pub(crate) use self::verb::Verb;
use crate::ask::Ask;
use crate::call::Call;
use crate::query::declared::Takes;
use crate::reply::{Outcome, Refused};

pub(crate) type HandlerFuture = Pin<Box<dyn Future<Output = Result<Outcome, Refused>> + Send>>;

/// What a route does for a method.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// The request is a query about the state.
    Ask(fn(&Call) -> Result<Ask, Refused>),
    /// It is refused, whatever it says.
    Refuse(fn(&Call) -> Refused),
    /// Anything else.
    Do(fn(Call) -> HandlerFuture),
}

/// The permission that a client needs. A test holds each route to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// None: anybody gets the same answer.
    Nothing,
    /// This one, or the node or the agent refuses the request.
    To(Resource, Access),
    /// Reading this resource, or the node or the agent leaves entries out.
    Sees(Resource),
    /// This one, for the agent's own name. It is checked before the handler, which asks nobody who would refuse.
    Own(Resource, Access),
    /// This permission, for something that concerns the whole cluster. It is checked before the handler runs. A client
    /// agent lets the servers decide, even if it doesn't enforce ACLs itself.
    Cluster(Resource, Access),
}

pub(crate) struct Route {
    /// The path; with a slash at the end, all paths below it.
    pub(crate) pattern: &'static str,
    /// The methods, in the order in which `Allow` lists them.
    pub(crate) verbs: &'static [Verb],
    /// The index among all routes, which identifies its metrics.
    pub(crate) number: usize,
    /// Whether it exists only while ACLs are enabled.
    pub(crate) is_about_acls: bool,
}

impl Route {
    /// The index of a method in `verbs`.
    pub(crate) fn place_of(&self, method: &Method) -> Option<usize> {
        self.verbs.iter().position(|verb| verb.method == *method)
    }

    /// The value of `Allow`.
    pub(crate) fn allow(&self) -> String {
        self.verbs.iter().fold("OPTIONS".to_owned(), |allow, verb| allow + "," + verb.method.as_str())
    }
}

/// All routes, sorted by pattern.
static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let mut entries: Vec<_> = table::entries().collect();
    entries.sort_by_key(|(pattern, _)| *pattern);
    let numbered = entries.into_iter().enumerate();
    numbered
        .map(|(number, (pattern, verbs))| Route {
            pattern,
            verbs,
            number,
            is_about_acls: table::is_about_acls(pattern),
        })
        .collect()
});

/// The busiest routes, which are tried first.
static HOT: LazyLock<[Option<&'static Route>; 3]> =
    LazyLock::new(|| ["/v1/kv/", "/v1/health/service/", "/v1/health/node/"].map(exactly));

pub(crate) fn all() -> &'static [Route] {
    &ROUTES
}

/// One method of a route, as it is declared.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    pub method: &'static str,
    /// The path; with a slash at the end, all paths below it.
    pub pattern: &'static str,
    /// The permission that a client needs.
    pub needs: Needs,
    /// What it takes; `None` if it refuses every request.
    pub takes: Option<Takes>,
}

/// All methods of all routes.
pub fn described() -> impl Iterator<Item = Declaration> {
    all().iter().flat_map(|route| {
        route.verbs.iter().map(|verb| Declaration {
            method: verb.method.as_str(),
            pattern: route.pattern,
            needs: verb.needs,
            takes: (!matches!(verb.action, Action::Refuse(_))).then_some(verb.takes),
        })
    })
}

/// What the route of a request takes. Without a route, that is what every route takes.
pub(crate) fn takes(method: &Method, path: &str) -> &'static Takes {
    let Found::Route(route, _) = find(path) else { return &Takes::NOTHING };
    route.place_of(method).map_or(&Takes::NOTHING, |place| &route.verbs[place].takes)
}

/// What a path leads to.
pub(crate) enum Found {
    /// A route; the number says where the raw path continues after the pattern.
    Route(&'static Route, usize),
    /// Nothing, but with a slash at the end it would be a route.
    SlashMissing,
    Nothing,
}

/// How many bytes of a clean raw path are the pattern of its route.
pub(crate) fn pattern_length(path: &str) -> Option<usize> {
    match find(path) {
        Found::Route(_, rest_at) => Some(rest_at),
        Found::SlashMissing | Found::Nothing => None,
    }
}

/// Finds the route of a clean raw path.
pub(crate) fn find(path: &str) -> Found {
    for hot in HOT.iter().flatten() {
        if path.starts_with(hot.pattern) {
            return Found::Route(hot, hot.pattern.len());
        }
    }
    if let Some(route) = of_named_query(path) {
        return Found::Route(route, QUERY.len());
    }
    if let Some(route) = exactly(path) {
        return Found::Route(route, path.len());
    }
    if is_with_slash(path) {
        return Found::SlashMissing;
    }
    for (slash, _) in path.rmatch_indices('/') {
        if let Some(route) = exactly(&path[..=slash]) {
            return Found::Route(route, slash + 1);
        }
    }
    Found::Nothing
}

/// What the paths of single prepared queries start with.
const QUERY: &str = "/v1/query/";

/// The route of a path that continues after the name of a prepared query.
fn of_named_query(path: &str) -> Option<&'static Route> {
    let (_, last) = path.strip_prefix(QUERY)?.rsplit_once('/')?;
    exactly(&format!("{QUERY}*/{last}"))
}

/// Whether a path is a pattern once a slash is added. Then that route is meant, not a shorter pattern that would match
/// too.
fn is_with_slash(path: &str) -> bool {
    let wanted = || path.bytes().chain(*b"/");
    ROUTES.binary_search_by(|route| route.pattern.bytes().cmp(wanted())).is_ok()
}

fn exactly(pattern: &str) -> Option<&'static Route> {
    let place = ROUTES.binary_search_by(|route| route.pattern.cmp(pattern)).ok()?;
    Some(&ROUTES[place])
}

/// Commits an operation in the datacenter that the request names, and returns the state's response.
async fn propose(call: &Call, operation: Operation) -> Result<Response, Refused> {
    call.ask(calls::commit(operation)).await
}

/// Commits an operation that answers nothing. If the state refuses it, that is a conflict.
async fn commit(call: &Call, operation: Operation) -> Result<Outcome, Refused> {
    match propose(call, operation).await? {
        Response::Refused(refusal) => Err(Refusal::Conflict(refusal.to_string()).into()),
        _ => Ok(Outcome::empty()),
    }
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal {
            Refusal::NotWritten(error) => return error.into(),
            Refusal::Invalid(_) | Refusal::TooCostly(_) => StatusCode::BAD_REQUEST,
            Refusal::AclsDisabled => StatusCode::UNAUTHORIZED,
            Refusal::Denied(_) => StatusCode::FORBIDDEN,
            Refusal::NotFound(_) => StatusCode::NOT_FOUND,
            Refusal::Conflict(_) => StatusCode::CONFLICT,
            Refusal::NotRead(ReadError::TooManyWatches(_))
            | Refusal::NoRoom(_)
            | Refusal::Busy(_)
            | Refusal::LinkBusy(_)
            | Refusal::RateLimited(RateLimited::RetryElsewhere | RateLimited::AtAgent) => StatusCode::TOO_MANY_REQUESTS,
            Refusal::NeedsNewerFormat(_) => StatusCode::NOT_IMPLEMENTED,
            Refusal::RateLimited(RateLimited::RetryLater) => StatusCode::SERVICE_UNAVAILABLE,
            // Some of these are the client's mistakes, but Consul's clients expect this status for them.
            Refusal::Rejected(_)
            | Refusal::Filter(_)
            | Refusal::UnknownField(_)
            | Refusal::NothingToRemove(_)
            | Refusal::ConnectDisabled
            | Refusal::NeedsOwnServers(_)
            | Refusal::NoPath
            | Refusal::NotPrimary
            | Refusal::NotRead(_)
            | Refusal::Remote(_)
            | Refusal::Unsendable(_)
            | Refusal::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self { status, text: refusal.to_string().into() }
    }
}

impl From<NoRoom> for Refused {
    fn from(error: NoRoom) -> Self {
        Self::overloaded(error.to_string())
    }
}

impl From<ProposeError> for Refused {
    fn from(error: ProposeError) -> Self {
        match &error {
            ProposeError::NotLeader { leader: None } => Self::internal("No cluster leader"),
            ProposeError::NotLeader { leader: Some((_, leader)) } => Self::internal(format!(
                "this server is not the leader, so the write did not take place; {} at {} is",
                leader.name, leader.address
            )),
            ProposeError::Overloaded { .. } => Self::overloaded(error.to_string()),
            ProposeError::TooLarge { .. } => Self::too_large(error.to_string()),
            ProposeError::DiskFull { reason } => {
                Self::internal(format!("{reason}; the write did not take place; reads still work"))
            }
            ProposeError::LeadershipLost | ProposeError::Timeout { .. } | ProposeError::Stopped { .. } => {
                Self::internal(error.to_string())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pattern_of(path: &str) -> Option<(&'static str, usize)> {
        match find(path) {
            Found::Route(route, rest_at) => Some((route.pattern, rest_at)),
            _ => None,
        }
    }

    #[test]
    fn a_path_without_its_final_slash_does_not_match_a_shorter_pattern() {
        for path in ["/v1/kv", "/v1/agent/service/deregister", "/v1/agent/service/maintenance"] {
            assert!(matches!(find(path), Found::SlashMissing), "{path}");
        }
        assert_eq!(pattern_of("/v1/agent/service/deregisters"), Some(("/v1/agent/service/", 18)));
    }

    #[test]
    fn paths_find_their_routes() {
        assert_eq!(pattern_of("/v1/kv/a/b"), Some(("/v1/kv/", 7)));
        assert_eq!(pattern_of("/v1/kv/"), Some(("/v1/kv/", 7)));
        assert_eq!(pattern_of("/v1/health/service/web"), Some(("/v1/health/service/", 19)));
        assert_eq!(pattern_of("/v1/catalog/nodes"), Some(("/v1/catalog/nodes", 17)));
        assert_eq!(pattern_of("/v1/acl/policy/name/x"), Some(("/v1/acl/policy/name/", 20)));
        assert_eq!(pattern_of("/v1/acl/policy/x/y"), Some(("/v1/acl/policy/", 15)));
        for path in ["/", "/v1", "/v1/", "/v1/catalog/nodes/", "/v1/nothing", "/v2/kv/a"] {
            assert_eq!(pattern_of(path), None, "{path}");
        }
        assert!(matches!(find("/v1/kv"), Found::SlashMissing));
        assert!(matches!(find("/v1/nothing"), Found::Nothing));
    }

    #[test]
    fn no_pattern_is_repeated() {
        assert!(all().windows(2).all(|pair| pair[0].pattern < pair[1].pattern));
        assert!(HOT.iter().all(Option::is_some));
    }

    #[test]
    fn allow_names_options_first() {
        let Found::Route(route, _) = find("/v1/kv/a") else { panic!("the route of keys") };
        assert_eq!(route.allow(), "OPTIONS,GET,PUT,DELETE");
    }
}
