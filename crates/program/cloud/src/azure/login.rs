//! Access tokens from Microsoft Entra ID.

use std::path::Path;

use crate::call::{Call, escaped, form};
use crate::error::Error;
use crate::local::{Environment, read_token};
use crate::origin::base_url;
use crate::secret::Secret;

const AUTHORITY_HOST: &str = "https://login.microsoftonline.com";
const METADATA_ENDPOINT: &str = "http://169.254.169.254";
/// The variables of the SDKs' other ways to log in. Passing over them would mean a different identity.
const UNSUPPORTED: [&str; 3] = ["AZURE_CERTIFICATE_PATH", "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_USERNAME"];

/// What the configuration says about logging in. The rest comes from the environment and the machine.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// The tenant's id.
    pub tenant: Option<String>,
    /// The id of a service principal or a managed identity.
    pub client: Option<String>,
    /// The service principal's secret.
    pub secret: Option<Secret>,
    /// The login service; by default that of the public cloud.
    pub authority_host: Option<String>,
    /// The machine's metadata service.
    pub metadata_endpoint: Option<String>,
}

impl Login {
    /// A token for the API `resource`: by a client secret, a workload identity or a managed identity, in this order.
    pub async fn access_token(&self, environment: &Environment, resource: &str) -> Result<Secret, Error> {
        if let Some(secret) = self.secret.clone().or(variable(environment, "CLIENT_SECRET").map(Secret::from)) {
            let proof = form(&[("client_secret", secret.expose())]);
            return self.grant(environment, resource, &proof)?.hiding(&secret).access_token().await;
        }
        if let Some(name) = UNSUPPORTED.into_iter().find(|name| environment.get(name).is_some()) {
            return Err(Error::new(format!("{name} is not supported; use a client secret or a managed identity")));
        }
        if let Some(file) = environment.get("AZURE_FEDERATED_TOKEN_FILE") {
            let token = read_token(Path::new(file)).await?;
            let kind = ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
            let proof = form(&[kind, ("client_assertion", token.expose())]);
            return self.grant(environment, resource, &proof)?.hiding(&token).access_token().await;
        }
        let client = self.client(environment).unwrap_or_default();
        let query =
            form(&[("api-version", "2018-02-01"), ("resource", &format!("{resource}/")), ("client_id", client)]);
        let token = self.metadata(environment, &format!("identity/oauth2/token?{query}"))?.access_token().await;
        token.map_err(|error| error.about("no Azure credentials are set, and the metadata service gave none"))
    }

    pub(crate) fn metadata(&self, environment: &Environment, target: &str) -> Result<Call, Error> {
        let given = self.metadata_endpoint.as_deref().or(environment.get("AZURE_POD_IDENTITY_AUTHORITY_HOST"));
        let url = format!("{}/metadata/{target}", base_url(given.unwrap_or(METADATA_ENDPOINT)));
        // With the full timeout: it gets its tokens from the login service.
        Call::get(&url)?.without_proxy().header("metadata", "true")
    }

    fn client<'a>(&'a self, environment: &'a Environment) -> Option<&'a str> {
        self.client.as_deref().or(variable(environment, "CLIENT_ID"))
    }

    fn grant(&self, environment: &Environment, resource: &str, proof: &str) -> Result<Call, Error> {
        let ids = self.tenant.as_deref().or(variable(environment, "TENANT_ID")).zip(self.client(environment));
        let (tenant, client) = ids.ok_or_else(|| Error::new("logging in needs tenant_id and client_id"))?;
        let host = self.authority_host.as_deref().or(environment.get("AZURE_AUTHORITY_HOST")).unwrap_or(AUTHORITY_HOST);
        let url = format!("{}/{}/oauth2/v2.0/token", base_url(host), escaped(tenant));
        let scope = format!("{resource}/.default");
        let fields = form(&[("grant_type", "client_credentials"), ("client_id", client), ("scope", &scope)]);
        Call::post_form(&url, format!("{fields}&{proof}"))
    }
}

/// A variable under Consul's name, or that of Azure's SDKs.
pub(crate) fn variable<'a>(environment: &'a Environment, name: &str) -> Option<&'a str> {
    environment.get(&format!("ARM_{name}")).or(environment.get(&format!("AZURE_{name}")))
}
