//! Azure Storage's Shared Key authorization.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request};
use quorate_base::percent;
use ring::hmac;

use crate::error::Error;

/// The standard headers whose values are signed, in order.
const SIGNED_HEADERS: [&str; 11] = [
    "content-encoding",
    "content-language",
    "content-length",
    "content-md5",
    "content-type",
    "date",
    "if-modified-since",
    "if-match",
    "if-none-match",
    "if-unmodified-since",
    "range",
];

/// The key of a storage account. It prints without the key.
#[derive(Clone, Debug)]
pub struct SharedKey {
    account: String,
    key: hmac::Key,
}

impl SharedKey {
    /// `None` if the key is not Base64.
    pub fn new(account: &str, key: &str) -> Option<Self> {
        Some(Self { account: account.to_owned(), key: hmac::Key::new(hmac::HMAC_SHA256, &STANDARD.decode(key).ok()?) })
    }

    /// Signs a request that has `x-ms-date` and `x-ms-version`.
    pub fn sign(&self, request: &mut Request<Bytes>) -> Result<(), Error> {
        let signature = STANDARD.encode(hmac::sign(&self.key, self.text_to_sign(request).as_bytes()));
        let value = HeaderValue::from_str(&format!("SharedKey {}:{signature}", self.account)).map_err(Error::new)?;
        request.headers_mut().insert(AUTHORIZATION, value);
        Ok(())
    }

    fn text_to_sign(&self, request: &Request<Bytes>) -> String {
        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).trim().to_owned();
        let mut lines = vec![request.method().to_string()];
        lines.extend(SIGNED_HEADERS.map(|name| match name {
            "content-length" if !request.body().is_empty() => request.body().len().to_string(),
            _ => request.headers().get(name).map(text).unwrap_or_default(),
        }));
        let own = request.headers().iter().filter(|(name, _)| name.as_str().starts_with("x-ms-"));
        let own = BTreeMap::from_iter(own.map(|(name, value)| (name.as_str(), text(value))));
        lines.extend(own.iter().map(|(name, value)| format!("{name}:{value}")));
        lines.push(format!("/{}{}", self.account, request.uri().path()));
        let query = request.uri().query().unwrap_or_default().split('&').filter_map(|pair| pair.split_once('='));
        for (name, value) in BTreeMap::from_iter(query) {
            lines.push(format!("{name}:{}", String::from_utf8_lossy(&percent::decode_leniently(value.as_bytes()))));
        }
        lines.join("\n")
    }
}
