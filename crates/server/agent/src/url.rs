//! URLs as Go's `net/url` parses them, since definitions were written for it: lenient about paths and queries, strict
//! about hosts, and with similar errors. References are resolved by RFC 3986.
//!
//! Outputs are in the catalog, where everybody can read them. So a URL enters one only through [`shown`], and no error
//! quotes a part of it.

use std::fmt;

use quorate_api::client::unescaped;
use quorate_base::percent::{self, AsciiSet};

/// What is escaped in a path. Existing escapes are left alone.
const PATH: &AsciiSet = &percent::component_except(b"!$&'()*+,;=:@/%[]");

/// Go sends a query as it is, even with spaces, which no server understands. Here, invalid characters are escaped.
const QUERY: &AsciiSet = &percent::CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'#');

/// What is wrong with a URL, in the words of Go's parser.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidUrl(&'static str);

/// A URL, or a reference to one: then it has no scheme, and perhaps no host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Url {
    /// In lower case.
    pub(crate) scheme: String,
    user: Option<User>,
    /// The host, and the port if there is one. An IPv6 address is in brackets.
    pub(crate) host: String,
    /// Escaped.
    path: String,
    /// Escaped; without the question mark.
    query: Option<String>,
    /// As it was written; without the `#`.
    fragment: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct User {
    /// Escaped, as it was written.
    name: String,
    /// Escaped, as it was written.
    password: Option<String>,
}

impl Url {
    /// Parses a URL or a reference.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidUrl> {
        if text.bytes().any(|byte| byte.is_ascii_control()) {
            return Err(InvalidUrl("net/url: invalid control character in URL"));
        }
        let (text, fragment) = split_off(text, '#');
        let (scheme, rest) = split_scheme(text)?;
        let (mut rest, query) = split_off(rest, '?');
        let scheme = scheme.to_ascii_lowercase();
        let first = rest.split('/').next().unwrap_or_default();
        if scheme.is_empty() && first.contains(':') {
            return Err(InvalidUrl("first path segment in URL cannot contain colon"));
        }
        let mut user = None;
        let mut host = String::new();
        if let Some(after) = rest.strip_prefix("//") {
            let (authority, path) = after.split_at(after.find('/').unwrap_or(after.len()));
            (user, host) = read_authority(authority)?;
            rest = path;
        }
        refuse_bad_escapes(rest)?;
        Ok(Self {
            scheme,
            user,
            host,
            path: percent::encode(rest.as_bytes(), PATH).to_string(),
            query: query.map(|query| percent::encode(query.as_bytes(), QUERY).to_string()),
            fragment: fragment.map(str::to_owned),
        })
    }

    /// Resolves a reference found at this URL.
    pub(crate) fn join(&self, reference: &str) -> Result<Self, InvalidUrl> {
        let mut to = Self::parse(reference)?;
        let is_elsewhere = !to.scheme.is_empty() || !to.host.is_empty();
        if to.scheme.is_empty() {
            to.scheme.clone_from(&self.scheme);
        }
        if is_elsewhere {
            to.path = without_dots(&to.path);
            return Ok(to);
        }
        to.user.clone_from(&self.user);
        to.host.clone_from(&self.host);
        if to.path.is_empty() && to.query.is_none() {
            to.query.clone_from(&self.query);
        }
        let folder = &self.path[..self.path.rfind('/').map_or(0, |slash| slash + 1)];
        let full = match &*to.path {
            "" => self.path.clone(),
            path if path.starts_with('/') => path.to_owned(),
            path => format!("{folder}{path}"),
        };
        to.path = without_dots(&full);
        Ok(to)
    }

    /// The target of a request: the path, with a slash in front, and the query.
    pub(crate) fn target(&self) -> String {
        let slash = if self.path.starts_with('/') { "" } else { "/" };
        match &self.query {
            Some(query) => format!("{slash}{}?{query}", self.path),
            None => format!("{slash}{}", self.path),
        }
    }

    /// The host without its port and brackets.
    pub(crate) fn host_name(&self) -> &str {
        let (host, _) = split_port(&self.host);
        host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
    }

    /// Host and port to connect to.
    pub(crate) fn address(&self, default_port: u16) -> String {
        match split_port(&self.host) {
            (host, "" | ":") => format!("{host}:{default_port}"),
            _ => self.host.clone(),
        }
    }

    /// User and password, joined as for HTTP's Basic scheme.
    pub(crate) fn login(&self) -> Option<Vec<u8>> {
        let user = self.user.as_ref()?;
        let mut login = unescaped(&user.name);
        login.push(b':');
        login.extend(unescaped(user.password.as_deref().unwrap_or_default()));
        Some(login)
    }

    /// The URL for the `Referer` header of the next request: a different host may get it.
    pub(crate) fn referrer(&self) -> String {
        Self { user: None, query: None, fragment: None, ..self.clone() }.to_string()
    }
}

