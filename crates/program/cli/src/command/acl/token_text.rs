//! How tokens are printed: alone, in a list, and with all the rules behind them.

use quorate_acl::Template;
use quorate_api::acl::{
    ExpandedToken, Link, NodeIdentity, Policy, Role, ServiceIdentity, TemplatedPolicy, Time, Token,
};
use serde::{Deserialize, Serialize};

use super::show::{Page, Show, node_line, service_line, template_line};

/// What follows the rules of an expanded token. Scripts may look for these lines, so they are Consul's.
const LAYERS: &str = "=== End of Authorizer Layer 0: Token ===\n\
    === Start of Authorizer Layer 2: Agent Configuration Defaults (Inherited) ===\n\
    Description: Defined at request-time by the agent that resolves the ACL token; other agents may have different \
    configuration defaults";
const DEFAULT_POLICY: &str = "Backstop rule used if no preceding layer has a matching rule (refer to default_policy \
    option in agent configuration)";
const DOWN_POLICY: &str = "Defines what to do if this Token's information cannot be read from the primary_datacenter \
    (refer to down_policy option in agent configuration)";

/// Where the values of a token's fields start.
const LABEL_WIDTH: usize = "Expiration Time:  ".len();

/// Any form of a token, with its name.
#[derive(Serialize, Deserialize)]
pub(super) struct Named<T> {
    #[serde(rename = "Name", default, skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(flatten)]
    pub(super) token: T,
}

impl<T: Show> Show for Named<T> {
    const SEPARATOR: &'static str = T::SEPARATOR;

    fn pretty(&self, page: &mut Page) {
        page.label_width = LABEL_WIDTH;
        page.filled("Name", &self.name);
        self.token.pretty(page);
    }

    fn json(&self) -> impl Serialize {
        Named { name: self.name.clone(), token: self.token.json() }
    }
}

/// A token in a list.
#[derive(Serialize, Deserialize)]
pub(super) struct Listed {
    #[serde(flatten)]
    token: Token,
    #[serde(rename = "Legacy", default)]
    is_legacy: bool,
}

impl Show for Token {
    fn pretty(&self, page: &mut Page) {
        head(self, None, page);
        lists(self, page);
        if !self.rules.is_empty() {
            page.block("Rules", &format!("{}\n", self.rules));
        }
    }

    fn json(&self) -> impl Serialize {
        TokenJson::of(self)
    }
}

impl Show for Listed {
    const SEPARATOR: &str = "\n";

    fn pretty(&self, page: &mut Page) {
        head(&self.token, Some(self.is_legacy), page);
        lists(&self.token, page);
    }

    fn json(&self) -> impl Serialize {
        TokenJson { legacy: Some(self.is_legacy), ..TokenJson::of(&self.token) }
    }
}

/// The fields of a token. Only a list says whether it is a legacy token.
fn head(token: &Token, is_legacy: Option<bool>, page: &mut Page) {
    page.label_width = LABEL_WIDTH;
    page.field("AccessorID", &token.accessor_id);
    page.field("SecretID", &token.secret_id);
    page.field("Description", &token.description);
    page.field("Local", token.local);
    if !token.auth_method.is_empty() {
        page.field("Auth Method", format_args!("{} (Namespace: )", token.auth_method));
    }
    page.field("Create Time", token.create_time.go_text());
    if let Some(time) = token.expiration_time.filter(|time| time.ns().is_some()) {
        page.field("Expiration Time", time.go_text());
    }
    if let Some(is_legacy) = is_legacy {
        page.field("Legacy", is_legacy);
    }
    page.hash(&token.hash);
    page.indexes(token.create_index, token.modify_index);
}

fn lists(token: &Token, page: &mut Page) {
    page.links("Policies", &token.policies);
    page.links("Roles", &token.roles);
    page.identities(&token.service_identities, &token.node_identities, &token.templated_policies);
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TokenJson<'a> {
    create_index: u64,
    modify_index: u64,
    #[serde(rename = "AccessorID")]
    accessor_id: &'a str,
    #[serde(rename = "SecretID")]
    secret_id: &'a str,
    description: &'a str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    policies: &'a [Link],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    roles: &'a [Link],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    service_identities: &'a [ServiceIdentity],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    node_identities: &'a [NodeIdentity],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    templated_policies: &'a [TemplatedPolicy],
    local: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    auth_method: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration_time: Option<Time>,
    create_time: Time,
    hash: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    rules: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    legacy: Option<bool>,
}

impl<'a> TokenJson<'a> {
    fn of(token: &'a Token) -> Self {
        Self {
            create_index: token.create_index,
            modify_index: token.modify_index,
            accessor_id: &token.accessor_id,
            secret_id: &token.secret_id,
            description: &token.description,
            policies: &token.policies,
            roles: &token.roles,
            service_identities: &token.service_identities,
            node_identities: &token.node_identities,
            templated_policies: &token.templated_policies,
            local: token.local,
            auth_method: &token.auth_method,
            expiration_time: token.expiration_time,
            create_time: token.create_time,
            hash: &token.hash,
            rules: &token.rules,
            legacy: None,
        }
    }
}

