//! The ACLs from before Consul 1.4. An agent of 1.8 resolves tokens that way until it has noticed that all servers are
//! newer, which takes up to 30 s after it joins.

use quorate_acl::{Authorizer, Resource};
use quorate_protocol::{Caller, Refusal};

use super::resolve::{holder, is_agent, must_hide_token};
use crate::fields::{Binary, Fields};
use crate::serve::context::{Context, Outcome};

/// For each resource with names: the field with its rules, and a rule's field with the prefix.
const LISTS: [(Resource, &str, &str); 7] = [
    (Resource::Agent, "Agents", "Node"),
    (Resource::Event, "Events", "Event"),
    (Resource::Key, "Keys", "Prefix"),
    (Resource::Node, "Nodes", "Name"),
    (Resource::Query, "PreparedQueries", "Prefix"),
    (Resource::Service, "Services", "Name"),
    (Resource::Session, "Sessions", "Node"),
];

pub(super) async fn policy(context: &Context, secret: String) -> Outcome {
    let node = context.node();
    // An agent names the primary datacenter, but the rules of its own count.
    let context = context.to(if is_agent(context) { node.datacenter() } else { context.datacenter() });
    let context = context.by(Caller::with_token(&secret));
    let holder = holder(&context).await?;
    if must_hide_token(&context) {
        return Err(Refusal::unknown_token());
    }
    let result = Fields::new()
        .with("Parent", if holder.allows_by_default { "allow" } else { "deny" })
        // The answer has no place for an expiry, so such a token is not cached.
        .with("TTL", node.acl().config().filter(|_| holder.expires_ms.is_none()).map(|config| config.ttl));
    let held = context.internals().compile_rules(holder).await?;
    node.workers().run(move || result.with("Policy", rules(&held.authorizer)).into()).await
}

fn rules(authorizer: &Authorizer) -> Fields {
    let level = |resource| authorizer.prefix_rules(resource).pop().map(|rule| rule.level);
    let mut policy =
        Fields::new().with("Keyring", level(Resource::Keyring)).with("Operator", level(Resource::Operator));
    for (resource, list, prefix) in LISTS {
        // These have the same prefixes as the rules for services.
        let intentions = (resource == Resource::Service).then(|| authorizer.prefix_rules(Resource::Intention));
        let mut intentions = intentions.into_iter().flatten();
        let rules = authorizer.prefix_rules(resource).into_iter().map(|rule| {
            let fields = Fields::new().with(prefix, Binary(&rule.prefix)).with("Policy", rule.level);
            fields.with("Intentions", intentions.next().map(|rule| rule.level))
        });
        policy = policy.with(list, Vec::from_iter(rules));
    }
    policy
}

pub(super) async fn refuse(_: &Context) -> Outcome {
    Err(Refusal::Rejected("Quorate does not serve the legacy ACL system; use tokens and policies".to_owned()))
}
