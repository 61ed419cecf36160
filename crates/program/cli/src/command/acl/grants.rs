//! What tokens and roles are granted: read from flags, and added to what they have.

use quorate_api::acl::{Link, NodeIdentity, ServiceIdentity, TemplateVariables, TemplatedPolicy};
use quorate_hcl::Kind as Literal;
use quorate_hcl::syntax::{Item, Node, Shape};

use super::routes::{Kind, POLICY, Routes};
use crate::command::output::{Failure, load_text};
use crate::flags::GrantFlags;

/// What both tokens and roles can have.
pub(super) struct Grants {
    pub(super) policies: Vec<Link>,
    pub(super) services: Vec<ServiceIdentity>,
    pub(super) nodes: Vec<NodeIdentity>,
    pub(super) templates: Vec<TemplatedPolicy>,
}

impl Grants {
    pub(super) async fn of(flags: &GrantFlags, routes: &Routes) -> Result<Self, Failure> {
        Ok(Self {
            services: services(&flags.service_identity)?,
            nodes: nodes(&flags.node_identity)?,
            templates: templates(&flags.templated_policy, &flags.var, &flags.templated_policy_file)?,
            policies: links(routes, &POLICY, &flags.policy_name, &flags.policy_id).await?,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.policies.is_empty() && self.services.is_empty() && self.nodes.is_empty() && self.templates.is_empty()
    }
}

/// Links by name, which the server resolves, and by prefixes of ids.
pub(super) async fn links(
    routes: &Routes,
    kind: &Kind,
    names: &[String],
    ids: &[String],
) -> Result<Vec<Link>, Failure> {
    let mut links: Vec<Link> = names.iter().map(|name| Link { id: String::new(), name: name.clone() }).collect();
    for prefix in ids {
        let id = routes.complete(kind, prefix).await;
        let id = id.map_err(Failure::of(&format!("Error resolving {} ID {prefix}", kind.noun)))?;
        links.push(Link { id, name: String::new() });
    }
    Ok(links)
}

/// Each is `NAME` or `NAME:DATACENTER,...`.
pub(super) fn services(arguments: &[String]) -> Result<Vec<ServiceIdentity>, Failure> {
    let read = |argument: &String| match argument.split(':').collect::<Vec<_>>()[..] {
        [name] => Ok(ServiceIdentity { service_name: name.to_owned(), datacenters: Vec::new() }),
        [name, datacenters] => Ok(ServiceIdentity {
            service_name: name.to_owned(),
            datacenters: datacenters.split(',').map(str::to_owned).collect(),
        }),
        _ => Err(Failure::new(format!("Malformed -service-identity argument: {argument:?}"))),
    };
    arguments.iter().map(read).collect()
}

/// Each is `NAME:DATACENTER`.
pub(super) fn nodes(arguments: &[String]) -> Result<Vec<NodeIdentity>, Failure> {
    let read = |argument: &String| match argument.split(':').collect::<Vec<_>>()[..] {
        [name, datacenter] => Ok(NodeIdentity { node_name: name.to_owned(), datacenter: datacenter.to_owned() }),
        _ => Err(Failure::new(format!("Malformed -node-identity argument: {argument:?}"))),
    };
    arguments.iter().map(read).collect()
}

/// The templated policy with this name and these `name:VALUE`s, and those in a file. Each may be empty.
pub(super) fn templates(name: &str, variables: &[String], file: &str) -> Result<Vec<TemplatedPolicy>, Failure> {
    let mut templates = templates_in(file)?;
    if name.is_empty() {
        let unused = || Failure::new("-var needs the name of a templated policy");
        return variables.is_empty().then_some(templates).ok_or_else(unused);
    }
    let malformed = |variable| Failure::new(format!("Malformed -var argument: {variable:?}; write name:VALUE"));
    let pairs = variables.iter().map(|variable| variable.split_once(':').ok_or_else(|| malformed(variable)));
    let template_variables = template_variables(pairs.collect::<Result<Vec<_>, _>>()?).map_err(Failure::new)?;
    templates.push(TemplatedPolicy { template_name: name.to_owned(), template_variables, ..Default::default() });
    Ok(templates)
}

/// Templates have one variable at most.
pub(super) fn template_variables<'a>(
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<Option<TemplateVariables>, String> {
    let mut variables = None;
    for (key, value) in pairs {
        if !key.eq_ignore_ascii_case("name") {
            return Err(format!("Unknown variable {key:?}: templated policies have only \"name\""));
        }
        variables = Some(TemplateVariables { name: value.to_owned() });
    }
    Ok(variables)
}

/// The templated policies in a file; none if the path is empty.
pub(super) fn templates_in(path: &str) -> Result<Vec<TemplatedPolicy>, Failure> {
    if path.is_empty() {
        return Ok(Vec::new());
    }
    let read = load_text(&format!("@{path}")).and_then(|text| parse_templates(&text));
    read.map_err(Failure::of(&format!("Error reading templated policies from {path}")))
}

/// Reads blocks like `TemplatedPolicy "builtin/service" { Name = "web" }`, or the same in JSON.
fn parse_templates(text: &str) -> Result<Vec<TemplatedPolicy>, String> {
    let mut templates = Vec::new();
    for item in quorate_hcl::parse_syntax(text).map_err(|error| error.to_string())? {
        let named: Vec<(&str, &Node)> = match (&*item.key.name.to_lowercase(), &item.labels[..], &item.node.shape) {
            ("templatedpolicy", [name], _) => vec![(&name.name, &item.node)],
            ("templatedpolicy", [], Shape::Object(items)) => {
                items.iter().map(|item| (&*item.key.name, &item.node)).collect()
            }
            _ => return Err(format!("line {}: expected TemplatedPolicy \"NAME\" {{ … }}", item.key.place.line)),
        };
        for (name, node) in named {
            let bodies = if let Shape::List(bodies) = &node.shape { bodies } else { std::slice::from_ref(node) };
            for body in bodies {
                let template_name = name.to_owned();
                let template_variables = variables_in(body)?;
                templates.push(TemplatedPolicy { template_name, template_variables, ..Default::default() });
            }
        }
    }
    Ok(templates)
}

fn variables_in(body: &Node) -> Result<Option<TemplateVariables>, String> {
    fn pair(item: &Item) -> Option<(&str, &str)> {
        if let Shape::Literal(Literal::Text(value)) = &item.node.shape { Some((&item.key.name, value)) } else { None }
    }
    let pairs: Option<Vec<_>> =
        if let Shape::Object(items) = &body.shape { items.iter().map(pair).collect() } else { None };
    template_variables(pairs.ok_or_else(|| format!("line {}: expected {{ Name = \"…\" }}", body.place.line))?)
}

/// Something that a token or a role has a list of.
pub(super) trait Grant: PartialEq {
    /// Whether this takes the place of one that is there.
    fn replaces(&self, old: &Self) -> bool {
        self == old
    }
}

impl Grant for Link {
    fn replaces(&self, old: &Self) -> bool {
        if self.id.is_empty() { self.name == old.name } else { self.id == old.id }
    }
}

impl Grant for ServiceIdentity {
    fn replaces(&self, old: &Self) -> bool {
        self.service_name == old.service_name
    }
}

impl Grant for NodeIdentity {}

impl Grant for TemplatedPolicy {}

pub(super) fn merge<T: Grant>(list: &mut Vec<T>, added: Vec<T>) {
    for grant in added {
        match list.iter_mut().find(|old| grant.replaces(old)) {
            Some(old) => *old = grant,
            None => list.push(grant),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::acl::show::template_line;

    #[test]
    fn files_of_templated_policies_are_hcl_or_json() {
        let hcl = "TemplatedPolicy \"builtin/service\" { Name = \"web\" }\nTemplatedPolicy \"builtin/dns\" {}";
        let json = r#"{"TemplatedPolicy": {"builtin/service": [{"name": "web"}], "builtin/dns": {}}}"#;
        for text in [hcl, json] {
            let lines: Vec<_> = parse_templates(text).unwrap().iter().map(template_line).collect();
            assert_eq!(lines, ["builtin/service (Name: web, Datacenters: all)", "builtin/dns (Datacenters: all)"]);
        }
        for text in ["Policy \"a\" {}", "TemplatedPolicy \"a\" { Other = \"b\" }", "TemplatedPolicy \"a\" { Name = 1 }"]
        {
            assert!(parse_templates(text).is_err(), "{text}");
        }
    }
}
