//! What openraft needs from us: storage, network, runtime and state machine. Its types never leave this crate.

pub(crate) mod chores;
pub(crate) mod convert;
mod entry;
pub(crate) mod erased;
pub(crate) mod network;
pub(crate) mod receive;
pub(crate) mod replay;
pub(crate) mod runtime;
pub(crate) mod state_machine;
pub(crate) mod storage;
#[cfg(test)]
mod suite;
pub(crate) mod type_config;
mod watch;
