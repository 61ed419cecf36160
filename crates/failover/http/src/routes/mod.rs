//! Finds the route for a request. The routes themselves are in [`table`].

mod table;

use quorate_base::spelling::did_you_mean;
use quorate_failover::Refactoring;
use quorate_topology::{InstanceKey, Refused};

pub(crate) use table::ROUTES;

use crate::answer::{Outcome, refused};
use crate::arguments::{Arguments, Query, parse_query, unescape};
use crate::changes::{Edit, Operation};
use crate::local::{Here, Plan};
use crate::reads::Scene;

/// What answers a route. The kind also says where that happens, and who may ask.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// For load balancers: this server answers anybody.
    Check(fn(&Here, &Arguments) -> Outcome),
    /// For load balancers: the leader answers anybody.
    LeaderCheck,
    /// This server answers about itself.
    Local(fn(&Here, &Arguments) -> Outcome),
    /// The leader answers from its picture.
    Read(fn(&Scene, &Arguments) -> Outcome),
    /// The leader asks a database server where its errant transactions are.
    LocateErrant,
    /// The leader reviews the database servers.
    Review,
    /// A mutation of the registry alone.
    Edit(Edit),
    /// A mutation of database servers.
    Refactor(fn(&Arguments) -> Result<Refactoring, Refused>),
    /// A mutation that the controller makes in several steps.
    Operate(Operation),
    /// A mutation of Quorate's own cluster. The leader notes it in the audit, and then this server asks for it.
    Govern(Plan),
    /// Quorate doesn't have it, for this reason.
    Absent(&'static str),
}

impl Handler {
    pub(crate) fn is_mutation(self) -> bool {
        matches!(self, Self::Edit(_) | Self::Refactor(_) | Self::Operate(_) | Self::Govern(_))
    }

    pub(crate) fn needs_no_credential(self) -> bool {
        matches!(self, Self::Check(_) | Self::LeaderCheck)
    }
}

/// The route for a target: what follows `/api/`, with the query.
pub(crate) fn find(target: &str) -> Result<Option<(Handler, Arguments)>, Refused> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut segments = path.trim_end_matches('/').split('/').map(unescape).collect::<Result<Vec<_>, _>>()?;
    if let Some(first) = segments.first_mut() {
        *first = first.replace("enslave", "take").replace("slave", "replica");
    }
    for (pattern, handler) in ROUTES {
        let (path, declared) = pattern.split_once(' ').unwrap_or((pattern, ""));
        if let Some(arguments) = fit(path, &segments) {
            let query = declared_part(parse_query(query)?, declared, *handler)?;
            return Ok(Some((*handler, Arguments { query, ..arguments? })));
        }
    }
    Ok(None)
}

/// The parameters that a route declares. A mutation refuses all others, and a read those that look like a typo.
fn declared_part(mut query: Query, declared: &str, handler: Handler) -> Result<Query, Refused> {
    let declared = Vec::from_iter(declared.split_whitespace());
    for name in query.keys().map(String::as_str).filter(|name| !declared.contains(name)) {
        let meant = did_you_mean(name, declared.iter().copied());
        // orchestrator's web pages make changes through jQuery, which adds `_` so that no cache answers.
        if handler.is_mutation() && name != "_" || !meant.is_empty() {
            return Err(Refused(format!("this route takes no parameter {name:?}{meant}")));
        }
    }
    query.retain(|name, _| declared.contains(&name.as_str()));
    Ok(query)
}

/// The arguments in a path, if it has the shape of a pattern.
fn fit(pattern: &'static str, segments: &[String]) -> Option<Result<Arguments, Refused>> {
    let mut parts = pattern.split('/');
    let mut segments = segments.iter();
    let first = segments.next()?;
    let operation = parts.next()?.split('|').find(|name| name == first)?;
    let mut arguments = Arguments { operation, ..Arguments::default() };
    let mut server = None;
    let mut other = None;
    for part in parts {
        if segments.len() == 0 && part.ends_with('?') {
            break;
        }
        match part.trim_end_matches('?').strip_prefix('{').and_then(|name| name.strip_suffix('}')) {
            Some("server") => server = Some((segments.next()?, segments.next()?)),
            Some("other") => other = Some((segments.next()?, segments.next()?)),
            // Hooks get a UID that has the time and a colon before the id.
            Some(name @ "recovery") => {
                drop(arguments.segments.insert(name, segments.next()?.rsplit(':').next()?.into()))
            }
            Some(name) => drop(arguments.segments.insert(name, segments.next()?.clone())),
            None if segments.next()? == part => {}
            None => return None,
        }
    }
    (segments.len() == 0).then(|| {
        let server = server.map(key).transpose()?;
        let other = other.map(key).transpose()?;
        Ok(Arguments { server, other, ..arguments })
    })
}

fn key((host, port): (&String, &String)) -> Result<InstanceKey, Refused> {
    let port = port.parse().map_err(|_| Refused(format!("{port:?} is no port")))?;
    InstanceKey::new(host.trim_start_matches('[').trim_end_matches(']'), port).map_err(refused)
}
