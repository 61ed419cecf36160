//! Config entries, and what follows from them: intentions, the discovery chain and the defaults of proxies.
//!
//! The types in [`model`] and the tables in `kinds` say which fields each kind has. `decode` reads the many spellings that
//! Consul accepts, and `encode` writes the one that the API shows. The state stores that text without reading it. So the
//! leader checks each write in [`plan`], and a release with other rules can't make servers diverge. Reads are a
//! [`ConfigQuery`].
//!
//! A single value that can't work is a [`FieldError`]. Other error texts are Consul's, because people search for them.
//!
//! **Invariant:** there is no task, socket, file, clock or randomness here. Times and ids are arguments.
//!
//! **Invariant:** an intention that can't be enforced never allows a connection.

pub mod archived;
mod chain;
mod check;
mod context;
mod coverage;
mod decode;
mod defaults;
mod encode;
mod entry;
mod error;
mod flaw;
mod gateways;
pub mod go_hash;
mod graph;
pub mod grpc;
mod intentions;
mod kinds;
mod location;
mod lookup;
pub mod model;
pub mod parts;
mod permissions;
mod plan;
mod query;
pub mod remote;
mod repeats;
#[cfg(feature = "schema")]
pub mod schema;
pub mod services;
mod shape;
#[cfg(test)]
mod tests;
mod transparent;
mod tree;
mod validate;
mod warnings;

pub use context::{Context, Error, Need};
pub use defaults::{merge_defaults, resolve_defaults};
pub use entry::{ENTRY_BYTES_MAX, Entry};
pub use error::InvalidEntry;
pub use flaw::{FieldError, Flaw};
pub use gateways::{check_host_names, check_is_no_server, host_names, linked_services, stored_entry, subset_filter};
pub use intentions::http::{Condition, HttpRequest};
pub use intentions::{Decision, Identity, IntentionId, Rules, Verdict};
pub use kinds::Kind;
pub use location::location;
pub use model::{Comparison, Intention, Test};
pub use permissions::{old_value_need, read_need};
pub use plan::{ConfigRequest, Plan, plan, plan_revert};
pub use query::{ConfigQuery, Evaluated, Outcome};
pub use tree::{Tree, from_hcl, or};
pub use validate::validate;
pub use warnings::warnings;
