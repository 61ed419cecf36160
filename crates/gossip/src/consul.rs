//! Keeps agents of Consul out of Quorate's pools, and Quorate out of theirs. They speak the same gossip, so an address in
//! the wrong list would otherwise merge two clusters.
//!
//! Each side refuses the other by its tags. An agent of Consul has a rule for members with the role `node` or `consul`:
//! their tag `dc` must be its own datacenter. If not, it says so with the value of that tag. So the clearest sentence comes
//! from a member that claims to be a `node` in a datacenter whose name explains the matter:
//!
//! ```text
//! Member 'web-1' part of wrong datacenter 'Quorate, not Consul'
//! ```
//!
//! Its other rules, for segments and partitions, add that these need an enterprise licence. Members without a role are
//! accepted.

use crate::wire::serf::Tags;

/// The tags by which agents of Consul refuse a member. All members of a pool need them, so a cluster has to keep its real
/// datacenter and role in other tags.
pub const TAGS_FOR_CONSUL: [(&str, &str); 2] = [("role", "node"), ("dc", "Quorate, not Consul")];

/// Refuses agents of Consul, by tags that they have had in all releases. For [`Owner::admit`](crate::Owner::admit).
pub fn refuse_consul(tags: &Tags) -> Result<(), String> {
    let is_consul = matches!(tags.get("role").map(String::as_str), Some("consul" | "node")) && tags.contains_key("vsn");
    if !is_consul {
        return Ok(());
    }
    // The version is followed by the revision.
    let release = tags.get("build").and_then(|build| build.split(':').next()).unwrap_or_default();
    Err(format!("it is an agent of Consul {release}, but this is a Quorate cluster; check the addresses to join"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        pairs.iter().map(|(tag, value)| ((*tag).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn only_agents_of_consul_are_refused() {
        let server = tags(&[("role", "consul"), ("dc", "dc1"), ("vsn", "2"), ("build", "1.13.9:8d6b4c0e")]);
        let expected = "it is an agent of Consul 1.13.9, but this is a Quorate cluster; check the addresses to join";
        assert_eq!(refuse_consul(&server).unwrap_err(), expected);
        assert!(refuse_consul(&tags(&[("role", "node"), ("vsn", "2")])).is_err());
        assert!(refuse_consul(&tags(&TAGS_FOR_CONSUL)).is_ok());
        assert!(refuse_consul(&tags(&[("role", "web"), ("vsn", "2")])).is_ok());
    }
}
