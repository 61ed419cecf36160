//! Why an agent refused a request. Where Consul has a message, so that clients may match it, the text is the same.

/// Why a definition is not acceptable. Nothing changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DefinitionError {
    #[error("Invalid check: {0}")]
    Check(String),
    #[error("Invalid Service Meta: {0}")]
    Meta(String),
    /// The service's kind, proxy and Connect settings don't fit together.
    #[error("Validation failed: {0}")]
    Mesh(String),
    #[error("{0}")]
    Other(String),
}

impl From<serde_json::Error> for DefinitionError {
    fn from(error: serde_json::Error) -> Self {
        Self::Other(error.to_string())
    }
}

/// Why a request to the agent failed. Nothing changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AgentError {
    /// The definition is not acceptable.
    #[error(transparent)]
    Definition(#[from] DefinitionError),
    /// No service has this id.
    #[error("Unknown service ID {0:?}. Ensure that the service ID is passed, not the service name.")]
    UnknownService(String),
    /// No check has this id.
    #[error("Unknown check ID {0:?}. Ensure that the check ID is passed, not the check name.")]
    UnknownCheck(String),
    /// A check names a service that does not exist.
    #[error("ServiceID {0:?} does not exist")]
    NoService(String),
    /// Only TTL checks take reports.
    #[error("CheckID {0:?} does not have associated TTL")]
    NotTtl(String),
    /// Scripts are disabled for requests.
    #[error(
        "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true"
    )]
    RemoteScripts,
    /// Scripts are disabled.
    #[error(
        "Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or \
         'enable_local_script_checks' to true"
    )]
    Scripts,
    /// The entry belongs to the server.
    #[error("{0:?} belongs to the server itself and can't be registered")]
    Protected(String),
    /// The caller lacks a right.
    #[error("{0}")]
    Denied(String),
    /// A sidecar has no port, and the agent assigns none.
    #[error("no port provided for sidecar_service and auto-assignment disabled in config")]
    NoSidecarPorts,
    /// A sidecar has no port, and all of this range are taken.
    #[error("no port provided for sidecar_service and none left in the configured range [{0}, {1}]")]
    SidecarPortsUsedUp(u16, u16),
    /// The servers did not say whether a sidecar may be registered.
    #[error("the sidecar can't be registered now: {0}")]
    Servers(String),
    /// The limit is reached.
    #[error("there are {0} already, which is the limit")]
    TooMany(usize),
    /// The registration could not be written to disk. It is in effect, but lost if the agent stops before a retry
    /// succeeds.
    #[error("it is in effect but could not be written to disk: {0}")]
    NotKept(String),
}
