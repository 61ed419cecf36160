//! Which rules are about a name, for people who ask why something is allowed. Decisions don't depend on this.

use std::fmt;

use crate::resource::{Access, Level, Resource};
use crate::rules::Rules;
use crate::table::{Scope, fold};

/// A rule that is about a name. `Display` writes it as in a policy.
#[derive(Clone, Debug)]
pub struct Match {
    resource: Resource,
    scope: Scope,
    name: Box<[u8]>,
    level: Level,
    is_limit: bool,
}

impl Rules {
    /// The rules that are about a name. They include those that the resource inherits, and those for a different
    /// spelling that don't allow this access.
    pub fn matching(&self, resource: Resource, access: Access, name: &[u8]) -> Vec<Match> {
        let inherited = match resource {
            Resource::Mesh | Resource::Peering => Some(Resource::Operator),
            Resource::Intention => Some(Resource::Service),
            _ => None,
        };
        let of_resource = |resource: Resource| {
            let rules = self.table(resource).iter().filter(move |(scope, own, level)| {
                let forbids = resource.ignores_case() && !level.allows(access);
                scope.covers(own, name) || forbids && scope.covers(&fold(own), &fold(name))
            });
            rules.map(move |(scope, name, level)| Match { resource, scope, name: name.into(), level, is_limit: false })
        };
        std::iter::once(resource).chain(inherited).flat_map(of_resource).collect()
    }

    /// The limits that stand for a policy's flaws, and that don't allow this access to a name.
    pub fn limiting(&self, resource: Resource, access: Access, name: &[u8]) -> Vec<Match> {
        let limits = self.limits.iter().flat_map(|limits| limits.matching(resource, access, name));
        limits.filter(|limit| !limit.level.allows(access)).map(|limit| Match { is_limit: true, ..limit }).collect()
    }
}

impl Match {
    /// What it was written for.
    pub fn resource(&self) -> Resource {
        self.resource
    }

    /// Whether it is for just that name.
    pub fn is_exact(&self) -> bool {
        self.scope == Scope::Exact
    }

    /// Of the rules about one name, only the most specific ones count.
    pub fn specificity(&self) -> impl Ord + use<> {
        (self.is_exact(), self.name.len(), !matches!(self.resource, Resource::Operator | Resource::Service))
    }

    /// Of the rules about one name, those with the highest precedence decide.
    pub fn precedence(&self) -> impl Ord + use<> {
        (self.specificity(), self.level)
    }
}

impl fmt::Display for Match {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (resource, field) = match self.resource {
            Resource::Intention => ("service", "intentions"),
            other => (other.word(), "policy"),
        };
        let name = String::from_utf8_lossy(&self.name);
        let level = match self.level {
            Level::Grant(access) => access.word().to_owned(),
            Level::Capitalized(access) => access.word().to_uppercase(),
            Level::Deny => "deny".to_owned(),
        };
        match self.scope {
            _ if !self.resource.has_names() => write!(f, "{resource} = {level:?}"),
            Scope::Exact => write!(f, "{resource} {name:?} {{ {field} = {level:?} }}"),
            Scope::Prefix => write!(f, "{resource}_prefix {name:?} {{ {field} = {level:?} }}"),
        }?;
        if self.is_limit { f.write_str(" # assumed for a part of the policy that is not valid") } else { Ok(()) }
    }
}
