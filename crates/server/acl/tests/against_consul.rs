//! Our decisions are those that `testing/acceptance/acl-rules/run` recorded from Consul 1.13.9.
//! That script documents the file's format. The limits that we add for a policy's flaws are tested in `flaws.rs`.

use quorate_acl::{Access, Authorizer, DefaultPolicy, Resource, Rules, Template, parse};
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    resource: String,
    deny: String,
    allow: String,
    policies: Vec<String>,
    service: Option<String>,
    node: Option<String>,
}

impl Case {
    fn decisions(&self, default: DefaultPolicy, names: &[String]) -> String {
        let parsed: Result<Vec<_>, _> =
            self.policies.iter().map(|text| parse(text).map(|parsed| parsed.rules.without_limits())).collect();
        let Ok(mut rules) = parsed else { return "refused".to_owned() };
        rules.extend(self.service.as_deref().map(|name| identity(Template::SERVICE, name)));
        rules.extend(self.node.as_deref().map(|name| identity(Template::NODE, name)));
        let (token, resource) = (Authorizer::new(&rules, default), Resource::from_word(&self.resource).unwrap());
        names.iter().map(|name| letters(&token, resource, name)).collect::<Vec<_>>().join(" ")
    }

    /// Consul's decisions, except that `Web` gets nothing that `web` is denied, where the catalog takes them for one.
    fn in_any_case(&self, theirs: &str, names: &[String]) -> String {
        let mut decisions = Vec::from_iter(theirs.split(' ').map(str::to_owned));
        if theirs != "refused" && Resource::from_word(&self.resource).unwrap().ignores_case() {
            let [lower, upper] = ["web", "Web"].map(|name| names.iter().position(|it| it == name).unwrap());
            let both = decisions[lower].chars().zip(decisions[upper].chars());
            decisions[upper] = both.map(|(lower, upper)| if lower == upper { upper } else { '-' }).collect();
        }
        decisions.join(" ")
    }
}

fn letters(token: &Authorizer, resource: Resource, name: &str) -> String {
    let allows = |access| token.allows(resource, access, name);
    let mut decisions = vec![('r', allows(Access::Read)), ('w', allows(Access::Write))];
    if resource == Resource::Key {
        decisions.extend([('l', allows(Access::List)), ('p', token.allows_all_under(resource, Access::Write, name))]);
    }
    decisions.into_iter().map(|(letter, is_allowed)| if is_allowed { letter } else { '-' }).collect()
}

#[test]
fn every_decision_is_the_one_that_consul_makes() {
    let mut lines = include_str!("consul.jsonl").lines();
    let names: Vec<String> = quorate_json::from_str(lines.next().unwrap()).unwrap();
    let mut untested = Resource::ALL.to_vec();
    let mut differences = String::new();
    for line in lines {
        let case: Case = quorate_json::from_str(line).unwrap();
        untested.retain(|resource| resource.word() != case.resource);
        let ours = [DefaultPolicy::Deny, DefaultPolicy::Allow].map(|default| case.decisions(default, &names));
        if ours != [&case.deny, &case.allow].map(|theirs| case.in_any_case(theirs, &names)) {
            differences += &format!("{line}\n  but we decide {ours:?}\n");
        }
    }
    assert!(differences.is_empty(), "{differences}");
    assert_eq!(untested, []);
}

fn identity(template: Template, name: &str) -> Rules {
    quorate_acl::parse(&template.rules(name)).expect("built-in rules are valid").rules
}
