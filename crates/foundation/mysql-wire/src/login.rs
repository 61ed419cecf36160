//! Logging in, by `mysql_native_password`, `caching_sha2_password`, `sha256_password`, MariaDB's `ed25519`
//! or, if that is allowed, `mysql_clear_password`.

use ed25519_dalek::hazmat::{ExpandedSecretKey, raw_sign};
use ed25519_dalek::{Digest as _, Sha512, VerifyingKey};
use ring::digest::{Algorithm, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA256, digest};
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::num_bigint::BigUint;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::PublicKey;

use crate::{END, Fields, OK};

/// What every client can do: long passwords, protocol 4.1 with its login, several statements and answers, and named methods.
const CAPABILITIES: u32 = 0x1 | 0x200 | 0x8000 | 0x1_0000 | 0x2_0000 | 0x8_0000;
const TLS: u32 = 0x800;
const CONNECT_WITH_DATABASE: u32 = 0x8;
const UTF8MB4: u8 = 45;
const NONCE_BYTES: usize = 20;
const ED25519_NONCE_BYTES: usize = 32;
const SHA1_BYTES: usize = 20;
/// The largest RSA key, 8,192 bits, and its largest exponent. Larger ones would keep the thread busy.
const MODULUS_BYTES_MAX: usize = 1_024;
const EXPONENT_BYTES_MAX: usize = 4;
/// How much of the name of an unknown method is reported.
const METHOD_BYTES_MAX: usize = 64;

const NATIVE: &[u8] = b"mysql_native_password";
const CACHING_SHA2: &[u8] = b"caching_sha2_password";
const SHA2: &[u8] = b"sha256_password";
const ED25519: &[u8] = b"client_ed25519";
const CLEARTEXT: &[u8] = b"mysql_clear_password";

/// Why a login can't go on. The server's own refusal is a [`ServerError`](crate::ServerError).
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    #[error("the server's answer is not in the protocol of MySQL")]
    Malformed,
    #[error("the account logs in with {0:?}; use mysql_native_password, caching_sha2_password or ed25519")]
    UnknownMethod(String),
    #[error(
        "the account logs in with \"mysql_clear_password\"; use mysql_native_password, caching_sha2_password or ed25519"
    )]
    Cleartext,
    #[error("the password can't be encrypted with the server's key; use TLS")]
    UnusableKey,
    #[error("the server asks for the password itself, and is not trusted with it")]
    Withheld,
}

/// Who logs in, and what the client asks for.
#[derive(Clone, Copy, Default)]
pub struct LoginOptions<'a> {
    pub user: &'a str,
    pub password: &'a str,
    pub database: Option<&'a str>,
    /// Further capability flags.
    pub capabilities: u32,
    pub packet_bytes_max: u32,
    /// On a Unix socket, `caching_sha2_password` sends the password as it does with TLS.
    pub is_unix_socket: bool,
    /// Whether a server that asks for the plain password gets it.
    pub allows_cleartext: bool,
    /// Whether the server may only get a proof of the password. That rules out both methods with SHA-2, which ask for the
    /// password itself after each restart. They fail from the first login, so that this is noticed early.
    pub withholds_password: bool,
}

/// The first packet of a server.
pub struct Greeting {
    /// The lower half of its flags.
    pub capabilities: u32,
    nonce: Vec<u8>,
    method: &'static [u8],
}

impl Greeting {
    pub fn read(packet: &[u8]) -> Result<Self, LoginError> {
        Self::from_fields(Fields(packet)).ok_or(LoginError::Malformed)
    }

    pub fn offers_tls(&self) -> bool {
        self.capabilities & TLS != 0
    }

