//! Puts together what an agent keeps of a server's answer.

use quorate_ca::Certificate;
use quorate_protocol::Grant;
use quorate_state::Root;

/// Why a certificate from Consul, or the configuration that came with it, can't be used.
#[derive(Debug, thiserror::Error)]
pub enum InvalidGrant {
    #[error(transparent)]
    Certificate(quorate_ca::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{0}")]
    Other(String),
}

impl From<String> for InvalidGrant {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}

impl From<&str> for InvalidGrant {
    fn from(message: &str) -> Self {
        Self::Other(message.to_owned())
    }
}

/// A grant without a configuration. Each root is in PEM, and comes with whether it is the active one.
pub(super) fn new(certificate: String, mut roots: Vec<(&str, bool)>) -> Result<Grant, InvalidGrant> {
    let read = |pem: &str| Certificate::read(pem).map_err(InvalidGrant::Certificate);
    read(&certificate)?;
    roots.sort_by_key(|(_, is_active)| !is_active);
    // They are joined in one file, and those of an external CA may lack the last line break.
    let root =
        |pem: &str| Ok(Root { certificate: format!("{}\n", pem.trim()), trusted_until_ms: read(pem)?.valid_ms.end });
    let roots = roots.iter().map(|(pem, _)| root(pem)).collect::<Result<_, InvalidGrant>>()?;
    Ok(Grant { certificate, roots, configuration: None, token: None, access: None })
}
