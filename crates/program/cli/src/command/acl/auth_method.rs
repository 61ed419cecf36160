//! `acl auth-method`.

use quorate_api::acl::{AuthMethod, AuthMethodStub};
use serde::{Deserialize, Serialize};

use super::routes::Routes;
use super::show::{Page, Printer, Show};
use crate::command::output::{Failure, go_json, load_text, replace_if_given, require};
use crate::flags::{
    AuthMethodCommand, AuthMethodCreateFlags, AuthMethodFlags, AuthMethodNameFlags, AuthMethodReadFlags,
    AuthMethodUpdateFlags,
};

const NO_NAME: &str = "Must specify the -name parameter";

/// An auth method, with the template for the names of its tokens.
#[derive(Serialize, Deserialize)]
struct Naming {
    #[serde(flatten)]
    method: AuthMethod,
    #[serde(rename = "TokenNameFormat", default, skip_serializing_if = "String::is_empty")]
    format: String,
}

pub(super) async fn run(command: AuthMethodCommand) -> Result<(), Failure> {
    match command {
        AuthMethodCommand::Create(flags) => create(flags).await,
        AuthMethodCommand::Read(flags) => read(flags).await,
        AuthMethodCommand::Update(flags) => update(flags).await,
        AuthMethodCommand::Delete(flags) => delete(flags).await,
        AuthMethodCommand::List(flags) => super::list::<AuthMethodStub>(flags, "acl/auth-methods", "auth method").await,
    }
}

async fn create(flags: AuthMethodCreateFlags) -> Result<(), Failure> {
    let given = &flags.method;
    require(&flags.r#type, "Missing required '-type' flag")?;
    require(&given.which.name, "Missing required '-name' flag")?;
    let printer = Printer::new(&given.show)?;
    let routes = Routes::of(&given.which.agent).await?;
    let method = AuthMethod { name: given.which.name.clone(), kind: flags.r#type, ..AuthMethod::default() };
    let created = routes.put("acl/auth-method", &merged(method, String::new(), given)?).await;
    printer.one::<Naming>(&created.map_err(Failure::of("Failed to create new auth method"))?)
}

async fn read(flags: AuthMethodReadFlags) -> Result<(), Failure> {
    let name = &flags.which.name;
    require(name, NO_NAME)?;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.which.agent).await?;
    printer.one(&named(&routes, name, &format!("Error reading auth method {name:?}")).await?)
}

async fn update(flags: AuthMethodUpdateFlags) -> Result<(), Failure> {
    let given = &flags.method;
    let name = &flags.method.which.name;
    require(name, "Cannot update an auth method without specifying the -name parameter")?;
    let printer = Printer::new(&given.show)?;
    let routes = Routes::of(&given.which.agent).await?;
    let Naming { method: mut old, mut format } =
        named(&routes, name, "Error when retrieving current auth method").await?;
    if flags.no_merge == Some(true) {
        format.clear();
        old = AuthMethod { name: old.name, kind: old.kind, ..AuthMethod::default() };
    }
    let updated = routes.put(&format!("acl/auth-method/{}", old.name), &merged(old, format, given)?).await;
    printer.one::<Naming>(&updated.map_err(Failure::of(&format!("Error updating auth method {name:?}")))?)
}

async fn delete(flags: AuthMethodNameFlags) -> Result<(), Failure> {
    require(&flags.name, NO_NAME)?;
    Routes::of(&flags.agent).await?.delete("Auth method", "acl/auth-method", &flags.name).await
}

async fn named(routes: &Routes, name: &str, failed: &str) -> Result<Naming, Failure> {
    let method = routes.find(&format!("acl/auth-method/{name}")).await.map_err(Failure::of(failed))?;
    method.ok_or_else(|| Failure::new(format!("Auth method not found with name {name:?}")))
}

/// An auth method with what the flags change in it.
fn merged(mut method: AuthMethod, mut format: String, flags: &AuthMethodFlags) -> Result<Naming, Failure> {
    replace_if_given(&mut method.display_name, &flags.display_name);
    replace_if_given(&mut method.description, &flags.description);
    replace_if_given(&mut method.token_locality, &flags.token_locality);
    replace_if_given(&mut format, &flags.token_name_format);
    method.max_token_ttl = flags.max_token_ttl.unwrap_or(method.max_token_ttl);
    let certificate =
        load_text(&flags.kubernetes_ca_cert).map_err(Failure::of("Invalid '-kubernetes-ca-cert' value"))?;
    if !flags.kubernetes_ca_cert.is_empty() {
        require(&certificate, "Kubernetes CA Cert is empty")?;
    }
    let kubernetes = [
        ("Host", "host", &flags.kubernetes_host),
        ("CACert", "ca-cert", &certificate),
        ("ServiceAccountJWT", "service-account-jwt", &flags.kubernetes_service_account_jwt),
    ];
    let has_kubernetes = kubernetes.iter().any(|(.., value)| !value.is_empty());
    if !flags.config.is_empty() {
        if has_kubernetes {
            return Err(Failure::new("Cannot use command line arguments with '-config' flags"));
        }
        let text = load_text(&flags.config).map_err(Failure::of("Error loading configuration file"))?;
        method.config = quorate_json::from_str(&text).map_err(Failure::of("Error parsing JSON configuration file"))?;
    } else if method.kind == "kubernetes" {
        let is_new = method.config.is_none();
        for (key, flag, value) in kubernetes.into_iter().filter(|(.., value)| is_new || !value.is_empty()) {
            require(value, &format!("Missing required '-kubernetes-{flag}' flag"))?;
            method.config.get_or_insert_default().insert(key.to_owned(), value.as_str().into());
        }
    } else if has_kubernetes {
        return Err(Failure::new("The -kubernetes flags are only for auth methods of type kubernetes"));
    }
    Ok(Naming { method, format })
}

impl Show for Naming {
    fn pretty(&self, page: &mut Page) {
        let Self { method, format } = self;
        page.label_width = if format.is_empty() { "TokenLocality: " } else { "TokenNameFormat: " }.len();
        page.field("Name", &method.name);
        page.field("Type", &method.kind);
        page.filled("DisplayName", &method.display_name);
        page.field("Description", &method.description);
        if method.max_token_ttl.0 > 0 {
            page.field("MaxTokenTTL", method.max_token_ttl);
        }
        page.filled("TokenLocality", &method.token_locality);
        page.filled("TokenNameFormat", format);
        page.indexes(method.create_index, method.modify_index);
        // What was read from JSON can be written as JSON.
        page.block("Config", &go_json(&method.config, "  ").unwrap_or_default());
    }
}

impl Show for AuthMethodStub {
    fn pretty(&self, page: &mut Page) {
        page.heading(&self.name);
        page.field("Type", &self.kind);
        page.filled("DisplayName", &self.display_name);
        page.field("Description", &self.description);
        page.indexes(self.create_index, self.modify_index);
    }
}