/// The URL without its password.
impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.scheme.is_empty() {
            write!(f, "{}:", self.scheme)?;
        }
        if !self.host.is_empty() || self.user.is_some() {
            f.write_str("//")?;
        }
        if let Some(user) = &self.user {
            let password = if user.password.is_some() { ":***" } else { "" };
            write!(f, "{}{password}@", user.name)?;
        }
        write!(f, "{}{}", self.host, self.path)?;
        if let Some(query) = &self.query {
            write!(f, "?{query}")?;
        }
        match &self.fragment {
            Some(fragment) if !fragment.is_empty() => write!(f, "#{fragment}"),
            _ => Ok(()),
        }
    }
}

/// A valid URL as it was written, without the parts that carry credentials: user, password, query and fragment.
///
/// A password with an unescaped `/` makes its `@` part of the path. So nothing before that is shown either.
pub(crate) fn shown(text: &str) -> String {
    let text = text.split(['?', '#']).next().unwrap_or_default();
    let Some((scheme, rest)) = text.split_once("//") else { return text.to_owned() };
    match rest.rsplit_once('@') {
        Some((before, after)) if before.contains('/') => format!("{scheme}//…@{after}"),
        Some((_, after)) => format!("{scheme}//{after}"),
        None => text.to_owned(),
    }
}

/// A URL as it was written, but with a different host and port.
pub(crate) fn with_address(text: &str, address: &str) -> String {
    let Some((scheme, rest)) = text.split_once("//") else { return text.to_owned() };
    let (authority, target) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let user = authority.rfind('@').map_or("", |at| &authority[..=at]);
    format!("{scheme}//{user}{address}{target}")
}

/// The part before the first `mark`, and the part after it if there is one.
fn split_off(text: &str, mark: char) -> (&str, Option<&str>) {
    text.split_once(mark).map_or((text, None), |(before, after)| (before, Some(after)))
}

fn split_scheme(text: &str) -> Result<(&str, &str), InvalidUrl> {
    let is_of_scheme = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
    match text.split_once(':') {
        Some(("", _)) => Err(InvalidUrl("missing protocol scheme")),
        Some((scheme, rest))
            if scheme.chars().all(is_of_scheme) && scheme.starts_with(|c: char| c.is_ascii_alphabetic()) =>
        {
            Ok((scheme, rest))
        }
        _ => Ok(("", text)),
    }
}

fn read_authority(authority: &str) -> Result<(Option<User>, String), InvalidUrl> {
    let Some((user, host)) = authority.rsplit_once('@') else { return Ok((None, read_host(authority)?)) };
    if !user.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:~!$&'()*+,;=%@".contains(&byte)) {
        return Err(InvalidUrl("net/url: invalid userinfo"));
    }
    refuse_bad_escapes(user)?;
    let (name, password) = split_off(user, ':');
    let user = User { name: name.to_owned(), password: password.map(str::to_owned) };
    Ok((Some(user), read_host(host)?))
}

fn read_host(host: &str) -> Result<String, InvalidUrl> {
    match host.rfind('[') {
        Some(1..) => return Err(InvalidUrl("invalid IP-literal")),
        Some(_) if !host.contains(']') => return Err(InvalidUrl("missing ']' in host")),
        _ => {}
    }
    let (name, port) = split_port(host);
    if !port.bytes().skip(1).all(|byte| byte.is_ascii_digit()) || !matches!(port.bytes().next(), None | Some(b':')) {
        return Err(InvalidUrl("invalid port after host"));
    }
    let is_of_host = |c: char| !c.is_ascii() || c.is_ascii_alphanumeric() || "-_.~!$&'()*+,;=:[]<>\"%".contains(c);
    if !name.chars().all(is_of_host) {
        return Err(InvalidUrl("invalid character in host name"));
    }
    refuse_bad_escapes(name)?;
    let name = String::from_utf8(unescaped(name)).map_err(|_| InvalidUrl("invalid host name"))?;
    Ok(format!("{name}{port}"))
}

/// The host, and the port with its colon if there is one.
fn split_port(host: &str) -> (&str, &str) {
    let colon = match host.rfind(']') {
        Some(bracket) => bracket + 1,
        None => host.find(':').unwrap_or(host.len()),
    };
    host.split_at(colon)
}

fn refuse_bad_escapes(text: &str) -> Result<(), InvalidUrl> {
    match percent::find_broken_escape(text.as_bytes()) {
        Some(_) => Err(InvalidUrl("invalid URL escape")),
        None => Ok(()),
    }
}

