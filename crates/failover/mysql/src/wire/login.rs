//! Logging in, by `mysql_native_password`, `caching_sha2_password`, `sha256_password` or MariaDB's `ed25519`.

use ed25519_dalek::hazmat::{ExpandedSecretKey, raw_sign};
use ed25519_dalek::{Digest as _, Sha512, VerifyingKey};
use ring::digest::{Algorithm, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA256, digest};
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::num_bigint::BigUint;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::PublicKey;

use super::{ANSWER_BYTES_MAX, END, Fields, OK, check, unreadable};
use crate::Account;
use crate::failure::Failure;
use crate::rows::shortened;

/// What we can do: long passwords, protocol 4.1 with its login, several statements and answers, and named methods.
const CAPABILITIES: u32 = 0x1 | 0x200 | 0x8000 | 0x1_0000 | 0x2_0000 | 0x8_0000;
/// The capability for TLS.
const TLS: u32 = 0x800;
const UTF8MB4: u8 = 45;
const NONCE_BYTES: usize = 20;
const ED25519_NONCE_BYTES: usize = 32;
const SHA1_BYTES: usize = 20;
/// The largest RSA key, 8,192 bits, and its largest exponent. Larger ones would keep the thread busy.
const MODULUS_BYTES_MAX: usize = 1_024;
const EXPONENT_BYTES_MAX: usize = 4;

const NATIVE: &[u8] = b"mysql_native_password";
const CACHING_SHA2: &[u8] = b"caching_sha2_password";
const SHA2: &[u8] = b"sha256_password";
const ED25519: &[u8] = b"client_ed25519";

/// The first packet of a server.
pub(crate) struct Greeting {
    pub(crate) offers_tls: bool,
    nonce: Vec<u8>,
    method: &'static [u8],
}

impl Greeting {
    pub(crate) fn read(packet: &[u8]) -> Result<Self, Failure> {
        check(packet)?;
        Self::from_fields(Fields(packet)).ok_or_else(unreadable)
    }

    fn from_fields(mut fields: Fields) -> Option<Self> {
        const PROTOCOL: u64 = 10;
        (fields.number(1)? == PROTOCOL).then_some(())?;
        let _version = fields.terminated();
        let _session = fields.bytes(4)?;
        let start = fields.bytes(8)?;
        let _zero = fields.bytes(1)?;
        let capabilities = fields.number(2)?;
        let _more_about_the_server = fields.bytes(16)?;
        let rest = fields.bytes(NONCE_BYTES - start.len())?;
        let _zero = fields.bytes(1)?;
        // If the account has a different method, the server will say so.
        let method = if fields.terminated() == CACHING_SHA2 { CACHING_SHA2 } else { NATIVE };
        Some(Self { offers_tls: capabilities & u64::from(TLS) != 0, nonce: [start, rest].concat(), method })
    }
}

/// What to do after a packet of the server.
pub(crate) enum Step {
    Done,
    Wait,
    Send(Vec<u8>),
}

/// A login under way.
pub(crate) struct Login<'a> {
    account: &'a Account,
    nonce: Vec<u8>,
    method: &'static [u8],
    has_tls: bool,
    /// Random bytes for encrypting the password.
    seed: [u8; SHA1_BYTES],
}

impl<'a> Login<'a> {
    pub(crate) fn new(greeting: &Greeting, account: &'a Account, seed: [u8; SHA1_BYTES]) -> Self {
        Self { account, nonce: greeting.nonce.clone(), method: greeting.method, has_tls: false, seed }
    }

    /// The packet after which TLS starts.
    pub(crate) fn start_tls(&mut self) -> Vec<u8> {
        self.has_tls = true;
        self.head()
    }

    /// The packet that names the user.
    pub(crate) fn request(&self) -> Vec<u8> {
        let proof = self.proof();
        [&self.head(), self.account.user.as_bytes(), &[0, proof.len() as u8], &proof, self.method, &[0]].concat()
    }

    fn head(&self) -> Vec<u8> {
        let capabilities = if self.has_tls { CAPABILITIES | TLS } else { CAPABILITIES };
        [&capabilities.to_le_bytes()[..], &(ANSWER_BYTES_MAX as u32).to_le_bytes(), &[UTF8MB4], &[0; 23]].concat()
    }

    pub(crate) fn step(&mut self, packet: &[u8]) -> Result<Step, Failure> {
        const MORE: u8 = 1;
        const PROOF_ACCEPTED: u8 = 3;
        const PASSWORD_NEEDED: u8 = 4;
        const SEND_KEY: u8 = 2;
        check(packet)?;
        match packet {
            [OK, ..] => Ok(Step::Done),
            [END, rest @ ..] => self.switch(Fields(rest)).map(|()| Step::Send(self.proof())),
            [MORE, ..] if [NATIVE, ED25519].contains(&self.method) => Err(unreadable()),
            [MORE, PROOF_ACCEPTED] => Ok(Step::Wait),
            [MORE, PASSWORD_NEEDED] => Ok(Step::Send(if self.has_tls { self.password() } else { vec![SEND_KEY] })),
            [MORE, key @ ..] => encrypted(&xor(&self.password(), &self.nonce), key, &self.seed)
                .map(Step::Send)
                .ok_or_else(|| "the password can't be encrypted with the server's key".to_owned().into()),
            _ => Err(unreadable()),
        }
    }

