//! Private keys, in PKCS #8, PKCS #1 or SEC 1, and the signatures that they make in handshakes.

use std::fmt;
use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use pkcs8::der::Decode as _;
use pkcs8::{ObjectIdentifier, PrivateKeyInfoRef};
use rsa::pkcs1::DecodeRsaPrivateKey as _;
use rsa::pkcs8::EncodePublicKey as _;
use rsa::sha2::{Sha256, Sha384, Sha512};
use rsa::{Pkcs1v15Sign, PrivateKey as RsaKey, Pss};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{SignatureAlgorithm, SignatureScheme};
use sec1::EcPrivateKey;
use x509_parser::asn1_rs::{Any, FromDer as _, Tag};

use crate::public_key::{Algorithm, Curve, EC, ED25519, Hash, RSA, SCHEMES, check_modulus, unsupported_kind};
use crate::refusal::{SUPPORTED_KEYS, Unusable};

/// Makes a key ready for signing.
pub fn load(key: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, Unusable> {
    if let Ok(key) = any_supported_type(key) {
        return Ok(key);
    }
    let secret = match key {
        PrivateKeyDer::Pkcs1(key) => Secret::rsa(key.secret_pkcs1_der()),
        PrivateKeyDer::Sec1(key) => Secret::ecdsa(key.secret_sec1_der(), None),
        key => Secret::pkcs8(key.secret_der()),
    };
    Ok(Arc::new(OtherKey(Arc::new(secret?))))
}

pub(crate) fn malformed() -> Unusable {
    Unusable::new("the private key is malformed", "check it with `openssl pkey -check`, or copy it again")
}

fn unsupported(description: String) -> Unusable {
    Unusable::new(format_args!("it is {description}"), format_args!("make {SUPPORTED_KEYS}, and a certificate for it"))
}

/// A key that ring refuses: one on P-521, one without its public half as Java writes them, or one for RSA with an
/// unusual size or exponent.
enum Secret {
    P256(p256::ecdsa::SigningKey),
    P384(p384::ecdsa::SigningKey),
    P521(p521::ecdsa::SigningKey),
    Rsa(Box<RsaKey>),
}

impl Secret {
    fn pkcs8(der: &[u8]) -> Result<Self, Unusable> {
        let info = PrivateKeyInfoRef::from_der(der).map_err(|_| malformed())?;
        match info.algorithm.oid {
            RSA => Self::rsa(info.private_key.as_bytes()),
            EC => Self::ecdsa(info.private_key.as_bytes(), info.algorithm.parameters_oid().ok()),
            ED25519 => Err(malformed()),
            id => Err(unsupported(unsupported_kind(id))),
        }
    }

    fn rsa(der: &[u8]) -> Result<Self, Unusable> {
        let modulus = field(der, 1).filter(|field| field.tag() == Tag::Integer).ok_or_else(malformed)?.data;
        check_modulus(modulus.strip_prefix(&[0]).unwrap_or(modulus)).map_err(unsupported)?;
        Ok(Self::Rsa(Box::new(RsaKey::from_pkcs1_der(der).map_err(|_| malformed())?)))
    }

    /// `curve` is what the PKCS #8 around it says.
    fn ecdsa(der: &[u8], curve: Option<ObjectIdentifier>) -> Result<Self, Unusable> {
        let scalar = field(der, 1).filter(|field| field.tag() == Tag::OctetString).ok_or_else(malformed)?.data;
        let own = || EcPrivateKey::from_der(der).ok()?.parameters?.named_curve();
        // Some programs write it with a sign byte.
        let scalar = scalar.strip_prefix(&[0]).unwrap_or(scalar);
        let key = match Curve::named(curve.or_else(own)).map_err(unsupported)? {
            Curve::P256 => p256::ecdsa::SigningKey::from_slice(scalar).map(Self::P256),
            Curve::P384 => p384::ecdsa::SigningKey::from_slice(scalar).map(Self::P384),
            Curve::P521 => p521::ecdsa::SigningKey::from_slice(scalar).map(Self::P521),
        };
        key.map_err(|_| malformed())
    }

    fn signs_with(&self, scheme: SignatureScheme, algorithm: Algorithm) -> bool {
        match self {
            Self::P256(_) => scheme == Curve::P256.scheme(),
            Self::P384(_) => scheme == Curve::P384.scheme(),
            Self::P521(_) => scheme == Curve::P521.scheme(),
            Self::Rsa(_) => matches!(algorithm, Algorithm::RsaPss(_) | Algorithm::RsaPkcs1(_)),
        }
    }

    fn sign(&self, algorithm: Algorithm, message: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::P256(key) => key.try_sign(message).ok().map(|it: p256::ecdsa::DerSignature| it.as_bytes().to_vec()),
            Self::P384(key) => key.try_sign(message).ok().map(|it: p384::ecdsa::DerSignature| it.as_bytes().to_vec()),
            Self::P521(key) => key.try_sign(message).ok().map(|it: p521::ecdsa::DerSignature| it.as_bytes().to_vec()),
            Self::Rsa(key) => sign_rsa(key, algorithm, message),
        }
    }
}

