//! Watches: queries that are repeated, and report each change once.
//!
//! A [`Question`] is the query, with the parameters of Consul's watches. A [`Plan`] sends it with the API's client and
//! returns only changes. The `watch` command runs one; the agent runs those in its configuration against its own
//! listener. For a prefix or a service it fetches only what has changed, if the agent can do that.

mod mirror;
mod pair;
mod plan;
mod question;

pub use self::plan::{NewAnswer, Plan};
pub use self::question::{Question, Subject};
