//! The texts with which a cluster is made and joined.
//!
//! ```text
//! join token    qjs_, qjc_ or qjd_, for servers, client agents or a datacenter; in hex, a secret of 16 bytes and a pin of 20
//! init secret   qinit_; the first CA's key as PKCS #8, in base64 for URLs
//! ```
//!
//! The pin is the start of the SHA-256 of the CA's public key. A node shows its token only to a server with that CA.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_state::{JoinRole, Secret};
use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use uuid::Uuid;

use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::Key;
use crate::text;

const INIT: &str = "qinit_";
const SECRET_DIGITS: usize = 32;
const PIN_DIGITS: usize = 40;

/// A join token as a node is given it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// What it admits. The cluster goes by its own record.
    pub kind: TokenKind,
    /// What the node shows to the cluster.
    pub secret: Secret,
    pin: String,
}

/// What a join token's text says that it admits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// Client agents.
    Client,
    Server,
    /// A new datacenter.
    Datacenter,
}

impl TokenKind {
    fn of(role: &JoinRole) -> Self {
        match role {
            JoinRole::Client => Self::Client,
            JoinRole::Server => Self::Server,
            JoinRole::Datacenter(_) => Self::Datacenter,
        }
    }

    fn prefix(self) -> &'static str {
        match self {
            Self::Client => "qjc_",
            Self::Server => "qjs_",
            Self::Datacenter => "qjd_",
        }
    }
}

/// A text is not what it was given as. The message doesn't quote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedToken {
    /// It is no join token.
    #[error("a join token has 76 characters and starts with qj; `quorate cluster token create` makes one")]
    JoinToken,
    /// It is no init secret.
    #[error("an init secret starts with qinit_ and must be complete; `quorate cluster secrets` makes one")]
    InitSecret,
}

impl Invitation {
    /// A token for the cluster whose CA has this root, in PEM.
    pub fn new(role: &JoinRole, random: Uuid, root: &str) -> Result<Self, Error> {
        Ok(Self::pinning(role, random, &Certificate::read(root)?.public_key))
    }

    fn pinning(role: &JoinRole, random: Uuid, public_key: &[u8]) -> Self {
        let secret = Secret { exposed: random.simple().to_string() };
        Self { kind: TokenKind::of(role), secret, pin: pin(public_key) }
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
        Secret { exposed: format!("{}{}{}", self.kind.prefix(), self.secret.exposed, self.pin) }
    }
}

impl FromStr for Invitation {
    type Err = MalformedToken;

    fn from_str(text: &str) -> Result<Self, MalformedToken> {
        let kinds = [TokenKind::Client, TokenKind::Server, TokenKind::Datacenter];
        let found = kinds.into_iter().find_map(|kind| Some((kind, text.strip_prefix(kind.prefix())?)));
        let (kind, digits) = found.ok_or(MalformedToken::JoinToken)?;
        if digits.len() != SECRET_DIGITS + PIN_DIGITS || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(MalformedToken::JoinToken);
        }
        let digits = digits.to_ascii_lowercase();
        let (secret, pin) = digits.split_at(SECRET_DIGITS);
        Ok(Self { kind, secret: secret.into(), pin: pin.to_owned() })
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
        Invitation::pinning(&JoinRole::of_node(is_for_servers), self.derive(purpose), &self.public_key)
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