/// Resolves `.` and `..` in a path.
fn without_dots(path: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    let mut ends_in_folder = false;
    for part in path.strip_prefix('/').unwrap_or(path).split('/') {
        ends_in_folder = matches!(part, "." | "..");
        match part {
            "." => {}
            ".." => drop(kept.pop()),
            part => kept.push(part),
        }
    }
    if path.is_empty() {
        return String::new();
    }
    let slash = if ends_in_folder && !kept.is_empty() { "/" } else { "" };
    format!("/{}{slash}", kept.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved() {
        let from = Url::parse("http://u:p@a:1/b/c?d#e").unwrap();
        for (reference, url) in [
            ("http://x/y/../z", "http://x/z"),
            ("//x:2/y", "http://x:2/y"),
            ("/z?q", "http://u:***@a:1/z?q"),
            ("e", "http://u:***@a:1/b/e"),
            ("../s/200", "http://u:***@a:1/s/200"),
            ("x/../../s/./200/", "http://u:***@a:1/s/200/"),
            ("../../../s", "http://u:***@a:1/s"),
            (".", "http://u:***@a:1/b/"),
            ("?z=1", "http://u:***@a:1/b/c?z=1"),
            ("", "http://u:***@a:1/b/c?d"),
            ("#f", "http://u:***@a:1/b/c?d#f"),
            ("/s p|?a b", "http://u:***@a:1/s%20p%7C?a%20b"),
            ("/s?to=http://x/y", "http://u:***@a:1/s?to=http://x/y"),
        ] {
            assert_eq!(from.join(reference).unwrap().to_string(), url, "{reference}");
        }
        assert_eq!(Url::parse("http://a").unwrap().join("e").unwrap().to_string(), "http://a/e");
    }

    #[test]
    fn urls_give_targets_and_addresses() {
        for (url, target, address) in [
            ("http://h", "/", "h:80"),
            ("http://h:?x=1", "/?x=1", "h:80"),
            ("http://h:9?x=1#f", "/?x=1", "h:9"),
            ("HTTP://[::1]:9//a", "//a", "[::1]:9"),
            ("http://[::1]/ü|\"<>?%zz ü", "/%C3%BC%7C%22%3C%3E?%zz%20%C3%BC", "[::1]:80"),
            ("http://h:99999/", "/", "h:99999"),
        ] {
            let read = Url::parse(url).unwrap();
            assert_eq!((&*read.target(), &*read.address(80)), (target, address), "{url}");
        }
        assert_eq!(Url::parse("http://[fe80::1%25eth0]:1/").unwrap().host_name(), "fe80::1%eth0");
        assert_eq!(Url::parse("http://u:p%40@h").unwrap().login().unwrap(), b"u:p@");
        assert_eq!(Url::parse("http://u@h").unwrap().login().unwrap(), b"u:");
    }

    #[test]
    fn errors_quote_no_part_of_the_url() {
        for (url, words) in [
            ("http://h:abc/", "invalid port after host"),
            ("http://[::1", "missing ']' in host"),
            ("http://[::1]x/", "invalid port after host"),
            (" http://h", "first path segment in URL cannot contain colon"),
            (":x", "missing protocol scheme"),
            ("http://h/%zz", "invalid URL escape"),
            ("http://h/%a", "invalid URL escape"),
            ("http://a b/", "invalid character in host name"),
            ("http://u\u{e9}@h/", "net/url: invalid userinfo"),
            ("http://h/\n", "net/url: invalid control character in URL"),
        ] {
            assert_eq!(Url::parse(url).unwrap_err().to_string(), words, "{url}");
        }
    }

    #[test]
    fn every_accepted_url_gives_a_valid_target() {
        let pieces =
            ["http://", "/", "..", "?", "#", "%41", "%", ":", "@", "[", "]", "\u{e9}", " ", "a", "1", "\\", "\"", "^"];
        let from = Url::parse("http://h/b/c").unwrap();
        for text in pieces.iter().flat_map(|a| pieces.iter().flat_map(move |b| pieces.map(|c| format!("{a}{b}{c}")))) {
            for to in [from.join(&text), Url::parse(&text)].into_iter().flatten() {
                let target = hyper::Uri::builder().path_and_query(to.target()).build();
                assert!(target.is_ok_and(|uri| uri.path().starts_with('/')), "{text}: {}", to.target());
            }
        }
    }

    #[test]
    fn credentials_are_not_shown() {
        for (text, masked) in [
            ("http://u:1/p@h:1/a", "http://…@h:1/a"),
            ("http://u:p@q@h#x", "http://h"),
            ("http://key@h/", "http://h/"),
            ("http://h/?a:b@c", "http://h/"),
            ("/a?to=http://u:p@h", "/a"),
            ("bogus", "bogus"),
        ] {
            assert_eq!(shown(text), masked);
        }
    }
}
