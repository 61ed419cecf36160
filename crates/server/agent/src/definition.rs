//! Services and checks as the agent uses them: valid, with their defaults filled in.

use std::time::Duration;

use quorate_state::{CheckStatus, Secret, Service};

/// A service with its checks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServiceDefinition {
    /// The service; its node and stamp are empty.
    pub service: Service,
    /// Its checks, in order.
    pub checks: Vec<CheckDefinition>,
    /// The token with which it is written to the catalog; empty for the agent's default.
    pub token: Secret,
    /// The proxy to register beside it.
    pub sidecar: Option<Box<Sidecar>>,
    /// Whether it is such a proxy itself, which is removed with its service.
    pub is_sidecar: bool,
}

impl ServiceDefinition {
    /// Its id, and that of its sidecar.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&*self.service.id).chain(self.sidecar.as_deref().map(Sidecar::id))
    }
}

/// Follows the id and the name of a service in those of its sidecar.
pub const SIDECAR_SUFFIX: &str = "-sidecar-proxy";

/// A valid sidecar that may still lack its port.
#[derive(Clone, Debug, PartialEq)]
pub struct Sidecar {
    /// Its registration, without the token.
    pub(crate) body: quorate_api::ServiceDefinition,
    pub(crate) token: Secret,
}

impl Sidecar {
    pub(crate) fn id(&self) -> &str {
        &self.body.id
    }
}

/// A check: its description, and how it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckDefinition {
    /// Unique on the agent.
    pub id: String,
    /// A name for people.
    pub name: String,
    /// A description for people.
    pub notes: String,
    /// The service that it is about; empty for the node.
    pub service_id: String,
    /// Its initial status, if given.
    pub status: Option<CheckStatus>,
    /// What it does.
    pub check: Check,
    /// How often it runs; zero if it doesn't.
    pub interval: Duration,
    /// How long a run may take; zero for the default.
    pub timeout: Duration,
    /// The interval as clients see it.
    pub interval_text: String,
    /// The time-out as clients see it.
    pub timeout_text: String,
    /// How many results in a row it takes to change the status.
    pub thresholds: Thresholds,
    /// How long it may be critical before its service is deregistered.
    pub deregister_after: Option<Duration>,
    /// How many bytes of output are kept; `None` for the agent's setting.
    pub output_bytes_max: Option<usize>,
    /// The token with which it is written to the catalog, and with which an alias looks at a different node; empty for
    /// the agent's default.
    pub token: Secret,
}

/// The most bytes of output that are kept, whatever is configured: the check must fit into one write to the catalog.
pub(crate) const OUTPUT_BYTES_MAX: usize = 1 << 20;

impl CheckDefinition {
    /// How many bytes of output are kept; `usual` if the definition doesn't say.
    pub fn output_bytes_max(&self, usual: usize) -> usize {
        self.output_bytes_max.unwrap_or(usual).min(OUTPUT_BYTES_MAX)
    }

    /// How long a run may take. The default is 30 s for commands and 10 s for connections.
    pub fn run_timeout(&self) -> Duration {
        const COMMAND: Duration = Duration::from_secs(30);
        const NETWORK: Duration = Duration::from_secs(10);
        match &self.check {
            _ if !self.timeout.is_zero() => self.timeout,
            Check::Script(_) | Check::Docker(_) => COMMAND,
            _ => NETWORK,
        }
    }
}

/// What a check does.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Check {
    /// Waits for reports; critical if there is none for this long.
    Ttl(Duration),
    /// Runs a program with its arguments; never empty.
    Script(Vec<String>),
    /// Requests a URL.
    Http(Http),
    /// Connects.
    Tcp(Target),
    /// Sends a datagram, and fails if the port is closed.
    Udp(String),
    /// Calls a gRPC health service.
    Grpc(Grpc),
    /// Pings by HTTP/2.
    #[strum(serialize = "h2ping")]
    H2Ping(Target),
    /// Runs a command in a container.
    Docker(Docker),
    /// Takes over the health of a service or a node.
    Alias(Alias),
    /// Looks up a service of the operating system.
    OsService(String),
    /// Stands for maintenance mode: critical for as long as it exists.
    Maintenance,
}

impl Check {
    /// The value of `Type` in lists of checks.
    pub fn kind(&self) -> &'static str {
        self.into()
    }

    /// Whether it runs a command from its definition.
    pub fn is_script(&self) -> bool {
        matches!(self, Self::Script(_) | Self::Docker(_))
    }
}

/// How certificates are verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// The name to expect in the certificate; empty to use the host in the address.
    pub server_name: String,
    /// Whether to accept any certificate.
    pub skip_verify: bool,
}

/// A URL to request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Http {
    pub url: String,
    /// The method; never empty.
    pub method: String,
    /// Headers to send, in order.
    pub headers: Vec<(String, String)>,
    /// The body; may be empty.
    pub body: String,
    /// Whether to follow redirects.
    pub follow_redirects: bool,
    pub tls: Tls,
}

/// An address to connect to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// Host and port.
    pub address: String,
    /// Set if the check includes a TLS handshake.
    pub tls: Option<Tls>,
}

/// A gRPC health service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grpc {
    /// Host and port, followed by a slash and the service if one is named; as in the definition.
    pub endpoint: String,
    /// Set if it speaks TLS.
    pub tls: Option<Tls>,
}

impl Grpc {
    /// Host and port.
    pub fn address(&self) -> &str {
        self.endpoint.split_once('/').map_or(&self.endpoint, |(address, _)| address)
    }

    /// The service to ask about; empty for the whole server.
    pub fn service(&self) -> &str {
        self.endpoint.split_once('/').map_or("", |(_, service)| service)
    }
}

/// A command in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Docker {
    /// The container's id or name.
    pub container: String,
    /// The program and its arguments; never empty.
    pub arguments: Vec<String>,
}

/// The target whose health is taken over.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alias {
    /// The node; empty for this one.
    pub node: String,
    /// The service on it; empty for the node itself.
    pub service_id: String,
}

/// How many results in a row it takes to change the status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Thresholds {
    /// Results that are not critical, to become passing or warning.
    pub success_before_passing: u32,
    /// Critical results, to become warning.
    pub failures_before_warning: u32,
    /// Critical results, to become critical.
    pub failures_before_critical: u32,
}

/// Where a definition comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A request. The agent stores it on disk.
    Api,
    /// A configuration file.
    File,
}
