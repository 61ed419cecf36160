//! `tls-server-end-point` of RFC 5929, which ties a SCRAM login to the server's certificate.

use sha2::{Digest as _, Sha224, Sha256, Sha384, Sha512};
use x509_parser::oid_registry::OID_PKCS1_RSASSAPSS;
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::signature_algorithm::RsaSsaPssParams;

/// The ids of MD5 and SHA-1, which SHA-256 stands in for.
const WEAK: [&str; 4] = ["1.2.840.113549.1.1.4", "1.2.840.113549.1.1.5", "1.2.840.10045.4.1", "1.3.14.3.2.26"];

/// Hashes a certificate with the hash function of its signature. `None` if that has none, like Ed25519, or is unknown.
pub(super) fn server_end_point(der: &[u8]) -> Option<Vec<u8>> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let signature = &certificate.signature_algorithm;
    let id = if signature.algorithm == OID_PKCS1_RSASSAPSS {
        RsaSsaPssParams::try_from(signature.parameters.as_ref()?).ok()?.hash_algorithm_oid().to_id_string()
    } else {
        signature.algorithm.to_id_string()
    };
    // Each hash function has three ids: with RSA, with ECDSA, and on its own.
    Some(match &*id {
        "1.2.840.113549.1.1.14" | "1.2.840.10045.4.3.1" | "2.16.840.1.101.3.4.2.4" => Sha224::digest(der).to_vec(),
        "1.2.840.113549.1.1.11" | "1.2.840.10045.4.3.2" | "2.16.840.1.101.3.4.2.1" => Sha256::digest(der).to_vec(),
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" | "2.16.840.1.101.3.4.2.2" => Sha384::digest(der).to_vec(),
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" | "2.16.840.1.101.3.4.2.3" => Sha512::digest(der).to_vec(),
        id if WEAK.contains(&id) => Sha256::digest(der).to_vec(),
        _ => return None,
    })
}
