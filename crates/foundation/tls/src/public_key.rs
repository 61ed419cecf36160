//! Public keys, and the signatures that are verified with them.

use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use pkcs8::ObjectIdentifier as Oid;
use pkcs8::der::Decode as _;
use pkcs8::spki::SubjectPublicKeyInfoRef;
use ring::digest;
use ring::signature::{self as by_ring, UnparsedPublicKey, VerificationAlgorithm};
use rsa::pkcs1::RsaPublicKeyRef;
use rustls::SignatureScheme;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::AlgorithmIdentifier;

use crate::refusal::Refusal;

pub(crate) const RSA: Oid = Oid::new_unwrap("1.2.840.113549.1.1.1");
pub(crate) const EC: Oid = Oid::new_unwrap("1.2.840.10045.2.1");
pub(crate) const ED25519: Oid = Oid::new_unwrap("1.3.101.112");

/// The sizes of an RSA modulus. Smaller ones are within reach of being factored, and larger ones take long to verify.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;
/// The first byte of a point with both coordinates. TLS has no other form.
pub(crate) const UNCOMPRESSED: u8 = 4;

/// An elliptic curve for ECDSA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Curve {
    P256,
    P384,
    P521,
}

impl Curve {
    /// The curve that a key names. An error describes the key.
    pub(crate) fn named(id: Option<Oid>) -> Result<Self, String> {
        let id = id.ok_or("an ECDSA key with explicit parameters instead of a named curve")?.to_string();
        let name = match id.as_str() {
            "1.2.840.10045.3.1.7" => return Ok(Self::P256),
            "1.3.132.0.34" => return Ok(Self::P384),
            "1.3.132.0.35" => return Ok(Self::P521),
            "1.3.132.0.33" => "P-224",
            "1.3.132.0.10" => "secp256k1",
            id => id,
        };
        Err(format!("an ECDSA key on the unsupported curve {name}"))
    }

    /// The one scheme that TLS 1.3 has for it.
    pub(crate) fn scheme(self) -> SignatureScheme {
        match self {
            Self::P256 => SignatureScheme::ECDSA_NISTP256_SHA256,
            Self::P384 => SignatureScheme::ECDSA_NISTP384_SHA384,
            Self::P521 => SignatureScheme::ECDSA_NISTP521_SHA512,
        }
    }
}

/// A hash function that is safe for signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

impl Hash {
    pub(crate) fn of(self, message: &[u8]) -> digest::Digest {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, message)
    }
}

/// How something is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    RsaPkcs1(Hash),
    RsaPss(Hash),
    Ecdsa(Hash),
    Ed25519,
}

/// The schemes for signatures in handshakes, the preferred ones first.
pub(crate) const SCHEMES: [(SignatureScheme, Algorithm); 10] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, Algorithm::Ecdsa(Hash::Sha256)),
    (SignatureScheme::ECDSA_NISTP384_SHA384, Algorithm::Ecdsa(Hash::Sha384)),
    (SignatureScheme::ECDSA_NISTP521_SHA512, Algorithm::Ecdsa(Hash::Sha512)),
    (SignatureScheme::ED25519, Algorithm::Ed25519),
    (SignatureScheme::RSA_PSS_SHA256, Algorithm::RsaPss(Hash::Sha256)),
    (SignatureScheme::RSA_PSS_SHA384, Algorithm::RsaPss(Hash::Sha384)),
    (SignatureScheme::RSA_PSS_SHA512, Algorithm::RsaPss(Hash::Sha512)),
    (SignatureScheme::RSA_PKCS1_SHA256, Algorithm::RsaPkcs1(Hash::Sha256)),
    (SignatureScheme::RSA_PKCS1_SHA384, Algorithm::RsaPkcs1(Hash::Sha384)),
    (SignatureScheme::RSA_PKCS1_SHA512, Algorithm::RsaPkcs1(Hash::Sha512)),
];

