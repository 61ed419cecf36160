//! The query of a request, parsed once, the way Go's `net/url` parses it.

pub(crate) mod admission;
pub(crate) mod declared;

use std::borrow::Cow;

use quorate_base::percent::{decode_form, encode_form};

/// The decoded parameters of a request, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parameters {
    pairs: Vec<Pair>,
}

/// A name and a value.
type Pair = (Box<[u8]>, Box<[u8]>);

/// A query with an invalid percent escape, or with a `;`, which Go refuses because proxies disagree about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MalformedQuery;

impl Parameters {
    /// Parses a raw query.
    pub fn parse(raw: &str) -> Result<Self, MalformedQuery> {
        let pairs = raw.as_bytes().split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
        let pairs = pairs.map(|pair| {
            let at = pair.iter().position(|byte| *byte == b'=');
            let (name, value) = at.map_or((pair, &[][..]), |at| (&pair[..at], &pair[at + 1..]));
            Ok((decoded(name)?, decoded(value)?))
        });
        Ok(Self { pairs: pairs.collect::<Result<_, _>>()? })
    }

    /// Names and values in order; invalid UTF-8 becomes U+FFFD. A name without a value has an empty one.
    pub fn iter(&self) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
        self.pairs.iter().map(|(name, value)| (String::from_utf8_lossy(name), String::from_utf8_lossy(value)))
    }

    /// The values of a parameter as bytes, in order.
    pub(crate) fn values<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a [u8]> {
        self.pairs.iter().filter(move |(other, _)| **other == *name.as_bytes()).map(|(_, value)| &**value)
    }

    /// The values of a parameter, in order.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = Cow<'a, str>> {
        self.values(name).map(String::from_utf8_lossy)
    }

    /// The first value of a parameter; empty if it has none or is absent.
    pub fn first(&self, name: &str) -> Cow<'_, str> {
        String::from_utf8_lossy(self.first_bytes(name))
    }

    /// Like [`Self::first`], as bytes.
    pub fn first_bytes(&self, name: &str) -> &[u8] {
        self.values(name).next().unwrap_or_default()
    }

    /// Whether a parameter is present, with or without a value. A handler sees a flag only if that is on.
    pub fn has(&self, name: &str) -> bool {
        self.values(name).next().is_some()
    }

    /// All parameters, sorted by name and encoded again, as Go's `Values.Encode` writes them.
    pub fn encoded(&self) -> String {
        let mut pairs: Vec<_> = self.pairs.iter().collect();
        pairs.sort_by(|left, right| left.0.cmp(&right.0));
        let mut text = String::new();
        for (name, value) in pairs {
            if !text.is_empty() {
                text.push('&');
            }
            encode_form(name, &mut text);
            text.push('=');
            encode_form(value, &mut text);
        }
        text
    }
}

/// The bytes that an encoded part stands for.
fn decoded(raw: &[u8]) -> Result<Box<[u8]>, MalformedQuery> {
    if !raw.iter().any(|byte| matches!(byte, b'%' | b'+' | b';')) {
        return Ok(raw.into());
    }
    if raw.contains(&b';') {
        return Err(MalformedQuery);
    }
    decode_form(raw).map(Vec::into_boxed_slice).map_err(|_| MalformedQuery)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_go_reads() {
        let parameters = Parameters::parse("a=1&b&a=2+%2B&=x&%61=3&&c=%ff").unwrap();
        assert_eq!(parameters.all("a").collect::<Vec<_>>(), ["1", "2 +", "3"]);
        assert_eq!(parameters.first("a"), "1");
        assert!(parameters.has("b") && parameters.has("") && !parameters.has("d"));
        assert_eq!(parameters.first("c"), "\u{fffd}");
        assert_eq!(parameters.first_bytes("c"), b"\xff");
        assert_eq!(parameters.encoded(), "=x&a=1&a=2+%2B&a=3&b=&c=%FF");
    }

    #[test]
    fn refuses_what_go_refuses() {
        for raw in ["%zz", "a=%4", "a;b", "a=1&b=2%"] {
            assert_eq!(Parameters::parse(raw).map(|_| ()), Err(MalformedQuery), "{raw}");
        }
    }
}