    fn switch(&mut self, mut fields: Fields) -> Result<(), Failure> {
        let name = fields.terminated();
        self.method =
            [NATIVE, CACHING_SHA2, SHA2, ED25519].into_iter().find(|method| *method == name).ok_or_else(|| {
                let name = shortened(&String::from_utf8_lossy(name));
                format!(
                    "the account logs in with {name:?}; use mysql_native_password, caching_sha2_password or ed25519"
                )
            })?;
        let nonce_bytes = if self.method == ED25519 { ED25519_NONCE_BYTES } else { NONCE_BYTES };
        self.nonce = fields.bytes(nonce_bytes).ok_or_else(unreadable)?.to_vec();
        Ok(())
    }

    /// The first thing that the method sends.
    fn proof(&self) -> Vec<u8> {
        const SEND_KEY: u8 = 1;
        let password = self.account.password.as_bytes();
        let [sha1, sha2] = [&SHA1, &SHA256].map(|algorithm| move |parts: &[&[u8]]| hash(algorithm, parts));
        match self.method {
            ED25519 => signed(&self.nonce, password),
            _ if password.is_empty() => Vec::new(),
            NATIVE => xor(&sha1(&[password]), &sha1(&[&self.nonce, &sha1(&[&sha1(&[password])])])),
            CACHING_SHA2 => xor(&sha2(&[password]), &sha2(&[&sha2(&[&sha2(&[password])]), &self.nonce])),
            _ if self.has_tls => self.password(),
            _ => vec![SEND_KEY],
        }
    }

    fn password(&self) -> Vec<u8> {
        [self.account.password.as_bytes(), &[0]].concat()
    }
}

/// Ed25519 (RFC 8032), with a password of any length in the place of the secret key.
fn signed(message: &[u8], password: &[u8]) -> Vec<u8> {
    let key = ExpandedSecretKey::from_bytes(&Sha512::digest(password).into());
    raw_sign::<Sha512>(&key, message, &VerifyingKey::from(&key)).to_bytes().to_vec()
}

/// RSAES-OAEP with SHA-1 (RFC 8017, 7.1.1), which ring does not have.
fn encrypted(message: &[u8], key_pem: &[u8], seed: &[u8; SHA1_BYTES]) -> Option<Vec<u8>> {
    let der = SubjectPublicKeyInfoDer::from_pem_slice(key_pem).ok()?;
    let (_, info) = SubjectPublicKeyInfo::from_der(&der).ok()?;
    let PublicKey::RSA(key) = info.parsed().ok()? else { return None };
    let modulus = BigUint::from_bytes_be(key.modulus);
    let size = modulus.bits().div_ceil(8) as usize;
    (size <= MODULUS_BYTES_MAX && key.exponent.len() <= EXPONENT_BYTES_MAX).then_some(())?;

    let mask = |from: &[u8]| -> Vec<u8> {
        (0..size.div_ceil(SHA1_BYTES) as u32).flat_map(|count| hash(&SHA1, &[from, &count.to_be_bytes()])).collect()
    };
    let padding = vec![0; size.checked_sub(message.len() + 2 * SHA1_BYTES + 2)?];
    let block = xor(&[&hash(&SHA1, &[]), &padding, &[1][..], message].concat(), &mask(seed));
    let encoded = BigUint::from_bytes_be(&[xor(seed, &mask(&block)), block].concat());
    let number = encoded.modpow(&BigUint::from_bytes_be(key.exponent), &modulus).to_bytes_be();
    Some([vec![0; size.checked_sub(number.len())?], number].concat())
}

fn hash(algorithm: &'static Algorithm, parts: &[&[u8]]) -> Vec<u8> {
    digest(algorithm, &parts.concat()).as_ref().to_vec()
}

/// `bytes`, masked with `mask` repeated.
fn xor(bytes: &[u8], mask: &[u8]) -> Vec<u8> {
    bytes.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_key_and_a_request_for_the_plain_password_are_refused() {
        let account = Account { user: "quorate".to_owned(), password: "sesame".to_owned() };
        let greeting = Greeting { offers_tls: false, nonce: vec![1; NONCE_BYTES], method: CACHING_SHA2 };
        for packet in [&b"\x01junk"[..], b"\xfemysql_clear_password\0aaaaaaaaaaaaaaaaaaaa"] {
            assert!(Login::new(&greeting, &account, [0; SHA1_BYTES]).step(packet).is_err());
        }
    }
}
