//! The credential chain, in the order of AWS's SDKs.
//!
//! The first source that is configured decides. If it fails, no other is tried: that would be a different identity.

use std::path::{Path, PathBuf};

use super::signature::Credentials;
use super::sts::Role;
use super::{endpoint, is_region, metadata, profile};
use crate::client::base_url;
use crate::error::Error;
use crate::local::Environment;
use crate::secret::Secret;

/// What the configuration says about access to AWS. The rest comes from the environment and the machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// The id of an access key.
    pub access_key_id: Option<String>,
    /// Its secret.
    pub secret_access_key: Option<Secret>,
    /// The token of a temporary key.
    pub session_token: Option<Secret>,
    /// A role to assume: with `web_identity_token_file`, or else with the credentials that are found.
    pub role_arn: Option<String>,
    /// The name of that session; `quorate` by default.
    pub role_session_name: Option<String>,
    /// A file with an OpenID Connect token for the role.
    pub web_identity_token_file: Option<PathBuf>,
    /// Where roles are assumed; by default at the region's STS.
    pub sts_endpoint: Option<String>,
    /// The metadata service of the instance or container.
    pub metadata_endpoint: Option<String>,
    /// The region.
    pub region: Option<String>,
}

impl Access {
    /// The configured region, or that in the environment, or that of this machine.
    pub async fn region(&self, environment: &Environment) -> Result<String, Error> {
        match self.region.as_deref().or(region_in(environment)) {
            Some(region) => checked(region),
            None => self.nearest_region(environment).await,
        }
    }

    /// The same, but this machine's region comes before the environment's, which may be meant for other programs.
    pub(crate) async fn nearest_region(&self, environment: &Environment) -> Result<String, Error> {
        if let Some(region) = &self.region {
            return checked(region);
        }
        match metadata::region(self.metadata_endpoint.as_deref(), environment).await {
            Ok(region) => checked(&region),
            Err(error) => checked(region_in(environment).ok_or(error.about("no region is set, and none was found"))?),
        }
    }

    /// Credentials that are valid now. Nothing is cached, so rotated keys and tokens take effect immediately.
    pub async fn credentials(&self, environment: &Environment, region: &str) -> Result<Credentials, Error> {
        if let Some(file) = &self.web_identity_token_file {
            let arn = self.role_arn.as_deref().or(environment.get("AWS_ROLE_ARN"));
            let arn = arn.ok_or_else(|| Error::new("web_identity_token_file needs role_arn"))?;
            return self.role(arn, environment, region).assume_with_token(file).await;
        }
        let found = self.first_in_chain(environment, region).await?;
        match &self.role_arn {
            Some(arn) => self.role(arn, environment, region).assume(&found, region).await,
            None => Ok(found),
        }
    }

    async fn first_in_chain(&self, environment: &Environment, region: &str) -> Result<Credentials, Error> {
        if self.access_key_id.is_some() || self.secret_access_key.is_some() {
            let [secret, token] =
                [&self.secret_access_key, &self.session_token].map(|it| it.as_ref().map(Secret::expose));
            let own = Credentials::of([self.access_key_id.as_deref(), secret, token]);
            return own.ok_or_else(|| Error::new("access_key_id and secret_access_key must be set together"));
        }
        let id = environment.get("AWS_ACCESS_KEY_ID").or(environment.get("AWS_ACCESS_KEY"));
        let secret = environment.get("AWS_SECRET_ACCESS_KEY").or(environment.get("AWS_SECRET_KEY"));
        if let Some(credentials) = Credentials::of([id, secret, environment.get("AWS_SESSION_TOKEN")]) {
            return Ok(credentials);
        }
        if let Some(file) = environment.get("AWS_WEB_IDENTITY_TOKEN_FILE") {
            let arn = environment.get("AWS_ROLE_ARN");
            let arn = arn.ok_or_else(|| Error::new("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN"))?;
            return self.role(arn, environment, region).assume_with_token(Path::new(file)).await;
        }
        if let Some(credentials) = profile::credentials(environment).await? {
            return Ok(credentials);
        }
        let of_machine = metadata::credentials(self.metadata_endpoint.as_deref(), environment).await;
        of_machine.map_err(|error| error.about("no AWS credentials are set, and the metadata service gave none"))
    }

    fn role<'a>(&'a self, arn: &'a str, environment: &'a Environment, region: &str) -> Role<'a> {
        let session = self.role_session_name.as_deref().or(environment.get("AWS_ROLE_SESSION_NAME"));
        let endpoint = self.sts_endpoint.as_deref().map_or_else(|| endpoint(environment, "sts", region), base_url);
        Role { arn, session: session.unwrap_or("quorate"), endpoint }
    }
}

fn region_in(environment: &Environment) -> Option<&str> {
    environment.get("AWS_REGION").or(environment.get("AWS_DEFAULT_REGION"))
}

fn checked(region: &str) -> Result<String, Error> {
    is_region(region).then(|| region.to_owned()).ok_or_else(|| Error::new("the region must be a name like eu-west-1"))
}
