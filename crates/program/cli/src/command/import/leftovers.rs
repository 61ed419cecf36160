//! Lists what the old cluster has and `import` does not copy, as far as the API shows it.
//!
//! ACLs are among that on purpose. The API gives new ids to policies and roles and can't recreate tokens from logins,
//! so a copy would differ from the original where it matters most. A snapshot carries them as they are.

use quorate_api::client::Query;
use serde_json::Value;

use super::Transfer;
use super::summary::{Names, Summary};
use crate::command::output::Failure;

/// A kind of entry: what it is called, the routes that list it, and the fields that together name an entry.
type Kind = (&'static str, &'static [&'static str], &'static [&'static str]);

const KINDS: &[Kind] = &[
    ("sessions", &["/v1/session/list"], &["Name"]),
    ("ACL tokens", &["/v1/acl/tokens"], &["Description"]),
    ("ACL policies", &["/v1/acl/policies"], &["Name"]),
    ("ACL roles", &["/v1/acl/roles"], &["Name"]),
    ("ACL auth methods", &["/v1/acl/auth-methods"], &["Name"]),
    ("ACL binding rules", &["/v1/acl/binding-rules"], &["ID"]),
    ("prepared queries", &["/v1/query"], &["Name"]),
    ("intentions", &["/v1/connect/intentions"], &["SourceName", "DestinationName"]),
    (
        "config entries",
        &[
            "/v1/config/service-defaults",
            "/v1/config/proxy-defaults",
            "/v1/config/service-router",
            "/v1/config/service-splitter",
            "/v1/config/service-resolver",
            "/v1/config/ingress-gateway",
            "/v1/config/terminating-gateway",
            "/v1/config/mesh",
            "/v1/config/exported-services",
        ],
        &["Kind", "Name"],
    ),
    ("cluster peerings", &["/v1/peerings"], &["Name"]),
];

impl Transfer {
    /// Adds them to the summary.
    pub(super) async fn find_leftovers(&self, summary: &mut Summary) -> Result<(), Failure> {
        for &(kind, routes, fields) in KINDS {
            let mut names = Names::default();
            for route in routes {
                let answer = self.old.client.raw_get(route, &[], &Query::default()).await;
                let answer = answer.map_err(Failure::of(&self.reading()))?;
                match answer.status {
                    200 => {
                        // An empty list may be `null`.
                        let entries: Option<Vec<Value>> =
                            quorate_json::from_slice(&answer.body).map_err(Failure::of(&self.reading()))?;
                        entries.into_iter().flatten().for_each(|entry| names.add(name_of(&entry, fields)));
                    }
                    403 if !summary.hidden.contains(&kind) => summary.hidden.push(kind),
                    // This version does not have it, or it is turned off.
                    _ => {}
                }
            }
            if !names.is_empty() {
                summary.has_acls |= kind.starts_with("ACL ");
                summary.leftovers.push((kind, names));
            }
        }
        Ok(())
    }
}

/// The values of these fields, joined; the entry's ID if all of them are empty.
fn name_of(entry: &Value, fields: &[&str]) -> String {
    let texts = |fields: &[&str]| -> Vec<String> {
        let texts = fields.iter().filter_map(|field| entry.get(field)?.as_str());
        texts.filter(|text| !text.is_empty()).map(str::to_owned).collect()
    };
    let mut found = texts(fields);
    if found.is_empty() {
        found = texts(&["ID", "AccessorID"]);
    }
    found.join(" ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn entries_have_a_name_or_an_id() {
        let intention = json!({"ID": "", "SourceName": "web", "DestinationName": "db"});
        assert_eq!(name_of(&intention, &["SourceName", "DestinationName"]), "web db");
        assert_eq!(name_of(&json!({"ID": "7", "Name": ""}), &["Name"]), "7");
        assert_eq!(name_of(&json!({"AccessorID": "8"}), &["Description"]), "8");
    }
}
