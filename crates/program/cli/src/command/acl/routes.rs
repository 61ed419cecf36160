//! Asks an agent about ACLs, and finds entries by a prefix of their id.

use quorate_api::client::{Client, Error, Query, RawAnswer};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::command::connect;
use crate::command::output::{Failure, print};
use crate::flags::{AgentFlags, HttpFlags};

/// The length of a UUID. Anything else is taken for a prefix.
const ID_LENGTH: usize = 36;

/// The token of requests that have none.
const ANONYMOUS_ACCESSOR: &str = "00000000-0000-0000-0000-000000000002";

/// A kind of entry that has ids.
pub(super) struct Kind {
    /// What messages call it.
    pub(super) noun: &'static str,
    /// What messages about prefixes call it.
    short_noun: &'static str,
    /// The route that lists it.
    pub(super) list: &'static str,
    /// The words that may stand for built-in entries, and their ids.
    built_in: &'static [(&'static str, &'static str)],
}

pub(super) const TOKEN: Kind =
    Kind { noun: "token", short_noun: "token", list: "acl/tokens", built_in: &[("anonymous", ANONYMOUS_ACCESSOR)] };
pub(super) const POLICY: Kind = Kind {
    noun: "policy",
    short_noun: "policy",
    list: "acl/policies",
    built_in: &[
        ("global-management", "00000000-0000-0000-0000-000000000001"),
        ("builtin/global-read-only", "00000000-0000-0000-0000-000000000002"),
    ],
};
pub(super) const ROLE: Kind = Kind { noun: "role", short_noun: "role", list: "acl/roles", built_in: &[] };
pub(super) const BINDING_RULE: Kind =
    Kind { noun: "binding rule", short_noun: "rule", list: "acl/binding-rules", built_in: &[] };

/// The part of a listed entry that names it.
#[derive(Deserialize)]
struct Identified {
    #[serde(rename = "ID", alias = "AccessorID")]
    id: String,
}

/// The routes below `/v1`. Errors are texts, which the caller puts after what it was doing.
pub(in crate::command) struct Routes {
    client: Client,
    query: Query,
}

impl Routes {
    /// Those of the agent that the flags name.
    pub(in crate::command) async fn of(flags: &AgentFlags) -> Result<Self, Failure> {
        Ok(Self { client: flags.client().await?, query: flags.query() })
    }

    /// The routes of the agent that the flags name, for commands that have no tenant flags.
    pub(super) async fn at(flags: &HttpFlags) -> Result<Self, Failure> {
        Ok(Self { client: flags.client().await?, query: flags.query() })
    }

    /// Those of the agent itself, for a command that acts on it.
    pub(super) async fn local(flags: &HttpFlags) -> Result<Self, Failure> {
        Ok(Self { client: flags.local_client().await?, query: flags.query() })
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, route: &str, parameters: &[(&str, &str)]) -> Result<T, String> {
        decode(self.client.raw_get(&path(route), parameters, &self.query).await)
    }

    /// Reads an entry that may not exist.
    pub(super) async fn find<T: DeserializeOwned>(&self, route: &str) -> Result<Option<T>, String> {
        match self.client.raw_get(&path(route), &[], &self.query).await {
            Ok(answer) if answer.status == 404 => Ok(None),
            answer => decode(answer),
        }
    }

    pub(super) async fn put<T: DeserializeOwned>(&self, route: &str, body: &impl Serialize) -> Result<T, String> {
        decode(self.client.raw_put(&path(route), &[], encode(body)?).await)
    }

    pub(in crate::command) async fn post<T: DeserializeOwned>(
        &self,
        route: &str,
        body: &impl Serialize,
    ) -> Result<T, String> {
        decode(self.client.raw_post(&path(route), encode(body)?).await)
    }

    /// Deletes an entry and says so. `noun` is its kind as a sentence starts with it.
    pub(super) async fn delete(&self, noun: &str, route: &str, id: &str) -> Result<(), Failure> {
        let path = path(&format!("{route}/{id}"));
        let failed = format!("Error deleting the {}", noun.to_lowercase());
        let read = self.client.raw_get(&path, &[], &Query::default()).await.map_err(Failure::of(&failed))?;
        // An id that names nothing is not repeated, since it may be a token's secret.
        let failed = if read.status == 200 { format!("Error deleting {} {id:?}", noun.to_lowercase()) } else { failed };
        // For a missing token or policy, the status is 403. Whoever really may not read it can't delete it either.
        connect::delete(&self.client, &path, &[], !matches!(read.status, 403 | 404), &failed).await?;
        print(format!("{noun} {id:?} deleted successfully"))
    }

    /// The id of the entry that a command is about.
    pub(super) async fn id(&self, kind: &Kind, prefix: &str) -> Result<String, Failure> {
        self.complete(kind, prefix).await.map_err(Failure::of(&format!("Error determining {} ID", kind.noun)))
    }

    /// The only id with this prefix. A whole id is not looked up, so it needs no right to list.
    pub(super) async fn complete(&self, kind: &Kind, prefix: &str) -> Result<String, String> {
        if let Some(&(_, id)) = kind.built_in.iter().find(|(word, _)| *word == prefix) {
            return Ok(id.to_owned());
        }
        if prefix.len() == ID_LENGTH {
            return Ok(prefix.to_owned());
        }
        let entries: Vec<Identified> = self.get(kind.list, &[]).await?;
        let mut ids = entries.into_iter().map(|entry| entry.id).filter(|id| id.starts_with(prefix));
        match (ids.next(), ids.next()) {
            (Some(id), None) => Ok(id),
            (Some(_), Some(_)) => Err(format!("Partial {} ID is not unique", kind.short_noun)),
            // It may be the token's secret.
            (None, _) if kind.list == TOKEN.list => Err("No such token ID with this prefix".to_owned()),
            (None, _) => Err(format!("No such {} ID with prefix: {prefix}", kind.short_noun)),
        }
    }
}

fn path(route: &str) -> String {
    format!("/v1/{route}")
}

fn encode(body: &impl Serialize) -> Result<Vec<u8>, String> {
    serde_json::to_vec(body).map_err(|error| error.to_string())
}

/// An answer without a body counts as `null`.
fn decode<T: DeserializeOwned>(answer: Result<RawAnswer, Error>) -> Result<T, String> {
    let body = answer.and_then(RawAnswer::success).map_err(|error| error.to_string())?;
    quorate_json::from_slice(if body.is_empty() { b"null" } else { &body }).map_err(|error| error.to_string())
}
