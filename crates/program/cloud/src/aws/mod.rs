//! What every call to AWS needs: a region, an endpoint, credentials and a signature.

mod access;
mod endpoints;
mod metadata;
mod profile;
mod shared;
mod signature;
mod sts;

pub use self::access::Access;
pub use self::endpoints::custom_endpoint;
pub use self::shared::SharedConfig;
pub use self::signature::{Credentials, sign};

/// A region becomes part of a host name, so it must be one label.
pub(crate) fn is_region(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}
