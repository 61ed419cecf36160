//! TLS for both databases. It names its provider, so it neither reads nor installs that of the process.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_tls::{OwnCertificate, Purpose, Refusal, Roots, handshake, pem};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme, SupportedProtocolVersion};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

use super::driver::SqlError;
#[cfg(feature = "postgres")]
use super::revocation::Revocations;
use super::settings::Settings;

/// Who may have issued the server's certificate.
#[derive(Clone, Debug)]
pub(super) enum Issuers {
    Anybody,
    Roots(Arc<Roots>),
    /// The CAs that Mozilla trusts.
    #[cfg(feature = "mysql")]
    Public,
}

impl Issuers {
    /// Whether a CA above this certificate may have name constraints.
    fn may_constrain(&self, certificate: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>]) -> bool {
        let roots = match self {
            Self::Anybody => return false,
            Self::Roots(roots) => roots,
            #[cfg(feature = "mysql")]
            Self::Public => return true,
        };
        let chain: Option<Vec<_>> = std::iter::once(certificate).chain(intermediates).map(|der| parse(der)).collect();
        let Some(chain) = chain else { return true };
        let constrains = |ca: &X509Certificate<'_>| !matches!(ca.name_constraints(), Ok(None));
        let is_issuer = |ca: &X509Certificate<'_>| chain.iter().any(|it| it.issuer().as_raw() == ca.subject().as_raw());
        chain.iter().any(constrains)
            || roots.certificates().any(|der| parse(der).is_none_or(|root| is_issuer(&root) && constrains(&root)))
    }
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

/// Which servers are accepted. Each must prove that it has its certificate's key, or channel binding would be void.
#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) issuers: Issuers,
    /// The host that the certificate must be for.
    pub(super) host: Option<String>,
    /// They count only with [`Issuers::Roots`].
    #[cfg(feature = "postgres")]
    pub(super) revocations: Option<Revocations>,
}

impl Settings {
    /// The CAs that the program has passed.
    pub(super) fn issuers(&self) -> Result<Option<Issuers>, SqlError> {
        let certificates = self.ca.as_deref().map(pem::certificates).transpose().map_err(unusable)?;
        Ok(certificates.map(|found| Issuers::Roots(Arc::new(found.into_iter().collect()))))
    }

    /// The client certificate that the program has passed.
    pub(super) fn own_certificate(&self) -> Result<Option<OwnCertificate>, SqlError> {
        let Some((chain, key)) = &self.identity else { return Ok(None) };
        let chain = pem::certificates(chain).map_err(unusable)?;
        OwnCertificate::new(chain, &pem::private_key(key).map_err(unusable)?).map(Some).map_err(unusable)
    }
}

fn unusable(error: quorate_tls::Unusable) -> SqlError {
    SqlError::permanent(format_args!("bad certificate or key: {error}"))
}

impl Verifier {
    pub(super) fn new(issuers: Issuers, host: Option<String>) -> Self {
        Self {
            issuers,
            host,
            #[cfg(feature = "postgres")]
            revocations: None,
        }
    }

    pub(super) fn into_config(
        self,
        versions: &[&'static SupportedProtocolVersion],
        own: Option<&OwnCertificate>,
    ) -> Result<ClientConfig, SqlError> {
        let builder = ClientConfig::builder_with_provider(quorate_tls::Setup::default().provider());
        let builder = builder.with_protocol_versions(versions).map_err(SqlError::permanent)?;
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(self));
        Ok(match own {
            Some(own) => builder.with_client_cert_resolver(own.resolver()),
            None => builder.with_no_client_auth(),
        })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let refused = |refusal: Refusal| refusal.into_rustls(now);
        match &self.issuers {
            Issuers::Anybody => {}
            Issuers::Roots(roots) => {
                roots.verify(certificate, intermediates, Purpose::Server, None, now).map_err(refused)?;
                #[cfg(feature = "postgres")]
                if let Some(revocations) = &self.revocations {
                    revocations.check(certificate, intermediates, roots, now).map_err(Error::General)?;
                }
            }
            #[cfg(feature = "mysql")]
            Issuers::Public => rustls::client::verify_server_cert_signed_by_trust_anchor(
                &certificate.try_into()?,
                &webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect(),
                intermediates,
                now,
                quorate_tls::Setup::default().provider().signature_verification_algorithms.all,
            )?,
        }
        if let Some(host) = &self.host {
            check_host(certificate, host, self.issuers.may_constrain(certificate, intermediates)).map_err(refused)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        handshake::verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        handshake::verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        handshake::schemes()
    }
}

/// Follows libpq: the common name counts unless there is an alternative name of the host's kind. The certificates in
/// PostgreSQL's manual have only a common name.
///
/// Name constraints are checked only against alternative names of their own kind, so under them no other name counts.
fn check_host(certificate: &[u8], host: &str, is_constrained: bool) -> Result<(), Refusal> {
    let certificate = parse(certificate).ok_or(Refusal::Malformed)?;
    let alternatives = certificate.subject_alternative_name().map_err(|_| Refusal::Malformed)?;
    let address = host.parse::<IpAddr>().ok();
    let mut names = Vec::new();
    let mut has_its_kind = false;
    for name in alternatives.iter().flat_map(|extension| &extension.value.general_names) {
        match name {
            GeneralName::DNSName(name) if address.is_none() || !is_constrained => {
                names.push((*name).to_owned());
                has_its_kind |= address.is_none();
            }
            GeneralName::IPAddress(bytes) => {
                names.extend(quorate_tls::ip_address(bytes).map(|found| found.to_string()));
                has_its_kind |= address.is_some();
            }
            _ => {}
        }
    }
    if !has_its_kind && !is_constrained {
        let common_name = certificate.subject().iter_common_name().next();
        names.extend(common_name.and_then(|name| name.as_str().ok()).map(str::to_owned));
    }
    let is_for_host = |name: &String| match (address, name.strip_prefix("*.")) {
        (Some(address), _) => name.parse() == Ok(address.to_canonical()),
        (None, Some(parent)) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(parent)),
        (None, None) => name.eq_ignore_ascii_case(host),
    };
    if names.iter().any(is_for_host) {
        Ok(())
    } else {
        Err(Refusal::WrongName { wanted: host.to_owned(), found: names })
    }
}
