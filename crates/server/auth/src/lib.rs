//! Auth methods: verifies who is logging in, and decides what they are granted.
//!
//! A [`Method`] is built from the settings of an auth method of type `jwt`, `oidc` or `kubernetes`. It turns a third
//! party's credential into an [`Identity`], and [`bind`] applies the method's binding rules to that. Settings,
//! decisions and error texts are those of Consul 1.13.9; docs/operating/login.md lists the differences.
//!
//! `token`, `key`, `claims`, `settings`, `identity`, `template` and `binding` are pure. The others talk to providers,
//! but only through the seam [`Web`], and take time, randomness and threads from a [`Host`](quorate_base::Host).
//!
//! **Invariants**
//! - The key decides which algorithms are possible, never the token alone. There are no symmetric keys, and nothing
//!   that a token says about where its key is (`jwk`, `jku`, `x5u`, `x5c`) is read.
//! - No claim is read before the signature is verified.
//! - Anybody can try to log in. So each attempt does bounded work, and no error repeats a credential.

mod assertion;
mod binding;
mod claims;
mod error;
mod identity;
mod jwt;
mod key;
mod kubernetes;
mod method;
mod methods;
mod oidc;
mod pkce;
mod provider;
mod remote;
mod settings;
mod template;
mod token;
mod url;
mod web;

pub use binding::{bind, check_rule};
pub use error::Error;
pub use identity::Identity;
pub use method::Method;
pub use methods::Methods;
pub use oidc::{Meta, Started};
pub use template::{fill_in, interpolate};
pub use token::JWT_BYTES_MAX;
pub use web::{Fetching, NoWeb, SystemWeb, Web};
