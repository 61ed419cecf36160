//! Sessions: `/v1/session/`.

use quorate_api::session::LockDelay;
use quorate_api::{ServiceCheck, SessionCreate, SessionCreated};
use quorate_base::duration::GoDuration;
use quorate_protocol::{Consistency, Query, calls, done, unexpected, validate};
use quorate_state::{
    MEMBERSHIP_CHECK, Operation, Response, ServiceCheckReference, Session, SessionId, SessionReference, Stamp,
};

use crate::ask::Ask;
use crate::call::{Call, DECODE_FAILED};
use crate::render::Form;
use crate::reply::{Outcome, Refused};
use crate::settings::Settings;
use crate::views;

/// How long the keys of an ended session can't be acquired, by default.
const DEFAULT_LOCK_DELAY: GoDuration = GoDuration(15 * GoDuration::SECOND.0);

const MISSING_SESSION: &str = "Missing session";

pub(super) fn ask_info(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    let id = SessionReference(call.named(MISSING_SESSION)?).id();
    Ok(Ask { query: Query::Session(id), options, form: Form::Sessions })
}

pub(super) fn ask_node(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    let node = call.named("Missing node name")?.into();
    Ok(Ask { query: Query::NodeSessions(node), options, form: Form::Sessions })
}

pub(super) fn ask_list(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    Ok(Ask { query: Query::Sessions, options, form: Form::Sessions })
}

pub(super) async fn create(mut call: Call) -> Result<Outcome, Refused> {
    let wanted: SessionCreate = call.take_decoded_or_default(DECODE_FAILED).await?;
    if !wanted.id.is_empty() {
        return Err(Refused::bad_request("The ID of a new session can't be chosen"));
    }
    // By default a session is on this agent's node, which a different datacenter doesn't have.
    if wanted.node.is_none() && call.remote_datacenter().is_some() && !call.server.node.is_server() {
        return Err(Refused::internal("cross datacenter lock must be created at server agent"));
    }
    let id = loop {
        if let Some(id) = SessionId::new(call.server.node.host().random.uuid()) {
            break id;
        }
    };
    // Consul's servers enforce their own bounds, which this agent's configuration doesn't repeat.
    let is_consuls = call.server.node.is_served_by_consul(&call.remote_datacenter().unwrap_or_default());
    let ttl_bounds = (!is_consuls).then(|| call.server.in_force().terms.limits.session_ttls());
    let session = session_of(wanted, id, &call.server.settings, ttl_bounds)?;
    let _timer = call.server.timers.session_apply.start();
    match super::propose(&call, Operation::SessionCreate(session)).await? {
        Response::Session(id) => Ok(Outcome::Ready(call.json(&SessionCreated { id: id.to_string().into() }))),
        Response::Refused(refusal) => Err(Refused::internal(format!("apply failed: {refusal}"))),
        other => Err(unexpected(&other).into()),
    }
}

/// The session that a client wants, with defaults filled in.
fn session_of(
    wanted: SessionCreate,
    id: SessionId,
    settings: &Settings,
    ttl_bounds: Option<(GoDuration, GoDuration)>,
) -> Result<Session, Refused> {
    let node = wanted.node.unwrap_or_else(|| settings.node_name.clone());
    if node.is_empty() {
        return Err(Refused::internal("Must provide Node"));
    }
    let behavior =
        validate::session_behavior(wanted.behavior.as_deref().unwrap_or_default()).map_err(Refused::internal)?;
    let ttl = validate::session_ttl(&wanted.ttl, ttl_bounds).map_err(Refused::internal)?;
    let LockDelay(lock_delay) = wanted.lock_delay.unwrap_or(LockDelay(DEFAULT_LOCK_DELAY));
    if lock_delay.0 < 0 {
        return Err(Refused::bad_request("LockDelay must not be negative"));
    }
    let reference = |check: ServiceCheck| ServiceCheckReference { id: check.id, namespace: check.namespace };
    let (node_checks, checks) = node_checks(wanted.node_checks, wanted.checks);
    Ok(Session {
        id,
        name: wanted.name,
        node,
        lock_delay_ns: lock_delay.0,
        behavior,
        ttl: wanted.ttl,
        ttl_ms: ttl.as_ms(),
        node_checks,
        checks,
        service_checks: wanted.service_checks.map(|checks| checks.into_iter().map(reference).collect()),
        stamp: Stamp::default(),
    })
}

/// The node checks that a session depends on: `NodeChecks`, and `Checks`, which is the older name. An empty list under
/// either name means no checks; the default is not shown under the older name.
fn node_checks(
    node_checks: Option<Option<Vec<String>>>,
    checks: Option<Option<Vec<String>>>,
) -> (Option<Vec<String>>, Vec<String>) {
    let default = || Some(vec![MEMBERSHIP_CHECK.to_owned()]);
    let node_checks = node_checks.unwrap_or_else(default);
    let checks = checks.unwrap_or_else(default).unwrap_or_default();
    if checks.is_empty() {
        return (Some(Vec::new()), Vec::new());
    }
    let is_none = node_checks.as_ref().is_none_or(Vec::is_empty);
    let is_default = checks == [MEMBERSHIP_CHECK];
    (node_checks, if is_none || is_default { Vec::new() } else { checks })
}

