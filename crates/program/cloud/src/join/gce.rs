//! `provider=gce`: the instances of Google Compute Engine with a network tag or a label.
//!
//! One aggregated list covers all zones. Asking each zone would take more than a hundred calls.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use regex::Regex;
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use serde_json::{Value, json};

use super::options::Options;
use super::pages::Pages;
use super::{Machine, Provider};
use crate::call::{Call, Pending, escaped, form};
use crate::error::Error;
use crate::json::{list, parse, required, text};
use crate::local::{Environment, now_ms, read};
use crate::secret::Secret;

const ENDPOINT: &str = "https://compute.googleapis.com";
const TOKEN_ENDPOINT: &str = "https://oauth2.googleapis.com/token";
/// By address, since this machine's DNS may depend on the cluster.
const METADATA_HOST: &str = "169.254.169.254";
const SCOPE: &str = "https://www.googleapis.com/auth/compute.readonly";
/// Whole instances would come with their startup scripts.
const FIELDS: &str = "nextPageToken,items/*/instances(status,tags,labels,networkInterfaces)";
/// The longest life that Google accepts for an assertion.
const ASSERTION_SECONDS: u64 = 3_600;
/// An assertion is dated back, in case this machine's clock is ahead.
const SKEW_SECONDS: u64 = 10;

pub(super) struct Gce {
    project: Option<String>,
    zones: Option<Regex>,
    tag: Option<String>,
    label: Option<(String, String)>,
    credentials_file: Option<String>,
    endpoint: String,
    token_endpoint: Option<String>,
    metadata_endpoint: Option<String>,
}

impl Gce {
    pub(super) fn new(options: &mut Options) -> Result<Self, String> {
        let tag = options.text("tag_value");
        let label = options.text("label_key").map(|key| (key, options.text("label_value").unwrap_or_default()));
        if tag.is_none() && label.is_none() {
            return Err("provider=gce needs tag_value, or label_key and label_value".to_owned());
        }
        let zones = options.text("zone_pattern").map(|pattern| Regex::new(&format!("^zones/(?:{pattern})$")));
        Ok(Self {
            project: options.text("project_name"),
            zones: zones.transpose().map_err(|_| "zone_pattern must be a regular expression like us-(west|east).*")?,
            tag,
            label,
            credentials_file: options.text("credentials_file"),
            endpoint: options.url("endpoint")?.unwrap_or_else(|| ENDPOINT.to_owned()),
            token_endpoint: options.url("token_endpoint")?,
            metadata_endpoint: options.url("metadata_endpoint")?,
        })
    }

    async fn instances(&self, environment: &Environment) -> Result<Vec<Machine>, Error> {
        let project = match &self.project {
            Some(project) => project.clone(),
            None => {
                let own = self.metadata(environment, "project/project-id")?.text().await;
                own.map_err(|error| error.about("no project_name is set, and none was found"))?
            }
        };
        let url = format!("{}/compute/v1/projects/{}/aggregated/instances", self.endpoint, escaped(&project));
        let (bearer, mut pages) = (self.access_token(environment).await?, Pages::new());
        while let Some(token) = pages.token() {
            // A zone that is down must not hide the others.
            let query = form(&[("returnPartialSuccess", "true"), ("fields", FIELDS), ("pageToken", &token)]);
            let page = Call::get(&format!("{url}?{query}"))?.bearer(&bearer)?.json().await?;
            let zones = page["items"].as_object().into_iter().flatten();
            let zones = zones.filter(|(name, _)| self.zones.as_ref().is_none_or(|wanted| wanted.is_match(name)));
            let instances = zones.flat_map(|(_, zone)| list(&zone["instances"]));
            pages.add(instances.filter_map(|instance| self.machine(instance)), text(&page["nextPageToken"]))?;
        }
        Ok(pages.items)
    }

    fn machine(&self, instance: &Value) -> Option<Machine> {
        let is_wanted = instance["status"] == "RUNNING"
            && self.tag.as_ref().is_none_or(|wanted| list(&instance["tags"]["items"]).iter().any(|tag| tag == wanted))
            && self.label.as_ref().is_none_or(|(key, value)| instance["labels"][key] == *value);
        Machine::at(text(&instance["networkInterfaces"][0]["networkIP"]).filter(|_| is_wanted)?)
    }

    fn metadata(&self, environment: &Environment, path: &str) -> Result<Call, Error> {
        let usual = format!("http://{}", environment.get("GCE_METADATA_HOST").unwrap_or(METADATA_HOST));
        let url = format!("{}/computeMetadata/v1/{path}", self.metadata_endpoint.as_ref().unwrap_or(&usual));
        Call::metadata(http::Method::GET, &url)?.header("metadata-flavor", "Google")
    }

    /// By Google's Application Default Credentials.
    async fn access_token(&self, environment: &Environment) -> Result<Secret, Error> {
        let file = match self.credentials_file.as_deref().or(environment.get("GOOGLE_APPLICATION_CREDENTIALS")) {
            Some(file) => Some(PathBuf::from(file)),
            None => environment.home_file(".config/gcloud/application_default_credentials.json").await,
        };
        if let Some(file) = file {
            return self.access_token_for(&file).await;
        }
        let token = self.metadata(environment, "instance/service-accounts/default/token")?.access_token().await;
        token.map_err(|error| error.about("no Google credentials are set, and the metadata service gave none"))
    }

    async fn access_token_for(&self, file: &Path) -> Result<Secret, Error> {
        let call = parse(read(file).await?.as_bytes()).and_then(|credentials| self.grant(&credentials));
        call.map_err(|error| error.about(file.display()))?.access_token().await
    }

    fn grant(&self, credentials: &Value) -> Result<Call, Error> {
        let audience = text(&credentials["token_uri"]).unwrap_or(TOKEN_ENDPOINT);
        let url = self.token_endpoint.as_deref().unwrap_or(audience);
        match required(credentials, "type")? {
            "service_account" => {
                let assertion = assertion(credentials, audience)?;
                let grant = ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
                Ok(Call::post_form(url, form(&[grant, ("assertion", assertion.expose())]))?.hiding(&assertion))
            }
            "authorized_user" => {
                let (secret, token) =
                    (required(credentials, "client_secret")?, required(credentials, "refresh_token")?);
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

impl Provider for Gce {
    fn machines<'a>(&'a self, environment: &'a Environment) -> Pending<'a, Vec<Machine>> {
        Box::pin(self.instances(environment))
    }
}

/// The JWT with which a service account asks for an access token (RFC 7523).
fn assertion(account: &Value, audience: &str) -> Result<Secret, Error> {
    let key = quorate_tls::pem::private_key(required(account, "private_key")?.as_bytes()).map_err(Error::new)?;
    let key = RsaKeyPair::from_pkcs8(key.secret_der()).or_else(|_| RsaKeyPair::from_der(key.secret_der()));
    let key = key.map_err(|_| Error::new("private_key must be an RSA key of 2,048 to 4,096 bits"))?;
    let mut header = json!({ "alg": "RS256", "typ": "JWT" });
    if let Some(id) = text(&account["private_key_id"]) {
        header["kid"] = id.into();
    }
    let (issuer, now) = (required(account, "client_email")?, (now_ms() / 1_000).saturating_sub(SKEW_SECONDS));
    let claims = json!({ "iss": issuer, "scope": SCOPE, "aud": audience, "iat": now, "exp": now + ASSERTION_SECONDS });
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let mut signature = vec![0; key.public().modulus_len()];
    key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature)
        .map_err(|_| Error::new("signing with private_key failed"))?;
    Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)).into())
}
