//! What an agent knows of its Envoys.

use tokio::time::Instant;

/// An Envoy that is connected to this agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvoyStatus {
    /// The id of its registration.
    pub id: String,
    /// The service behind it; empty until it is registered.
    pub service: String,
    pub version: String,
    /// Whether it has answered everything that there is for it.
    pub is_current: bool,
    /// Since when it owes an answer, and has sent nothing.
    pub silent_since: Option<Instant>,
    /// What it has rejected, and why.
    pub rejections: Vec<String>,
    /// What it can't be given, and why.
    pub problems: Vec<String>,
}
