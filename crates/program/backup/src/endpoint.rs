//! The address of an object store, and the URLs there; pure.

use std::net::IpAddr;

use http::Uri;
use http::uri::Authority;
use quorate_base::percent;

/// The address of a server.
///
/// It is displayed as the URL without a final slash.
#[derive(Clone, Debug, derive_more::Display)]
#[display("{}{path}", self.origin())]
pub struct Endpoint {
    scheme: String,
    authority: Authority,
    path: String,
}

impl Endpoint {
    /// Parses `[http[s]://]HOST[:PORT][/PATH]`. The default is HTTPS.
    pub fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("https", text));
        let scheme = scheme.to_ascii_lowercase();
        let uri: Uri = format!("{scheme}://{rest}").parse().ok()?;
        let authority = uri.authority()?.clone();
        let is_valid = matches!(&*scheme, "http" | "https")
            && !rest.contains(['@', '?', '#'])
            && !authority.host().is_empty()
            && (authority.port().is_some() || authority.as_str() == authority.host());
        is_valid.then(|| Self { scheme, authority, path: uri.path().trim_end_matches('/').to_owned() })
    }

    /// The URL without a path.
    pub(crate) fn origin(&self) -> String {
        format!("{}://{}", self.scheme, self.authority)
    }

    /// Where S3 has a bucket.
    pub(crate) fn bucket_url(&self, bucket: &str, forces_path_style: bool) -> String {
        let Self { scheme, authority, path } = self;
        // A wildcard certificate covers only one label, and an address has no subdomains.
        let is_label = bucket.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        let is_address = authority.host().trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        if forces_path_style || is_address || !is_label {
            format!("{scheme}://{authority}{path}/{bucket}")
        } else {
            format!("{scheme}://{bucket}.{authority}{path}")
        }
    }
}

pub(crate) fn with_query(mut url: String, query: &[(&str, &str)]) -> String {
    for (number, (name, value)) in query.iter().enumerate() {
        url.extend([if number == 0 { "?" } else { "&" }, *name, "="]);
        url.extend(percent::encode(value.as_bytes(), percent::COMPONENT));
    }
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_goes_into_the_host_name_where_it_can() {
        for (endpoint, bucket, forces_path_style, url) in [
            ("s3.test", "a-1", false, "https://a-1.s3.test"),
            ("s3.test", "a.b", false, "https://s3.test/a.b"),
            ("HTTP://s3.test:9000/store/", "a", true, "http://s3.test:9000/store/a"),
            ("[::1]:9000", "a", false, "https://[::1]:9000/a"),
        ] {
            assert_eq!(Endpoint::parse(endpoint).unwrap().bucket_url(bucket, forces_path_style), url);
        }
    }

    #[test]
    fn other_urls_are_no_endpoints() {
        for text in ["", "s3://a", "https://user:secret@a", "a?b", "a b", "a:99999", ":9000"] {
            assert!(Endpoint::parse(text).is_none(), "{text}");
        }
    }
}
