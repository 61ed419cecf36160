//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod acl;
mod acl_commands;
mod agent_tokens;
mod certificates;
mod cluster;
mod commands;
mod configuration;
mod debug;
mod dns_reload;
mod failover;
mod failover_commands;
mod flags;
mod history;
mod hostile;
mod import;
mod intentions;
mod layers;
mod listeners;
mod local_agent;
mod lock;
mod login;
mod readme;
mod refusals;
mod registration;
mod releases;
mod reload;
mod running;
mod services;
mod snapshot_decode;
mod stalled_log;
mod start;
mod stopping;
mod tls;
mod watches;
#[cfg(not(feature = "consul"))]
mod without_consul;
