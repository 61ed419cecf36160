//! Issues certificates with a datacenter's key. Only the public key comes from the applicant.

use std::time::Duration;

use quorate_state::{ServiceCa, ServiceRoot};
use quorate_tls::{Purpose, Roots, Unusable};
use rustls::pki_types::UnixTime;

use crate::certificate::{self, Certificate, is_unexpired};
use crate::error::Error;
use crate::key::{Key, KeyKind};
use crate::request::SigningRequest;
use crate::roots::{active_root, signing_certificate};
use crate::settings::Settings;
use crate::spiffe;
use crate::template::{NO_NAME, Party, Profile, Template, ca_name, key_id, uri_name, validity};

/// How long the old root vouches for a new one, as in Consul. Every peer must learn the new root in that time.
const CROSS_SIGNED_MS: u64 = 7 * 24 * 3_600_000;

/// A CA that can sign now.
pub struct Signer<'a> {
    cluster_id: &'a str,
    root: &'a ServiceRoot,
    settings: Settings,
    certificate: Certificate,
    key: Key,
    now_ms: u64,
}

impl<'a> Signer<'a> {
    /// The signer of a stored CA.
    pub fn of(ca: &'a ServiceCa, now_ms: u64) -> Result<Self, Error> {
        let settings = Settings::of(&ca.config)?;
        let certificate = signing_certificate(ca)?;
        let root = active_root(&ca.roots).ok_or(Error::Uninitialized)?;
        let key = Key::read(&ca.key)?;
        key.check_against(&certificate)?;
        if certificate.valid_ms.end.min(root.not_after_ms) <= now_ms {
            return Err(Error::unusable("the CA's certificate", "it has expired"));
        }
        Ok(Self { cluster_id: &ca.cluster_id, root, settings, certificate, key, now_ms })
    }

    /// A service's certificate, followed by the intermediates, in PEM.
    pub fn sign_leaf(&self, datacenter: &str, service: &str, public_key: &[u8]) -> Result<String, Error> {
        self.sign_leaf_for(&[], datacenter, service, public_key)
    }

    /// A service's certificate that also has DNS names. The caller must have checked that the service may use them.
    pub fn sign_leaf_for(
        &self,
        hosts: &[String],
        datacenter: &str,
        service: &str,
        public_key: &[u8],
    ) -> Result<String, Error> {
        spiffe::check_service_name(service)?;
        let mut request = SigningRequest::of_service(self.cluster_id, datacenter, service);
        request.names.extend(crate::template::host_names(hosts, [])?);
        self.sign_request(&request, public_key)
    }

    /// Signs a certificate for the names in the request, and returns it with the intermediates, in PEM. The caller
    /// must have checked the names.
    pub fn sign_request(&self, request: &SigningRequest, public_key: &[u8]) -> Result<String, Error> {
        let mut chain = self.sign(Template {
            serial: None,
            subject: Party { name: NO_NAME, key_id: &key_id(public_key) },
            public_key,
            names: &request.names,
            profile: Profile::Service,
            valid_ms: validity(self.now_ms, self.settings.leaf_ttl_ms),
        })?;
        // The list ends with the leaf's issuer, and TLS wants that first.
        for intermediate in self.root.intermediates.iter().rev().filter(|pem| is_unexpired(pem, self.now_ms)) {
            chain.extend([intermediate.trim_end(), "\n"]);
        }
        Ok(chain)
    }

    /// The certificate of a secondary datacenter, in PEM. It may sign other CAs, so that the datacenter can cross-sign
    /// a root of its own if it is promoted.
    pub fn sign_intermediate(&self, public_key: &[u8]) -> Result<String, Error> {
        let subject = Party { name: &ca_name("sec", self.cluster_id)?, key_id: &key_id(public_key) };
        self.sign_ca(subject, public_key, self.settings.intermediate_ttl_ms)
    }

    /// A certificate that stands in for a new root at peers that only know this one.
    pub(crate) fn cross_sign(&self, root: &Certificate) -> Result<String, Error> {
        self.sign_ca(Party::of(root), &root.public_key, CROSS_SIGNED_MS)
    }

    /// Makes sure that peers will accept what this signs.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let chain = certificate::all(&self.sign_leaf("trial", "trial", &self.key.public)?)?;
        let roots = Roots::from_iter(certificate::all(&self.root.certificate)?);
        let now = UnixTime::since_unix_epoch(Duration::from_millis(self.now_ms));
        let verify = |purpose| roots.verify(&chain[0], &chain[1..], purpose, None, now);
        let verified = verify(Purpose::Server).and_then(|()| verify(Purpose::Client));
        verified.map_err(|refusal| Error::unusable("the CA's certificate", Unusable::from(refusal)))
    }

    fn sign_ca(&self, subject: Party<'_>, public_key: &[u8], ttl_ms: u64) -> Result<String, Error> {
        let names = &uri_name(&spiffe::of_ca(self.cluster_id));
        let valid_ms = validity(self.now_ms, ttl_ms);
        self.sign(Template { serial: None, subject, public_key, names, profile: Profile::Ca(&[]), valid_ms })
    }

    fn sign(&self, mut template: Template<'_>) -> Result<String, Error> {
        KeyKind::of(template.public_key)?;
        // Its holder renews it by this date, so the whole chain must last until then.
        template.valid_ms.end = template.valid_ms.end.min(self.certificate.valid_ms.end).min(self.root.not_after_ms);
        template.sign(Party::of(&self.certificate), &self.key)
    }
}
