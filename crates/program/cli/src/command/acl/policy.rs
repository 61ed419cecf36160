//! `acl policy`.

use quorate_api::acl::{Policy, PolicyStub};
use serde::Serialize;

use super::legacy;
use super::routes::{POLICY, Routes};
use super::show::{Page, Printer, Show};
use crate::command::output::{Failure, load_text, require};
use crate::flags::{NamedFlags, NamedReadFlags, PolicyCommand, PolicyCreateFlags, PolicyField, PolicyUpdateFlags};

const NO_ID_OR_NAME: &str = "Must specify either the -id or -name parameters";

pub(super) async fn run(command: PolicyCommand) -> Result<(), Failure> {
    match command {
        PolicyCommand::Create(flags) => create(flags).await,
        PolicyCommand::Read(flags) => read(flags).await,
        PolicyCommand::Update(flags) => update(flags).await,
        PolicyCommand::Delete(flags) => delete(flags).await,
        PolicyCommand::List(flags) => super::list::<PolicyStub>(flags, POLICY.list, "policy").await,
    }
}

async fn create(flags: PolicyCreateFlags) -> Result<(), Failure> {
    let name = flags.policy.name.clone().unwrap_or_default();
    require(&name, "Missing require '-name' flag")?;
    let printer = Printer::new(&flags.policy.show)?;
    let routes = Routes::of(&flags.policy.agent).await?;
    let policy = Policy {
        name,
        rules: new_rules(&flags).await.map_err(Failure::of("Error loading rules"))?,
        description: flags.policy.description.unwrap_or_default(),
        datacenters: flags.policy.valid_datacenter,
        ..Policy::default()
    };
    printer.one::<Policy>(&routes.put("acl/policy", &policy).await.map_err(Failure::of("Failed to create new policy"))?)
}

async fn new_rules(flags: &PolicyCreateFlags) -> Result<String, String> {
    let rules = flags.policy.rules.as_deref().unwrap_or_default();
    if flags.from_token.is_empty() {
        let loaded = load_text(rules)?;
        let has_failed_source = loaded.trim().is_empty() && !rules.is_empty();
        return if has_failed_source { Err("The rules are empty".to_owned()) } else { Ok(loaded) };
    }
    if !rules.is_empty() {
        return Err("Cannot specify both -rules and -from-token".to_owned());
    }
    let token = load_text(&flags.from_token).map_err(|problem| format!("Invalid -from-token value: {problem}"))?;
    let http = &flags.policy.agent.http;
    legacy::translate(&match flags.token_secret {
        Some(true) => legacy::rules_by_secret(http, &token).await?,
        _ => legacy::rules_by_accessor(http, &token).await?,
    })
}

async fn read(flags: NamedReadFlags) -> Result<(), Failure> {
    let NamedFlags { id, name, agent } = &flags.which;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(agent).await?;
    let (found, which) = if id.is_empty() {
        require(name, NO_ID_OR_NAME)?;
        (named(&routes, name).await, format!("name:{name}"))
    } else {
        let id = routes.id(&POLICY, id).await?;
        (routes.get(&format!("acl/policy/{id}"), &[]).await, format!("id:{id}"))
    };
    printer.one(&found.map_err(Failure::of(&format!("Error reading policy {which:?}")))?)
}

async fn update(flags: PolicyUpdateFlags) -> Result<(), Failure> {
    let given = flags.policy;
    let printer = Printer::new(&given.show)?;
    let routes = Routes::of(&given.agent).await?;
    let id = id_of(&routes, &flags.id, given.name.as_deref().unwrap_or_default()).await?;
    let rules = given.rules.as_deref().map(load_text).transpose().map_err(Failure::of("Error loading data source"))?;
    if let Some(rules) = &rules {
        // An unset variable or a failed pipe would also take away the rules that deny.
        require(rules.trim(), "The rules are empty. To remove all rules, use -clear=rules")?;
    }
    let route = format!("acl/policy/{id}");
    let mut old = match flags.no_merge {
        Some(true) => Policy::default(),
        _ => routes.get(&route, &[]).await.map_err(Failure::of(&format!("Error reading policy {id:?}")))?,
    };
    for field in flags.clear {
        match field {
            PolicyField::Rules => old.rules.clear(),
            PolicyField::Datacenters => old.datacenters.clear(),
        }
    }
    let policy = Policy {
        id: id.clone(),
        name: given.name.unwrap_or(old.name),
        description: given.description.unwrap_or(old.description),
        rules: rules.unwrap_or(old.rules),
        datacenters: if given.valid_datacenter.is_empty() { old.datacenters } else { given.valid_datacenter },
        ..Policy::default()
    };
    let updated = routes.put(&route, &policy).await;
    printer.one::<Policy>(&updated.map_err(Failure::of(&format!("Error updating policy {id:?}")))?)
}

async fn delete(flags: NamedFlags) -> Result<(), Failure> {
    let routes = Routes::of(&flags.agent).await?;
    routes.delete("Policy", "acl/policy", &id_of(&routes, &flags.id, &flags.name).await?).await
}

/// The id of the policy with this prefix or, if that is empty, with this name.
async fn id_of(routes: &Routes, prefix: &str, name: &str) -> Result<String, Failure> {
    if !prefix.is_empty() {
        return routes.id(&POLICY, prefix).await;
    }
    require(name, NO_ID_OR_NAME)?;
    Ok(named(routes, name).await.map_err(Failure::of("Error determining policy ID"))?.id)
}

async fn named(routes: &Routes, name: &str) -> Result<Policy, String> {
    let found = routes.find(&format!("acl/policy/name/{name}")).await;
    let found = found.and_then(|policy| policy.ok_or_else(|| "there is none".to_owned()));
    found.map_err(|problem| format!("Failed to find policy with name {name}: {problem}"))
}

impl Show for Policy {
    fn pretty(&self, page: &mut Page) {
        page.field("ID", &self.id);
        page.field("Name", &self.name);
        page.field("Description", &self.description);
        page.field("Datacenters", self.datacenters.join(", "));
        page.hash(&self.hash);
        page.indexes(self.create_index, self.modify_index);
        page.block("Rules", &self.rules);
    }

    fn json(&self) -> impl Serialize {
        let Self { id, name, description, rules, datacenters, hash, create_index, modify_index } = self;
        let datacenters = Some(datacenters).filter(|datacenters| !datacenters.is_empty());
        PolicyJson { id, name, description, rules, datacenters, hash, create_index, modify_index }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PolicyJson<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    name: &'a str,
    description: &'a str,
    rules: &'a str,
    datacenters: Option<&'a Vec<String>>,
    hash: &'a str,
    create_index: &'a u64,
    modify_index: &'a u64,
}

impl Show for PolicyStub {
    fn pretty(&self, page: &mut Page) {
        page.heading(&self.name);
        page.field("ID", &self.id);
        page.field("Description", &self.description);
        page.field("Datacenters", self.datacenters.as_deref().unwrap_or_default().join(", "));
        page.hash(&self.hash);
        page.indexes(self.create_index, self.modify_index);
    }
}