impl Algorithm {
    pub(crate) fn of_scheme(scheme: SignatureScheme) -> Option<Self> {
        SCHEMES.iter().find(|(known, _)| *known == scheme).map(|(_, algorithm)| *algorithm)
    }

    /// The algorithm that a certificate is signed with.
    pub(crate) fn of_certificate(identifier: &AlgorithmIdentifier<'_>) -> Result<Self, Refusal> {
        let refused = |what: &str| Err(Refusal::Algorithm(what.to_owned()));
        match identifier.algorithm.to_id_string().as_str() {
            "1.2.840.113549.1.1.11" => Ok(Self::RsaPkcs1(Hash::Sha256)),
            "1.2.840.113549.1.1.12" => Ok(Self::RsaPkcs1(Hash::Sha384)),
            "1.2.840.113549.1.1.13" => Ok(Self::RsaPkcs1(Hash::Sha512)),
            "1.2.840.10045.4.3.2" => Ok(Self::Ecdsa(Hash::Sha256)),
            "1.2.840.10045.4.3.3" => Ok(Self::Ecdsa(Hash::Sha384)),
            "1.2.840.10045.4.3.4" => Ok(Self::Ecdsa(Hash::Sha512)),
            "1.3.101.112" => Ok(Self::Ed25519),
            "1.2.840.113549.1.1.10" => match pss_hash(identifier) {
                Some(hash) => Ok(Self::RsaPss(hash)),
                None => refused("RSA-PSS with an unsupported hash or salt length (it needs rsa_pss_saltlen:digest)"),
            },
            "1.2.840.113549.1.1.5" | "1.3.14.3.2.29" | "1.2.840.10045.4.1" => refused("SHA-1, which is insecure"),
            "1.2.840.113549.1.1.4" => refused("MD5, which is insecure"),
            "1.2.840.113549.1.1.14" | "1.2.840.10045.4.3.1" => refused("SHA-224, which is not supported"),
            id => refused(&format!("the unsupported algorithm {id}")),
        }
    }
}

/// The hash of an RSA-PSS signature whose salt is as long as the hash. Go verifies no others.
fn pss_hash(identifier: &AlgorithmIdentifier<'_>) -> Option<Hash> {
    let parameters = RsaSsaPssParams::try_from(identifier.parameters.as_ref()?).ok()?;
    match (parameters.hash_algorithm()?.algorithm.to_id_string().as_str(), parameters.salt_length()) {
        ("2.16.840.1.101.3.4.2.1", 32) => Some(Hash::Sha256),
        ("2.16.840.1.101.3.4.2.2", 48) => Some(Hash::Sha384),
        ("2.16.840.1.101.3.4.2.3", 64) => Some(Hash::Sha512),
        _ => None,
    }
}

