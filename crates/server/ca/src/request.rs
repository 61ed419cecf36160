//! Writes certificate signing requests (RFC 2986), for a CA that wants more than a public key.

use std::net::IpAddr;

use quorate_state::Secret;
use yasna::construct_der;

use crate::error::Error;
use crate::key::Key;
use crate::template::{
    ALTERNATIVE_NAMES, DNS_NAME, NO_NAME, address_name, bits, ca_name, constructed, octets, oid, sequence, tagged,
    uri_name,
};
use crate::{spiffe, text};

const EXTENSION_REQUEST: &[u64] = &[1, 2, 840, 113_549, 1, 9, 14];

/// A request before it is signed.
pub struct SigningRequest {
    /// In DER. Only a CA has one.
    subject: Option<Vec<u8>>,
    /// The alternative names, in DER.
    pub(crate) names: Vec<u8>,
}

impl SigningRequest {
    pub fn of_service(cluster_id: &str, datacenter: &str, service: &str) -> Self {
        Self { subject: None, names: uri_name(&spiffe::of_service(cluster_id, datacenter, service)) }
    }

    /// For a client agent.
    pub fn of_agent(cluster_id: &str, datacenter: &str, node: &str) -> Self {
        Self { subject: None, names: uri_name(&spiffe::of_agent(cluster_id, datacenter, node)) }
    }

    /// For the CA of a secondary datacenter.
    pub fn of_intermediate(cluster_id: &str) -> Result<Self, Error> {
        Ok(Self { subject: Some(ca_name("sec", cluster_id)?), names: uri_name(&spiffe::of_ca(cluster_id)) })
    }

    /// Asks for a DNS name too.
    pub fn add_dns_name(&mut self, name: &str) {
        self.names.extend(tagged(DNS_NAME, name.as_bytes()));
    }

    /// Asks for an address too.
    pub fn add_address(&mut self, address: IpAddr) {
        self.names.extend(address_name(address));
    }

    /// The request for this private key. Both are in PEM.
    pub fn sign(&self, key: &Secret) -> Result<String, Error> {
        let key = Key::read(key)?;
        let critical = construct_der(|out| out.write_bool(true));
        let names = sequence(&[&oid(ALTERNATIVE_NAMES), &critical, &octets(&sequence(&[&self.names]))]);
        let extensions = construct_der(|out| out.write_set(|set| set.next().write_der(&sequence(&[&names]))));
        let attribute = sequence(&[&oid(EXTENSION_REQUEST), &extensions]);
        let content = sequence(&[
            &construct_der(|version| version.write_u8(0)),
            self.subject.as_deref().unwrap_or(NO_NAME),
            &key.public,
            &constructed(0, &attribute),
        ]);
        let algorithm = sequence(&[key.algorithm.as_ref()]);
        let signature = key.sign(&content)?;
        Ok(text::pem("CERTIFICATE REQUEST", &sequence(&[&content, &algorithm, &bits(&signature, 8 * signature.len())])))
    }
}

#[cfg(test)]
mod tests {
    use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
    use x509_parser::prelude::{FromDer as _, GeneralName, ParsedExtension, X509CertificationRequest};

    use super::*;
    use crate::KeyKind;

    /// Consul's own CA doesn't check the signature, but an external one does.
    #[test]
    fn a_request_has_its_names_and_proves_the_key() {
        let mut request = SigningRequest::of_agent("id", "dc1", "a b");
        request.add_dns_name("localhost");
        request.add_address([10, 0, 0, 1].into());
        let text = request.sign(&Key::generate(KeyKind::P256).unwrap().pem).unwrap();
        let der = x509_parser::pem::parse_x509_pem(text.as_bytes()).unwrap().1.contents;
        let read = X509CertificationRequest::from_der(&der).unwrap().1;
        let content = &read.certification_request_info;
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &*content.subject_pki.subject_public_key.data);
        key.verify(content.raw, &read.signature_value.data).unwrap();
        let Some(ParsedExtension::SubjectAlternativeName(names)) = read.requested_extensions().unwrap().next() else {
            panic!("it has no names");
        };
        let id = GeneralName::URI("spiffe://id.consul/agent/client/dc/dc1/id/a%20b");
        assert_eq!(
            names.general_names,
            [id, GeneralName::DNSName("localhost"), GeneralName::IPAddress(&[10, 0, 0, 1])]
        );
    }
}
