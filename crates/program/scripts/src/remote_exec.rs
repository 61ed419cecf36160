//! The protocol between `quorate exec` and the agents that run its command. It is Consul's, so the two interoperate.
//!
//! ```text
//! PREFIX/SESSION/job              what to run
//! PREFIX/SESSION/NODE/ack         NODE runs it
//! PREFIX/SESSION/NODE/out/00000   the first piece of its output; an empty one says that it still runs
//! PREFIX/SESSION/NODE/exit        its exit code
//! ```
//!
//! The requester creates the session, writes the job, and fires the event [`EVENT`] with an [`Order`]. All keys are
//! locked with the session. When it ends, they are deleted, and agents can no longer write.

use std::time::Duration;

use quorate_api::Bytes64;
use serde::{Deserialize, Serialize};

use crate::key_path::cleaned;

/// The name of the event that makes agents run a job.
pub const EVENT: &str = "_rexec";
/// The key of the job, below prefix and session.
pub const JOB: &str = "job";
/// The key by which an agent acknowledges a job, below its name.
pub const ACK: &str = "ack";
/// The key of the job's exit code, below the agent's name.
pub const EXIT: &str = "exit";
/// The prefix of the job's output, below the agent's name.
pub const OUTPUT: &str = "out";

/// Where the job is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Order {
    prefix: String,
    session: String,
}

impl Order {
    /// The job of this session, below this prefix.
    pub fn new(prefix: &str, session: &str) -> Self {
        Self { prefix: cleaned(prefix), session: session.to_owned() }
    }

    /// The session that holds the job.
    pub fn session(&self) -> &str {
        &self.session
    }

    /// The key with this name, below prefix and session.
    pub fn key(&self, name: &str) -> String {
        cleaned(&format!("{}/{}/{name}", self.prefix, self.session))
    }
}

/// What to run: a command line for the shell, the words of a command, or a script.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Job {
    /// A line for the shell.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub command: String,
    /// A program and its arguments.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    /// The content of a script file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<Bytes64<'static>>,
    /// How long without output before an agent sends a heartbeat, in nanoseconds.
    pub wait: i64,
}

impl Job {
    /// How long without output before an agent sends a heartbeat.
    pub fn wait(&self) -> Duration {
        /// Each sign of life is a write to all servers.
        const WAIT_MIN: Duration = Duration::from_millis(100);
        Duration::from_nanos(self.wait.max(0) as u64).max(WAIT_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What `consul exec` writes.
    #[test]
    fn jobs_and_orders_have_the_form_of_consul() {
        let order = r#"{"Prefix":"_rexec","Session":"s"}"#;
        assert_eq!(serde_json::to_string(&Order::new("/_rexec/", "s")).unwrap(), order);
        assert_eq!(quorate_json::from_str::<Order>(order).unwrap().key("n1/ack"), "_rexec/s/n1/ack");
        let line = Job { command: "uptime".into(), wait: 2_000_000_000, ..Job::default() };
        let script = Job { script: Some(Bytes64(b"id\n"[..].into())), wait: 1, ..Job::default() };
        for (job, text) in
            [(line, r#"{"Command":"uptime","Wait":2000000000}"#), (script, r#"{"Script":"aWQK","Wait":1}"#)]
        {
            assert_eq!(serde_json::to_string(&job).unwrap(), text);
            assert_eq!(quorate_json::from_str::<Job>(text).unwrap(), job);
        }
    }
}
