//! Writes out the merged rules of a token, for a program that makes its own decisions from them.
//!
//! Such a program may read odd spellings differently, or merge policies differently. So each name gets one rule, in one
//! spelling, and nothing is left to be inherited.

use std::collections::BTreeSet;

use crate::authorizer::Authorizer;
use crate::resource::{Access, Level, Resource};
use crate::table::Scope;

/// How many exact rules of a resource are kept exact in [`Authorizer::prefix_rules`]. Each takes 257 prefixes.
const EXACT_RULES_MAX: usize = 16;

/// A rule for all names with a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrefixRule {
    /// The prefix, which need not be UTF-8.
    pub prefix: Vec<u8>,
    /// `read`, `list`, `write` or `deny`.
    pub level: &'static str,
}

impl Authorizer {
    /// One policy that leads to the same decisions, given the same default.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for resource in Resource::ALL.into_iter().filter(|resource| *resource != Resource::Intention) {
            // The rules for intentions are for the same names as those for services.
            let mut intentions = self.rules.table(Resource::Intention).iter().filter(|_| resource == Resource::Service);
            for (scope, name, level) in self.rules.table(resource).iter() {
                let subject = resource.word();
                let level = word(level.granted());
                if !resource.has_names() {
                    text += &format!("{subject} = \"{level}\"\n");
                    continue;
                }
                let suffix = if scope == Scope::Prefix { "_prefix" } else { "" };
                text += &format!("{subject}{suffix} \"{}\" {{ policy = \"{level}\"", escaped(name));
                text.extend(
                    intentions.next().map(|(.., level)| format!(" intentions = \"{}\"", word(level.granted()))),
                );
                text += " }\n";
            }
        }
        text
    }

    /// The rules of a resource for Consul's legacy ACLs, which only have prefixes. They never grant more than this does.
    ///
    /// An exact rule becomes a prefix, and one more prefix for each byte that may follow takes it back. If there are too
    /// many exact rules for that, the rest can only deny.
    pub fn prefix_rules(&self, resource: Resource) -> Vec<PrefixRule> {
        let table = self.rules.table(resource);
        let default = self.default.granted(resource);
        let exact = table.iter().filter(|(scope, ..)| *scope == Scope::Exact).map(|(_, name, _)| name);
        let exact: BTreeSet<_> = exact.take(EXACT_RULES_MAX).collect();
        let longer = exact.iter().flat_map(|name| (0..=u8::MAX).map(|byte| [name, &[byte][..]].concat()));
        let prefixes: BTreeSet<_> = table.iter().map(|(_, name, _)| name.to_vec()).chain(longer).collect();
        let rule = |prefix: Vec<u8>| {
            let [own, below] = [table.level_of(&prefix), table.level_by_prefix(&prefix)]
                .map(|level| level.map_or(default, Level::granted));
            PrefixRule { level: word(if exact.contains(&*prefix) { own } else { own.min(below) }), prefix }
        };
        prefixes.into_iter().map(rule).collect()
    }
}

fn word(granted: Option<Access>) -> &'static str {
    granted.map_or("deny", Access::word)
}

/// A name between HCL's quotes, where even `${` has a meaning.
fn escaped(name: &[u8]) -> String {
    let mut text = String::new();
    for letter in String::from_utf8_lossy(name).chars() {
        match letter {
            ' '..='~' if !"\"\\$".contains(letter) => text.push(letter),
            _ => text += &format!("\\U{:08x}", u32::from(letter)),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DefaultPolicy, parse};

    fn authorizer(text: &str, default: DefaultPolicy) -> Authorizer {
        Authorizer::new([&parse(text).unwrap().rules], default)
    }

    #[test]
    fn the_text_has_one_plain_rule_for_each_name() {
        let odd = r#"OPERATOR = "Deny" key "é\"" { policy = "Read" } service_prefix "" { policy = "read" }
            service "a" { policy = "write" } service "a" { policy = "DENY" }"#;
        let plain = r#"key "\U000000e9\U00000022" { policy = "read" }
mesh = "deny"
operator = "deny"
peering = "deny"
service "a" { policy = "deny" intentions = "deny" }
service_prefix "" { policy = "read" intentions = "read" }
"#;
        for text in [odd, plain] {
            assert_eq!(authorizer(text, DefaultPolicy::Deny).to_text(), plain);
        }
    }

    #[test]
    fn prefixes_decide_the_same_and_never_grant_more() {
        let rule = |at: usize| format!("key \"{at}\" {{ policy = \"{}\" }}\n", ["write", "deny", "read"][at % 3]);
        for count in [EXACT_RULES_MAX, 3 * EXACT_RULES_MAX] {
            let text = (0..count).map(rule).collect::<String>() + r#"key_prefix "" { policy = "read" }"#;
            let token = authorizer(&text, DefaultPolicy::Deny);
            let rules = token.prefix_rules(Resource::Key);
            for name in (0..500).map(|number| number.to_string()) {
                let level = rules.iter().rfind(|rule| name.as_bytes().starts_with(&rule.prefix)).unwrap().level;
                for (access, is_granted) in [(Access::Read, level != "deny"), (Access::Write, level == "write")] {
                    let is_due = token.allows(Resource::Key, access, &name);
                    assert!(is_granted == is_due || is_due && count > EXACT_RULES_MAX, "{access:?} on {name}");
                }
            }
        }
    }
}
