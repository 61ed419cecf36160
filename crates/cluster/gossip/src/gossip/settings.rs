//! How a member is started.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_base::metrics::Registry;

use crate::keyring::{Key, Keyring};
use crate::pool::Config;
use crate::swim::InvalidConfig;
use crate::wire::Options;
use crate::wire::serf::Tags;

/// What a member needs to know to start.
#[derive(Clone)]
pub struct Settings {
    /// Its name, which no other member of the pool may have.
    pub name: String,
    /// Where it listens, for datagrams and streams. Port 0 means any free one.
    pub bind: SocketAddr,
    /// Where the others reach it, if that is not `bind`. Port 0 means that of `bind`.
    pub advertise: Option<SocketAddr>,
    /// Its tags: at most 512 bytes, encoded.
    pub tags: Tags,
    /// The key that encrypts gossip; `None` for no encryption. If a keyring file exists, its keys take precedence.
    pub key: Option<Key>,
    /// Keys that are installed beside it, for a member that starts during a rotation.
    pub other_keys: Vec<Key>,
    /// Where the keys and the addresses of other members are kept; `None` to keep nothing.
    pub directory: Option<PathBuf>,
    /// Whether the keys are kept there, too. If not, `key` is used at each start.
    pub keeps_keys: bool,
    /// The first keys of an owner that [replaces them](crate::Gossip::replace_keys) by a different way. They take the place
    /// of all others, and other members can neither list nor change them.
    pub managed_keys: Option<Keyring>,
    /// Whether it stays out for good once it has met a running member with its id.
    pub yields_to_original: bool,
    /// Message framing options, which all members must agree on.
    pub options: Options,
    /// How it watches the others, and how long it remembers them.
    pub config: Config,
    /// Where its metrics go.
    pub metrics: Registry,
}

impl Settings {
    /// A member with default settings, which encrypts nothing and keeps nothing.
    pub fn new(name: impl Into<String>, bind: SocketAddr) -> Self {
        Self {
            name: name.into(),
            bind,
            advertise: None,
            tags: Tags::new(),
            key: None,
            other_keys: Vec::new(),
            directory: None,
            keeps_keys: true,
            managed_keys: None,
            yields_to_original: false,
            options: Options::default(),
            config: Config::default(),
            metrics: Registry::default(),
        }
    }
}

/// Why a member did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting makes no sense.
    #[error("gossip can't start: {0}")]
    Setting(#[from] InvalidConfig),
    /// Nobody could reach it.
    #[error("gossip can't start: {0} stands for all addresses of this machine; set the one to advertise")]
    NoAddress(SocketAddr),
    /// The address is in use, for example.
    #[error("gossip can't listen at {address}: {error}")]
    Listen {
        address: SocketAddr,
        /// What the system says.
        error: io::Error,
    },
    /// Without its keys, the member would not understand the others.
    #[error("the gossip keys in {file} can't be read or written: {error}", file = file.display())]
    Keys {
        file: PathBuf,
        /// What is wrong.
        error: io::Error,
    },
}
