//! The settings of a bucket, and the URLs that follow from them; pure.

use quorate_base::percent::{self, AsciiSet};
use quorate_cloud::aws::Access;

use crate::endpoint::{Endpoint, with_query};

const KEY: &AsciiSet = &percent::component_except(b"/");

/// A bucket, and how snapshots are kept in it.
#[derive(Clone, Debug)]
pub struct Bucket {
    pub name: String,
    /// The region that requests are signed for.
    pub region: String,
    /// The server; by default Amazon's.
    pub endpoint: Option<Endpoint>,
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

impl Bucket {
    /// The key of the snapshot with this name.
    pub(crate) fn key(&self, name: &str) -> String {
        match &self.static_name {
            Some(key) => key.clone(),
            None if self.key_prefix.is_empty() => name.to_owned(),
            None => format!("{}/{name}", self.key_prefix),
        }
    }

    pub(super) fn url(&self, endpoint: &Endpoint, key: &str, query: &[(&str, &str)]) -> String {
        let bucket = endpoint.bucket_url(&self.name, self.forces_path_style);
        with_query(format!("{bucket}/{}", percent::encode(key.as_bytes(), KEY)), query)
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
