//! Name constraints: the names that a CA may sign for (RFC 5280, section 4.2.1.10).

use std::mem::discriminant;
use std::net::IpAddr;

use x509_parser::asn1_rs::{Any, Class, FromDer as _, Tag};
use x509_parser::extensions::{GeneralName, X509Extension};

use crate::der::elements;
use crate::names::ip_address;
use crate::refusal::Refusal;

/// The name constraints of a CA.
#[derive(Default)]
pub(crate) struct Constraints<'a> {
    permitted: Vec<GeneralName<'a>>,
    excluded: Vec<GeneralName<'a>>,
}

impl<'a> Constraints<'a> {
    /// Reads the extension. x509-parser would take a malformed list for a missing one, which permits everything.
    pub(crate) fn read(extension: &X509Extension<'a>) -> Result<Self, Refusal> {
        let mut read = Self::default();
        let Ok(([], lists)) = Any::from_der(extension.value) else { return Err(Refusal::Malformed) };
        let lists = elements(lists.data)?;
        // The RFC forbids an extension without subtrees, and Go rejects it.
        if lists.iter().all(|list| list.data.is_empty()) {
            return Err(Refusal::Malformed);
        }
        for list in lists {
            let bases = match (list.class(), list.tag()) {
                (Class::ContextSpecific, Tag(0)) => &mut read.permitted,
                (Class::ContextSpecific, Tag(1)) => &mut read.excluded,
                _ => return Err(Refusal::Malformed),
            };
            for subtree in elements(list.data)? {
                match GeneralName::from_der(subtree.data).map_err(|_| Refusal::Malformed)?.1 {
                    base @ (GeneralName::DNSName(_) | GeneralName::RFC822Name(_) | GeneralName::URI(_)) => {
                        bases.push(base);
                    }
                    base @ GeneralName::IPAddress(bytes) if matches!(bytes.len(), 8 | 32) => bases.push(base),
                    GeneralName::IPAddress(_) | GeneralName::Invalid(..) => return Err(Refusal::Malformed),
                    // Names of other kinds identify nobody here.
                    _ if extension.critical => return Err(Refusal::CriticalExtension("nameConstraints".to_owned())),
                    _ => {}
                }
            }
        }
        Ok(read)
    }

    pub(crate) fn count(&self) -> usize {
        self.permitted.len() + self.excluded.len()
    }

    /// Checks a name of a certificate below the CA. Constraints apply only to names of their own kind.
    pub(crate) fn check(&self, name: &GeneralName<'_>) -> Result<(), Refusal> {
        let is_of_kind = |base: &&GeneralName<'_>| discriminant(*base) == discriminant(name);
        let mut permitted = self.permitted.iter().filter(is_of_kind).peekable();
        let is_permitted = permitted.peek().is_none() || permitted.any(|base| contains(base, name) == Some(true));
        let is_excluded = (self.excluded.iter().filter(is_of_kind))
            .any(|base| contains(base, name) != Some(false) || is_below_wildcard(base, name));
        if is_permitted && !is_excluded {
            return Ok(());
        }
        Err(Refusal::NameConstraint(match name {
            GeneralName::DNSName(text) | GeneralName::RFC822Name(text) | GeneralName::URI(text) => (*text).to_owned(),
            GeneralName::IPAddress(bytes) => ip_address(bytes).map(|it| it.to_string()).unwrap_or_default(),
            name => name.to_string(),
        }))
    }
}

/// Whether a name is within a subtree of its kind; `None` if the name is too odd to tell.
fn contains(base: &GeneralName<'_>, name: &GeneralName<'_>) -> Option<bool> {
    match (base, name) {
        (GeneralName::DNSName(base), GeneralName::DNSName(name)) => in_domain(base, name),
        (GeneralName::IPAddress(network), GeneralName::IPAddress(bytes)) => Some(match ip_address(bytes)? {
            IpAddr::V4(address) => in_network(network, &address.octets()),
            IpAddr::V6(address) => in_network(network, &address.octets()),
        }),
        (GeneralName::RFC822Name(base), GeneralName::RFC822Name(name)) => {
            let (user, host) = name.rsplit_once('@').filter(|(user, _)| !user.contains('@'))?;
            match base.rsplit_once('@') {
                Some((base_user, base_host)) => Some(user == base_user && host.eq_ignore_ascii_case(base_host)),
                None => in_domain(base, host),
            }
        }
        (GeneralName::URI(base), GeneralName::URI(name)) => {
            let authority = name.split_once("://")?.1.split(['/', '?', '#']).next()?;
            let host = authority.rsplit('@').next()?.split(':').next()?;
            in_domain(base, host).filter(|_| !host.starts_with('[') && host.parse::<IpAddr>().is_err())
        }
        _ => None,
    }
}

