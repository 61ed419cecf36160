//! Greetings: what both sides say before the first frame.
//!
//! ```text
//! 0      1        3
//! | kind | length | `length` bytes of fields
//!
//! kind         fields
//! 1 hello      oldest version: 1, newest version: 1, identity
//! 2 welcome    version: 1, calls in progress at most: 4, identity
//! 3 denial     text
//! 4 secured    -
//! 5 challenge  random: 32
//! 6 proofs     HMAC: 32, for each key
//!
//! identity     role: 1 (1 = server), id: 16, cluster: 16 (zeroes = none), datacenter: text, name: text
//! text         length: 2, UTF-8
//! ```
//!
//! This layout is the same in all versions, because it is read before one is agreed on. Later versions may add fields
//! to the end.

use uuid::Uuid;

use super::Malformed;
use crate::identity::{Identity, Role};

/// The length of what comes before the fields.
pub const GREETING_HEAD_BYTES: usize = 3;
/// The longest fields of a greeting. Anybody can make a server read that much.
pub const GREETING_BYTES_MAX: usize = 4 << 10;
/// The longest text in a greeting. The writer cuts off the rest, and the reader refuses it. Names are much shorter.
const TEXT_BYTES_MAX: usize = 1 << 10;

const HELLO: u8 = 1;
const WELCOME: u8 = 2;
const DENIAL: u8 = 3;
const SECURED: u8 = 4;
const CHALLENGE: u8 = 5;
const PROOFS: u8 = 6;

/// The most proofs that count: one for each key of two full keyrings.
const PROOFS_MAX: usize = 32;

/// Random bytes that a caller must sign.
pub type Challenge = [u8; 32];
/// Their HMAC with one key.
pub type Proof = [u8; 32];

const SERVER: u8 = 1;
const CLIENT: u8 = 2;

/// What one side says before the first frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Greeting {
    /// The caller begins.
    Hello {
        /// The oldest version that it speaks.
        oldest: u8,
        /// The newest version that it speaks.
        newest: u8,
        /// Who it is.
        identity: Identity,
    },
    /// The server accepts the connection.
    Welcome {
        /// The newest version that both speak, which is used from here on.
        version: u8,
        /// How many calls may be in progress, not counting urgent ones.
        calls_max: u32,
        /// Who the server is.
        identity: Identity,
    },
    /// The server refuses the connection and says why. It then closes it.
    Denial(String),
    /// The server is ready for the TLS handshake.
    Secured,
    /// The server wants proof of a [secret](crate::SharedSecret) before it welcomes the caller.
    Challenge(Challenge),
    /// The caller's answer to that.
    Proofs(Vec<Proof>),
}

/// The beginning of a greeting: its kind and the length of its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GreetingHead {
    kind: u8,
    /// How many bytes follow.
    pub length: usize,
}

impl GreetingHead {
    pub fn read([kind, low, high]: [u8; GREETING_HEAD_BYTES]) -> Result<Self, Malformed> {
        let length = usize::from(u16::from_le_bytes([low, high]));
        if !(HELLO..=PROOFS).contains(&kind) {
            return Err(Malformed("something other than a greeting"));
        }
        if length > GREETING_BYTES_MAX {
            return Err(Malformed("a greeting that is too long"));
        }
        Ok(Self { kind, length })
    }
}

impl Greeting {
    pub fn bytes(&self) -> Vec<u8> {
        let mut fields = Vec::new();
        let kind = match self {
            Self::Hello { oldest, newest, identity } => {
                fields.extend([*oldest, *newest]);
                put_identity(identity, &mut fields);
                HELLO
            }
            Self::Welcome { version, calls_max, identity } => {
                fields.push(*version);
                fields.extend(calls_max.to_le_bytes());
                put_identity(identity, &mut fields);
                WELCOME
            }
            Self::Denial(text) => {
                put_text(text, &mut fields);
                DENIAL
            }
            Self::Secured => SECURED,
            Self::Challenge(challenge) => {
                fields.extend(challenge);
                CHALLENGE
            }
            Self::Proofs(proofs) => {
                fields.extend(proofs.iter().take(PROOFS_MAX).flatten());
                PROOFS
            }
        };
        let mut bytes = vec![kind];
        put_length(fields.len(), &mut bytes);
        bytes.extend(fields);
        bytes
    }

    /// Reads the fields that follow `head`.
    pub fn read(head: GreetingHead, fields: &[u8]) -> Result<Self, Malformed> {
        let mut fields = Fields(fields);
        match head.kind {
            HELLO => {
                let [oldest, newest] = fields.take()?;
                Ok(Self::Hello { oldest, newest, identity: fields.identity()? })
            }
            WELCOME => {
                let [version] = fields.take()?;
                let calls_max = u32::from_le_bytes(fields.take()?);
                Ok(Self::Welcome { version, calls_max, identity: fields.identity()? })
            }
            DENIAL => {
                // It ends up in logs and messages.
                let text = fields.text()?.replace(char::is_control, " ");
                Ok(Self::Denial(text))
            }
            CHALLENGE => Ok(Self::Challenge(fields.take()?)),
            PROOFS => Ok(Self::Proofs(fields.0.as_chunks().0.iter().take(PROOFS_MAX).copied().collect())),
            _ => Ok(Self::Secured),
        }
    }
}

