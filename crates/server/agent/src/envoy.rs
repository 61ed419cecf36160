//! What an agent knows of its Envoys.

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
    /// What it has rejected, and why.
    pub rejections: Vec<String>,
    /// What it can't be given, and why.
    pub problems: Vec<String>,
}
