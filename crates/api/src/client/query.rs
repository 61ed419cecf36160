//! The options of a request.

use std::time::Duration;

use quorate_base::percent::{self, AsciiSet};

/// What is escaped in a part of a path.
const PATH_PART: &AsciiSet = &percent::component_except(b"$&+,:;=@");

/// Which server may answer a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The leader, relying on its lease.
    #[default]
    Default,
    /// Any server, possibly with older data.
    Stale,
    /// The leader, after confirming with the others that it still leads.
    Consistent,
}

/// The options of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// Which server may answer.
    pub consistency: Consistency,
    /// Wait until the index of the answer exceeds this; 0 to be answered immediately.
    pub index: u64,
    /// Wait until the hash of the answer differs from this, on routes that use a hash instead of an index; empty to be
    /// answered immediately.
    pub hash: String,
    /// The longest wait; the server's default if absent.
    pub wait: Option<Duration>,
    /// Only results that match this expression; empty for all.
    pub filter: String,
    /// Only nodes with this metadata.
    pub node_meta: Vec<(String, String)>,
    /// Sort by the estimated round-trip time from this node; `_agent` for the agent's own, empty for the usual order.
    pub near: String,
}

/// The condition for writing a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PutCondition {
    /// Nothing.
    #[default]
    None,
    /// The key was last changed at this index; 0 means that it does not exist.
    Cas(u64),
    /// The session can acquire the lock.
    Acquire(String),
    /// The session holds the lock, and releases it.
    Release(String),
}

/// The options of a write to a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Write {
    /// A number for the client's own use.
    pub flags: u64,
    /// The condition.
    pub condition: PutCondition,
}

/// Which keys to delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delete {
    /// The key.
    Key,
    /// The key, if it was last changed at this index.
    Cas(u64),
    /// All keys that begin with it.
    Recurse,
}

/// A member of the consensus group, by one of its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftMember<'a> {
    /// Its id.
    Id(&'a str),
    /// Its address, with the port.
    Address(&'a str),
}

/// What to do with a key that encrypts gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyChange {
    /// All members can read what is encrypted with it.
    Install,
    /// All members encrypt with it.
    Use,
    /// All members forget it.
    Remove,
}

/// The path and query of a URL under construction.
#[derive(Clone, Debug)]
pub(super) struct Target {
    text: String,
    has_query: bool,
}

impl Target {
    /// A path that needs no escapes.
    pub(super) fn new(path: &str) -> Self {
        Self { text: path.to_owned(), has_query: false }
    }

    /// Appends text to the path, escaped as necessary. A `/` stays as it is, except where the path would not be clean:
    /// servers redirect `/v1/kv/a//b` to `/v1/kv/a/b`, which is a different key, and do the same for parts named `.`
    /// and `..`.
    pub(super) fn path(mut self, text: &str) -> Self {
        for (number, part) in text.split('/').enumerate() {
            if number > 0 {
                self.text.push_str(if self.text.ends_with('/') { "%2F" } else { "/" });
            }
            match part {
                "." => self.text.push_str("%2E"),
                ".." => self.text.push_str("%2E%2E"),
                _ => self.text.extend(percent::encode(part.as_bytes(), PATH_PART)),
            }
        }
        self
    }

    /// Whether the URL of a redirect still asks for the same thing. Some servers decode a path before cleaning it, so
    /// escapes don't help there. The URL may have the prefix of a proxy before the path. The parameters must be the
    /// same: without `cas`, a write would no longer have a condition.
    pub(super) fn is_named_by(&self, location: &str) -> bool {
        let parts = |url: &str| {
            let url = url.split('#').next().unwrap_or_default();
            let (path, parameters) = url.split_once('?').unwrap_or((url, ""));
            (unescaped(path), unescaped(parameters))
        };
        let (path, parameters) = parts(location);
        let (own_path, own_parameters) = parts(&self.text);
        path.ends_with(&own_path) && parameters == own_parameters
    }

    pub(super) fn parameter(mut self, name: &str, value: &str) -> Self {
        self.text.push(if self.has_query { '&' } else { '?' });
        self.has_query = true;
        self.text.push_str(name);
        self.text.push('=');
        self.text.extend(percent::encode(value.as_bytes(), percent::COMPONENT));
        self
    }

    pub(super) fn parameter_if(self, is_given: bool, name: &str, value: &str) -> Self {
        if is_given { self.parameter(name, value) } else { self }
    }

    pub(super) fn query(self, query: &Query) -> Self {
        let target = match query.consistency {
            Consistency::Default => self,
            Consistency::Stale => self.parameter("stale", ""),
            Consistency::Consistent => self.parameter("consistent", ""),
        };
        let wait_ms = query.wait.unwrap_or_default().as_millis();
        let target = target
            .parameter_if(query.index != 0, "index", &query.index.to_string())
            .parameter_if(!query.hash.is_empty(), "hash", &query.hash)
            .parameter_if(query.wait.is_some(), "wait", &format!("{wait_ms}ms"))
            .parameter_if(!query.filter.is_empty(), "filter", &query.filter)
            .parameter_if(!query.near.is_empty(), "near", &query.near);
        query
            .node_meta
            .iter()
            .fold(target, |target, (key, value)| target.parameter("node-meta", &format!("{key}:{value}")))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.text
    }
}

/// Decodes the percent escapes of a text. What is not a valid escape stays as it is.
pub fn unescaped(text: &str) -> Vec<u8> {
    percent::decode_leniently(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_clean_whatever_it_names() {
        for (name, path) in [
            ("a/b/", "/v1/kv/a/b/"),
            ("a//b", "/v1/kv/a/%2Fb"),
            ("/a", "/v1/kv/%2Fa"),
            ("a///", "/v1/kv/a/%2F/"),
            ("./../...", "/v1/kv/%2E/%2E%2E/..."),
        ] {
            let target = Target::new("/v1/kv/").path(name);
            assert_eq!(target.as_str(), path, "{name}");
            assert_eq!(unescaped(path), format!("/v1/kv/{name}").into_bytes());
        }
    }

    #[test]
    fn a_redirect_must_name_the_same() {
        let target = Target::new("/v1/kv/").path("a//b%").parameter("raw", "");
        for (location, is_same) in [
            ("http://h/v1/kv/a%2F%2fb%25?raw=", true),
            ("http://h/consul/v1/kv/a//b%?raw=#top", true),
            ("http://h/v1/kv/a//b%25", false),
            ("http://h/v1/kv/a/b%25?raw=", false),
            ("http://h/login?next=/v1/kv/a//b%25", false),
        ] {
            assert_eq!(target.is_named_by(location), is_same, "{location}");
        }
    }

    #[test]
    fn paths_and_parameters_are_escaped() {
        let query = Query {
            consistency: Consistency::Stale,
            index: 7,
            hash: "1f".to_owned(),
            wait: Some(Duration::from_millis(1500)),
            filter: "Node == \"a&b\"".to_owned(),
            node_meta: vec![("k".to_owned(), "v w".to_owned())],
            near: "_agent".to_owned(),
        };
        let target = Target::new("/v1/kv/").path("a b/?#%é:@").query(&query);
        assert_eq!(
            target.as_str(),
            "/v1/kv/a%20b/%3F%23%25%C3%A9:@?stale=&index=7&hash=1f&wait=1500ms&filter=Node%20%3D%3D%20%22a%26b%22&near=_agent&node-meta=k%3Av%20w"
        );
    }
}
