//! What has changed, and taking it back: `/v1/history/` and `/v1/operator/history`. These routes are Quorate's own.

pub(super) mod view;

use std::collections::BTreeSet;

use hyper::StatusCode;
use quorate_api::acl::Time;
use quorate_base::duration::GoDuration;
use quorate_mesh::Kind as ConfigKind;
use quorate_protocol::calls;
use quorate_protocol::history::{
    AsOfQuery, HistoryError, HistoryReply, HistoryRequest, Kind, RevertRequest, Target, TimelineQuery, UndoRequest,
    VersionsQuery,
};
use quorate_state::history::{Horizon, Moment, SettingsChange, Undo};
use quorate_state::{Key, quote};

use self::view::{AnyView, SettingsBody};
use super::Action;
use crate::call::{Call, DECODE_FAILED};
use crate::reply::{Outcome, Refused};
use crate::rules::BLOCKED;

pub(super) const STATUS: Action = Action::Do(|call| Box::pin(answer(call, HistoryRequest::Status)));
pub(super) const LOAD: Action = Action::Do(|call| Box::pin(answer(call, HistoryRequest::Load)));

/// How many lines a timeline has by default: a few screens.
const LINES_DEFAULT: usize = 100;
/// How many versions an answer has by default. Each may be as large as a value.
const VERSIONS_DEFAULT: usize = 20;

pub(super) async fn timeline(call: Call) -> Result<Outcome, Refused> {
    let parameters = &call.parameters;
    let name = |parameter| Some(parameters.first(parameter).into_owned()).filter(|name| !name.is_empty());
    let kinds = parameters.first("kind");
    let kinds = kinds.split(',').filter(|word| !word.is_empty()).map(kind).collect::<Result<_, _>>()?;
    let query = TimelineQuery {
        kinds: without_blocked(&call, kinds)?,
        service: name("service"),
        node: name("node"),
        prefix: parameters.has("prefix").then(|| parameters.first_bytes("prefix").into()),
        since_ms: time_ms(&call, "since")?.unwrap_or(0),
        until_ms: time_ms(&call, "until")?,
        before: call.number("before")?,
        limit: call.number("limit")?.unwrap_or(LINES_DEFAULT),
    };
    Ok(scan(call, HistoryRequest::Timeline(query)))
}

/// Leaves out the kinds that would show what is behind a blocked path. No kinds stands for all.
fn without_blocked(call: &Call, mut kinds: BTreeSet<Kind>) -> Result<BTreeSet<Kind>, Refused> {
    let paths = |kind: &Kind| match kind {
        Kind::Key => &["/v1/kv/"][..],
        Kind::Config => &["/v1/config", "/v1/connect/intentions"],
        Kind::Acl => &["/v1/acl/"],
        Kind::Member | Kind::Service | Kind::Health => &["/v1/catalog/", "/v1/health/"],
        Kind::Lock => &["/v1/kv/", "/v1/session/"],
        Kind::Database => &["/v1/failover/"],
        Kind::Election | Kind::Cluster => &[],
    };
    if kinds.is_empty() {
        kinds.extend(Kind::ALL);
    }
    let in_force = call.server.in_force();
    kinds.retain(|kind| !paths(kind).iter().any(|path| in_force.rules.blocks_part_of(path)));
    if kinds.is_empty() { Err(Refused { status: StatusCode::FORBIDDEN, text: BLOCKED.into() }) } else { Ok(kinds) }
}

fn kind(word: &str) -> Result<Kind, Refused> {
    Kind::ALL.iter().copied().find(|kind| kind.word() == word).ok_or_else(|| {
        let words = Vec::from_iter(Kind::ALL.iter().map(|kind| kind.word())).join(", ");
        Refused::bad_request(format!("Each kind must be one of {words}"))
    })
}

pub(super) async fn key_versions(call: Call) -> Result<Outcome, Refused> {
    let key = whole_key(&call)?;
    versions(call, Target::Key(key))
}

