//! What the operator has decided about the API.

use std::fmt;
use std::net::IpAddr;

use quorate_topology::ClusterFilter;
use ring::digest;

/// The header in which Consul's clients send a token.
pub(crate) const TOKEN_HEADER: &str = "x-consul-token";

/// The settings of the API. A request is judged by those of the server that receives it.
#[derive(Clone, Debug)]
pub struct Settings {
    /// What comes before `/api` in each path: empty, which is the default, or a path such as `/orchestrator`.
    pub url_prefix: String,
    /// A further path for the route `status`. It does not get the prefix. Default `/api/status`.
    pub status_path: String,
    /// Whether all mutations are refused. Default: no.
    pub is_read_only: bool,
    /// Whether mutations may use GET, as orchestrator's scripts do. A link can then change a topology. Default: no.
    pub allows_get_mutations: bool,
    /// Whether everybody may change everything, as long as there are no [`Self::users`]. Default: no.
    pub allows_anonymous_mutations: bool,
    /// Who may use the API. Without any, everybody may read.
    pub users: Vec<User>,
    /// The proxy that vouches for users with [`Credential::Proxy`].
    pub proxy: Option<Proxy>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            url_prefix: String::new(),
            status_path: "/api/status".to_owned(),
            is_read_only: false,
            allows_get_mutations: false,
            allows_anonymous_mutations: false,
            users: Vec::new(),
            proxy: None,
        }
    }
}

/// A person or a program that may use the API.
#[derive(Clone, Debug)]
pub struct User {
    /// The name in the audit. With [`Credential::Proxy`], `*` stands for everybody who has no entry of their own.
    pub name: String,
    /// How it proves who it is.
    pub credential: Credential,
    /// What it may do.
    pub access: Access,
    /// The clusters that it may change; all if this is empty or has `*`. What concerns no single cluster needs all. A
    /// filter without `=` is a whole name or alias, not a pattern.
    pub clusters: Vec<ClusterFilter>,
}

/// How a user proves who it is.
#[derive(Clone, Debug)]
pub enum Credential {
    /// By its name and this password, with basic authentication.
    Password(Secret),
    /// By this token: in `Authorization: Bearer`, in `X-Consul-Token`, or as the password for any name.
    Token(Secret),
    /// The [`Proxy`] names it.
    Proxy,
}

/// What a user may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read everything.
    Read,
    /// Also change its clusters.
    Write,
}

/// A reverse proxy that authenticates users and names them in a header.
#[derive(Clone, Debug)]
pub struct Proxy {
    /// The header, such as `X-Forwarded-User`.
    pub header: String,
    /// The proxy's addresses. The header counts for nothing in requests from anywhere else.
    pub trusted: Vec<IpAddr>,
}

/// A password or a token. Only its digest is kept.
#[derive(Clone)]
pub struct Secret(digest::Digest);

impl Secret {
    /// The secret with this text.
    pub fn new(text: &str) -> Self {
        Self(digest::digest(&digest::SHA256, text.as_bytes()))
    }

    /// Whether two are equal. The time that this takes says nothing about either.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        let pairs = self.0.as_ref().iter().zip(other.0.as_ref());
        pairs.fold(0, |difference, (ours, theirs)| std::hint::black_box(difference | (ours ^ theirs))) == 0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(hidden)")
    }
}