    fn from_fields(mut fields: Fields) -> Option<Self> {
        const PROTOCOL: u64 = 10;
        (fields.number(1)? == PROTOCOL).then_some(())?;
        let _version = fields.terminated();
        let _session = fields.bytes(4)?;
        let start = fields.bytes(8)?;
        let _zero = fields.bytes(1)?;
        let capabilities = fields.number(2)? as u32;
        let _more_about_the_server = fields.bytes(16)?;
        let rest = fields.bytes(NONCE_BYTES - start.len())?;
        let _zero = fields.bytes(1)?;
        // If the account has a different method, the server will say so.
        let method = if fields.terminated() == CACHING_SHA2 { CACHING_SHA2 } else { NATIVE };
        Some(Self { capabilities, nonce: [start, rest].concat(), method })
    }
}

/// What to do after a packet of the server.
pub enum Step {
    Done,
    Wait,
    Send(Vec<u8>),
}

/// A login under way.
pub struct Login<'a> {
    options: LoginOptions<'a>,
    nonce: Vec<u8>,
    method: &'static [u8],
    has_tls: bool,
    /// Random bytes for encrypting the password.
    seed: [u8; SHA1_BYTES],
}

impl<'a> Login<'a> {
    pub fn new(greeting: &Greeting, options: LoginOptions<'a>, seed: [u8; SHA1_BYTES]) -> Self {
        Self { options, nonce: greeting.nonce.clone(), method: greeting.method, has_tls: false, seed }
    }

    /// The packet after which TLS starts.
    pub fn start_tls(&mut self) -> Vec<u8> {
        self.has_tls = true;
        self.head()
    }

    /// The packet that names the user.
    pub fn request(&self) -> Vec<u8> {
        let proof = self.proof();
        let user = terminated(self.options.user);
        let database = self.options.database.map(terminated).unwrap_or_default();
        [&self.head(), &user, &[proof.len() as u8][..], &proof, &database, self.method, &[0]].concat()
    }

    fn head(&self) -> Vec<u8> {
        let tls = if self.has_tls { TLS } else { 0 };
        let database = self.options.database.map_or(0, |_| CONNECT_WITH_DATABASE);
        let capabilities = CAPABILITIES | self.options.capabilities | tls | database;
        [&capabilities.to_le_bytes()[..], &self.options.packet_bytes_max.to_le_bytes(), &[UTF8MB4], &[0; 23]].concat()
    }

    pub fn step(&mut self, packet: &[u8]) -> Result<Step, LoginError> {
        const MORE: u8 = 1;
        const PROOF_ACCEPTED: u8 = 3;
        const PASSWORD_NEEDED: u8 = 4;
        const SEND_KEY: u8 = 2;
        match packet {
            [OK, ..] => Ok(Step::Done),
            [END, rest @ ..] => self.switch(Fields(rest)).map(|()| Step::Send(self.proof())),
            [MORE, ..] if ![CACHING_SHA2, SHA2].contains(&self.method) => Err(LoginError::Malformed),
            [MORE, ..] if self.options.withholds_password => Err(LoginError::Withheld),
            [MORE, PROOF_ACCEPTED] => Ok(Step::Wait),
            [MORE, PASSWORD_NEEDED] if self.has_tls || self.options.is_unix_socket => Ok(Step::Send(self.password())),
            [MORE, PASSWORD_NEEDED] => Ok(Step::Send(vec![SEND_KEY])),
            [MORE, key @ ..] => encrypted(&xor(&self.password(), &self.nonce), key, &self.seed)
                .map(Step::Send)
                .ok_or(LoginError::UnusableKey),
            _ => Err(LoginError::Malformed),
        }
    }

