//! The metadata services of EC2 instances, and of containers on ECS and EKS.

use std::net::IpAddr;
use std::path::Path;

use http::Method;
use serde_json::Value;

use super::signature::Credentials;
use crate::call::Call;
use crate::error::Error;
use crate::json;
use crate::local::{Environment, read_token};
use crate::origin::{Origin, base_url};
use crate::secret::Secret;

const OF_INSTANCE: &str = "http://169.254.169.254";
const OF_INSTANCE_V6: &str = "http://[fd00:ec2::254]";
const OF_CONTAINER: &str = "http://169.254.170.2";
/// Besides loopback addresses, only these get a container's token without TLS, as in the SDKs.
const CONTAINER_HOSTS: [&str; 4] = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23", "localhost"];

pub(super) async fn region(endpoint: Option<&str>, environment: &Environment) -> Result<String, Error> {
    if let Some(url) = environment.get("ECS_CONTAINER_METADATA_URI_V4") {
        let task = Call::metadata(Method::GET, &format!("{url}/task"))?.json().await?;
        // arn:aws:ecs:REGION:...
        return Ok(json::required(&task, "TaskARN")?.split(':').nth(3).unwrap_or_default().to_owned());
    }
    let instance = Instance::open(endpoint, environment).await?;
    let identity = instance.call("dynamic/instance-identity/document")?.json().await?;
    Ok(json::required(&identity, "region")?.to_owned())
}

/// The credentials of the container if it has a role, or else those of the instance.
pub(super) async fn credentials(endpoint: Option<&str>, environment: &Environment) -> Result<Credentials, Error> {
    match container_credentials(endpoint, environment).await? {
        Some(credentials) => Ok(credentials),
        None => instance_credentials(endpoint, environment).await,
    }
}

pub(super) async fn container_credentials(
    endpoint: Option<&str>,
    environment: &Environment,
) -> Result<Option<Credentials>, Error> {
    let Some(url) = container_url(endpoint, environment)? else { return Ok(None) };
    key_in(&of_container(&url, environment).await?).map(Some)
}

pub(super) async fn instance_credentials(
    endpoint: Option<&str>,
    environment: &Environment,
) -> Result<Credentials, Error> {
    key_in(&Instance::open(endpoint, environment).await?.role().await?)
}

fn key_in(answer: &Value) -> Result<Credentials, Error> {
    Credentials::of(["AccessKeyId", "SecretAccessKey", "Token"].map(|name| json::text(&answer[name])))
        .ok_or_else(|| Error::new(format!("{:.80}", json::text(&answer["Code"]).unwrap_or("the answer has no key"))))
}

fn container_url(endpoint: Option<&str>, environment: &Environment) -> Result<Option<String>, Error> {
    const FULL: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
    if let Some(path) = environment.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        return Ok(Some(format!("{}/{}", base_url(endpoint.unwrap_or(OF_CONTAINER)), path.trim_start_matches('/'))));
    }
    let Some(url) = environment.get(FULL) else { return Ok(None) };
    let Origin { is_tls, host, .. } = Origin::parse(url).map_err(|error| error.about(FULL))?;
    if is_tls || CONTAINER_HOSTS.contains(&host.as_str()) || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
        return Ok(Some(url.to_owned()));
    }
    Err(Error::new("it needs https://, unless it is on this machine").about(FULL))
}

async fn of_container(url: &str, environment: &Environment) -> Result<Value, Error> {
    let token = match environment.get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
        Some(file) => Some(read_token(Path::new(file)).await?),
        None => environment.get("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(Secret::from),
    };
    call(url, "authorization", token.as_ref())?.json().await
}

fn call(url: &str, header: &'static str, token: Option<&Secret>) -> Result<Call, Error> {
    let call = Call::metadata(Method::GET, url)?;
    match token {
        Some(token) => call.hiding(token).header(header, token.expose()),
        None => Ok(call),
    }
}

/// A session with the instance metadata service: IMDSv2 if it gives a token, and IMDSv1 otherwise.
struct Instance {
    endpoint: String,
    token: Option<Secret>,
}

impl Instance {
    async fn open(endpoint: Option<&str>, environment: &Environment) -> Result<Self, Error> {
        if environment.is_true("AWS_EC2_METADATA_DISABLED") {
            return Err(Error::new("AWS_EC2_METADATA_DISABLED is set"));
        }
        let mode = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE").unwrap_or_default();
        let usual = if mode.eq_ignore_ascii_case("ipv6") { OF_INSTANCE_V6 } else { OF_INSTANCE };
        let endpoint = base_url(endpoint.or(environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT")).unwrap_or(usual));
        let call = Call::metadata(Method::PUT, &format!("{endpoint}/latest/api/token"))?;
        match call.header("x-aws-ec2-metadata-token-ttl-seconds", "300")?.text().await {
            Err(error) if environment.is_true("AWS_EC2_METADATA_V1_DISABLED") => Err(error),
            token => Ok(Self { endpoint, token: token.ok().map(Secret::from) }),
        }
    }

    fn call(&self, path: &str) -> Result<Call, Error> {
        call(&format!("{}/latest/{path}", self.endpoint), "x-aws-ec2-metadata-token", self.token.as_ref())
    }

    async fn role(&self) -> Result<Value, Error> {
        const ROLES: &str = "meta-data/iam/security-credentials/";
        let roles = self.call(ROLES)?.text().await.map_err(|error| error.about("the instance's role"))?;
        let role = roles.lines().next().ok_or_else(|| Error::new("the instance has no role"))?;
        self.call(&format!("{ROLES}{role}"))?.json().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_token_leaves_the_machine_only_with_tls() {
        for (url, is_allowed) in [("http://[::1]:1/a", true), ("https://a.test", true), ("http://a.test", false)] {
            let variable = ("AWS_CONTAINER_CREDENTIALS_FULL_URI".to_owned(), url.to_owned());
            assert_eq!(container_url(None, &Environment::from_iter([variable])).is_ok(), is_allowed, "{url}");
        }
    }
}
