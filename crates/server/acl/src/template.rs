//! Built-in rules: templated policies, of which identities are two, and the management policy.
//!
//! Clients see these texts, so they are laid out as Consul's are.

use crate::resource::Resource;

/// A built-in template of rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Template {
    /// Its name, such as `builtin/service`.
    pub name: &'static str,
    pub description: &'static str,
    /// The start of each rule, and its level.
    rules: &'static [(&'static str, &'static str)],
}

/// What stands for the variable in a template's text.
const VARIABLE: &str = "{{.Name}}";

const SEES_SERVICES: (&str, &str) = (r#"service_prefix """#, "read");
const SEES_NODES: (&str, &str) = (r#"node_prefix """#, "read");
const SEES_AGENTS: (&str, &str) = (r#"agent_prefix """#, "read");
const WRITES_SERVICES: (&str, &str) = (r#"service_prefix """#, "write");
const WRITES_ITS_SERVICE: (&str, &str) = (r#"service "{{.Name}}""#, "write");

impl Template {
    /// The rules of a service identity.
    pub const SERVICE: Self = Self {
        name: "builtin/service",
        description: "Register a service and its sidecar, and discover all other services.",
        rules: &[WRITES_ITS_SERVICE, (r#"service "{{.Name}}-sidecar-proxy""#, "write"), SEES_SERVICES, SEES_NODES],
    };

    /// The rules of a node identity. Anti-entropy has to read services.
    pub const NODE: Self = Self {
        name: "builtin/node",
        description: "Register a node and keep its entries in the catalog current.",
        rules: &[(r#"node "{{.Name}}""#, "write"), SEES_SERVICES],
    };

    pub const ALL: [Self; 6] = [
        Self::SERVICE,
        Self::NODE,
        Self {
            name: "builtin/dns",
            description: "Answer DNS questions about all nodes, services and prepared queries.",
            rules: &[SEES_NODES, SEES_SERVICES, (r#"query_prefix """#, "read")],
        },
        Self {
            name: "builtin/nomad-server",
            description: "Run a Nomad server.",
            rules: &[("acl", "write"), SEES_AGENTS, SEES_NODES, WRITES_SERVICES],
        },
        Self {
            name: "builtin/nomad-client",
            description: "Run a Nomad client.",
            rules: &[SEES_AGENTS, SEES_NODES, WRITES_SERVICES, (r#"key_prefix """#, "read")],
        },
        Self {
            name: "builtin/api-gateway",
            description: "Register an API gateway, and discover all services.",
            rules: &[("mesh", "read"), SEES_NODES, SEES_SERVICES, WRITES_ITS_SERVICE],
        },
    ];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|template| template.name == name)
    }

    /// Whether it has the variable `name`.
    pub fn takes_name(self) -> bool {
        self.rules.iter().any(|(start, _)| start.contains(VARIABLE))
    }

    /// Its text, with `{{.Name}}` for the variable.
    pub fn text(self) -> String {
        self.rules.iter().map(|(start, level)| rule(start, level)).collect()
    }

    /// Its rules for a name. Names from archives were never checked, so none can break out of its quotes.
    pub fn rules(self, name: &str) -> String {
        self.text().replace(VARIABLE, &name.replace(['"', '\\', '\n', '$'], "\u{fffd}"))
    }
}

/// The rules of the built-in policy that allows everything.
pub fn management_rules() -> String {
    rules_for_everything("write", &[Resource::Acl])
}

/// Rules for what anybody may do without ACLs.
pub fn open_rules() -> String {
    rules_for_everything("write", &[])
}

/// The rules of the built-in policy that allows reading everything.
pub fn read_only_rules() -> String {
    rules_for_everything("read", &[Resource::Acl])
}

/// The usual resources, after those in `first`.
fn rules_for_everything(level: &str, first: &[Resource]) -> String {
    use Resource::*;
    let usual = [Agent, Event, Key, Keyring, Node, Operator, Mesh, Peering, Query, Service, Session];
    let everything = |resource: Resource| match resource {
        Service => format!("\nservice_prefix \"\" {{\n\tpolicy = \"{level}\"\n\tintentions = \"{level}\"\n}}"),
        named if named.has_names() => rule(&format!("{}_prefix \"\"", named.word()), level),
        other => rule(other.word(), level),
    };
    first.iter().copied().chain(usual).map(everything).collect()
}

/// The rules of an agent's recovery token: all of that agent, and seeing its members.
pub fn recovery_rules(node: &str) -> String {
    Template { name: "", description: "", rules: &[(r#"agent "{{.Name}}""#, "write"), SEES_NODES] }.rules(node)
}

fn rule(start: &str, level: &str) -> String {
    match start.ends_with('"') {
        true => format!("\n{start} {{\n\tpolicy = \"{level}\"\n}}"),
        false => format!("\n{start} = \"{level}\""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Access, Authorizer, DefaultPolicy, parse};

    fn authorizer(text: &str) -> Authorizer {
        let parsed = parse(text).expect("built-in rules are valid");
        assert_eq!(parsed.flaw, None);
        Authorizer::new([&parsed.rules], DefaultPolicy::Deny)
    }

    #[test]
    fn management_allows_everything() {
        let management = authorizer(&management_rules());
        assert!(Resource::ALL.into_iter().all(|resource| management.allows_all_under(resource, Access::Write, "")));
    }

    #[test]
    fn read_only_allows_every_read_and_no_write() {
        let reader = authorizer(&read_only_rules());
        for resource in Resource::ALL {
            assert!(
                reader.allows_all_under(resource, Access::Read, "") && !reader.allows(resource, Access::Write, "a")
            );
        }
    }

    #[test]
    fn no_name_adds_a_rule() {
        for template in Template::ALL {
            let token = authorizer(&template.rules("x\" { policy = \"read\" }\noperator = \"write\"\nnode \"y"));
            assert!(!token.allows(Resource::Operator, Access::Read, ""), "{}", template.name);
        }
    }
}
