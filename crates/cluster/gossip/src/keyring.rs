//! The keys that encrypt gossip, and the file that keeps them.
//!
//! One key, the *primary*, encrypts what is sent. Each of them may decrypt what arrives. So keys can be changed while
//! the pool runs: install the new key on all members, make it the primary one everywhere, then remove the old one.
//!
//! Without keys, nothing is encrypted.
//!
//! The file is Consul's `serf/local.keyring`, so an agent that takes over a data directory keeps its keys. Other users
//! can't read it, as with everything that [`Disk`] writes.

use std::path::Path;
use std::{fmt, io};

use base64::Engine as _;
use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD};
use quorate_base::Disk;

use quorate_base::text_file;

/// The maximum number of keys. A rotation takes two. All of them must fit into a serf response of 1,024 bytes, and an
/// unreadable packet is tried with each.
pub const KEYS_MAX: usize = 16;

/// The name of the keyring file.
pub const FILE: &str = "local.keyring";

/// The maximum number of bytes of the file that are read. [`KEYS_MAX`] of the longest keys take 1 KB.
const FILE_BYTES_MAX: usize = 16 << 10;

/// Base64 as Go reads it: the unused bits of the last character need not be zero, as in a key that was typed by hand.
const LENIENT: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

/// A key for AES-GCM.
#[derive(Clone, PartialEq, Eq)]
pub enum Key {
    /// For AES-128.
    Short([u8; 16]),
    /// For AES-192.
    Medium([u8; 24]),
    /// For AES-256.
    Long([u8; 32]),
}

impl Key {
    /// Accepts 16, 24 or 32 bytes.
    pub fn new(bytes: &[u8]) -> Result<Self, KeyringError> {
        let short = bytes.try_into();
        let medium = bytes.try_into();
        let long = bytes.try_into();
        let key = short.map(Self::Short).or_else(|_| medium.map(Self::Medium)).or_else(|_| long.map(Self::Long));
        key.map_err(|_| KeyringError::KeyLength(bytes.len()))
    }

    /// Reads the form used in configurations, commands and files. White space is ignored: keys are
    /// often pasted, or read from a file by a template.
    pub fn from_base64(text: &str) -> Result<Self, KeyringError> {
        let text = quorate_base::names::trim(text).replace(char::is_whitespace, "");
        Self::new(&LENIENT.decode(text).map_err(|_| KeyringError::NotBase64)?)
    }

    /// The form used in configurations, commands and files.
    pub fn to_base64(&self) -> String {
        STANDARD.encode(self.as_bytes())
    }

    /// Returns its bytes.
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Short(bytes) => bytes,
            Self::Medium(bytes) => bytes,
            Self::Long(bytes) => bytes,
        }
    }
}

/// Logs must not show the key.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({} bytes)", self.as_bytes().len())
    }
}

/// Why a key or a keyring is not accepted. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyringError {
    /// AES has keys of three lengths.
    #[error("a gossip key has 16, 24 or 32 bytes, but this one has {0}")]
    KeyLength(usize),
    /// Keys are written in base64.
    #[error("a gossip key is written in base64, with its padding")]
    NotBase64,
    #[error("the keyring already has {KEYS_MAX} keys; remove one first")]
    Full,
    /// Only an installed key can become the primary one.
    #[error("this key is not in the keyring; install it first")]
    NotInstalled,
    /// Others may still send with it.
    #[error("this is the primary key; make a different key primary first")]
    IsPrimary,
    /// The keyring file is not a list of strings.
    #[error("a keyring file is a JSON list of keys in base64: {0}")]
    NotAList(String),
    /// The keyring file has an empty list.
    #[error("the keyring file has no keys")]
    NoKeys,
}

/// The keys in use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keyring {
    /// The primary key first.
    keys: Vec<Key>,
    plaintext: Plaintext,
}

/// What is left of plaintext while a pool changes over to its first key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Plaintext {
    /// Nothing, unless the pool's options say so.
    #[default]
    Refused,
    /// It is accepted, but not sent.
    Accepted,
    /// It is sent too. The keys only decrypt.
    Sent,
}

impl Keyring {
    /// A keyring with one key.
    pub fn new(primary: Key) -> Self {
        Self { keys: vec![primary], ..Self::default() }
    }