pub(super) async fn config_versions(call: Call) -> Result<Outcome, Refused> {
    let rest = call.rest_text().into_owned();
    let parts = rest.split_once('/').filter(|(_, name)| !name.is_empty());
    let (kind, name) = parts.ok_or_else(|| Refused::bad_request("Must provide both a kind and a name"))?;
    let kind = ConfigKind::parse(kind).map_err(Refused::bad_request)?.word().to_owned();
    versions(call, Target::Config { kind, name: name.to_owned() })
}

fn versions(call: Call, target: Target) -> Result<Outcome, Refused> {
    let limit = call.number("limit")?.unwrap_or(VERSIONS_DEFAULT);
    let query = VersionsQuery { target, until: moment(&call)?, limit };
    Ok(scan(call, HistoryRequest::Versions(query)))
}

pub(super) async fn as_of(call: Call) -> Result<Outcome, Refused> {
    let is_prefix = call.parameters.has("recurse");
    let key = if is_prefix { Key::from(&*call.rest()) } else { whole_key(&call)? };
    let moment = moment(&call)?.ok_or_else(|| Refused::bad_request("Missing parameter at"))?;
    Ok(scan(call, HistoryRequest::AsOf(AsOfQuery { key, is_prefix, moment })))
}

pub(super) async fn undo(call: Call) -> Result<Outcome, Refused> {
    let index = call.rest_text().parse().map_err(|_| Refused::bad_request("The index must be a whole number"))?;
    let request = UndoRequest {
        undo: Undo { index, prefix: call.parameters.first_bytes("prefix").into() },
        allows_partial: call.parameters.has("partial"),
        is_dry_run: call.parameters.has("dry-run"),
    };
    if request.is_dry_run {
        return Ok(scan(call, HistoryRequest::Undo(request)));
    }
    answer(call, HistoryRequest::Undo(request)).await
}

pub(super) async fn revert(call: Call) -> Result<Outcome, Refused> {
    let request = RevertRequest {
        prefix: Key::from(&*call.rest()),
        moment: moment(&call)?.ok_or_else(|| Refused::bad_request("Missing parameter at"))?,
        allows_partial: call.parameters.has("partial"),
        is_dry_run: call.parameters.has("dry-run"),
    };
    if request.is_dry_run {
        return Ok(scan(call, HistoryRequest::Revert(request)));
    }
    answer(call, HistoryRequest::Revert(request)).await
}

pub(super) async fn purge(call: Call) -> Result<Outcome, Refused> {
    let prefix = Key::from(&*call.rest());
    answer(call, HistoryRequest::Purge(prefix)).await
}

pub(super) async fn configure(mut call: Call) -> Result<Outcome, Refused> {
    let body: SettingsBody = call.take_decoded(DECODE_FAILED).await?;
    let age = body.max_age.as_deref().map(GoDuration::parse).transpose();
    let age = age.map_err(|error| Refused::bad_request(format!("Invalid MaxAge: {error}")))?;
    if age.is_some_and(|age| age.0 < 0) {
        return Err(Refused::bad_request("MaxAge must not be negative"));
    }
    let keys = |prefixes: Vec<String>| prefixes.iter().map(|it| it.strip_prefix('/').unwrap_or(it).into()).collect();
    let change = SettingsChange {
        keeps_values: body.keep_values,
        bytes_max: body.max_bytes,
        age_max_ms: age.map(GoDuration::as_ms),
        exclude: keys(body.exclude),
        include: keys(body.include),
    };
    answer(call, HistoryRequest::Configure(change)).await
}

fn whole_key(call: &Call) -> Result<Key, Refused> {
    let key = call.rest();
    if key.is_empty() { Err(Refused::bad_request("Missing key name")) } else { Ok(Key::from(&*key)) }
}

