//! What every call to AWS needs: a region, an endpoint, credentials and a signature.

mod access;
mod metadata;
mod profile;
mod signature;
mod sts;

pub use self::access::Access;
pub use self::signature::{Credentials, sign};
use crate::client::base_url;
use crate::local::Environment;

/// Where a service such as `ec2` is, without a final slash. The SDKs' variables for endpoints apply.
pub fn endpoint(environment: &Environment, service: &str, region: &str) -> String {
    let own = environment.get(&format!("AWS_ENDPOINT_URL_{}", service.to_ascii_uppercase()));
    if let Some(url) = own.or(environment.get("AWS_ENDPOINT_URL")) {
        return base_url(url);
    }
    let domain = match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    };
    format!("https://{service}.{region}.{domain}")
}

/// A region becomes part of a host name, so it must be one label.
pub(crate) fn is_region(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_follows_the_region_unless_it_is_set() {
        let environment = Environment::from_iter([("AWS_ENDPOINT_URL_STS".to_owned(), "sts.test/".to_owned())]);
        assert_eq!(endpoint(&environment, "ec2", "eu-west-1"), "https://ec2.eu-west-1.amazonaws.com");
        assert_eq!(endpoint(&environment, "ec2", "cn-north-1"), "https://ec2.cn-north-1.amazonaws.com.cn");
        assert_eq!(endpoint(&environment, "sts", "eu-west-1"), "https://sts.test");
    }
}
