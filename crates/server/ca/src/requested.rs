//! Reads the certificate signing requests of Consul's agents and servers.
//!
//! Only the key and the alternative names are taken. The signature is not checked, as in Consul: a certificate is of no
//! use without the private key.

use std::net::IpAddr;

use x509_parser::prelude::{FromDer as _, GeneralName, ParsedExtension, X509CertificationRequest};

use crate::error::Error;

/// The longest request. One with the most names that an agent may have takes 13 KB.
const PEM_BYTES_MAX: usize = 32 << 10;

/// What a signing request asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requested {
    /// The public key with its algorithm, in DER.
    pub public_key: Box<[u8]>,
    /// The SPIFFE id.
    pub uri: String,
    pub dns_names: Vec<String>,
    pub ip_addresses: Vec<IpAddr>,
}

impl Requested {
    /// Reads a request in PEM, which must have exactly one URI.
    pub fn read(pem: &str) -> Result<Self, Error> {
        if pem.len() > PEM_BYTES_MAX {
            return Err(unusable(format!("it is longer than {PEM_BYTES_MAX} bytes")));
        }
        let (_, block) = x509_parser::pem::parse_x509_pem(pem.as_bytes()).map_err(|_| unusable("it is not PEM"))?;
        let (_, request) = X509CertificationRequest::from_der(&block.contents).map_err(unusable)?;
        let public_key = request.certification_request_info.subject_pki.raw.into();
        let mut read = Self { public_key, ..Self::default() };
        for extension in request.requested_extensions().into_iter().flatten() {
            if let ParsedExtension::SubjectAlternativeName(names) = extension {
                names.general_names.iter().try_for_each(|name| read.add(name))?;
            }
        }
        if read.uri.is_empty() { Err(unusable("it has no SPIFFE id")) } else { Ok(read) }
    }

    fn add(&mut self, name: &GeneralName<'_>) -> Result<(), Error> {
        match *name {
            GeneralName::URI(uri) if self.uri.is_empty() => self.uri = uri.to_owned(),
            GeneralName::DNSName(name) => self.dns_names.push(name.to_owned()),
            GeneralName::IPAddress(bytes) => {
                self.ip_addresses
                    .push(quorate_tls::ip_address(bytes).ok_or_else(|| unusable("an address is malformed"))?);
            }
            _ => return Err(unusable("it may only have one URI, DNS names and addresses")),
        }
        Ok(())
    }
}

fn unusable(reason: impl std::fmt::Display) -> Error {
    Error::unusable("the signing request", reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::template::uri_name;
    use crate::{Key, KeyKind, SigningRequest, Subject};

    #[test]
    fn a_request_has_exactly_one_identity() {
        let key = Key::generate(KeyKind::P256).unwrap();
        let mut request = SigningRequest::of_agent("id", "dc1", "a b");
        request.add_address([10, 0, 0, 1].into());
        let read = Requested::read(&request.sign(&key.pem).unwrap()).unwrap();
        assert_eq!((&*read.public_key, read.ip_addresses), (&key.public[..], vec![[10, 0, 0, 1].into()]));
        assert_eq!(Subject::of(&read.uri, "dc1"), Ok(Subject::Agent("a b".to_owned())));
        assert!(Subject::of(&read.uri, "dc2").is_err());
        request.names.extend(uri_name("spiffe://id.consul/ns/default/dc/dc1/svc/db"));
        assert!(Requested::read(&request.sign(&key.pem).unwrap()).unwrap_err().to_string().contains("one URI"));
    }
}