/// `example.com` contains itself and all names below it, and `.example.com` only those below it.
fn in_domain(domain: &str, name: &str) -> Option<bool> {
    if name.split('.').any(|label| label.is_empty() || !label.bytes().all(|byte| byte.is_ascii_graphic())) {
        return None;
    }
    let name = name.to_ascii_lowercase();
    let domain = domain.to_ascii_lowercase();
    let starts_at_label = |rest: &str| rest.is_empty() || rest.ends_with('.') || domain.starts_with('.');
    Some(domain.is_empty() || name.strip_suffix(domain.as_str()).is_some_and(starts_at_label))
}

/// Whether the name is a wildcard that can stand for the base itself.
fn is_below_wildcard(base: &GeneralName<'_>, name: &GeneralName<'_>) -> bool {
    let (GeneralName::DNSName(base), GeneralName::DNSName(name)) = (base, name) else { return false };
    let parents = name.strip_prefix("*.").zip(base.split_once('.'));
    parents.is_some_and(|(parent, (_, base_parent))| parent.eq_ignore_ascii_case(base_parent))
}

/// `network` is an address followed by its mask.
fn in_network(network: &[u8], address: &[u8]) -> bool {
    let (base, mask) = network.split_at(network.len() / 2);
    base.len() == address.len() && (0..base.len()).all(|at| (base[at] ^ address[at]) & mask[at] == 0)
}

#[cfg(test)]
mod tests {
    use GeneralName::{DNSName, IPAddress, RFC822Name, URI};

    use super::*;

    #[test]
    fn constraints_without_subtrees_are_malformed() {
        let read = |value: &[u8]| {
            let oid = x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;
            let extension = X509Extension::new(oid, true, value, x509_parser::extensions::ParsedExtension::Unparsed);
            Constraints::read(&extension).map(|constraints| constraints.count())
        };
        assert_eq!(read(&[0x30, 0]), Err(Refusal::Malformed));
        assert_eq!(read(&[0x30, 4, 0xa0, 0, 0xa1, 0]), Err(Refusal::Malformed));
        assert_eq!(read(&[0x30, 9, 0xa0, 5, 0x30, 3, 0x82, 1, b'a', 0xa1, 0]), Ok(1));
    }

    #[test]
    fn a_name_is_permitted_by_the_subtree_that_would_exclude_it() {
        const NETWORK: &[u8] = &[10, 1, 0, 0, 255, 255, 0, 0];
        const MAPPED: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 1, 2, 3];
        // Whether it is accepted if the subtree is permitted, and if it is excluded. Odd names never are.
        let inside = (true, false);
        let outside = (false, true);
        let never = (false, false);
        for (base, name, expected) in [
            (DNSName("b.c"), DNSName("b.c"), inside),
            (DNSName("b.c"), DNSName("A.B.C"), inside),
            (DNSName("b.c"), DNSName("*.b.c"), inside),
            (DNSName(""), DNSName("a"), inside),
            (DNSName("b.c"), DNSName("ab.c"), outside),
            (DNSName(".b.c"), DNSName("a.b.c"), inside),
            (DNSName(".b.c"), DNSName("b.c"), outside),
            (DNSName("a.b.c"), DNSName("*.b.c"), never),
            (DNSName("b.c"), DNSName("b.c."), never),
            (DNSName("b.c"), IPAddress(&[1, 2, 3, 4]), (true, true)),
            (IPAddress(NETWORK), IPAddress(&[10, 1, 2, 3]), inside),
            (IPAddress(NETWORK), IPAddress(MAPPED), inside),
            (IPAddress(NETWORK), IPAddress(&[10, 2, 2, 3]), outside),
            (IPAddress(NETWORK), IPAddress(&[10; 16]), outside),
            (IPAddress(NETWORK), IPAddress(&[10, 1]), never),
            (RFC822Name("b.c"), RFC822Name("a@b.c"), inside),
            (RFC822Name("a@b.c"), RFC822Name("x@b.c"), outside),
            (RFC822Name("b.c"), RFC822Name("a@x@b.c"), never),
            (URI("consul"), URI("spiffe://x@1.consul:80/a"), inside),
            (URI("consul"), URI("spiffe://example/a.consul"), outside),
            (URI("consul"), URI("urn:consul"), never),
        ] {
            let permitting = Constraints { permitted: vec![base.clone()], excluded: Vec::new() };
            let excluding = Constraints { permitted: Vec::new(), excluded: vec![base.clone()] };
            assert_eq!((permitting.check(&name).is_ok(), excluding.check(&name).is_ok()), expected, "{base} {name}");
        }
    }
}
