//! Checks intentions.

use std::collections::BTreeSet;

use serde_json::Value;

use super::parts::{TEXT_BYTES_MAX, each, errors_of_meta, http_match};
use crate::context::{Checked, ensure};
use crate::entry::jwt_providers;
use crate::tree::{Tree, WILDCARD, is_zero};

/// Lists of intentions show an entry's metadata and JWT requirement once for each source. This bounds the product.
const REPEATED_BYTES_MAX: usize = 4 << 20;

pub(super) fn entry(tree: &Value) -> Checked {
    whole_wildcard(tree, "Name")?;
    ensure!(!jwt_providers(tree).contains(&""), "JWT provider name is required");
    let sources = tree.items("Sources");
    ensure!(!sources.is_empty(), "At least one source is required");
    let shared_bytes = tree["Meta"].to_string().len() + tree["JWT"].to_string().len();
    ensure!(
        shared_bytes <= REPEATED_BYTES_MAX / sources.len(),
        "Meta and JWT are too large for {} sources",
        sources.len()
    );
    each(sources, "Sources[#].", &|it| source(it, tree.text("Name")))?;
    let mut seen = BTreeSet::new();
    for (at, source) in sources.iter().enumerate() {
        let place = match (source.text("Peer"), source.text("SamenessGroup")) {
            ("", "") => String::new(),
            ("", group) => format!("sameness-group({group:?}) "),
            (peer, _) => format!("peer({peer:?}) "),
        };
        let name = format!("{place}{:?}", source.text("Name"));
        ensure!(seen.insert(name.clone()), "Sources[{at}] defines {name} more than once");
    }
    Ok(())
}

/// What is wrong with an intention that is written by id.
pub(crate) fn errors_of_intention(intention: &Value) -> Vec<String> {
    let ends = ["SourceName", "DestinationName"];
    let mut errors: Vec<_> =
        ends.iter().filter(|end| !intention.has(end)).map(|end| format!("{end} must be set")).collect();
    errors.extend(ends.iter().filter_map(|end| whole_wildcard(intention, end).err()));
    errors.extend(description(intention).err());
    errors.extend(errors_of_meta(&intention["Meta"]));
    errors.extend(action(intention).err());
    if intention.has("Permissions") {
        errors.push("Permissions must not be set when using the legacy APIs".into());
    }
    errors.extend(source_type(intention, "SourceType").err());
    errors
}

fn source(source: &Value, destination: &str) -> Checked {
    ensure!(source.has("Name"), "Name is required");
    whole_wildcard(source, "Name")?;
    for (name, words) in [("Peer", "peer"), ("SamenessGroup", "sameness group")] {
        ensure!(!source.text(name).contains('*'), "{name}: cannot use wildcard '*' in {words}");
    }
    ensure!(
        source.count(&["Peer", "SamenessGroup"]) <= 1,
        "SamenessGroup: cannot set SamenessGroup and Peer at the same time"
    );
    description(source)?;
    ensure!(source.has("LegacyID") || !source.has("LegacyMeta"), "LegacyMeta must be omitted");
    if source.has("Permissions") {
        ensure!(!source.has("Action"), "Action must be omitted if Permissions are specified");
        ensure!(destination != WILDCARD, "Permissions cannot be specified on intentions with wildcarded destinations");
    } else {
        action(source)?;
    }
    source_type(source, "Type")?;
    each(source.items("Permissions"), "Permissions[#].", &|permission| {
        action(permission)?;
        ensure!(permission.has("HTTP"), "HTTP is required");
        ensure!(!is_zero(&permission["HTTP"]), "HTTP should not be empty");
        http_match(&permission["HTTP"], '.').map_err(|error| format!("HTTP{error}"))
    })
}

fn whole_wildcard(tree: &Value, field: &str) -> Checked {
    let name = tree.text(field);
    ensure!(
        name == WILDCARD || !name.contains('*'),
        "{field}: wildcard character '*' cannot be used with partial values"
    );
    Ok(())
}

fn description(tree: &Value) -> Checked {
    ensure!(tree.text("Description").len() <= TEXT_BYTES_MAX, "Description exceeds maximum length {TEXT_BYTES_MAX}");
    Ok(())
}

fn action(tree: &Value) -> Checked {
    ensure!(matches!(tree.text("Action"), "allow" | "deny"), "Action must be set to 'allow' or 'deny'");
    Ok(())
}

fn source_type(tree: &Value, field: &str) -> Checked {
    ensure!(matches!(tree.text(field), "" | "consul"), "{field} must be set to 'consul'");
    Ok(())
}