pub(super) async fn destroy(call: Call) -> Result<Outcome, Refused> {
    let name = call.named(MISSING_SESSION)?;
    // A session that can't exist is not there, and that is no error.
    if let Some(id) = session_named(&call, name).await? {
        let _timer = call.server.timers.session_apply.start();
        done(super::propose(&call, Operation::SessionDestroy(id)).await?)?;
    }
    Ok(Outcome::Ready(call.json(&true)))
}

pub(super) async fn renew(call: Call) -> Result<Outcome, Refused> {
    let name = call.named(MISSING_SESSION)?;
    let _timer = call.server.timers.session_renew.start();
    let session = match session_named(&call, name.clone()).await? {
        Some(id) => call.ask(calls::renew_session(id)).await?,
        None => None,
    };
    match session {
        Some(session) => Ok(Outcome::Ready(call.json(&[views::session(&session)]))),
        None => Err(Refused::not_found(format!("Session id '{name}' not found"))),
    }
}

/// The session with this name; `None` if no session can have that name. The datacenter that was asked has to say so.
async fn session_named(call: &Call, name: String) -> Result<Option<SessionId>, Refused> {
    let id = SessionReference(name).id();
    if id.is_none() {
        call.ask(calls::read(Query::Session(None), Consistency::Default)).await?;
    }
    Ok(id)
}

#[cfg(test)]
mod tests {
    use quorate_api::go_json;

    use super::*;

    fn session(body: &str) -> Result<Session, String> {
        let settings = Settings { node_name: "n1".into(), ..Settings::default() };
        let wanted = go_json::from_request(body.as_bytes()).unwrap();
        let id = SessionId::new(uuid::Uuid::from_u128(1)).unwrap();
        session_of(wanted, id, &settings, Some(crate::settings::Limits::default().session_ttls()))
            .map_err(|refused| refused.text.into_owned())
    }

    #[test]
    fn checks_can_be_given_under_the_older_name() {
        for (body, node_checks, checks) in [
            ("{}", Some(&["serfHealth"][..]), &[][..]),
            (r#"{"Checks":[]}"#, Some(&[]), &[]),
            (r#"{"NodeChecks":[]}"#, Some(&[]), &[]),
            (r#"{"Checks":["a"]}"#, Some(&["serfHealth"]), &["a"]),
            (r#"{"Checks":["serfHealth"]}"#, Some(&["serfHealth"]), &[]),
            (r#"{"NodeChecks":["a"]}"#, Some(&["a"]), &[]),
            (r#"{"NodeChecks":["a"],"checks":["a","b"]}"#, Some(&["a"]), &["a", "b"]),
            (r#"{"NodeChecks":["a"],"Checks":[]}"#, Some(&[]), &[]),
            (r#"{"NodeChecks":[],"Checks":["b"]}"#, Some(&[]), &[]),
            (r#"{"NodeChecks":null}"#, None, &[]),
            (r#"{"Checks":null}"#, Some(&[]), &[]),
        ] {
            let session = session(body).unwrap();
            let owned = |list: &[&str]| list.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>();
            assert_eq!((session.node_checks, session.checks), (node_checks.map(owned), owned(checks)), "{body}");
        }
    }

    #[test]
    fn times_to_live_have_bounds() {
        assert_eq!(session(r#"{"ttl":"15.0s"}"#).unwrap().ttl_ms, 15_000);
        assert_eq!(session(r#"{"TTL":"0s"}"#).unwrap().ttl_ms, 0);
        for (ttl, text) in [
            ("9s", "Invalid Session TTL '9000000000', must be between [10s=24h0m0s]"),
            ("-5s", "Invalid Session TTL '-5000000000', must be between [10s=24h0m0s]"),
            ("x", r#"Session TTL 'x' invalid: time: invalid duration "x""#),
        ] {
            assert_eq!(session(&format!(r#"{{"TTL":"{ttl}"}}"#)).unwrap_err(), text);
        }
    }

    #[test]
    fn lock_delays_may_be_zero_but_not_negative() {
        for (body, ns) in [
            ("{}", 15_000_000_000),
            (r#"{"LockDelay":0}"#, 0),
            (r#"{"LockDelay":"0.001s"}"#, 1_000_000),
            (r#"{"LockDelay":5}"#, 5_000_000_000),
        ] {
            assert_eq!(session(body).unwrap().lock_delay_ns, ns, "{body}");
        }
        assert_eq!(session(r#"{"LockDelay":"-1s"}"#).unwrap_err(), "LockDelay must not be negative");
    }
}
