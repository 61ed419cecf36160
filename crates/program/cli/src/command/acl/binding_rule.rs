//! `acl binding-rule`.

use quorate_api::acl::BindingRule;

use super::grants::template_variables;
use super::routes::{BINDING_RULE, Routes};
use super::show::{Page, Printer, Show};
use crate::command::output::{Failure, replace_if_given, require};
use crate::flags::{
    BindingRuleCommand, BindingRuleCreateFlags, BindingRuleFlags, BindingRuleIdFlags, BindingRuleListFlags,
    BindingRuleReadFlags, BindingRuleUpdateFlags,
};

pub(super) async fn run(command: BindingRuleCommand) -> Result<(), Failure> {
    match command {
        BindingRuleCommand::Create(flags) => create(flags).await,
        BindingRuleCommand::Read(flags) => read(flags).await,
        BindingRuleCommand::Update(flags) => update(flags).await,
        BindingRuleCommand::Delete(flags) => delete(flags).await,
        BindingRuleCommand::List(flags) => list(flags).await,
    }
}

async fn create(flags: BindingRuleCreateFlags) -> Result<(), Failure> {
    require(&flags.method, "Missing required '-method' flag")?;
    let rule = merged(blank(String::new(), flags.method), &flags.rule)?;
    let printer = Printer::new(&flags.rule.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let created = routes.put("acl/binding-rule", &rule).await;
    printer.one::<BindingRule>(&created.map_err(Failure::of("Failed to create new binding rule"))?)
}

async fn read(flags: BindingRuleReadFlags) -> Result<(), Failure> {
    require(&flags.which.id, "Must specify the -id parameter.")?;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.which.agent).await?;
    let id = routes.id(&BINDING_RULE, &flags.which.id).await?;
    printer.one(&with_id(&routes, &id, &format!("Error reading binding rule {id:?}")).await?)
}

async fn update(flags: BindingRuleUpdateFlags) -> Result<(), Failure> {
    require(&flags.which.id, "Cannot update a binding rule without specifying the -id parameter")?;
    let printer = Printer::new(&flags.rule.show)?;
    let routes = Routes::of(&flags.which.agent).await?;
    let id = routes.id(&BINDING_RULE, &flags.which.id).await?;
    let mut old = with_id(&routes, &id, "Error when retrieving current binding rule").await?;
    if flags.no_merge == Some(true) {
        old = blank(old.id, old.auth_method);
    }
    if flags.clear.is_some() {
        old.selector.clear();
    }
    let updated = routes.put(&format!("acl/binding-rule/{id}"), &merged(old, &flags.rule)?).await;
    printer.one::<BindingRule>(&updated.map_err(Failure::of(&format!("Error updating binding rule {id:?}")))?)
}

async fn delete(flags: BindingRuleIdFlags) -> Result<(), Failure> {
    require(&flags.id, "Must specify the -id parameter")?;
    let routes = Routes::of(&flags.agent).await?;
    routes.delete("Binding rule", "acl/binding-rule", &routes.id(&BINDING_RULE, &flags.id).await?).await
}

async fn list(flags: BindingRuleListFlags) -> Result<(), Failure> {
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let method = (!flags.method.is_empty()).then_some(("authmethod", &*flags.method));
    let rules = routes.get::<Vec<BindingRule>>(BINDING_RULE.list, method.as_slice()).await;
    printer.list(&rules.map_err(Failure::of("Failed to retrieve the binding rule list"))?)
}

async fn with_id(routes: &Routes, id: &str, failed: &str) -> Result<BindingRule, Failure> {
    let rule = routes.find(&format!("acl/binding-rule/{id}")).await.map_err(Failure::of(failed))?;
    rule.ok_or_else(|| Failure::new(format!("Binding rule not found with ID {id:?}")))
}

/// A rule that has only what never changes, and the defaults of the flags.
fn blank(id: String, auth_method: String) -> BindingRule {
    BindingRule { id, auth_method, bind_type: "service".to_owned(), ..BindingRule::default() }
}

/// A rule with what the flags change in it.
fn merged(mut rule: BindingRule, flags: &BindingRuleFlags) -> Result<BindingRule, Failure> {
    replace_if_given(&mut rule.description, &flags.description);
    replace_if_given(&mut rule.bind_name, &flags.bind_name);
    rule.selector = flags.selector.clone().unwrap_or(rule.selector);
    rule.bind_type = flags.bind_type.clone().unwrap_or(rule.bind_type);
    let given = template_variables(flags.bind_vars.iter().map(|(key, value)| (&**key, &**value)));
    let kept = rule.bind_vars.take().filter(|_| rule.bind_type == "templated-policy");
    rule.bind_vars = given.map_err(Failure::new)?.or(kept);
    require(&rule.bind_type, "Missing required '-bind-type' flag")?;
    require(&rule.bind_name, "Missing required '-bind-name' flag")?;
    Ok(rule)
}

impl Show for BindingRule {
    fn pretty(&self, page: &mut Page) {
        if page.is_listed {
            page.heading(&self.id);
        } else {
            page.field("ID", &self.id);
        }
        page.field("AuthMethod", &self.auth_method);
        page.field("Description", &self.description);
        page.field("BindType", &self.bind_type);
        page.field("BindName", &self.bind_name);
        if let Some(variables) = &self.bind_vars {
            page.field("BindVars", format_args!("name={}", variables.name));
        }
        page.field("Selector", &self.selector);
        page.indexes(self.create_index, self.modify_index);
    }
}
