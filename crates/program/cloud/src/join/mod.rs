//! Cloud auto-join: finds the machines that an entry such as `provider=aws tag_key=role tag_value=server` describes.

mod aws;
mod azure;
mod gce;
mod k8s;
mod options;
mod pages;
mod syntax;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use self::options::Options;
use crate::call::Pending;
use crate::error::Error;
use crate::local::Environment;

/// How long a lookup may take, with its credentials and all its pages.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// A machine, container or pod that was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Machine {
    pub ip: IpAddr,
    /// The port to join, if the cloud knows it.
    pub port: Option<u16>,
}

impl Machine {
    fn at(ip: &str) -> Option<Self> {
        Some(Self { ip: ip.trim().parse().ok()?, port: None })
    }
}

/// A cloud, with the options of one entry.
trait Provider: Send + Sync {
    fn machines<'a>(&'a self, environment: &'a Environment) -> Pending<'a, Vec<Machine>>;
}

/// A valid entry. It prints without its secrets.
#[derive(Clone, derive_more::Debug, derive_more::Display)]
#[debug("{self}")]
#[display("{}", options.shown())]
pub struct Query {
    options: Options,
    provider: Arc<dyn Provider>,
}

/// Whether an entry is meant for a cloud, by Consul's rule.
pub fn is_query(text: &str) -> bool {
    text.contains("provider=")
}

/// Whether an entry is for a cloud that can't be asked.
pub fn names_unknown_provider(text: &str) -> bool {
    let name = Options::parse(text).ok().and_then(|mut options| options.text("provider"));
    name.is_some_and(|name| provider_named(&name).is_none())
}

type NewProvider = fn(&mut Options) -> Result<Arc<dyn Provider>, String>;

fn provider_named(name: &str) -> Option<NewProvider> {
    match name {
        "aws" => Some(|options| Ok(Arc::new(aws::Aws::new(options)?))),
        "azure" => Some(|options| Ok(Arc::new(azure::Azure::new(options)?))),
        "gce" => Some(|options| Ok(Arc::new(gce::Gce::new(options)?))),
        "k8s" => Some(|options| Ok(Arc::new(k8s::Kubernetes::new(options)?))),
        _ => None,
    }
}

impl Query {
    /// Reads an entry in the syntax of HashiCorp's go-discover. An error quotes no value.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut options = Options::parse(text)?;
        let new = options.text("provider").as_deref().and_then(provider_named);
        let provider = new.ok_or("provider must be aws, azure, gce or k8s; elsewhere, use a DNS name")?(&mut options)?;
        Ok(Self { options, provider })
    }

    /// What is ignored in the entry.
    pub fn problems(&self) -> Vec<String> {
        self.options.problems()
    }

    /// Asks the cloud. The machines are sorted, and there is at least one.
    pub async fn machines(&self, environment: &Environment) -> Result<Vec<Machine>, Error> {
        let lookup = tokio::time::timeout(LOOKUP_TIMEOUT, self.provider.machines(environment)).await;
        let mut machines =
            lookup.map_err(|_| Error::new(format!("the lookup took more than {LOOKUP_TIMEOUT:?}")))??;
        machines.sort();
        machines.dedup();
        if machines.is_empty() { Err(Error::new("no running machine matches")) } else { Ok(machines) }
    }
}

impl PartialEq for Query {
    fn eq(&self, other: &Self) -> bool {
        self.options == other.options
    }
}

impl Eq for Query {}
