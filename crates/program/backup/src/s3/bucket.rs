//! The settings of a bucket, and the URLs that follow from them; pure.

use std::net::IpAddr;

use http::Uri;
use http::uri::Authority;
use quorate_base::percent::{self, AsciiSet};
use quorate_cloud::aws::Access;

const KEY: &AsciiSet = &percent::component_except(b"/");

/// A bucket, and how snapshots are kept in it.
#[derive(Clone, Debug)]
pub struct Bucket {
    /// Its name.
    pub name: String,
    /// The region that requests are signed for.
    pub region: String,
    /// The server.
    pub endpoint: Endpoint,
    /// Whether the name always goes into the path, even if it could go into the host name.
    pub forces_path_style: bool,
    /// The folder of the snapshots, without slashes around it; empty for the top.
    pub key_prefix: String,
    /// The whole key of every snapshot, for a bucket that keeps versions. Nothing is deleted then.
    pub static_name: Option<String>,
    /// How the server encrypts snapshots.
    pub encryption: Encryption,
    /// Where credentials come from.
    pub access: Access,
}

/// Server-side encryption.
#[derive(Clone, Debug)]
pub enum Encryption {
    /// As the bucket is configured.
    Default,
    /// With keys that S3 manages.
    Managed,
    /// With this key of KMS, or with the account's default key.
    Kms(Option<String>),
}

/// The address of an S3 server.
#[derive(Clone, Debug)]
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

    fn url(&self, bucket: &str, forces_path_style: bool) -> String {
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

impl Bucket {
    /// The key of the snapshot with this name.
    pub(crate) fn key(&self, name: &str) -> String {
        match &self.static_name {
            Some(key) => key.clone(),
            None if self.key_prefix.is_empty() => name.to_owned(),
            None => format!("{}/{name}", self.key_prefix),
        }
    }

    pub(super) fn url(&self, key: &str, query: &[(&str, &str)]) -> String {
        let bucket = self.endpoint.url(&self.name, self.forces_path_style);
        let mut url = format!("{bucket}/{}", percent::encode(key.as_bytes(), KEY));
        for (number, (name, value)) in query.iter().enumerate() {
            url.extend([if number == 0 { "?" } else { "&" }, *name, "="]);
            url.extend(percent::encode(value.as_bytes(), percent::COMPONENT));
        }
        url
    }
}

impl Encryption {
    pub(super) fn headers(&self) -> Vec<(&'static str, &str)> {
        const METHOD: &str = "x-amz-server-side-encryption";
        match self {
            Self::Default => Vec::new(),
            Self::Managed => vec![(METHOD, "AES256")],
            Self::Kms(None) => vec![(METHOD, "aws:kms")],
            Self::Kms(Some(key)) => vec![(METHOD, "aws:kms"), ("x-amz-server-side-encryption-aws-kms-key-id", key)],
        }
    }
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
            assert_eq!(Endpoint::parse(endpoint).unwrap().url(bucket, forces_path_style), url);
        }
    }

    #[test]
    fn other_urls_are_no_endpoints() {
        for text in ["", "s3://a", "https://user:secret@a", "a?b", "a b", "a:99999", ":9000"] {
            assert!(Endpoint::parse(text).is_none(), "{text}");
        }
    }
}
