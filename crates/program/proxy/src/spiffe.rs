//! Who a certificate says that its holder is.

use quorate_base::percent;
use x509_parser::extensions::GeneralName;

/// The SPIFFE ID of a service: `spiffe://TRUST_DOMAIN/ns/default/dc/DATACENTER/svc/SERVICE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceId {
    pub(crate) uri: String,
    pub(crate) trust_domain: String,
    pub(crate) datacenter: String,
    pub(crate) service: String,
}

impl ServiceId {
    /// `None` for all other URIs, such as those of agents, CAs and other namespaces.
    pub fn parse(uri: &str) -> Option<Self> {
        let (trust_domain, path) =
            uri.strip_prefix("spiffe://").filter(|rest| !rest.contains(['?', '#']))?.split_once('/')?;
        let path = path.strip_prefix("ap/default/").unwrap_or(path);
        let (datacenter, service) = path.strip_prefix("ns/default/dc/")?.split_once("/svc/")?;
        Some(Self {
            uri: uri.to_owned(),
            trust_domain: trust_domain.to_owned(),
            datacenter: segment(datacenter)?,
            service: segment(service)?,
        })
    }
}

fn segment(text: &str) -> Option<String> {
    if text.is_empty() || text.contains('/') {
        return None;
    }
    String::from_utf8(percent::decode(text.as_bytes()).ok()?.into_owned()).ok()
}

/// What matters of a service's certificate.
pub(crate) struct Leaf {
    pub(crate) id: ServiceId,
    /// In hexadecimal, with colons.
    pub(crate) serial: String,
    /// In seconds since 1970.
    pub(crate) expires_at: i64,
}

impl Leaf {
    /// `None` unless the certificate has exactly one URI, which is a service's.
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let names = &certificate.subject_alternative_name().ok()??.value.general_names;
        let mut uris = names.iter().filter_map(|name| if let GeneralName::URI(uri) = name { Some(*uri) } else { None });
        let (Some(uri), None) = (uris.next(), uris.next()) else { return None };
        let expires_at = certificate.validity.not_after.timestamp();
        Some(Self { id: ServiceId::parse(uri)?, serial: certificate.raw_serial_as_string(), expires_at })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_service_of_the_default_namespace_has_an_id() {
        let parse = |path| ServiceId::parse(&format!("spiffe://x.consul{path}"));
        for path in ["/ns/default/dc/dc1/svc/a%20b", "/ap/default/ns/default/dc/dc1/svc/a%20b"] {
            let id = parse(path).unwrap();
            assert_eq!([id.trust_domain, id.datacenter, id.service], ["x.consul", "dc1", "a b"]);
        }
        for path in [
            "",
            "/agent/client/dc/dc1/id/a",
            "/ns/other/dc/dc1/svc/a",
            "/ap/other/ns/default/dc/dc1/svc/a",
            "/ns/default/dc/dc1/svc/",
            "/ns/default/dc/dc1/svc/a/svc/b",
            "/ns/default/dc/dc1/svc/a?b",
            "/ns/default/dc/dc1/svc/a%",
        ] {
            assert_eq!(parse(path), None, "{path}");
        }
    }
}
