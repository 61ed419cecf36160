//! All methods that are served.

use super::method::Method;

const TABLES: &[&[Method]] = &[
    super::data::METHODS,
    super::access::acl::METHODS,
    super::access::certificates::METHODS,
    super::access::mesh::METHODS,
    super::replica::METHODS,
];

/// The methods that are served to callers without a certificate, and only to them.
pub(super) const ENROLMENTS: [&str; 2] = ["AutoEncrypt.Sign", "AutoConfig.InitialConfiguration"];

pub(super) fn find(name: &str) -> Option<&'static Method> {
    TABLES.iter().copied().flatten().find(|method| method.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_method_has_one_handler() {
        let mut names = BTreeSet::new();
        for method in TABLES.iter().copied().flatten() {
            assert!(names.insert(method.name), "{}", method.name);
        }
        assert!(ENROLMENTS.iter().all(|name| names.contains(name)));
    }

    /// Consul's autopilot gives a vote only to a server that answers this.
    #[test]
    fn the_state_of_raft_is_not_served() {
        assert!(find("Status.RaftStats").is_none());
    }
}
