//! Users' scripts, and what triggers them: [watches](watch) and [remote execution](remote_exec). Both the commands and
//! an agent run these.

pub mod child;
pub mod key_path;
pub mod remote_exec;
pub mod watch;
