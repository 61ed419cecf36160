//! Makes the flaws of a stored policy fail closed.
//!
//! `key_prefx "secret/" { policy = "deny" }` has no effect in Consul, so a restored policy may have it. Ignoring it
//! leaks what it was meant to protect. Refusing the policy's tokens turns an upgrade into an outage. Correcting it could
//! grant something new. So it becomes a *limit*: a token gets only what it would get both with and without that rule.
//!
//! Where the meaning is open, a limit takes the widest one: the name and all that begin with it, and every resource
//! unless the keyword is close to that of one.

use quorate_base::spelling::nearest;
use quorate_hcl::Kind;
use quorate_hcl::syntax::{Node, Shape};

use crate::entry::{Entry, KEYWORDS, stem, subject};
use crate::resource::{Level, Resource};
use crate::rules::Rules;
use crate::table::Scope;

const BOTH_SCOPES: &[Scope] = &[Scope::Exact, Scope::Prefix];

/// Adds the limits for an unknown entry at the top of a policy.
pub(crate) fn add_unknown(rules: &mut Rules, entry: Entry<'_>) {
    match nearest(stem(&entry.keyword()), KEYWORDS).and_then(subject) {
        Some((resource, _)) => add_for(rules, resource, BOTH_SCOPES, entry),
        None if entry.is_attribute() => {
            let without_names = Resource::ALL.into_iter().filter(|resource| !resource.has_names());
            without_names.for_each(|resource| add_for(rules, resource, BOTH_SCOPES, entry));
        }
        None => add_nested(rules, entry),
    }
}

/// Adds the limits for what is inside an unknown block. The syntax bounds how deep that is.
fn add_nested(rules: &mut Rules, block: Entry<'_>) {
    let mut attributes = Vec::new();
    for child in block.children().unwrap_or_default() {
        match subject(&child.keyword()) {
            Some((resource, scope)) if resource.has_names() != child.is_attribute() && !is_rule(child) => {
                add_for(rules, resource, &[scope], child);
            }
            _ if child.is_attribute() => attributes.push(child),
            _ => add_nested(rules, child),
        }
    }
    let level = strictest(attributes);
    // Intentions follow their service.
    let with_names = Resource::ALL.into_iter().filter(|it| it.has_names() && *it != Resource::Intention);
    with_names.for_each(|resource| add(rules, resource, BOTH_SCOPES, &block.key.name, level));
}

/// Whether it looks like `"node" { policy = "deny" }`, whose key is a name even if it could be a keyword.
fn is_rule(entry: Entry<'_>) -> bool {
    entry.children().is_ok_and(|children| children.iter().any(|child| child.is_attribute()))
}

/// Adds the limits for an entry whose key stands for this resource.
fn add_for(rules: &mut Rules, resource: Resource, scopes: &[Scope], entry: Entry<'_>) {
    let Some(children) = entry.children().ok().filter(|_| resource.has_names()) else {
        return add(rules, resource, &[Scope::Prefix], "", strictest([entry]));
    };
    for rule in children {
        let has_name = !(rule.is_attribute() && rule.keyword() == "policy");
        add(rules, resource, scopes, if has_name { &rule.key.name } else { "" }, strictest([rule]));
    }
}

fn add(rules: &mut Rules, resource: Resource, scopes: &[Scope], name: &str, level: Option<Level>) {
    if let Some(level) = level {
        scopes.iter().for_each(|scope| rules.add_limit(resource, *scope, name.as_bytes(), level));
    }
}

/// The level that allows least, of all that are named anywhere in these entries.
pub(crate) fn strictest<'a>(entries: impl IntoIterator<Item = Entry<'a>>) -> Option<Level> {
    strictest_in(&mut entries.into_iter().map(|entry| entry.node))
}

fn strictest_in(nodes: &mut dyn Iterator<Item = &Node>) -> Option<Level> {
    let levels = nodes.filter_map(|node| match &node.shape {
        Shape::Literal(Kind::Text(word)) => Level::named(&word.to_ascii_lowercase()),
        Shape::Literal(_) => None,
        Shape::Object(items) => strictest_in(&mut items.iter().map(|item| &item.node)),
        Shape::List(nodes) => strictest_in(&mut nodes.iter()),
    });
    levels.min_by_key(|level| level.granted())
}