impl Show for ExpandedToken {
    fn pretty(&self, page: &mut Page) {
        let token = &self.token;
        head(token, None, page);
        let mut tree = Tree { page, policies: self.expanded_policies.as_deref().unwrap_or_default() };
        tree.policies(0, &token.policies);
        tree.identities(0, &token.service_identities, &token.node_identities, &token.templated_policies);
        let role_of = |link: &Link| self.expanded_roles.iter().flatten().find(|role| role.id == link.id);
        tree.heading(0, "Roles", &token.roles);
        token.roles.iter().filter_map(role_of).for_each(|role| tree.role(role));
        page.lines(LAYERS);
        page.lines(&format!("Resolved By Agent: {:?}\n", self.resolved_by_agent));
        page.lines(&format!("Default Policy: {}\n\tDescription: {DEFAULT_POLICY}\n", self.agent_default_policy));
        page.lines(&format!("Down Policy: {}\n\tDescription: {DOWN_POLICY}\n", self.agent_down_policy));
    }

    fn json(&self) -> impl Serialize {
        ExpandedJson {
            expanded_policies: self.expanded_policies.as_ref().map(|all| all.iter().map(Show::json).collect()),
            expanded_roles: &self.expanded_roles,
            namespace_policies: &self.namespace_default_policy_ids,
            namespace_roles: &self.namespace_default_role_ids,
            default_policy: &self.agent_default_policy,
            down_policy: &self.agent_down_policy,
            resolved_by_agent: &self.resolved_by_agent,
            token: TokenJson::of(&self.token),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ExpandedJson<'a, P> {
    expanded_policies: Option<Vec<P>>,
    expanded_roles: &'a Option<Vec<Role>>,
    #[serde(rename = "NamespaceDefaultPolicyIDs")]
    namespace_policies: &'a Option<Vec<String>>,
    #[serde(rename = "NamespaceDefaultRoleIDs")]
    namespace_roles: &'a Option<Vec<String>>,
    #[serde(rename = "AgentACLDefaultPolicy")]
    default_policy: &'a str,
    #[serde(rename = "AgentACLDownPolicy")]
    down_policy: &'a str,
    resolved_by_agent: &'a str,
    #[serde(flatten)]
    token: TokenJson<'a>,
}

/// Writes the rules of an expanded token, indented by tabs.
struct Tree<'a> {
    page: &'a mut Page,
    policies: &'a [Policy],
}

impl Tree<'_> {
    fn line(&mut self, depth: usize, line: &str) {
        self.page.line(format_args!("{}{line}", "\t".repeat(depth)));
    }

    fn heading<T>(&mut self, depth: usize, label: &str, items: &[T]) {
        if !items.is_empty() {
            self.line(depth, &format!("{label}:"));
        }
    }

    fn rules(&mut self, depth: usize, rules: &str) {
        self.line(depth, "Rules:");
        rules.split('\n').for_each(|line| self.line(depth + 1, line.trim_end_matches('\r')));
        self.page.line("");
    }

    fn policies(&mut self, depth: usize, links: &[Link]) {
        self.heading(depth, "Policies", links);
        let policies = self.policies;
        for policy in links.iter().filter_map(|link| policies.iter().find(|policy| policy.id == link.id)) {
            self.line(depth + 1, &format!("Policy Name: {}", policy.name));
            self.line(depth + 2, &format!("ID: {}", policy.id));
            self.line(depth + 2, &format!("Description: {}", policy.description));
            self.rules(depth + 2, &policy.rules);
        }
    }

    fn identities(
        &mut self,
        depth: usize,
        services: &[ServiceIdentity],
        nodes: &[NodeIdentity],
        templates: &[TemplatedPolicy],
    ) {
        self.heading(depth, "Service Identities", services);
        for identity in services {
            self.line(depth + 1, &format!("Name: {}", service_line(identity)));
            self.synthetic(depth + 2, "service", Template::SERVICE, &identity.service_name);
        }
        self.heading(depth, "Node Identities", nodes);
        for identity in nodes {
            self.line(depth + 1, &format!("Name: {}", node_line(identity)));
            self.synthetic(depth + 2, "node", Template::NODE, &identity.node_name);
        }
        self.heading(depth, "Templated Policies", templates);
        for policy in templates {
            self.line(depth + 1, &format!("Name: {}", template_line(policy)));
            if let Some(template) = Template::named(&policy.template_name) {
                let name = policy.template_variables.as_ref().map_or("", |variables| &variables.name);
                self.rules(depth + 2, template.rules(name).trim_start());
            }
        }
    }

    /// The rules that an identity stands for.
    fn synthetic(&mut self, depth: usize, kind: &str, template: Template, name: &str) {
        self.line(depth, &format!("Description: synthetic policy for {kind} identity {name:?}"));
        self.rules(depth, template.rules(name).trim_start());
    }

    fn role(&mut self, role: &Role) {
        self.line(1, &format!("Role Name: {}", role.name));
        self.line(2, &format!("ID: {}", role.id));
        self.line(2, &format!("Description: {}", role.description));
        self.policies(2, &role.policies);
        self.identities(2, &role.service_identities, &role.node_identities, &role.templated_policies);
    }
}
