//! AWS Signature Version 4.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request};
use quorate_base::hex;
use quorate_base::percent::{self, AsciiSet};
use ring::{digest, hmac};

use crate::call::Call;
use crate::error::Error;
use crate::local::now_ms;
use crate::origin::authority;
use crate::secret::Secret;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const PATH: &AsciiSet = &percent::component_except(b"/");

/// An access key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub access_key_id: String,
    pub secret_access_key: Secret,
    /// The token of a temporary key.
    pub session_token: Option<Secret>,
}

impl Credentials {
    /// A key, if its id and its secret are there.
    pub(super) fn of(parts: [Option<&str>; 3]) -> Option<Self> {
        let [id, secret, token] = parts.map(|part| part.filter(|text| !text.is_empty()));
        Some(Self {
            access_key_id: id?.into(),
            secret_access_key: secret?.into(),
            session_token: token.map(Secret::from),
        })
    }

    pub(crate) fn signed(&self, mut call: Call, region: &str, service: &str) -> Result<Call, Error> {
        sign(&mut call.request, self, region, service, now_ms())?;
        Ok(self.session_token.iter().fold(call.hiding(&self.access_key_id.as_str().into()), Call::hiding))
    }
}

/// Signs a request with an absolute URL, its body and all its headers. `now_ms` counts from the Unix epoch.
pub fn sign(
    request: &mut Request<Bytes>,
    credentials: &Credentials,
    region: &str,
    service: &str,
    now_ms: u64,
) -> Result<(), Error> {
    let now = jiff::Timestamp::from_millisecond(now_ms as i64).map_err(Error::new)?;
    let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
    let scope = format!("{}/{region}/{service}/aws4_request", now.strftime("%Y%m%d"));
    let method = request.method().clone();
    let uri = request.uri().clone();
    let payload = sha256(request.body());

    let headers = request.headers_mut();
    headers.remove("authorization");
    set(headers, "host", authority(&uri))?;
    set(headers, "x-amz-date", &time)?;
    if let Some(token) = &credentials.session_token {
        set(headers, "x-amz-security-token", token.expose())?;
    }
    // All services but S3 encode the path a second time.
    let path = if service == "s3" {
        set(headers, "x-amz-content-sha256", &payload)?;
        uri.path().to_owned()
    } else {
        percent::encode(uri.path().as_bytes(), PATH).to_string()
    };

    let query = canonical_query(uri.query().unwrap_or_default());
    let (names, lines) = canonical_headers(headers);
    let canonical = format!("{method}\n{path}\n{query}\n{lines}\n{names}\n{payload}");
    let text = format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256(canonical.as_bytes()));
    let secret = format!("AWS4{}", credentials.secret_access_key.expose()).into_bytes();
    let key = scope.split('/').fold(secret, |key, part| mac(&key, part));
    let id = &credentials.access_key_id;
    let signature = hex(&mac(&key, &text));
    let value = format!("{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
    set(headers, "authorization", &value)
}

fn set(headers: &mut HeaderMap, name: &'static str, value: &str) -> Result<(), Error> {
    let value = HeaderValue::from_str(value).map_err(|_| Error::new("the AWS credentials have a control character"))?;
    headers.insert(name, value);
    Ok(())
}

fn canonical_query(query: &str) -> String {
    let normal =
        |text: &str| percent::encode(&percent::decode_leniently(text.as_bytes()), percent::COMPONENT).to_string();
    let pairs = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let mut pairs = Vec::from_iter(pairs.map(|(name, value)| [normal(name), normal(value)]));
    pairs.sort();
    Vec::from_iter(pairs.iter().map(|pair| pair.join("="))).join("&")
}

/// The names of the headers, and their lines.
fn canonical_headers(headers: &HeaderMap) -> (String, String) {
    let mut sorted = BTreeMap::<&str, Vec<String>>::new();
    for (name, value) in headers {
        let value = String::from_utf8_lossy(value.as_bytes());
        sorted.entry(name.as_str()).or_default().push(Vec::from_iter(value.split_ascii_whitespace()).join(" "));
    }
    let lines = sorted.iter().map(|(name, values)| format!("{name}:{}\n", values.join(",")));
    (Vec::from_iter(sorted.keys().copied()).join(";"), lines.collect())
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

fn sha256(bytes: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature(url: &str, secret: &str, service: &str, now_ms: u64) -> String {
        let mut request = Request::get(url).body(Bytes::new()).unwrap();
        let credentials = Credentials::of([Some("id"), Some(secret), None]).unwrap();
        sign(&mut request, &credentials, "us-east-1", service, now_ms).unwrap();
        request.headers()["authorization"].to_str().unwrap().rsplit('=').next().unwrap().to_owned()
    }

    #[test]
    fn signatures_are_those_of_the_examples_of_aws() {
        let secret = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
        assert_eq!(
            signature("https://example.amazonaws.com/", secret, "service", 1_440_938_160_000),
            "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31"
        );
        for (query, expected) in [
            ("lifecycle", "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"),
            ("prefix=J&max-keys=2", "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"),
        ] {
            let url = format!("https://examplebucket.s3.amazonaws.com/?{query}");
            assert_eq!(signature(&url, &secret.replace('+', "/"), "s3", 1_369_353_600_000), expected);
        }
    }
}
