//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod acl;
mod acl_commands;
mod certificates;
mod cluster;
mod commands;
mod debug;
mod dns_reload;
mod failover;
mod failover_commands;
mod import;
mod layers;
mod listeners;
mod local_agent;
mod lock;
mod login;
mod readme;
mod registration;
mod releases;
mod reload;
mod running;
mod services;
mod stalled_log;
mod start;
mod stopping;
mod tls;
mod watches;
