//! The encryption of connections to database servers.

use std::sync::Arc;

use quorate_tls::{OwnCertificate, Roots, Setup, Trust, Unusable, files, pem};
use rustls::client::Resumption;
use tokio_rustls::TlsConnector;

use crate::{ClientCertificate, InvalidSettings, Tls, TlsMode};

/// Fails if the certificates can't be used.
pub(crate) fn connector(tls: &Tls) -> Result<TlsConnector, InvalidSettings> {
    let trust = if tls.mode == TlsMode::Verified { Trust::Verified(roots(tls)?.into()) } else { Trust::Anybody };
    let own = tls.client.as_ref().map(own_certificate).transpose();
    let own = own.map_err(|error| {
        InvalidSettings(format!("the certificate for database servers can't be used with its key: {error}"))
    })?;
    let mut config = Setup::default().client(trust, own.map(|own| own.resolver() as _));
    // Sessions are remembered by host, and one host may have several servers.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config).into())
}

fn own_certificate(client: &ClientCertificate) -> Result<OwnCertificate, Unusable> {
    OwnCertificate::new(pem::certificates(&client.chain_pem)?, &pem::private_key(&client.key_pem)?)
}

fn roots(tls: &Tls) -> Result<Roots, InvalidSettings> {
    let roots: Roots = match &tls.authorities_pem {
        Some(text) => pem::certificates(text).unwrap_or_default().into_iter().collect(),
        None => files::machine_roots().0,
    };
    if roots.is_empty() {
        Err(InvalidSettings("there is no CA to verify the certificates of database servers with".to_owned()))
    } else {
        Ok(roots)
    }
}
