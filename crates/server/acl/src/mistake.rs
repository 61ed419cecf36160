//! Names in rules that would miss what they were written for, because names are compared byte by byte.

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
    /// `"web "`
    #[error("the name begins or ends with a space")]
    Space,
}

impl Mistake {
    pub(crate) fn in_name(resource: Resource, name: &str) -> Option<Self> {
        if name.contains('*') {
            Some(Self::Wildcard)
        } else if resource == Resource::Key && name.starts_with('/') {
            Some(Self::Slash)
        } else {
            (name.trim() != name).then_some(Self::Space)
        }
    }
}

/// The rule that a name with a mistake stands for. There is none for a wildcard in the middle: the prefix before it
/// could cover everything, and so lock its tokens out.
pub(crate) fn meant(resource: Resource, scope: Scope, name: &str) -> Option<(Scope, &str)> {
    let name = name.trim();
    let name = if resource == Resource::Key { name.trim_start_matches('/') } else { name };
    let stem = name.trim_end_matches('*');
    let scope = if stem == name { scope } else { Scope::Prefix };
    (!stem.contains('*')).then_some((scope, stem))
}
