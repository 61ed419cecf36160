//! Keeps an update from erasing what its body doesn't mention.
//!
//! An update replaces the whole object, and to the decoder a missing field looks like an empty one. So a handler gets
//! the body of an update only as a [`Replacement`], which yields it after a comparison with the stored object.
//!
//! A body with a `ModifyIndex` is a whole object: it was read from the API, or comes from Go's client, which leaves out
//! empty lists. What it lacks is meant to be empty.

use std::collections::BTreeMap;

use hyper::StatusCode;
use quorate_api::go_json;
use quorate_json::is_blank;
use quorate_protocol::{Answer, Consistency, Query, calls};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::call::{Call, without_namespace};
use crate::reply::Refused;

/// The fields that an update must not lose by silence. A body that has one field of a group sets the whole group.
#[derive(Clone, Copy)]
pub(super) enum Guarded {
    /// Without them, more is allowed. Only an empty value removes one.
    Restrictions(Groups),
    /// An update that changes nothing else may leave them out: it can only be meant to remove them. Some clients have no
    /// other way to revoke a token's last policy.
    Settings(Groups),
}

type Groups = &'static [&'static [&'static str]];

/// The fields that a body has with a value other than `null`.
struct Mentioned(Vec<String>);

impl Mentioned {
    fn in_body(body: &[u8]) -> Self {
        let fields: BTreeMap<String, Value> = go_json::from_slice(body).unwrap_or_default();
        Self(fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, _)| name).collect())
    }

    fn has(&self, field: &str) -> bool {
        self.0.iter().any(|name| name.eq_ignore_ascii_case(field))
    }
}

/// The body of an update, which has not been compared with the stored object yet.
pub(super) struct Replacement<T> {
    sent: T,
    mentioned: Mentioned,
}

impl<T: DeserializeOwned + Serialize + Send + 'static> Replacement<T> {
    /// Reads and decodes the body. The error begins with `failed`.
    pub(super) async fn take(call: &mut Call, failed: &'static str) -> Result<Self, Refused> {
        let body = call.take_json_body().await?;
        let decode =
            move |body: &[u8]| Ok(Self { sent: without_namespace(body, failed)?, mentioned: Mentioned::in_body(body) });
        call.server.decode(body, decode).await
    }

    /// The body, unless it would erase a guarded field. `query` finds the stored object, and is `None` for a new one.
    /// `shown` turns its answer into what the API shows.
    pub(super) async fn over<S: Serialize>(
        self,
        call: &Call,
        guarded: Guarded,
        query: Option<Query>,
        shown: impl FnOnce(&Answer) -> Option<S>,
    ) -> Result<T, Refused> {
        let (Guarded::Restrictions(groups) | Guarded::Settings(groups)) = guarded;
        let is_silent = |group: &&&[&str]| !group.iter().any(|field| self.mentioned.has(field));
        let mut missing = Vec::from_iter(groups.iter().filter(is_silent).flat_map(|group| group.iter().copied()));
        let Some(query) = query.filter(|_| !missing.is_empty() && !self.mentioned.has("ModifyIndex")) else {
            return Ok(self.sent);
        };
        let stored = match call.ask(calls::read(query, Consistency::Default)).await {
            Ok(answered) => shown(answered.content()),
            // Who may not read it may not write it either, and learns that from the write.
            Err(refused) if refused.status == StatusCode::FORBIDDEN => None,
            Err(refused) => return Err(refused),
        };
        let Some(stored) = stored.and_then(|stored| serde_json::to_value(stored).ok()) else { return Ok(self.sent) };
        let sent = serde_json::to_value(&self.sent).unwrap_or_default();
        let changes =
            |field: &str| stored[field] != sent[field] && !(is_blank(&stored[field]) && is_blank(&sent[field]));
        missing.retain(|field| changes(field));
        let changes_more =
            sent.as_object().into_iter().flatten().any(|(field, _)| self.mentioned.has(field) && changes(field));
        if missing.is_empty() || matches!(guarded, Guarded::Settings(_)) && !changes_more {
            return Ok(self.sent);
        }
        Err(Refused::bad_request(format!(
            "An update replaces the whole object, so this one would erase {}. Send each with its present value, or with \
             the new one",
            missing.join(", ")
        )))
    }
}
