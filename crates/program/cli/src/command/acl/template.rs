//! `acl templated-policy`. Consul has it since 1.17; its documentation gives the flags, but not the text for people.

use std::collections::BTreeMap;

use quorate_api::acl::{Policy, Template};
use serde::{Deserialize, Serialize};

use super::grants::templates;
use super::routes::Routes;
use super::show::{Page, Printer, Show};
use crate::command::output::{Failure, require};
use crate::flags::{ListFlags, TemplateCommand, TemplatePreviewFlags, TemplateReadFlags};

pub(super) async fn run(command: TemplateCommand) -> Result<(), Failure> {
    match command {
        TemplateCommand::List(flags) => list(flags).await,
        TemplateCommand::Read(flags) => read(flags).await,
        TemplateCommand::Preview(flags) => preview(flags).await,
    }
}

async fn list(flags: ListFlags) -> Result<(), Failure> {
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let templates = routes.get::<ByName>("acl/templated-policies", &[]).await;
    printer.one(&templates.map_err(Failure::of("Failed to retrieve the templated policy list"))?)
}

async fn read(flags: TemplateReadFlags) -> Result<(), Failure> {
    let name = &flags.name;
    require(name, "Must specify the -name parameter")?;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let template = routes.get::<Template>(&format!("acl/templated-policy/name/{name}"), &[]).await;
    printer.one(&template.map_err(Failure::of(&format!("Error reading templated policy {name:?}")))?)
}

async fn preview(flags: TemplatePreviewFlags) -> Result<(), Failure> {
    let Ok([policy]) = <[_; 1]>::try_from(templates(&flags.name, &flags.var, &flags.file)?) else {
        return Err(Failure::new("Give exactly one templated policy, with -name or in a -file"));
    };
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let route = format!("acl/templated-policy/preview/{}", policy.template_name);
    let previewed = routes.post::<Policy>(&route, &policy.template_variables.unwrap_or_default()).await;
    printer.one(&previewed.map_err(Failure::of("Failed to preview the templated policy"))?)
}

/// All templates.
#[derive(Serialize, Deserialize)]
struct ByName(BTreeMap<String, Template>);

impl Show for ByName {
    fn pretty(&self, page: &mut Page) {
        self.0.keys().for_each(|name| page.line(name));
    }
}

impl Show for Template {
    fn pretty(&self, page: &mut Page) {
        page.field("Name", &self.template_name);
        page.field("Description", &self.description);
        page.field("Variables", if self.schema.is_empty() { "none" } else { "name (required)" });
        if page.has_meta && !self.schema.is_empty() {
            page.lines(&format!("Schema:\n{}", self.schema));
        }
        page.block("Rules", self.template.trim_start());
    }
}
