//! Public keys, from PEM and from JWKS (RFC 7517), and the signatures that each can verify (RFC 7518, RFC 8037).

use std::ops::RangeInclusive;

use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;
use serde_json::Value;
use x509_parser::oid_registry::{OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_NIST_EC_P384, OID_SIG_ED25519};
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, X509Certificate};
use x509_parser::public_key::PublicKey;

use crate::error::Error;
use crate::token::{Token, decode};

/// The algorithms that settings can name.
pub(crate) const ALGORITHMS: [&str; 10] =
    ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"];

/// The most keys of one auth method. A token without a key id is tried against all of them, at up to 2 ms each.
pub(crate) const KEYS_MAX: usize = 128;

/// The sizes of RSA keys that ring verifies with: 2048 to 8192 bits.
const MODULUS_BYTES: RangeInclusive<usize> = 256..=1024;

/// A public key.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    /// Its id in a key set. A key from PEM has none, and is tried whatever id a token names.
    id: Option<String>,
    material: Material,
}

#[derive(Clone, Debug)]
enum Material {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    /// An uncompressed point.
    P256(Vec<u8>),
    /// An uncompressed point.
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl Key {
    /// Reads the first block of a PEM text: a public key, or a certificate of which only the key counts.
    pub(crate) fn from_pem(text: &str) -> Result<Self, Error> {
        let (_, block) = x509_parser::pem::parse_x509_pem(text.trim().as_bytes()).map_err(|_| no_key())?;
        let material = match SubjectPublicKeyInfo::from_der(&block.contents) {
            Ok((_, info)) => Material::of(&info)?,
            Err(_) => Material::of(X509Certificate::from_der(&block.contents).map_err(|_| no_key())?.1.public_key())?,
        };
        Ok(Self { id: None, material })
    }

    /// Reads a key set. Keys that can't verify signatures here are left out, as RFC 7517 asks.
    pub(crate) fn from_set(json: &[u8]) -> Result<Vec<Self>, Error> {
        #[derive(Deserialize)]
        struct Set {
            keys: Vec<Value>,
        }
        let set: Set = quorate_json::from_slice(json).map_err(|_| "it is not a JSON Web Key Set")?;
        if set.keys.len() > KEYS_MAX {
            return Err(format!("there are {} keys, and the limit is {KEYS_MAX}", set.keys.len()).into());
        }
        Ok(set.keys.iter().filter_map(Self::from_jwk).collect())
    }

    fn from_jwk(key: &Value) -> Option<Self> {
        let text = |name: &str| key[name].as_str().unwrap_or_default();
        let bytes = |name: &str| decode(text(name)).ok();
        let point = || Some([vec![4], bytes("x")?, bytes("y")?].concat());
        let material = match (text("kty"), text("crv")) {
            _ if text("use") == "enc" => return None,
            ("RSA", _) => Material::rsa(&bytes("n")?, &bytes("e")?).ok()?,
            ("EC", "P-256") => Material::P256(point()?),
            ("EC", "P-384") => Material::P384(point()?),
            ("OKP", "Ed25519") => Material::Ed25519(bytes("x")?),
            _ => return None,
        };
        Some(Self { id: Some(text("kid").to_owned()), material })
    }

    /// Whether the token was signed with this key.
    pub(crate) fn has_signed(&self, token: &Token) -> bool {
        if !token.key_id.is_empty() && self.id.as_ref().is_some_and(|id| *id != token.key_id) {
            return false;
        }
        let message = token.signed.as_bytes();
        let signed = &token.signature[..];
        let by = |algorithm: &'static dyn VerificationAlgorithm, key: &[u8]| {
            UnparsedPublicKey::new(algorithm, key).verify(message, signed).is_ok()
        };
        match (&self.material, token.algorithm.as_str()) {
            (Material::Rsa(key), name) => rsa(name).is_some_and(|padding| key.verify(padding, message, signed).is_ok()),
            (Material::P256(key), "ES256") => by(&signature::ECDSA_P256_SHA256_FIXED, key),
            (Material::P384(key), "ES384") => by(&signature::ECDSA_P384_SHA384_FIXED, key),
            (Material::Ed25519(key), "EdDSA") => by(&signature::ED25519, key),
            _ => false,
        }
    }
}

impl Material {
    fn of(info: &SubjectPublicKeyInfo<'_>) -> Result<Self, Error> {
        let kind = &info.algorithm.algorithm;
        let bytes = info.subject_public_key.data.to_vec();
        if *kind == OID_SIG_ED25519 {
            return Ok(Self::Ed25519(bytes));
        }
        if *kind == OID_KEY_TYPE_EC_PUBLIC_KEY {
            return match info.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok()) {
                Some(curve) if curve == OID_EC_P256 => Ok(Self::P256(bytes)),
                Some(curve) if curve == OID_NIST_EC_P384 => Ok(Self::P384(bytes)),
                _ => Err("the curve of this key is not supported; use P-256 or P-384".into()),
            };
        }
        match info.parsed() {
            Ok(PublicKey::RSA(key)) => Self::rsa(key.modulus, key.exponent),
            _ => Err(no_key().into()),
        }
    }

    fn rsa(modulus: &[u8], exponent: &[u8]) -> Result<Self, Error> {
        let trimmed = |number: &[u8]| number.iter().copied().skip_while(|&byte| byte == 0).collect::<Vec<u8>>();
        let n = trimmed(modulus);
        let e = trimmed(exponent);
        if !MODULUS_BYTES.contains(&n.len()) {
            return Err(format!("RSA keys of {} bits are not supported; use 2048 to 8192 bits", n.len() * 8).into());
        }
        Ok(Self::Rsa(RsaPublicKeyComponents { n, e }))
    }
}

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
        "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
        "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
        "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
        "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
        "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

fn no_key() -> String {
    "data does not contain any valid RSA, ECDSA, or ED25519 public keys".to_owned()
}