/// A public key that is supported and strong enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublicKey<'a> {
    /// In the form of PKCS #1.
    Rsa(&'a [u8]),
    Ecdsa(Curve, &'a [u8]),
    Ed25519(&'a [u8]),
}

impl<'a> PublicKey<'a> {
    /// Reads a `SubjectPublicKeyInfo`.
    pub(crate) fn parse(der: &'a [u8]) -> Result<Self, Refusal> {
        let info = SubjectPublicKeyInfoRef::from_der(der).map_err(|_| Refusal::Malformed)?;
        let bytes = info.subject_public_key.as_bytes().ok_or(Refusal::Malformed)?;
        match info.algorithm.oid {
            RSA => {
                let key = RsaPublicKeyRef::from_der(bytes).map_err(|_| Refusal::Malformed)?;
                check_modulus(key.modulus.as_bytes()).map_err(Refusal::Key)?;
                Ok(Self::Rsa(bytes))
            }
            EC => match Curve::named(info.algorithm.parameters_oid().ok()).map_err(Refusal::Key)? {
                curve if bytes.first() == Some(&UNCOMPRESSED) => Ok(Self::Ecdsa(curve, bytes)),
                _ => Err(Refusal::Key("an ECDSA key in compressed form".to_owned())),
            },
            ED25519 => Ok(Self::Ed25519(bytes)),
            id => Err(Refusal::Key(unsupported_kind(id))),
        }
    }

    /// Whether the holder of this key has signed the message.
    pub(crate) fn has_signed(self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        use Algorithm::{Ecdsa, RsaPkcs1, RsaPss};
        use Hash::{Sha256, Sha384, Sha512};
        let (verifier, key): (&'static dyn VerificationAlgorithm, _) = match (self, algorithm) {
            (Self::Rsa(key), RsaPkcs1(Sha256)) => (&by_ring::RSA_PKCS1_2048_8192_SHA256, key),
            (Self::Rsa(key), RsaPkcs1(Sha384)) => (&by_ring::RSA_PKCS1_2048_8192_SHA384, key),
            (Self::Rsa(key), RsaPkcs1(Sha512)) => (&by_ring::RSA_PKCS1_2048_8192_SHA512, key),
            (Self::Rsa(key), RsaPss(Sha256)) => (&by_ring::RSA_PSS_2048_8192_SHA256, key),
            (Self::Rsa(key), RsaPss(Sha384)) => (&by_ring::RSA_PSS_2048_8192_SHA384, key),
            (Self::Rsa(key), RsaPss(Sha512)) => (&by_ring::RSA_PSS_2048_8192_SHA512, key),
            (Self::Ed25519(key), Algorithm::Ed25519) => (&by_ring::ED25519, key),
            (Self::Ecdsa(Curve::P256, key), Ecdsa(Sha256)) => (&by_ring::ECDSA_P256_SHA256_ASN1, key),
            (Self::Ecdsa(Curve::P256, key), Ecdsa(Sha384)) => (&by_ring::ECDSA_P256_SHA384_ASN1, key),
            (Self::Ecdsa(Curve::P384, key), Ecdsa(Sha256)) => (&by_ring::ECDSA_P384_SHA256_ASN1, key),
            (Self::Ecdsa(Curve::P384, key), Ecdsa(Sha384)) => (&by_ring::ECDSA_P384_SHA384_ASN1, key),
            (Self::Ecdsa(curve, key), Ecdsa(hash)) => {
                return verify_ecdsa(curve, key, hash.of(message).as_ref(), signature).is_ok();
            }
            _ => return false,
        };
        UnparsedPublicKey::new(verifier, key).verify(message, signature).is_ok()
    }
}

/// For the pairs of curve and hash that ring lacks.
fn verify_ecdsa(curve: Curve, key: &[u8], hash: &[u8], signature: &[u8]) -> Result<(), p521::ecdsa::Error> {
    macro_rules! by {
        ($library:ident) => {
            $library::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &$library::ecdsa::Signature::from_der(signature)?)
        };
    }
    match curve {
        Curve::P256 => by!(p256),
        Curve::P384 => by!(p384),
        Curve::P521 => by!(p521),
    }
}

/// Checks the size of an RSA modulus without leading zeroes. An error describes the key.
pub(crate) fn check_modulus(modulus: &[u8]) -> Result<(), String> {
    if RSA_BYTES.contains(&modulus.len()) {
        return Ok(());
    }
    let fault = if modulus.len() < *RSA_BYTES.start() { "insecure" } else { "not supported" };
    Err(format!("an RSA key of {} bits, which is {fault}", modulus.len() * 8))
}

/// Describes a key of a kind that is not supported.
pub(crate) fn unsupported_kind(id: Oid) -> String {
    let id = id.to_string();
    let kind = match id.as_str() {
        "1.2.840.113549.1.1.10" => "RSA-PSS",
        "1.2.840.10040.4.1" => "DSA",
        "1.3.101.110" => "X25519",
        "1.3.101.113" => "Ed448",
        id => id,
    };
    format!("a key of the unsupported type {kind}")
}
