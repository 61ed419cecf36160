//! Finds out the servers' default policy, which may differ from this agent's.
//!
//! No call that all releases have returns it. So the server decides some cases that the token's rules leave open.

use std::sync::Arc;

use quorate_acl::{Access, Authorizer, DefaultPolicy, Resource};
use quorate_archive::structs::field;
use quorate_protocol::{Consistency, Refusal};

use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

/// If rules cover all of these, the default never applies: the other resources inherit from them, or have no default.
const RESOURCES: [Resource; 9] = [
    Resource::Agent,
    Resource::Event,
    Resource::Key,
    Resource::Keyring,
    Resource::Node,
    Resource::Operator,
    Resource::Query,
    Resource::Service,
    Resource::Session,
];
/// A name that only a rule for all names is about.
const NAME: &str = "\0";

pub(super) async fn allows_by_default(
    call: &Call,
    rules: Vec<Arc<str>>,
    consistency: Consistency,
) -> Result<bool, Error> {
    let case = |it: Resource| Fields::new().with("Resource", it.word()).with("Segment", NAME).with("Access", "write");
    let cases = Fields::new().with("Requests", Vec::from(RESOURCES.map(case)));
    let returned = call.query("ACL.Authorize", cases, consistency, None).await?;
    let decisions = Vec::from_iter(returned.value()?.items().iter().map(|it| field(it, "Allow").is_true()));
    // Parsing long rules takes milliseconds.
    let is_allow = call.host().offload(move || shows_allow(&rules, &decisions)).await;
    Ok(is_allow.ok_or_else(Refusal::stopping)?)
}

/// Whether only the default `allow` leads from these rules to these decisions.
fn shows_allow(rules: &[Arc<str>], decisions: &[bool]) -> bool {
    let as_in_consul = |text: &Arc<str>| quorate_acl::parse(text).map(|parsed| parsed.rules.without_limits());
    let Ok(parsed) = rules.iter().map(as_in_consul).collect::<Result<Vec<_>, _>>() else {
        return false;
    };
    let explains = |default| {
        let authorizer = Authorizer::new(&parsed, default);
        RESOURCES.map(|resource| authorizer.allows(resource, Access::Write, NAME)) == decisions
    };
    explains(DefaultPolicy::Allow) && !explains(DefaultPolicy::Deny)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_doubt_the_default_is_deny() {
        let rules = [r#"operator = "read""#.into()];
        let all_but = |denied| RESOURCES.map(|it| it != denied);
        assert!(shows_allow(&rules, &all_but(Resource::Operator)));
        assert!(!shows_allow(&rules, &[false; 9]));
        assert!(!shows_allow(&rules, &all_but(Resource::Key)), "the server has decided by other rules");
        assert!(!shows_allow(&rules, &[]));
    }
}
