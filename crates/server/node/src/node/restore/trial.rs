//! Tries what a snapshot of Consul has for logins and certificates, with the code that will use it.

use quorate_base::Host;
use quorate_ca::Signer;
use quorate_doctor::{EntryKind, InvalidEntry};
use quorate_state::Record;

use crate::doctor::invalid_logins;

/// The auth methods and binding rules among these records that would fail a login, each with the reason.
pub fn failing_logins(records: &[Record], host: &Host) -> Vec<String> {
    let entries = records.iter().filter_map(|record| if let Record::Acl(entry) = record { Some(entry) } else { None });
    let described = |InvalidEntry { kind, name, problem }| match kind {
        EntryKind::BindingRule => format!("{} {name} ({problem})", kind.noun()),
        EntryKind::AuthMethod | EntryKind::Policy => format!("{} {name:?} ({problem})", kind.noun()),
    };
    invalid_logins(entries, host).into_iter().map(described).collect()
}

/// Why the built-in CA among these records could not sign, if there is one.
pub fn failing_ca(records: &[Record], host: &Host) -> Option<String> {
    records.iter().find_map(|record| match record {
        Record::ServiceCa(ca) if ca.config.provider == "consul" && !ca.roots.is_empty() => {
            Some(Signer::of(ca, host.wall.now_ms()).err()?.to_string())
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use quorate_state::{AclEntry, AuthMethod, BindingRule, ServiceCa, ServiceRoot};

    use super::*;

    #[test]
    fn methods_and_their_rules_are_tried() {
        let method = |name: &str, config: &str| {
            let method =
                AuthMethod { name: name.into(), kind: "jwt".into(), config: config.into(), ..Default::default() };
            Record::Acl(AclEntry::AuthMethod(method.into()))
        };
        let rule = |name: &str| {
            let rule = BindingRule { auth_method: "GOOD".into(), bind_type: "service".into(), ..Default::default() };
            Record::Acl(AclEntry::BindingRule(BindingRule { bind_name: name.into(), ..rule }.into()))
        };
        let good = method("good", r#"{"JWKSURL": "https://keys.example/"}"#);
        let records = [rule("web"), rule(r#"${true ? "a" : "b"}"#), good, method("keyless", "{}")];
        let failures = failing_logins(&records, &Host::real());
        let kinds = Vec::from_iter(failures.iter().map(|failure| failure.split(" (").next().unwrap()));
        assert_eq!(kinds, [r#"auth method "keyless""#, "binding rule 00000000-0000-0000-0000-000000000000"]);
    }

    #[test]
    fn a_ca_is_tried_once_it_has_a_root() {
        let failure = |roots: Vec<ServiceRoot>| {
            let mut ca = ServiceCa { roots, ..ServiceCa::default() };
            ca.config.provider = "consul".into();
            ca.config.settings = r#"{"PrivateKeyBits": 224}"#.into();
            failing_ca(&[Record::ServiceCa(ca.into())], &Host::real())
        };
        assert_eq!(failure(Vec::new()), None);
        assert!(failure(vec![ServiceRoot::default()]).unwrap().contains("EC key length"));
    }
}
