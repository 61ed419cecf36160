//! Access tokens for Google Cloud, by its Application Default Credentials.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use serde_json::{Value, json};

use crate::call::{Call, form};
use crate::error::Error;
use crate::json::{parse, required, text};
use crate::local::{Environment, now_ms, read};
use crate::secret::Secret;

const TOKEN_ENDPOINT: &str = "https://oauth2.googleapis.com/token";
/// By address, since this machine's DNS may depend on the cluster.
const METADATA_HOST: &str = "169.254.169.254";
/// The longest life that Google accepts for an assertion.
const ASSERTION_SECONDS: u64 = 3_600;
/// An assertion is dated back, in case this machine's clock is ahead.
const SKEW_SECONDS: u64 = 10;

/// What the configuration says about logging in. The rest comes from the environment and the machine.
#[derive(Clone, Debug, Default)]
pub struct Login {
    pub(crate) credentials_file: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) metadata_endpoint: Option<String>,
}

impl Login {
    pub(crate) fn metadata(&self, environment: &Environment, path: &str) -> Result<Call, Error> {
        let usual = format!("http://{}", environment.get("GCE_METADATA_HOST").unwrap_or(METADATA_HOST));
        let url = format!("{}/computeMetadata/v1/{path}", self.metadata_endpoint.as_ref().unwrap_or(&usual));
        Call::metadata(http::Method::GET, &url)?.header("metadata-flavor", "Google")
    }

    /// An access token for an OAuth scope. That of the machine's service account has the machine's scopes.
    pub async fn access_token(&self, environment: &Environment, scope: &str) -> Result<Secret, Error> {
        let file = match self.credentials_file.as_deref().or(environment.get("GOOGLE_APPLICATION_CREDENTIALS")) {
            Some(file) => Some(PathBuf::from(file)),
            None => environment.home_file(".config/gcloud/application_default_credentials.json").await,
        };
        if let Some(file) = file {
            return self.access_token_for(&file, scope).await;
        }
        let token = self.metadata(environment, "instance/service-accounts/default/token")?.access_token().await;
        token.map_err(|error| error.about("no Google credentials are set, and the metadata service gave none"))
    }

    async fn access_token_for(&self, file: &Path, scope: &str) -> Result<Secret, Error> {
        let call = parse(read(file).await?.as_bytes()).and_then(|credentials| self.grant(&credentials, scope));
        call.map_err(|error| error.about(file.display()))?.access_token().await
    }

    fn grant(&self, credentials: &Value, scope: &str) -> Result<Call, Error> {
        let audience = text(&credentials["token_uri"]).unwrap_or(TOKEN_ENDPOINT);
        let url = self.token_endpoint.as_deref().unwrap_or(audience);
        match required(credentials, "type")? {
            "service_account" => {
                let assertion = assertion(credentials, audience, scope)?;
                let grant = ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
                Ok(Call::post_form(url, form(&[grant, ("assertion", assertion.expose())]))?.hiding(&assertion))
            }
            "authorized_user" => {
                let secret = required(credentials, "client_secret")?;
                let token = required(credentials, "refresh_token")?;
                let fields = form(&[
                    ("grant_type", "refresh_token"),
                    ("client_id", required(credentials, "client_id")?),
                    ("client_secret", secret),
                    ("refresh_token", token),
                ]);
                Ok(Call::post_form(url, fields)?.hiding(&secret.into()).hiding(&token.into()))
            }
            _ => Err(Error::new("only the types service_account and authorized_user are supported")),
        }
    }
}

/// The JWT with which a service account asks for an access token (RFC 7523).
fn assertion(account: &Value, audience: &str, scope: &str) -> Result<Secret, Error> {
    let key = quorate_tls::pem::private_key(required(account, "private_key")?.as_bytes()).map_err(Error::new)?;
    let key = RsaKeyPair::from_pkcs8(key.secret_der()).or_else(|_| RsaKeyPair::from_der(key.secret_der()));
    let key = key.map_err(|_| Error::new("private_key must be an RSA key of 2,048 to 4,096 bits"))?;
    let mut header = json!({ "alg": "RS256", "typ": "JWT" });
    if let Some(id) = text(&account["private_key_id"]) {
        header["kid"] = id.into();
    }
    let issuer = required(account, "client_email")?;
    let now = (now_ms() / 1_000).saturating_sub(SKEW_SECONDS);
    let claims = json!({ "iss": issuer, "scope": scope, "aud": audience, "iat": now, "exp": now + ASSERTION_SECONDS });
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let mut signature = vec![0; key.public().modulus_len()];
    key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature)
        .map_err(|_| Error::new("signing with private_key failed"))?;
    Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)).into())
}
