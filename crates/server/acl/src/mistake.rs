//! Names in rules that would miss what they were written for, because names are compared byte by byte.

use quorate_base::names;

use crate::resource::Resource;
use crate::table::Scope;

/// What is wrong with a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mistake {
    /// `secret/*`
    #[error("* is not a wildcard; use a _prefix rule without it")]
    Wildcard,
    /// `/secret/`
    #[error("keys don't begin with a slash")]
    Slash,
    /// `key "secret/" { policy = "deny" }`. Before Consul 1.4, every rule was one for a prefix.
    #[error("it denies only this very name; use a _prefix rule")]
    NoPrefix,
    /// One that any name can have.
    #[error("{}", .0.reason())]
    Name(names::Mistake),
}

impl Mistake {
    pub(crate) fn in_rule(resource: Resource, scope: Scope, name: &str, denies: bool) -> Option<Self> {
        match names::Mistake::in_name(name) {
            Some(names::Mistake::Wildcard) => Some(Self::Wildcard),
            Some(mistake) => Some(Self::Name(mistake)),
            None if resource == Resource::Key && name.starts_with('/') => Some(Self::Slash),
            None => (denies && scope == Scope::Exact && is_folder(resource, name)).then_some(Self::NoPrefix),
        }
    }
}

/// Whether a name stands for what is below it.
fn is_folder(resource: Resource, name: &str) -> bool {
    name.is_empty() || resource == Resource::Key && name.ends_with('/')
}

/// The rule that a name with a mistake stands for. There is none for a wildcard in the middle: the prefix before it
/// could cover everything, and so lock its tokens out.
pub(crate) fn meant(resource: Resource, scope: Scope, name: &str) -> Option<(Scope, &str)> {
    let name = names::trim(name);
    let name = if resource == Resource::Key { name.trim_start_matches('/') } else { name };
    let stem = name.trim_end_matches('*');
    let scope = if stem != name || is_folder(resource, name) { Scope::Prefix } else { scope };
    (!stem.contains('*')).then_some((scope, stem))
}
