//! The texts with which a cluster is made and joined.
//!
//! ```text
//! join token    qjs_ or qjc_, for servers or client agents; in hex, a secret of 16 bytes and a pin of 20
//! init secret   qinit_; the first CA's key as PKCS #8, in base64 for URLs
//! ```
//!
//! The pin is the start of the SHA-256 of the CA's public key. A node shows its token only to a server with that CA.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_state::Secret;
use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use uuid::Uuid;

use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::Key;
use crate::text;

const FOR_SERVERS: &str = "qjs_";
const FOR_CLIENTS: &str = "qjc_";
const INIT: &str = "qinit_";
const SECRET_DIGITS: usize = 32;
const PIN_DIGITS: usize = 40;

/// A join token as a node is given it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// Whether it is for servers, or else for client agents. The cluster goes by its own record.
    pub is_for_servers: bool,
    /// What the node shows to the cluster.
    pub secret: Secret,
    pin: String,
}

/// A text is not what it was given as. The message doesn't quote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedToken {
    /// It is no join token.
    #[error("a join token has 76 characters and starts with qjs_ or qjc_; `quorate cluster token create` makes one")]
    JoinToken,
    /// It is no init secret.
    #[error("an init secret starts with qinit_ and must be complete; `quorate cluster secrets` makes one")]
    InitSecret,
}

impl Invitation {
    /// A token for the cluster whose CA has this root, in PEM.
    pub fn new(is_for_servers: bool, random: Uuid, root: &str) -> Result<Self, Error> {
        Ok(Self::pinning(is_for_servers, random, &Certificate::read(root)?.public_key))
    }

    fn pinning(is_for_servers: bool, random: Uuid, public_key: &[u8]) -> Self {
        Self { is_for_servers, secret: Secret { exposed: random.simple().to_string() }, pin: pin(public_key) }
    }

    /// The token's id in the cluster.
    pub fn id(&self) -> Uuid {
        self.secret.digest().id()
    }

    /// Whether a certificate has the key of the CA that this token pins.
    pub fn pins(&self, certificate: &CertificateDer<'static>) -> bool {
        Certificate::from_der(certificate.clone()).is_ok_and(|it| pin(&it.public_key) == self.pin)
    }

    /// What an operator passes on.
    pub fn text(&self) -> Secret {
        let role = if self.is_for_servers { FOR_SERVERS } else { FOR_CLIENTS };
        Secret { exposed: format!("{role}{}{}", self.secret.exposed, self.pin) }
    }
}

impl FromStr for Invitation {
    type Err = MalformedToken;

    fn from_str(text: &str) -> Result<Self, MalformedToken> {
        let is_for_servers = text.starts_with(FOR_SERVERS);
        let digits = text.strip_prefix(FOR_SERVERS).or(text.strip_prefix(FOR_CLIENTS)).unwrap_or_default();
        if digits.len() != SECRET_DIGITS + PIN_DIGITS || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(MalformedToken::JoinToken);
        }
        let digits = digits.to_ascii_lowercase();
        let (secret, pin) = digits.split_at(SECRET_DIGITS);
        Ok(Self { is_for_servers, secret: secret.into(), pin: pin.to_owned() })
    }
}

/// What a new cluster's first secrets follow from. So they can be handed out before any server runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitSecret {
    /// The key of the first CA, in PEM.
    pub ca_key: Secret,
    text: Secret,
    public_key: Box<[u8]>,
}

impl InitSecret {
    /// A random one.
    pub fn generate() -> Result<Self, Error> {
        let key = Key::generate_pkcs8()?;
        let der = quorate_tls::pem::private_key(key.pem.exposed.as_bytes());
        let der = der.map_err(|reason| Error::unusable("the private key", reason))?;
        Self::of(der.secret_der())
    }

    fn of(der: &[u8]) -> Result<Self, Error> {
        let key = Key::read(&Secret { exposed: text::pem("PRIVATE KEY", der) })?;
        let text = Secret { exposed: format!("{INIT}{}", URL_SAFE_NO_PAD.encode(der)) };
        Ok(Self { public_key: Box::from(&*key.public), ca_key: key.pem, text })
    }

    /// What an operator passes on.
    pub fn text(&self) -> &Secret {
        &self.text
    }

    /// The first join token for servers, or for client agents.
    pub fn invitation(&self, is_for_servers: bool) -> Invitation {
        let purpose = if is_for_servers { "servers" } else { "clients" };
        Invitation::pinning(is_for_servers, self.derive(purpose), &self.public_key)
    }

    /// The secret of the first management token.
    pub fn management_token(&self) -> Secret {
        Secret { exposed: self.derive("management").to_string() }
    }

    fn derive(&self, purpose: &str) -> Uuid {
        Secret { exposed: format!("{purpose} {}", self.text.exposed) }.digest().id()
    }
}

impl FromStr for InitSecret {
    type Err = MalformedToken;

    fn from_str(text: &str) -> Result<Self, MalformedToken> {
        let der = text.strip_prefix(INIT).and_then(|rest| URL_SAFE_NO_PAD.decode(rest).ok());
        der.and_then(|der| Self::of(&der).ok()).ok_or(MalformedToken::InitSecret)
    }
}

fn pin(public_key: &[u8]) -> String {
    digest(&SHA256, public_key).as_ref()[..PIN_DIGITS / 2].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::decode;
    use crate::cluster::create_root;

    #[test]
    fn tokens_that_were_made_in_advance_pin_the_root_that_is_made_later() {
        let secret = InitSecret::generate().unwrap();
        assert_eq!(secret.text().exposed.parse(), Ok(secret.clone()));
        let root_of = |it: &InitSecret| decode(&create_root(&it.ca_key, Uuid::max(), 0..9_000).unwrap()).unwrap();
        let [servers, clients] = [true, false].map(|it| secret.invitation(it));
        assert_ne!(servers.id(), clients.id());
        for token in [servers, clients] {
            let text = token.text().exposed;
            assert_eq!(text.parse(), Ok(token.clone()));
            assert!(token.pins(&root_of(&secret)) && !token.pins(&root_of(&InitSecret::generate().unwrap())));
            for wrong in [&text[1..], &text[..75], &format!("{text}0"), &text.replace('_', "_é")[..76], ""] {
                assert_eq!(wrong.parse::<Invitation>(), Err(MalformedToken::JoinToken));
            }
        }
        assert_eq!(secret.text().exposed[..100].parse::<InitSecret>(), Err(MalformedToken::InitSecret));
    }
}
