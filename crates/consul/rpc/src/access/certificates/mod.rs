//! Certificates for services and for this agent. Consul signs both with the same CA.

mod agents;
pub(crate) mod auto_config;
mod grant;
mod services;

pub use self::agents::Registrar;
pub(crate) use self::agents::agent_ca;
pub use self::auto_config::saved_auto_config;
pub(crate) use self::services::{ask_roots, config_fields, service_ca};
