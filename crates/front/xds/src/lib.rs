//! xDS, the protocol that configures Envoy and gRPC programs. docs/internals/xds.md has the design.
//!
//! | module | what it does |
//! |---|---|
//! | `inputs` | what a proxy's configuration depends on |
//! | `plan` | the pure function from those inputs to Envoy's resources, as JSON |
//! | `schema`, `resources` | JSON becomes protobuf, once for all streams that need the same |
//! | `delta`, `world` | pure machines that decide what a client gets next, one for each variant of the protocol |
//! | `follow` | keeps inputs current, with blocking queries that streams share |
//! | `wire`, `streams`, `server` | the messages, a call's permission and its loop, and connections |
//!
//! **Invariants**
//! - A stream gets only what its own token may read, and lasts only while that may write its service. A client agent
//!   notices a change of the token when its cached copy expires.
//! - An input that can't be read changes nothing that a proxy already has.
//! - Every way into a service passes `plan::guard`, in its sidecar or a terminating gateway, except the paths that its registration exposes.

mod delta;
mod error;
mod follow;
mod inputs;
mod plan;
mod resources;
mod schema;
mod server;
mod streams;
mod wire;
mod world;

pub use self::plan::Site;
pub use self::server::Server;
pub use self::streams::ProgramStatus;
