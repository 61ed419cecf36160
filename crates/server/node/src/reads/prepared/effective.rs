//! Refuses a new query of which a part can't work. The state takes such queries, since stored ones may be like that.

use quorate_base::names::is_datacenter_name;
use quorate_base::spelling::nearest;
use quorate_state::PreparedQuery;

use super::templates::texts;

/// Why a query would not do what it says.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Ineffective {
    #[error("{0} has no effect without Template.Type \"name_prefix_match\"")]
    NoTemplate(String),
    #[error("there is no cluster peering, so the peer {0:?} would never have instances")]
    Peer(String),
    #[error("no datacenter can be named {0:?}, so the query can't fail over to it")]
    Datacenter(String),
    #[error("Near is {0:?}; did you mean {1:?}?")]
    Near(String, &'static str),
}

pub(super) fn check(query: &PreparedQuery) -> Result<(), Ineffective> {
    let selector = &query.selector;
    if !query.is_template() {
        no_parts_of_a_template(query)?;
    }
    if !selector.peer.is_empty() {
        return Err(Ineffective::Peer(selector.peer.clone()));
    }
    // Peers are skipped, so a list that has a datacenter as well still works.
    let targets = selector.failover.targets.as_deref().unwrap_or_default();
    if let Some(first) = targets.first().filter(|_| targets.iter().all(|target| !target.peer.is_empty())) {
        return Err(Ineffective::Peer(first.peer.clone()));
    }
    let of_targets = targets.iter().filter(|target| target.peer.is_empty()).map(|target| &target.datacenter);
    let mut names = selector.failover.datacenters.iter().flatten().chain(of_targets);
    let is_filled_in = |name: &str| query.is_template() && name.contains("${");
    if let Some(name) = names.find(|name| !is_datacenter_name(name) && !is_filled_in(name)) {
        return Err(Ineffective::Datacenter(name.to_owned()));
    }
    // Anything else is the name of a node.
    match nearest(&selector.near, ["_agent", "_ip"]) {
        Some(meant) if selector.near.starts_with('_') && selector.near != meant => {
            Err(Ineffective::Near(selector.near.clone(), meant))
        }
        _ => Ok(()),
    }
}

fn no_parts_of_a_template(query: &PreparedQuery) -> Result<(), Ineffective> {
    if !query.template.regexp.is_empty() {
        return Err(Ineffective::NoTemplate("Template.Regexp".to_owned()));
    }
    if query.template.remove_empty_tags {
        return Err(Ineffective::NoTemplate("Template.RemoveEmptyTags".to_owned()));
    }
    let mut selector = query.selector.clone();
    let variable = texts(&mut selector).find(|text| text.contains("${name.") || text.contains("${match("));
    variable.map_or(Ok(()), |text| Err(Ineffective::NoTemplate(format!("the variable in {text:?}"))))
}

#[cfg(test)]
mod tests {
    use quorate_state::FailoverTarget;

    use super::*;

    fn checked(change: fn(&mut PreparedQuery)) -> String {
        let mut query = PreparedQuery::default();
        change(&mut query);
        check(&query).map_or_else(|error| error.to_string(), |()| "accepted".to_owned())
    }

    fn only_target(query: &mut PreparedQuery) -> &mut FailoverTarget {
        let target = FailoverTarget { datacenter: "dc2".into(), ..Default::default() };
        &mut query.selector.failover.targets.insert(vec![target])[0]
    }

    #[test]
    fn a_part_that_cannot_work_is_refused() {
        for (message, words) in [
            (checked(|it| it.template.regexp = "a".into()), "Template.Regexp has no effect"),
            (checked(|it| it.template.remove_empty_tags = true), "Template.RemoveEmptyTags has no effect"),
            (checked(|it| it.selector.service = "${name.full}".into()), r#"the variable in "${name.full}" has no"#),
            (checked(|it| it.selector.peer = "east".into()), r#"the peer "east""#),
            (checked(|it| only_target(it).peer = "east".into()), r#"the peer "east""#),
            (checked(|it| only_target(it).datacenter.clear()), r#"no datacenter can be named """#),
            (checked(|it| it.selector.failover.datacenters = Some(vec!["dc2,dc3".into()])), r#"named "dc2,dc3""#),
            (checked(|it| it.selector.near = "_agnet".into()), r#"did you mean "_agent"?"#),
            (checked(|it| it.selector.near = "agent".into()), "accepted"),
        ] {
            assert!(message.contains(words), "{words}: {message}");
        }
    }

    #[test]
    fn a_target_in_a_different_namespace_is_not_served_from_the_default_one() {
        for (namespace, named) in [("default", Some("dc2")), ("billing", None)] {
            let mut query = PreparedQuery::default();
            only_target(&mut query).namespace = namespace.into();
            assert_eq!(query.selector.failover.named().next(), named);
        }
    }

    #[test]
    fn a_template_may_fill_in_its_datacenters() {
        let template = |query: &mut PreparedQuery| {
            query.template.kind = "name_prefix_match".into();
            only_target(query).datacenter = "${name.suffix}".into();
        };
        assert_eq!(checked(template), "accepted");
    }
}