/// A field of a DER sequence, by its position.
fn field(der: &[u8], position: usize) -> Option<Any<'_>> {
    let mut rest = Any::from_der(der).ok()?.1.data;
    for _ in 0..position {
        rest = Any::from_der(rest).ok()?.0;
    }
    Some(Any::from_der(rest).ok()?.1)
}

fn sign_rsa(key: &RsaKey, algorithm: Algorithm, message: &[u8]) -> Option<Vec<u8>> {
    let (Algorithm::RsaPss(hash) | Algorithm::RsaPkcs1(hash)) = algorithm else { return None };
    let digest = hash.of(message);
    let signature = match (algorithm, hash) {
        (Algorithm::RsaPss(_), Hash::Sha256) => key.sign(Pss::<Sha256>::new(), digest.as_ref()),
        (Algorithm::RsaPss(_), Hash::Sha384) => key.sign(Pss::<Sha384>::new(), digest.as_ref()),
        (Algorithm::RsaPss(_), Hash::Sha512) => key.sign(Pss::<Sha512>::new(), digest.as_ref()),
        (_, Hash::Sha256) => key.sign(Pkcs1v15Sign::new::<Sha256>(), digest.as_ref()),
        (_, Hash::Sha384) => key.sign(Pkcs1v15Sign::new::<Sha384>(), digest.as_ref()),
        (_, Hash::Sha512) => key.sign(Pkcs1v15Sign::new::<Sha512>(), digest.as_ref()),
    };
    signature.ok()
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").finish_non_exhaustive()
    }
}

/// Such a key, for rustls.
#[derive(Debug)]
struct OtherKey(Arc<Secret>);

impl SigningKey for OtherKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let mut usable = SCHEMES.into_iter().filter(|(scheme, algorithm)| self.0.signs_with(*scheme, *algorithm));
        let (scheme, algorithm) = usable.find(|(scheme, _)| offered.contains(scheme))?;
        Some(Box::new(OtherSigner { secret: self.0.clone(), scheme, algorithm }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(match &*self.0 {
            Secret::P256(key) => public_key_to_spki(&alg_id::ECDSA_P256, key.verifying_key().to_sec1_point(false)),
            Secret::P384(key) => public_key_to_spki(&alg_id::ECDSA_P384, key.verifying_key().to_sec1_point(false)),
            Secret::P521(key) => public_key_to_spki(&alg_id::ECDSA_P521, key.verifying_key().to_sec1_point(false)),
            Secret::Rsa(key) => key.to_public_key().to_public_key_der().ok()?.into_vec().into(),
        })
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        if matches!(*self.0, Secret::Rsa(_)) { SignatureAlgorithm::RSA } else { SignatureAlgorithm::ECDSA }
    }
}

#[derive(Debug)]
struct OtherSigner {
    secret: Arc<Secret>,
    scheme: SignatureScheme,
    algorithm: Algorithm,
}

impl Signer for OtherSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        self.secret.sign(self.algorithm, message).ok_or_else(|| rustls::Error::General("signing failed".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}
