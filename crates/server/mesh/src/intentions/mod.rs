//! Intentions. Each is stored as a source in the `service-intentions` entry of its destination.

mod edit;
mod find;
pub(crate) mod http;
mod identity;
mod rules;

pub(crate) use edit::Editor;
pub use find::IntentionId;
pub(crate) use find::{all, find, from_source, to_destination};
pub use identity::Identity;
pub(crate) use rules::rules;
pub use rules::{Decision, Rules, Verdict};
