//! The credential chain, in the order of AWS's SDKs.
//!
//! The first source that is configured decides. If it fails, no other is tried: that would be a different identity.

use std::path::{Path, PathBuf};

use super::profile::{Chain, Source};
use super::shared::SharedConfig;
use super::signature::Credentials;
use super::sts::{Role, Sts};
use super::{is_region, metadata};
use crate::error::Error;
use crate::local::Environment;
use crate::origin::base_url;
use crate::secret::Secret;

/// What the configuration says about access to AWS. The rest comes from the environment and the machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    pub access_key_id: Option<String>,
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
    pub region: Option<String>,
}

impl Access {
    /// The configured region, or this machine's. That of the environment comes last: it may be meant for other programs.
    pub(crate) async fn nearest_region(&self, shared: &SharedConfig) -> Result<String, Error> {
        if let Some(region) = &self.region {
            return checked(region);
        }
        match metadata::region(self.metadata_endpoint.as_deref(), &shared.environment).await {
            Ok(region) => checked(&region),
            Err(error) => checked(shared.region().ok_or(error.about("no region is set, and none was found"))?),
        }
    }

    /// Credentials that are valid now. Nothing is cached, so rotated keys and tokens take effect immediately.
    pub async fn credentials(&self, shared: &SharedConfig, region: &str) -> Result<Credentials, Error> {
        let environment = &shared.environment;
        if let Some(file) = &self.web_identity_token_file {
            let arn = self.role_arn.as_deref().or(environment.get("AWS_ROLE_ARN"));
            let arn = arn.ok_or_else(|| Error::new("web_identity_token_file needs role_arn"))?;
            return self.sts(shared, region)?.assume_with_token(&self.role(arn, environment), file).await;
        }
        let (source, mut roles) = self.first_in_chain(shared)?;
        roles.extend(self.role_arn.as_deref().map(|arn| self.role(arn, environment)));
        let mut credentials = self.fetch(source, shared, region).await?;
        for role in &roles {
            credentials = self.sts(shared, region)?.assume(role, &credentials).await?;
        }
        Ok(credentials)
    }

    fn first_in_chain<'a>(&'a self, shared: &'a SharedConfig) -> Result<Chain<'a>, Error> {
        let environment = &shared.environment;
        if self.access_key_id.is_some() || self.secret_access_key.is_some() {
            let [secret, token] =
                [&self.secret_access_key, &self.session_token].map(|it| it.as_ref().map(Secret::expose));
            let own = Credentials::of([self.access_key_id.as_deref(), secret, token]);
            let own = own.ok_or_else(|| Error::new("access_key_id and secret_access_key must be set together"))?;
            return Ok((Source::Key(own), Vec::new()));
        }
        if key_in(environment).is_some() {
            return Ok((Source::Environment, Vec::new()));
        }
        if let Some(file) = environment.get("AWS_WEB_IDENTITY_TOKEN_FILE") {
            let arn = environment.get("AWS_ROLE_ARN");
            let arn = arn.ok_or_else(|| Error::new("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN"))?;
            return Ok((Source::WebIdentity(self.role(arn, environment), file), Vec::new()));
        }
        shared.profiles.as_ref().map_err(Error::clone)?.chain()
    }

    async fn fetch(&self, source: Source<'_>, shared: &SharedConfig, region: &str) -> Result<Credentials, Error> {
        let endpoint = self.metadata_endpoint.as_deref();
        let environment = &shared.environment;
        match source {
            Source::Key(key) => Ok(key),
            Source::WebIdentity(role, file) => {
                self.sts(shared, region)?.assume_with_token(&role, Path::new(file)).await
            }
            Source::Environment => key_in(environment).ok_or_else(|| Error::new("the environment has no access key")),
            Source::Instance => metadata::instance_credentials(endpoint, environment).await,
            Source::Container => {
                let found = metadata::container_credentials(endpoint, environment).await?;
                found.ok_or_else(|| Error::new("credential_source is EcsContainer, but this container has no role"))
            }
            Source::Machine => {
                let found = metadata::credentials(endpoint, environment).await;
                found.map_err(|error| error.about("no AWS credentials are set, and the metadata service gave none"))
            }
        }
    }

    fn role<'a>(&'a self, arn: &'a str, environment: &'a Environment) -> Role<'a> {
        let session = self.role_session_name.as_deref().or(environment.get("AWS_ROLE_SESSION_NAME"));
        Role { arn, session, ..Role::default() }
    }

    fn sts<'a>(&self, shared: &'a SharedConfig, region: &'a str) -> Result<Sts<'a>, Error> {
        let endpoint = match &self.sts_endpoint {
            Some(endpoint) => base_url(endpoint),
            None => shared.endpoint("sts", region)?,
        };
        Ok(Sts { endpoint, region, client: shared.client() })
    }
}

fn key_in(environment: &Environment) -> Option<Credentials> {
    let id = environment.get("AWS_ACCESS_KEY_ID").or(environment.get("AWS_ACCESS_KEY"));
    let secret = environment.get("AWS_SECRET_ACCESS_KEY").or(environment.get("AWS_SECRET_KEY"));
    Credentials::of([id, secret, environment.get("AWS_SESSION_TOKEN")])
}

fn checked(region: &str) -> Result<String, Error> {
    is_region(region).then(|| region.to_owned()).ok_or_else(|| Error::new("the region must be a name like eu-west-1"))
}
