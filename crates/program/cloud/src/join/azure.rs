//! `provider=azure`: the network interfaces with a tag, or those of a scale set.

use std::path::Path;

use serde_json::Value;

use super::options::Options;
use super::pages::Pages;
use super::{Machine, Provider};
use crate::call::{Call, Pending, escaped, form};
use crate::client::{Origin, base_url};
use crate::error::Error;
use crate::json::{list, text};
use crate::local::{Environment, read_token};
use crate::secret::Secret;

const ENDPOINT: &str = "https://management.azure.com";
const AUTHORITY_HOST: &str = "https://login.microsoftonline.com";
const METADATA_ENDPOINT: &str = "http://169.254.169.254";
/// Both lists of interfaces have this version.
const API_VERSION: &str = "2018-10-01";
/// The variables of the SDKs' other ways to log in. Passing over them would mean a different identity.
const UNSUPPORTED: [&str; 3] = ["AZURE_CERTIFICATE_PATH", "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_USERNAME"];

pub(super) struct Azure {
    /// The list of interfaces, below the subscription.
    path: String,
    tag: Option<(String, String)>,
    subscription: Option<String>,
    tenant: Option<String>,
    client: Option<String>,
    secret: Option<Secret>,
    endpoint: String,
    authority_host: Option<String>,
    metadata_endpoint: String,
}

impl Azure {
    pub(super) fn new(options: &mut Options) -> Result<Self, String> {
        // The examples in Consul's documentation say tag_key.
        let tag = (options.text("tag_name").or_else(|| options.text("tag_key")), options.text("tag_value"));
        let (path, tag) = match (tag, options.text("resource_group"), options.text("vm_scale_set")) {
            ((Some(name), Some(value)), None, None) => ("providers/Microsoft.Network".to_owned(), Some((name, value))),
            ((None, None), Some(group), Some(set)) => {
                let (group, set) = (escaped(&group), escaped(&set));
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
            tenant: options.text("tenant_id"),
            client: options.text("client_id"),
            secret: options.secret("secret_access_key"),
            endpoint: options.url("endpoint")?.unwrap_or_else(|| ENDPOINT.to_owned()),
            authority_host: options.url("authority_host")?,
            metadata_endpoint: options.url("metadata_endpoint")?.unwrap_or_else(|| METADATA_ENDPOINT.to_owned()),
        })
    }

    async fn interfaces(&self, environment: &Environment) -> Result<Vec<Machine>, Error> {
        let subscription = escaped(&self.subscription(environment).await?);
        let first = format!("{}/subscriptions/{subscription}/{}", self.endpoint, self.path);
        let (bearer, mut pages) = (self.access_token(environment).await?, Pages::new());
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

    fn metadata(&self, target: &str) -> Result<Call, Error> {
        // With the full timeout: it gets its tokens from the login service.
        Call::get(&format!("{}/metadata/{target}", self.metadata_endpoint))?.header("metadata", "true")
    }

    async fn subscription(&self, environment: &Environment) -> Result<String, Error> {
        if let Some(id) = self.subscription.as_deref().or(variable(environment, "SUBSCRIPTION_ID")) {
            return Ok(id.to_owned());
        }
        let own = self.metadata("instance/compute/subscriptionId?api-version=2021-02-01&format=text")?.text().await;
        own.map_err(|error| error.about("no subscription_id is set, and none was found"))
    }

    /// For a client secret, a workload identity or a managed identity, in this order.
    async fn access_token(&self, environment: &Environment) -> Result<Secret, Error> {
        if let Some(secret) = self.secret.clone().or(variable(environment, "CLIENT_SECRET").map(Secret::from)) {
            let proof = form(&[("client_secret", secret.expose())]);
            return self.login(environment, &proof)?.hiding(&secret).access_token().await;
        }
        if let Some(name) = UNSUPPORTED.into_iter().find(|name| environment.get(name).is_some()) {
            return Err(Error::new(format!("{name} is not supported; use a client secret or a managed identity")));
        }
        if let Some(file) = environment.get("AZURE_FEDERATED_TOKEN_FILE") {
            let token = read_token(Path::new(file)).await?;
            let kind = ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
            let proof = form(&[kind, ("client_assertion", token.expose())]);
            return self.login(environment, &proof)?.hiding(&token).access_token().await;
        }
        let (resource, client) = (format!("{}/", self.endpoint), self.client(environment).unwrap_or_default());
        let query = form(&[("api-version", "2018-02-01"), ("resource", &resource), ("client_id", client)]);
        let token = self.metadata(&format!("identity/oauth2/token?{query}"))?.access_token().await;
        token.map_err(|error| error.about("no Azure credentials are set, and the metadata service gave none"))
    }

    fn client<'a>(&'a self, environment: &'a Environment) -> Option<&'a str> {
        self.client.as_deref().or(variable(environment, "CLIENT_ID"))
    }

    fn login(&self, environment: &Environment, proof: &str) -> Result<Call, Error> {
        let ids = self.tenant.as_deref().or(variable(environment, "TENANT_ID")).zip(self.client(environment));
        let (tenant, client) = ids.ok_or_else(|| Error::new("logging in needs tenant_id and client_id"))?;
        let host = self.authority_host.as_deref().or(environment.get("AZURE_AUTHORITY_HOST")).unwrap_or(AUTHORITY_HOST);
        let scope = format!("{}/.default", self.endpoint);
        let fields = form(&[("grant_type", "client_credentials"), ("client_id", client), ("scope", &scope)]);
        Call::post_form(
            &format!("{}/{}/oauth2/v2.0/token", base_url(host), escaped(tenant)),
            format!("{fields}&{proof}"),
        )
    }
}

impl Provider for Azure {
    fn machines<'a>(&'a self, environment: &'a Environment) -> Pending<'a, Vec<Machine>> {
        Box::pin(self.interfaces(environment))
    }
}

/// A variable under Consul's name, or that of Azure's SDKs.
fn variable<'a>(environment: &'a Environment, name: &str) -> Option<&'a str> {
    environment.get(&format!("ARM_{name}")).or(environment.get(&format!("AZURE_{name}")))
}