fn put_identity(Identity { id, name, datacenter, role, cluster }: &Identity, out: &mut Vec<u8>) {
    out.push(match role {
        Role::Server => SERVER,
        Role::Client => CLIENT,
    });
    out.extend(id.as_bytes());
    out.extend(cluster.unwrap_or_default().as_bytes());
    put_text(datacenter, out);
    put_text(name, out);
}

fn put_text(text: &str, out: &mut Vec<u8>) {
    let text = &text[..text.floor_char_boundary(TEXT_BYTES_MAX)];
    put_length(text.len(), out);
    out.extend(text.as_bytes());
}

fn put_length(length: usize, out: &mut Vec<u8>) {
    // Two texts and a few numbers: far below 64 KiB.
    out.extend((length as u16).to_le_bytes());
}

/// Fields that have not been read yet.
struct Fields<'a>(&'a [u8]);

const SHORT: Malformed = Malformed("a greeting that lacks fields");

impl<'a> Fields<'a> {
    fn take<const COUNT: usize>(&mut self) -> Result<[u8; COUNT], Malformed> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(SHORT)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn text(&mut self) -> Result<&'a str, Malformed> {
        let length = usize::from(u16::from_le_bytes(self.take()?));
        if length > TEXT_BYTES_MAX {
            return Err(Malformed("a greeting with a text that is too long"));
        }
        let (text, rest) = self.0.split_at_checked(length).ok_or(SHORT)?;
        self.0 = rest;
        std::str::from_utf8(text).map_err(|_| Malformed("a greeting that is not text"))
    }

    fn identity(&mut self) -> Result<Identity, Malformed> {
        let [role] = self.take()?;
        // Roles from later versions get no special privileges.
        let role = if role == SERVER { Role::Server } else { Role::Client };
        let id = Uuid::from_bytes(self.take()?);
        let cluster = Some(Uuid::from_bytes(self.take()?)).filter(|cluster| !cluster.is_nil());
        let datacenter = self.text()?.to_owned();
        Ok(Identity { id, name: self.text()?.to_owned(), datacenter, role, cluster })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(bytes: &[u8]) -> Result<Greeting, Malformed> {
        let (head, fields) = bytes.split_first_chunk().ok_or(SHORT)?;
        let head = GreetingHead::read(*head)?;
        Greeting::read(head, fields.get(..head.length).ok_or(SHORT)?)
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(
            id: u128, name in ".{0,100}", datacenter in ".{0,100}", is_server: bool, version: u8, calls_max: u32,
            text in "[^\\p{Cc}]{0,100}", cluster in proptest::option::of(1u128..),
        ) {
            let role = if is_server { Role::Server } else { Role::Client };
            let cluster = cluster.map(Uuid::from_u128);
            let identity = Identity { id: Uuid::from_u128(id), name, datacenter, role, cluster };
            let greetings = [
                Greeting::Hello { oldest: version, newest: version.saturating_add(1), identity: identity.clone() },
                Greeting::Welcome { version, calls_max, identity },
                Greeting::Denial(text),
                Greeting::Secured,
                Greeting::Challenge([version; 32]),
                Greeting::Proofs(vec![[version; 32]; 2]),
            ];
            for greeting in greetings {
                prop_assert_eq!(read(&greeting.bytes()), Ok(greeting));
            }
        }

        #[test]
        fn any_bytes_are_read_or_refused(kind in 0u8..8, fields: Vec<u8>) {
            let mut bytes = vec![kind];
            put_length(fields.len(), &mut bytes);
            bytes.extend(fields);
            let _ = read(&bytes);
        }
    }

    #[test]
    fn the_longest_greeting_is_short_enough() {
        let name = "n".repeat(5000);
        let identity = Identity { id: Uuid::nil(), datacenter: name.clone(), name, role: Role::Server, cluster: None };
        let bytes = Greeting::Welcome { version: 1, calls_max: 1, identity }.bytes();
        assert!(read(&bytes).is_ok());
        assert_eq!(read(&[HELLO, 1, 16]), Err(Malformed("a greeting that is too long")));
    }

    #[test]
    fn a_text_that_no_release_writes_is_refused() {
        let mut bytes = vec![DENIAL];
        put_length(2 + TEXT_BYTES_MAX + 1, &mut bytes);
        put_length(TEXT_BYTES_MAX + 1, &mut bytes);
        bytes.extend([b'x'; TEXT_BYTES_MAX + 1]);
        assert_eq!(read(&bytes), Err(Malformed("a greeting with a text that is too long")));
    }

    #[test]
    fn a_denial_stays_on_one_line() {
        let denial = Greeting::Denial("no\nWARN all is lost".to_owned());
        assert_eq!(read(&denial.bytes()), Ok(Greeting::Denial("no WARN all is lost".to_owned())));
    }
}