    fn switch(&mut self, mut fields: Fields) -> Result<(), LoginError> {
        let (method, nonce_bytes) = match fields.terminated() {
            NATIVE => (NATIVE, NONCE_BYTES),
            CACHING_SHA2 => (CACHING_SHA2, NONCE_BYTES),
            SHA2 | CLEARTEXT if self.options.withholds_password => return Err(LoginError::Withheld),
            SHA2 => (SHA2, NONCE_BYTES),
            ED25519 => (ED25519, ED25519_NONCE_BYTES),
            CLEARTEXT if self.options.allows_cleartext => (CLEARTEXT, 0),
            CLEARTEXT => return Err(LoginError::Cleartext),
            name => {
                let name = String::from_utf8_lossy(name.get(..METHOD_BYTES_MAX).unwrap_or(name));
                return Err(LoginError::UnknownMethod(name.into_owned()));
            }
        };
        self.method = method;
        self.nonce = fields.bytes(nonce_bytes).ok_or(LoginError::Malformed)?.to_vec();
        Ok(())
    }

    /// The first thing that the method sends.
    fn proof(&self) -> Vec<u8> {
        const SEND_KEY: u8 = 1;
        let password = self.options.password.as_bytes();
        let [sha1, sha2] = [&SHA1, &SHA256].map(|algorithm| move |parts: &[&[u8]]| hash(algorithm, parts));
        match self.method {
            ED25519 => signed(&self.nonce, password),
            NATIVE | CACHING_SHA2 if password.is_empty() => Vec::new(),
            NATIVE => xor(&sha1(&[password]), &sha1(&[&self.nonce, &sha1(&[&sha1(&[password])])])),
            CACHING_SHA2 => xor(&sha2(&[password]), &sha2(&[&sha2(&[&sha2(&[password])]), &self.nonce])),
            SHA2 if !self.has_tls && !password.is_empty() => vec![SEND_KEY],
            _ => self.password(),
        }
    }

    fn password(&self) -> Vec<u8> {
        terminated(self.options.password)
    }
}

fn terminated(text: &str) -> Vec<u8> {
    [text.as_bytes(), &[0]].concat()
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

    const OPTIONS: LoginOptions = LoginOptions {
        user: "quorate",
        password: "sesame",
        database: None,
        capabilities: 0,
        packet_bytes_max: 0,
        is_unix_socket: false,
        allows_cleartext: false,
        withholds_password: false,
    };
    const ASK_FOR_CLEARTEXT: &[u8] = b"\xfemysql_clear_password\0aaaaaaaaaaaaaaaaaaaa";

    fn reply(options: LoginOptions, packet: &[u8]) -> Result<Vec<u8>, LoginError> {
        let greeting = Greeting { capabilities: 0, nonce: vec![1; NONCE_BYTES], method: CACHING_SHA2 };
        let Step::Send(reply) = Login::new(&greeting, options, [0; SHA1_BYTES]).step(packet)? else {
            panic!("no reply")
        };
        Ok(reply)
    }

    #[test]
    fn a_bad_key_and_a_request_for_the_plain_password_are_refused() {
        assert_eq!(reply(OPTIONS, b"\x01junk"), Err(LoginError::UnusableKey));
        assert_eq!(reply(OPTIONS, ASK_FOR_CLEARTEXT), Err(LoginError::Cleartext));
    }

    #[test]
    fn a_withheld_password_is_sent_by_no_method() {
        let options =
            LoginOptions { withholds_password: true, is_unix_socket: true, allows_cleartext: true, ..OPTIONS };
        for request in [&b"\x01\x04"[..], b"\x01a key", b"\xfesha256_password\0aaaaaaaaaaaaaaaaaaaa", ASK_FOR_CLEARTEXT]
        {
            assert_eq!(reply(options, request), Err(LoginError::Withheld));
        }
    }

    #[test]
    fn the_plain_password_is_sent_only_if_that_is_allowed_or_private() {
        assert_eq!(reply(LoginOptions { allows_cleartext: true, ..OPTIONS }, ASK_FOR_CLEARTEXT).unwrap(), b"sesame\0");
        assert_eq!(reply(LoginOptions { is_unix_socket: true, ..OPTIONS }, b"\x01\x04").unwrap(), b"sesame\0");
        assert_eq!(reply(OPTIONS, b"\x01\x04").unwrap(), [2]);
    }
}