    /// A keyring of keys in base64, of which the first encrypts. An empty text stands for plaintext.
    pub fn in_rotation<'a>(texts: impl IntoIterator<Item = &'a str>) -> Self {
        let texts = Vec::from_iter(texts);
        let plaintext = match texts.iter().position(|text| text.is_empty()) {
            None => Plaintext::Refused,
            Some(0) => Plaintext::Sent,
            Some(_) => Plaintext::Accepted,
        };
        let keys = Vec::from_iter(texts.iter().filter_map(|text| Key::from_base64(text).ok()));
        Self { plaintext, ..Self::of(&keys) }
    }

    /// Whether plaintext is still in use beside the keys.
    pub fn plaintext(&self) -> Plaintext {
        self.plaintext
    }

    /// A keyring with the first [`KEYS_MAX`] of these keys. The first is the primary one.
    pub fn of<'a>(keys: impl IntoIterator<Item = &'a Key>) -> Self {
        let mut keyring = Self::default();
        keys.into_iter().for_each(|key| drop(keyring.install(key.clone())));
        keyring
    }

    /// The key that encrypts what is sent.
    pub fn primary(&self) -> Option<&Key> {
        self.keys.first()
    }

    /// All keys, with the primary one first.
    pub fn keys(&self) -> &[Key] {
        &self.keys
    }

    /// Whether gossip is not encrypted.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Adds a key for decrypting. Nothing happens if it is already installed.
    pub fn install(&mut self, key: Key) -> Result<(), KeyringError> {
        if self.keys.contains(&key) {
            return Ok(());
        }
        if self.keys.len() == KEYS_MAX {
            return Err(KeyringError::Full);
        }
        self.keys.push(key);
        Ok(())
    }

    /// Makes an installed key the primary one.
    pub fn make_primary(&mut self, key: &Key) -> Result<(), KeyringError> {
        let position = self.keys.iter().position(|installed| installed == key).ok_or(KeyringError::NotInstalled)?;
        self.keys[..=position].rotate_right(1);
        Ok(())
    }

    /// Removes a key, unless it is the primary one. Nothing happens if it is not there.
    pub fn remove(&mut self, key: &Key) -> Result<(), KeyringError> {
        if self.primary() == Some(key) {
            return Err(KeyringError::IsPrimary);
        }
        self.keys.retain(|installed| installed != key);
        Ok(())
    }

    /// Reads the file in `directory`; `None` if there is none. If its content is wrong, the error is `InvalidData` and
    /// contains a [`KeyringError`].
    pub fn load(disk: &dyn Disk, directory: &Path) -> io::Result<Option<Self>> {
        let Some(text) = text_file::read(disk, &directory.join(FILE), FILE_BYTES_MAX)? else { return Ok(None) };
        Self::from_file(&text).map(Some).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    /// Replaces the file in `directory`, which is created if it is missing. After `Ok`, the keys survive a crash.
    pub fn save(&self, disk: &dyn Disk, directory: &Path) -> io::Result<()> {
        text_file::replace(disk, directory, FILE, &self.to_file())
    }

    /// Reads the text of the file: a JSON list of keys in base64, with the primary one first.
    pub fn from_file(text: &str) -> Result<Self, KeyringError> {
        let keys: Vec<String> =
            quorate_json::from_str(text).map_err(|error| KeyringError::NotAList(error.to_string()))?;
        let mut keyring = Self::default();
        for key in keys {
            keyring.install(Key::from_base64(&key)?)?;
        }
        if keyring.is_empty() { Err(KeyringError::NoKeys) } else { Ok(keyring) }
    }

    /// The text of the file, laid out as serf does it.
    pub fn to_file(&self) -> String {
        // A key in base64 needs no escapes.
        let keys: Vec<String> = self.keys.iter().map(|key| format!("  \"{}\"", key.to_base64())).collect();
        if keys.is_empty() { "[]".to_owned() } else { format!("[\n{}\n]", keys.join(",\n")) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_base::{MemoryDisk, OpenMode};

    use super::*;

    fn key(byte: u8) -> Key {
        Key::Short([byte; 16])
    }

    #[test]
    fn keys_have_the_lengths_of_aes() {
        for length in 0..40 {
            let key = Key::new(&vec![7; length]);
            match length {
                16 | 24 | 32 => assert_eq!(key.unwrap().as_bytes().len(), length),
                _ => assert_eq!(key, Err(KeyringError::KeyLength(length))),
            }
        }
    }

    #[test]
    fn a_key_is_not_shown_in_logs() {
        assert_eq!(format!("{:?}", Keyring::new(key(65))), "Keyring { keys: [Key(16 bytes)], plaintext: Refused }");
    }

    #[test]
    fn a_key_is_replaced_while_the_old_one_still_reads() {
        let mut keyring = Keyring::new(key(1));
        assert_eq!(keyring.make_primary(&key(2)), Err(KeyringError::NotInstalled));
        keyring.install(key(2)).unwrap();
        keyring.install(key(2)).unwrap();
        assert_eq!(keyring.keys(), [key(1), key(2)]);
        assert_eq!(keyring.remove(&key(1)), Err(KeyringError::IsPrimary));
        keyring.make_primary(&key(2)).unwrap();
        assert_eq!(keyring.keys(), [key(2), key(1)]);
        keyring.remove(&key(1)).unwrap();
        keyring.remove(&key(1)).unwrap();
        assert_eq!(keyring.keys(), [key(2)]);
    }

    #[test]
    fn the_keyring_is_bounded() {
        let mut keyring = Keyring::default();
        for byte in 0..KEYS_MAX {
            keyring.install(key(byte as u8)).unwrap();
        }
        assert_eq!(keyring.install(key(255)), Err(KeyringError::Full));
        assert_eq!(keyring.install(key(0)), Ok(()));
        assert!(2 * keyring.to_file().len() < FILE_BYTES_MAX);
    }

    #[test]
    fn the_file_is_that_of_consul_and_serf() {
        let first = "AAECAwQFBgcICQoLDA0ODw==";
        let second = "EBESExQVFhcYGRobHB0eHyAhIiMkJSYnKCkqKywtLi8=";
        // Consul writes a new file in one line, and serf lays it out when a key is changed.
        let created = Keyring::from_file(&format!("[\"{first}\"]")).unwrap();
        assert_eq!(created.to_file(), format!("[\n  \"{first}\"\n]"));
        let changed = format!("[\n  \"{second}\",\n  \"{first}\"\n]");
        let keyring = Keyring::from_file(&changed).unwrap();
        assert_eq!(keyring.primary().unwrap().to_base64(), second);
        assert_eq!(keyring.to_file(), changed);
    }

    #[test]
    fn a_damaged_file_is_refused_with_the_reason() {
        let reason = |text| Keyring::from_file(text).unwrap_err().to_string();
        assert_eq!(reason("[]"), "the keyring file has no keys");
        assert_eq!(reason("[\"AAEC\"]"), "a gossip key has 16, 24 or 32 bytes, but this one has 3");
        assert_eq!(reason("[\"?\"]"), "a gossip key is written in base64, with its padding");
        assert!(reason("").starts_with("a keyring file is a JSON list of keys in base64: EOF"));
        assert!(reason("[1]").contains("invalid type"));
    }

    #[test]
    fn the_file_survives_a_restart_and_its_errors_are_named() {
        let disk = MemoryDisk::default();
        let directory = Path::new("/data/serf");
        assert_eq!(Keyring::load(&disk, directory).unwrap(), None);
        let mut keyring = Keyring::new(key(1));
        keyring.save(&disk, directory).unwrap();
        keyring.install(key(2)).unwrap();
        keyring.save(&disk, directory).unwrap();
        assert_eq!(Keyring::load(&disk, directory).unwrap(), Some(keyring));
        assert_eq!(disk.list(directory).unwrap(), [FILE]);

        disk.open(&directory.join(FILE), OpenMode::Replace).unwrap().write_at(b"[]", 0).unwrap();
        let error = Keyring::load(&disk, directory).unwrap_err();
        assert_eq!((error.kind(), error.to_string()), (io::ErrorKind::InvalidData, KeyringError::NoKeys.to_string()));
    }

    proptest! {
        #[test]
        fn a_written_file_is_read_again(keys in prop::collection::vec(any::<[u8; 24]>(), 1..9)) {
            let mut keyring = Keyring::default();
            for bytes in keys {
                keyring.install(Key::Medium(bytes)).unwrap();
            }
            prop_assert_eq!(Keyring::from_file(&keyring.to_file()), Ok(keyring));
        }

        #[test]
        fn any_text_is_read_or_refused(text: String) {
            let _ = Keyring::from_file(&text);
        }
    }
}
