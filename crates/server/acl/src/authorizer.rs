//! Decides what a token may do.

use std::borrow::Cow;
use std::convert::identity;

use crate::resource::{Access, Level, Resource};
use crate::rules::Rules;
use crate::table::{Table, fold};

/// The decision where no rule applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultPolicy {
    /// Everything is allowed except [`Resource::Acl`], with which anybody could change their own rules.
    Allow,
    /// Nothing is allowed.
    Deny,
}

impl DefaultPolicy {
    /// The most that it allows.
    pub(crate) fn granted(self, resource: Resource) -> Option<Access> {
        (self == Self::Allow && resource != Resource::Acl).then_some(Access::Write)
    }
}

/// All the rules of a token. They are merged once, so a decision searches one table however many policies there are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authorizer {
    pub(crate) rules: Rules,
    /// For resources that ignore case and have rules with capitals: those rules, with their names folded.
    folded: [Option<Table>; Resource::ALL.len()],
    pub(crate) default: DefaultPolicy,
    /// For each resource, whether a rule is about all names. A limit doesn't count, since it grants nothing.
    has_rule_for_all: [bool; Resource::ALL.len()],
}

impl Authorizer {
    /// Merges the rules of a token's policies and identities.
    pub fn new<'a>(all: impl IntoIterator<Item = &'a Rules>, default: DefaultPolicy) -> Self {
        let mut rules = Rules::default();
        all.into_iter().for_each(|more| rules.merge(more));
        let as_meant = rules.limits.take().map(|mut limits| {
            limits.merge(&rules);
            with_inherited(*limits)
        });
        let mut rules = with_inherited(rules);
        let has_rule_for_all = Resource::ALL.map(|resource| rules.table(resource).level_by_prefix(b"").is_some());
        if let Some(as_meant) = as_meant {
            for resource in Resource::ALL {
                let table = rules.table_mut(resource);
                *table = table.intersection(as_meant.table(resource), default.granted(resource));
            }
        }
        let folded = Resource::ALL.map(|resource| resource.ignores_case().then(|| rules.table(resource).folded())?);
        Self { rules, folded, default, has_rule_for_all }
    }

    /// Whether the token has this access to a name. The name makes no difference for a resource without names.
    ///
    /// An intention for `*` affects every service. It can be read by whoever may read any intention, and written only by
    /// whoever may write all of them.
    pub fn allows(&self, resource: Resource, access: Access, name: impl AsRef<[u8]>) -> bool {
        match (resource, name.as_ref(), access) {
            (Resource::Intention, b"*", Access::Read) => self.allows_any(resource, access),
            (Resource::Intention, b"*", _) => self.allows_all_under(resource, access, ""),
            (_, name, _) => {
                self.in_any_case(resource, name, |table, name| self.decide(resource, access, table.level_of(name)))
            }
        }
    }

    /// Whether `allows` holds for a name as it is spelled and, if the resource ignores case, with all names folded. So
    /// a different spelling neither gets around a rule nor gains from one.
    fn in_any_case(&self, resource: Resource, name: &[u8], allows: impl Fn(&Table, &[u8]) -> bool) -> bool {
        let table = self.rules.table(resource);
        if !allows(table, name) {
            return false;
        }
        if !resource.ignores_case() {
            return true;
        }
        match (&self.folded[resource as usize], fold(name)) {
            (None, Cow::Borrowed(_)) => true,
            (folded, name) => allows(folded.as_ref().unwrap_or(table), &name),
        }
    }

    /// Whether it has this access to every possible name with a prefix, as a recursive delete needs.
    pub fn allows_all_under(&self, resource: Resource, access: Access, prefix: impl AsRef<[u8]>) -> bool {
        self.in_any_case(resource, prefix.as_ref(), |table, prefix| {
            self.decisions_under(table, resource, access, prefix).all(identity)
        })
    }

    /// Whether its rules give this access to every name, whatever the default policy is.
    pub fn grants_all(&self, resource: Resource, access: Access) -> bool {
        self.has_rule_for_all[resource as usize] && self.allows_all_under(resource, access, "")
    }

    /// Whether it has this access to at least one possible name.
    pub fn allows_any(&self, resource: Resource, access: Access) -> bool {
        self.allows_any_under(resource, access, b"")
    }

    /// Whether it has this access to at least one possible name with a prefix.
    pub fn allows_any_under(&self, resource: Resource, access: Access, prefix: &[u8]) -> bool {
        self.in_any_case(resource, prefix, |table, prefix| {
            self.decisions_under(table, resource, access, prefix).any(identity)
        })
    }

    /// The decision for names with a prefix, and then that of each more specific rule.
    fn decisions_under<'a>(
        &'a self,
        table: &'a Table,
        resource: Resource,
        access: Access,
        prefix: &'a [u8],
    ) -> impl Iterator<Item = bool> {
        let general = self.decide(resource, access, table.level_by_prefix(prefix));
        std::iter::once(general).chain(table.under(prefix).map(move |(_, _, level)| level.allows(access)))
    }

    fn decide(&self, resource: Resource, access: Access, rule: Option<Level>) -> bool {
        rule.map_or(self.default.granted(resource), Level::granted) >= Some(access)
    }
}

/// Fills in the rules that a resource inherits. That follows merging, because an explicit rule in any policy beats an
/// inherited one.
fn with_inherited(mut rules: Rules) -> Rules {
    rules.inherit(Resource::Mesh, Resource::Operator, identity);
    rules.inherit(Resource::Peering, Resource::Operator, identity);
    rules.inherit(Resource::Intention, Resource::Service, |level| match level {
        Level::Grant(_) => Level::Grant(Access::Read),
        Level::Capitalized(_) | Level::Deny => Level::Deny,
    });
    rules
}
