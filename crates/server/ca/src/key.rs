//! Makes private keys, and signs with them. Those for services are written in SEC 1 or PKCS #1, as in Consul.

use pkcs8::der::{Decode as _, Encode as _};
use quorate_state::Secret;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_ASN1_SIGNING, ECDSA_P384_SHA384_ASN1_SIGNING, EcdsaKeyPair, EcdsaSigningAlgorithm,
};
use rsa::pkcs1::EncodeRsaPrivateKey as _;
use rustls::SignatureScheme;
use rustls::pki_types::{AlgorithmIdentifier, alg_id};
use x509_parser::oid_registry::{OID_EC_P256, OID_NIST_EC_P384, OID_NIST_EC_P521};
use x509_parser::prelude::FromDer as _;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::SubjectPublicKeyInfo;

use crate::certificate::Certificate;
use crate::error::Error;
use crate::text;

/// How each kind of key signs, and how a certificate says so.
const SIGNATURES: [(SignatureScheme, AlgorithmIdentifier); 5] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, alg_id::ECDSA_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, alg_id::ECDSA_SHA384),
    (SignatureScheme::ECDSA_NISTP521_SHA512, alg_id::ECDSA_SHA512),
    (SignatureScheme::RSA_PKCS1_SHA256, alg_id::RSA_PKCS1_SHA256),
    (SignatureScheme::ED25519, alg_id::ED25519),
];

/// The algorithm and size of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// ECDSA on P-256.
    P256,
    /// ECDSA on P-384.
    P384,
    /// ECDSA on P-521.
    P521,
    /// RSA with this many bits.
    Rsa(u32),
}

impl KeyKind {
    /// The kind of a `SubjectPublicKeyInfo`, which must fill these bytes.
    pub(crate) fn of(public_key: &[u8]) -> Result<Self, Error> {
        let kind = || {
            let ([], info) = SubjectPublicKeyInfo::from_der(public_key).ok()? else { return None };
            let curve = info.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok());
            match info.parsed().ok()? {
                PublicKey::RSA(key) => {
                    let bytes = key.modulus.iter().skip_while(|byte| **byte == 0).count();
                    (256..=2_048).contains(&bytes).then(|| Self::Rsa(8 * bytes as u32))
                }
                PublicKey::EC(point) => match point.data().len() {
                    65 if curve == Some(OID_EC_P256) => Some(Self::P256),
                    97 if curve == Some(OID_NIST_EC_P384) => Some(Self::P384),
                    133 if curve == Some(OID_NIST_EC_P521) => Some(Self::P521),
                    _ => None,
                },
                _ => None,
            }
        };
        kind().ok_or_else(unsupported)
    }

    /// Its `PrivateKeyType` and `PrivateKeyBits`.
    pub(crate) fn type_and_bits(self) -> (&'static str, u32) {
        match self {
            Self::P256 => ("ec", 256),
            Self::P384 => ("ec", 384),
            Self::P521 => ("ec", 521),
            Self::Rsa(bits) => ("rsa", bits),
        }
    }
}

fn unsupported() -> Error {
    Error::unusable("the key", "it must be ECDSA on P-256, P-384 or P-521, or RSA with at least 2048 bits")
}

fn not_generated() -> Error {
    Error::Unusable("generating a key failed".to_owned())
}

/// A private key.
pub struct Key {
    pub pem: Secret,
    /// Its public half, as a `SubjectPublicKeyInfo`.
    pub public: Box<[u8]>,
    pub(crate) algorithm: AlgorithmIdentifier,
    signer: Box<dyn rustls::sign::Signer>,
}

impl Key {
    /// A new key. One for RSA takes seconds.
    pub fn generate(kind: KeyKind) -> Result<Self, Error> {
        let (label, der) = match kind {
            KeyKind::P256 => ("EC PRIVATE KEY", generate_with_ring(&ECDSA_P256_SHA256_ASN1_SIGNING)),
            KeyKind::P384 => ("EC PRIVATE KEY", generate_with_ring(&ECDSA_P384_SHA384_ASN1_SIGNING)),
            KeyKind::P521 => ("EC PRIVATE KEY", generate_p521()),
            KeyKind::Rsa(bits) => ("RSA PRIVATE KEY", generate_rsa(bits)),
        };
        Self::from_pem(text::pem(label, &der.ok_or_else(not_generated)?).as_bytes())
    }

    /// A new key on P-256 in PKCS #8, for nodes and their CAs.
    pub fn generate_pkcs8() -> Result<Self, Error> {
        let document = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &SystemRandom::new());
        Self::from_pem(text::pem("PRIVATE KEY", document.map_err(|_| not_generated())?.as_ref()).as_bytes())
    }

    /// Reads a key of one of the kinds in [`KeyKind`].
    pub(crate) fn read(pem: &Secret) -> Result<Self, Error> {
        let key = Self::from_pem(pem.exposed.as_bytes())?;
        if key.algorithm == alg_id::ED25519 { Err(unsupported()) } else { Ok(key) }
    }

    /// Reads a key of any kind that TLS accepts.
    pub fn from_pem(pem: &[u8]) -> Result<Self, Error> {
        let key = quorate_tls::pem::private_key(pem).and_then(|der| quorate_tls::signing_key(&der));
        let key = key.map_err(|reason| Error::unusable("the private key", reason))?;
        let usable = |(scheme, algorithm)| Some((key.choose_scheme(&[scheme])?, algorithm));
        let (signer, algorithm) = SIGNATURES.into_iter().find_map(usable).ok_or_else(unsupported)?;
        let public = key.public_key().ok_or_else(unsupported)?.to_vec().into();
        Ok(Self { pem: Secret { exposed: String::from_utf8_lossy(pem).into_owned() }, public, algorithm, signer })
    }

    pub(crate) fn check_against(&self, certificate: &Certificate) -> Result<(), Error> {
        let mismatch = || Error::unusable("the private key", "it is not the key of the CA's certificate");
        (*self.public == *certificate.public_key).then_some(()).ok_or_else(mismatch)
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.signer.sign(message).map_err(|reason| Error::unusable("the private key", reason))
    }
}

fn generate_with_ring(algorithm: &'static EcdsaSigningAlgorithm) -> Option<Vec<u8>> {
    let document = EcdsaKeyPair::generate_pkcs8(algorithm, &SystemRandom::new()).ok()?;
    let info = pkcs8::PrivateKeyInfoRef::from_der(document.as_ref()).ok()?;
    let mut key = sec1::EcPrivateKey::from_der(info.private_key.as_bytes()).ok()?;
    key.parameters = Some(sec1::EcParameters::NamedCurve(info.algorithm.parameters_oid().ok()?));
    key.to_der().ok()
}

fn generate_p521() -> Option<Vec<u8>> {
    let key: p521::SecretKey = p521::elliptic_curve::Generate::try_generate_from_rng(&mut getrandom::SysRng).ok()?;
    let scalar = key.to_bytes();
    let point = p521::ecdsa::VerifyingKey::from(key.public_key()).to_sec1_point(false);
    let parameters = Some(sec1::EcParameters::NamedCurve(OID_NIST_EC_P521.as_bytes().try_into().ok()?));
    sec1::EcPrivateKey { private_key: &scalar, parameters, public_key: Some(point.as_bytes()) }.to_der().ok()
}

fn generate_rsa(bits: u32) -> Option<Vec<u8>> {
    let key = rsa::PrivateKey::new(&mut getrandom::SysRng, bits as usize).ok()?;
    Some(key.to_pkcs1_der().ok()?.as_bytes().to_vec())
}