/// The parameter `at`: an index, or a time.
fn moment(call: &Call) -> Result<Option<Moment>, Refused> {
    match call.parameters.first("at").parse() {
        Ok(index) => Ok(Some(Moment::Index(index))),
        Err(_) => Ok(time_ms(call, "at")?.map(Moment::Time)),
    }
}

/// A parameter with a time, or with a duration that says how long ago.
fn time_ms(call: &Call, name: &str) -> Result<Option<u64>, Refused> {
    let text = call.parameters.first(name);
    if !call.parameters.has(name) {
        Ok(None)
    } else if let Some(time) = Time::parse(&text) {
        Ok(Some(u64::try_from(time.ns().unwrap_or(0) / 1_000_000).unwrap_or(0)))
    } else if let Ok(ago @ GoDuration(0..)) = GoDuration::parse(&text) {
        Ok(Some(call.server.node.host().wall.now_ms().saturating_sub(ago.as_ms())))
    } else {
        let index = if name == "at" { "an index, " } else { "" };
        Err(Refused::bad_request(format!(
            "The parameter {name} must be {index}a time such as 2027-01-04T03:00:00Z, or how long ago, such as 15m"
        )))
    }
}

/// A scan may wait in a long queue. It is parked, so that it ends if its client goes away.
fn scan(call: Call, request: HistoryRequest) -> Outcome {
    Outcome::Parked(Box::pin(async {
        match answer(call, request).await {
            Ok(Outcome::Ready(reply)) => reply,
            Ok(Outcome::Parked(reply)) => reply.await,
            Err(refused) => refused.into_reply(),
        }
    }))
}

async fn answer(call: Call, request: HistoryRequest) -> Result<Outcome, Refused> {
    let must_change = matches!(
        request,
        HistoryRequest::Undo(UndoRequest { is_dry_run: false, .. })
            | HistoryRequest::Revert(RevertRequest { is_dry_run: false, .. })
    );
    let asked = calls::history(request.into(), call.options()?.consistency);
    let (outcome, freshness) = call.ask(asked).await?;
    let reply = outcome.map_err(refuse)?;
    let is_conflict = must_change && matches!(&reply, HistoryReply::Undo(report) if !report.is_done);
    // The reply may have to wait for a thread. One about a change that was made must not be refused.
    let mut held = call.server.node.workers().account().open(call.peer);
    if !must_change {
        held.add(reply.bytes())?;
    }
    let mut outcome = call.json_offloaded(freshness, move || AnyView::of(reply)).await?;
    drop(held);
    if is_conflict && let Outcome::Ready(reply) = &mut outcome {
        *reply.status_mut() = StatusCode::CONFLICT;
    }
    Ok(outcome)
}

fn refuse(error: HistoryError) -> Refused {
    let (status, text) = match error {
        HistoryError::NotActive => (
            StatusCode::NOT_IMPLEMENTED,
            "the history begins when the upgrade is finalized; see quorate operator upgrade status".to_owned(),
        ),
        HistoryError::Forgotten(Horizon { index, time_ms }) => {
            let time = Time::from_ms(time_ms);
            (StatusCode::GONE, format!("the history reaches back only to index {index}, at {time}"))
        }
        HistoryError::Restored(index) => {
            (StatusCode::GONE, format!("a snapshot was restored since then, at index {index}"))
        }
        HistoryError::TooLarge(prefix, keys) => (
            StatusCode::GONE,
            format!(
                "this change to {keys} keys was too large for the history, which keeps only the last such change, and \
                 only if the disk has room; take them from a backup with quorate kv export -snapshot=FILE {}",
                quote(prefix.as_bytes())
            ),
        ),
        HistoryError::NotFound(index) => (
            StatusCode::NOT_FOUND,
            format!("the history has no change to these keys, to a config entry or to an ACL entry at index {index}"),
        ),
        HistoryError::Future(index) => (StatusCode::BAD_REQUEST, format!("the cluster has only reached index {index}")),
        HistoryError::Invalid(reason) => (StatusCode::BAD_REQUEST, reason),
    };
    Refused { status, text: text.into() }
}
