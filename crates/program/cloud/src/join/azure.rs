//! `provider=azure`: the network interfaces with a tag, or those of a scale set.

use serde_json::Value;

use super::options::Options;
use super::pages::Pages;
use super::{Machine, Provider};
use crate::azure::{Login, variable};
use crate::call::{Call, Pending, escaped};
use crate::error::Error;
use crate::json::{list, text};
use crate::local::Environment;
use crate::origin::Origin;

const ENDPOINT: &str = "https://management.azure.com";
/// Both lists of interfaces have this version.
const API_VERSION: &str = "2018-10-01";

pub(super) struct Azure {
    /// The list of interfaces, below the subscription.
    path: String,
    tag: Option<(String, String)>,
    subscription: Option<String>,
    endpoint: String,
    login: Login,
}

impl Azure {
    pub(super) fn new(options: &mut Options) -> Result<Self, String> {
        // The examples in Consul's documentation say tag_key.
        let tag = (options.text("tag_name").or_else(|| options.text("tag_key")), options.text("tag_value"));
        let (path, tag) = match (tag, options.text("resource_group"), options.text("vm_scale_set")) {
            ((Some(name), Some(value)), None, None) => ("providers/Microsoft.Network".to_owned(), Some((name, value))),
            ((None, None), Some(group), Some(set)) => {
                let group = escaped(&group);
                let set = escaped(&set);
                (format!("resourceGroups/{group}/providers/Microsoft.Compute/virtualMachineScaleSets/{set}"), None)
            }
            _ => {
                return Err(
                    "provider=azure needs either tag_name and tag_value, or resource_group and vm_scale_set".into()
                );
            }
        };
        Ok(Self {
            path: format!("{path}/networkInterfaces?api-version={API_VERSION}"),
            tag,
            subscription: options.text("subscription_id"),
            endpoint: options.url("endpoint")?.unwrap_or_else(|| ENDPOINT.to_owned()),
            login: Login {
                tenant: options.text("tenant_id"),
                client: options.text("client_id"),
                secret: options.secret("secret_access_key"),
                authority_host: options.url("authority_host")?,
                metadata_endpoint: options.url("metadata_endpoint")?,
            },
        })
    }

    async fn interfaces(&self, environment: &Environment) -> Result<Vec<Machine>, Error> {
        let subscription = escaped(&self.subscription(environment).await?);
        let first = format!("{}/subscriptions/{subscription}/{}", self.endpoint, self.path);
        let bearer = self.login.access_token(environment, &self.endpoint).await?;
        let mut pages = Pages::new();
        while let Some(link) = pages.token() {
            let url = if link.is_empty() { &first } else { &link };
            if Origin::parse(url)? != Origin::parse(&first)? {
                return Err(Error::new("nextLink leads to a different server, which must not get the token"));
            }
            let page = Call::get(url)?.bearer(&bearer)?.json().await?;
            let interfaces = list(&page["value"]).iter().filter(|interface| self.is_wanted(interface));
            let configurations = interfaces.flat_map(|interface| list(&interface["properties"]["ipConfigurations"]));
            let addresses = configurations.filter_map(|it| text(&it["properties"]["privateIPAddress"]));
            pages.add(addresses.filter_map(Machine::at), text(&page["nextLink"]))?;
        }
        Ok(pages.items)
    }

    /// Azure ignores case in the names of tags, but not in their values.
    fn is_wanted(&self, interface: &Value) -> bool {
        let Some((name, value)) = &self.tag else { return true };
        interface["tags"]
            .as_object()
            .into_iter()
            .flatten()
            .any(|tag| tag.0.eq_ignore_ascii_case(name) && tag.1 == value)
    }

    async fn subscription(&self, environment: &Environment) -> Result<String, Error> {
        if let Some(id) = self.subscription.as_deref().or(variable(environment, "SUBSCRIPTION_ID")) {
            return Ok(id.to_owned());
        }
        let target = "instance/compute/subscriptionId?api-version=2021-02-01&format=text";
        let own = self.login.metadata(environment, target)?.text().await;
        own.map_err(|error| error.about("no subscription_id is set, and none was found"))
    }
}

impl Provider for Azure {
    fn machines<'a>(&'a self, environment: &'a Environment) -> Pending<'a, Vec<Machine>> {
        Box::pin(self.interfaces(environment))
    }
}
