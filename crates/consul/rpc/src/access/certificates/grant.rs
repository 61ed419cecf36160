//! Puts together what an agent keeps of a server's answer.

use quorate_ca::Certificate;
use quorate_protocol::Grant;
use quorate_state::Root;

/// A grant without a configuration. Each root is in PEM, and comes with whether it is the active one.
pub(super) fn new(certificate: String, mut roots: Vec<(&str, bool)>) -> Result<Grant, String> {
    let read = |pem: &str| Certificate::read(pem).map_err(|error| error.to_string());
    read(&certificate)?;
    roots.sort_by_key(|(_, is_active)| !is_active);
    // They are joined in one file, and those of an external CA may lack the last line break.
    let root =
        |pem: &str| Ok(Root { certificate: format!("{}\n", pem.trim()), trusted_until_ms: read(pem)?.valid_ms.end });
    let roots = roots.iter().map(|(pem, _)| root(pem)).collect::<Result<_, String>>()?;
    Ok(Grant { certificate, roots, configuration: None, token: None, access: None })
}
