//! Binding rules: what an identity is granted, and whether a rule can ever grant anything.

use std::cell::Cell;

use quorate_acl::{Template, names};
use quorate_state::{BindingRule, Grants, Link, NodeIdentity, ServiceIdentity, State, TemplatedPolicy};

use crate::error::Error;
use crate::identity::Identity;
use crate::template::interpolate;

/// What a rule grants.
#[derive(Clone, Copy)]
enum Target {
    Service,
    Node,
    Role,
    Policy,
    Template(Template),
}

/// Checks a rule that is about to be written, given the blank identity of its auth method.
pub fn check_rule(rule: &BindingRule, blank: &Identity) -> Result<(), Error> {
    let invalid = |problem: &str| Error::Refused(format!("Invalid Binding Rule: {problem}"));
    blank.matches(&rule.selector).map_err(|problem| format!("invalid Binding Rule: Selector is invalid: {problem}"))?;
    let target = Target::of(rule).map_err(|problem| invalid(&problem.to_string()))?;
    let field = if matches!(target, Target::Template(_)) { "BindVars" } else { "BindName" };
    match interpolate(target.name_in(rule), |variable| blank.variable(variable).map(|_| "fake")) {
        Ok(name) if target.allows(&name) => Ok(()),
        Ok(_) => Err(invalid(&format!("invalid {field}"))),
        Err(problem) => Err(invalid(&format!("invalid {field}: {problem}"))),
    }
}

/// What the rules of an auth method grant to an identity, in this datacenter.
///
/// As in Consul, a selector that fails does not match, a role or policy that doesn't exist is left out, and a name that
/// turns out invalid fails the whole login. A rule whose name needs a claim that the token lacks grants nothing:
/// `admin${value.site}` must not become `admin`.
pub fn bind(method: &str, identity: &Identity, state: &State, datacenter: &str) -> Result<Grants, Error> {
    let mut grants = Grants::default();
    for rule in state.binding_rules_of(method).filter(|rule| identity.matches(&rule.selector) == Ok(true)) {
        let kind = &rule.bind_type;
        let unknown = |problem| format!("cannot compute {kind:?} bind name for bind target: {problem}");
        let target = Target::of(rule).map_err(unknown)?;
        let lacks_claim = Cell::new(false);
        let value_of = |variable: &str| {
            lacks_claim.set(lacks_claim.get() || !identity.has_variable(variable));
            identity.variable(variable)
        };
        let name = interpolate(target.name_in(rule), value_of).map_err(unknown)?;
        if !target.allows(&name) {
            return Err(format!("computed {kind:?} bind name for bind target is invalid: {name:?}").into());
        }
        match target {
            _ if lacks_claim.get() => {}
            Target::Service => grants.services.push(ServiceIdentity { service: name, datacenters: Vec::new() }),
            Target::Node => grants.nodes.push(NodeIdentity { node: name, datacenter: datacenter.to_owned() }),
            Target::Role => grants.roles.extend(state.role_named(&name).map(|role| Link::to(role.id))),
            Target::Policy => grants.policies.extend(state.policy_named(&name).map(|policy| Link::to(policy.id))),
            Target::Template(Template { name: template, .. }) => {
                grants.templates.push(TemplatedPolicy { template: template.to_owned(), name, datacenters: Vec::new() });
            }
        }
    }
    // Repeated links are left to the state.
    without_repeats(&mut grants.services);
    without_repeats(&mut grants.nodes);
    without_repeats(&mut grants.templates);
    Ok(grants)
}

impl Target {
    fn of(rule: &BindingRule) -> Result<Self, Error> {
        let target = match (rule.bind_type.as_str(), rule.bind_name.as_str()) {
            ("", _) => return Err("no BindType is set".into()),
            (_, "") => return Err("no BindName is set".into()),
            ("service", _) => Self::Service,
            ("node", _) => Self::Node,
            ("role", _) => Self::Role,
            ("policy", _) => Self::Policy,
            ("templated-policy", name) => Self::Template(
                Template::named(name)
                    .ok_or_else(|| format!("invalid BindName: no templated policy is named {name:?}"))?,
            ),
            (other, _) => return Err(format!("unknown BindType {other:?}").into()),
        };
        let takes_name = matches!(target, Self::Template(template) if template.takes_name());
        let is_unused = |(key, value): &(&String, &String)| !(value.is_empty() || takes_name && is_name(key));
        match rule.bind_variables.iter().find(is_unused) {
            Some((key, _)) => Err(format!("invalid BindVars: {} has no variable {key:?}", rule.bind_name).into()),
            None => Ok(target),
        }
    }

    /// The text of the rule that is filled in.
    fn name_in(self, rule: &BindingRule) -> &str {
        match self {
            Self::Template(_) => rule.bind_variables.iter().find(|(key, _)| is_name(key)).map_or("", |(_, name)| name),
            _ => &rule.bind_name,
        }
    }

    fn allows(self, name: &str) -> bool {
        match self {
            Self::Service => names::is_service_identity(name),
            Self::Node => names::is_node_identity(name),
            Self::Role => names::is_role(name),
            Self::Policy => names::is_policy(name),
            Self::Template(template) => !template.takes_name() || names::is_service_identity(name),
        }
    }
}

fn is_name(variable: &str) -> bool {
    variable.eq_ignore_ascii_case("name")
}

fn without_repeats<T: Ord>(list: &mut Vec<T>) {
    list.sort();
    list.dedup();
}
