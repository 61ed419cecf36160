//! Access control: finds the [`Rights`](crate::Rights) of a caller (`resolve`, `lookup`), decides whether they cover a request
//! (`admission`, `needs`), and carries out changes to tokens, policies and roles (`write`) and logins (`login`) at the
//! leader.
//!
//! **Invariants**
//! - Whatever reads or writes the state is decided by a server, on a state that is as fresh as the request asks for. A
//!   client agent's cache decides only what that agent answers itself.
//! - An answer is screened while it is computed, and its caller's rights are part of the key under which it is shared.
//! - A question that waits also watches its caller's rights.

mod admission;
mod login;
mod lookup;
mod needs;
mod resolve;
mod validate;
mod write;

pub use needs::proxy_destination;
pub use validate::template as checked_template;
