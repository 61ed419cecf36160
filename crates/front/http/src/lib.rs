//! The `/v1` server: Consul's HTTP API on top of a [`quorate_node::Handle`].
//!
//! Hyper serves the connections ([`connection`]) and a single table has the routes ([`routes`]). A request is answered
//! by a handler, or it is a query about the state ([`ask`]), which can be parked until its answer changes.
//!
//! **Invariants**
//! - Only this crate and `quorate-api` know JSON field names, status codes and headers.
//! - What clients act on (status, headers, error texts) is the same as in Consul 1.13.9, unless `docs/compatibility/`
//!   says why not.
//! - Every queue, cache and table has a limit in [`Settings`], in [`Terms`] or in a named constant, and the error past
//!   it says so.
//! - A parked query is answered when its answer changes, when the whole state is replaced, when its time is up, or when
//!   the server stops, and for no other reason.
//! - A handler sees only the parameters that its route declares. `query::admission` decides about all others.
//! - Every text of a request reaches the audit log or the request log through `redact`.

mod acl;
mod answers;
mod ask;
mod audit;
mod blocked_paths;
mod body;
mod call;
mod catalog_log;
mod central;
mod config_form;
mod connection;
mod content_hash;
mod date;
mod dispatch;
mod encode;
mod everywhere;
mod go;
mod gzip;
mod intention_cache;
mod labelled;
mod large;
mod local;
mod measure;
mod networks;
mod options;
mod origins;
mod path;
mod places;
mod prepared;
mod query;
mod redact;
mod render;
mod reply;
mod request_log;
mod routes;
mod rules;
mod server;
mod settings;
mod shared;
mod stream;
mod summaries;
pub mod tls;
mod ui;
mod ui_files;
mod views;

pub use audit::AuditSink;
pub use blocked_paths::{UselessBlock, check_blocked};
pub use local::{HookError, Hooks, Leaving, Local, LogSource, Reloading, SettingToken, Xds};
pub use networks::{InvalidNetwork, Network};
pub use origins::{InvalidOrigin, Origin};
pub use query::declared::{Kind as ParameterKind, Parameter, Takes};
pub use routes::{Declaration, Needs, described as routes};
pub use rules::is_header;
pub use server::Server;
pub use settings::{Limits, Settings, Terms, Ui};
pub use stream::Listener;
pub use ui_files::UiFiles;

/// The decoders of a request's target, for the fuzzer. None of them panics, whatever the input.
pub mod target {
    pub use crate::path::{BrokenEscape, cleaned, decode};
    pub use crate::query::{MalformedQuery, Parameters};
}
