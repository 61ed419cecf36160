//! The name of a database server.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The port of a name that has none.
pub const DEFAULT_PORT: u16 = 3306;
/// The longest host name, as in DNS.
const HOST_BYTES_MAX: usize = 255;
/// Enough for any IPv4 address, and to tell most names apart.
const PREFIX_BYTES: usize = 16;

/// Where a database server listens. The host has only letters, digits and `.-_:`, so it is safe in SQL and in a shell,
/// although it may come from the network.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize, derive_more::Debug)]
#[serde(try_from = "String", into = "String")]
#[debug("{self}")]
pub struct InstanceKey {
    /// The start of the host, filled up with zeros. The leader mostly compares keys, and this saves following the
    /// pointer.
    prefix: [u8; PREFIX_BYTES],
    host: Arc<str>,
    port: u16,
}

/// A text that names no server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a host and a port")]
pub struct InvalidKey(String);

impl InstanceKey {
    /// The key of a host name or an IP address, and a port. Case does not matter.
    pub fn new(host: &str, port: u16) -> Result<Self, InvalidKey> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte);
        let is_host = (1..=HOST_BYTES_MAX).contains(&host.len()) && host.bytes().all(is_allowed);
        if !is_host || host.starts_with('-') || port == 0 {
            return Err(InvalidKey(format!("{}:{port}", &host[..host.floor_char_boundary(HOST_BYTES_MAX)])));
        }
        let host = host.to_ascii_lowercase();
        let prefix = std::array::from_fn(|at| host.as_bytes().get(at).copied().unwrap_or(0));
        Ok(Self { prefix, host: host.into(), port })
    }

    /// The host name or IP address.
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn port(&self) -> u16 {
        self.port
    }
}

/// By host, then by port.
impl Ord for InstanceKey {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_rest = || if self.host.len() < PREFIX_BYTES { Ordering::Equal } else { self.host.cmp(&other.host) };
        let by_prefix = u128::from_be_bytes(self.prefix).cmp(&u128::from_be_bytes(other.prefix));
        by_prefix.then_with(by_rest).then(self.port.cmp(&other.port))
    }
}

impl PartialOrd for InstanceKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FromStr for InstanceKey {
    type Err = InvalidKey;

    /// Reads `host`, `host:port` or `[address]:port`.
    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, port.parse().unwrap_or(0)),
            _ => (text, DEFAULT_PORT),
        };
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        Self::new(host, port).map_err(|_| InvalidKey(text[..text.floor_char_boundary(HOST_BYTES_MAX)].to_owned()))
    }
}

impl fmt::Display for InstanceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl TryFrom<String> for InstanceKey {
    type Error = InvalidKey;

    fn try_from(text: String) -> Result<Self, InvalidKey> {
        text.parse()
    }
}

impl From<InstanceKey> for String {
    fn from(key: InstanceKey) -> Self {
        key.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn keys_are_ordered_by_host_and_port(one in ("a{1,18}b?", 1..3_u16), other in ("a{1,18}b?", 1..3_u16)) {
            let key = |(host, port): &(String, u16)| InstanceKey::new(host, *port).unwrap();
            assert_eq!(key(&one).cmp(&key(&other)), one.cmp(&other));
        }
    }

    #[test]
    fn names_are_read_and_written() {
        let cases = [("DB1", "db1:3306"), ("db1:7", "db1:7"), ("[::1]:7", "[::1]:7"), ("::1", "[::1]:3306")];
        for (text, shown) in cases {
            assert_eq!(text.parse::<InstanceKey>().unwrap().to_string(), shown);
        }
    }

    #[test]
    fn nothing_that_a_shell_or_sql_would_interpret_is_a_name() {
        for text in ["", "a b", "a;b", "$(x)", "a'", "//db1", "-rf", "db:0", "db:65536", "db:x"] {
            assert!(text.parse::<InstanceKey>().is_err(), "{text}");
        }
    }
}
