//! Why the CA refuses something. No message contains a key.

/// Why the CA refuses something. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There is no root yet.
    #[error("CA has not finished initializing")]
    Uninitialized,
    /// The configuration names a provider other than the built-in one.
    #[error(
        "the CA provider {0:?} is not supported; use \"consul\", which can sign with your own PrivateKey and RootCert"
    )]
    Provider(String),
    /// A setting is invalid.
    #[error("error configuring provider: {0}")]
    Settings(String),
    /// A key, a certificate or a name can't be used.
    #[error("{0}")]
    Unusable(String),
}

impl Error {
    pub(crate) fn unusable(what: &str, reason: impl std::fmt::Display) -> Self {
        Self::Unusable(format!("{what} can't be used: {reason}"))
    }
}
