//! Checks intentions.

use std::collections::BTreeSet;

use quorate_base::spelling::did_you_mean;

use super::parts::{TEXT_BYTES_MAX, each, errors_of_meta};
use super::requests;
use crate::context::{Checked, ensure};
use crate::coverage;
use crate::flaw::Flaw;
use crate::model::{Action, Intention, NO_PEERS, Permission, PermissionMatch, ServiceIntentions, Source, Typed};
use crate::tree::WILDCARD;

/// Lists of intentions show an entry's metadata and JWT requirement once for each source. This bounds the product.
const REPEATED_BYTES_MAX: usize = 4 << 20;

/// `is_stored` says for each source whether the write leaves it as it is. Such a source is not checked again.
pub(super) fn entry(entry: &ServiceIntentions, is_stored: &[bool]) -> Checked {
    let sources = &entry.sources;
    ensure!(!sources.is_empty(), "At least one source is required");
    let shared_bytes = entry.meta.write().to_string().len() + entry.jwt.write().to_string().len();
    ensure!(
        shared_bytes <= REPEATED_BYTES_MAX / sources.len(),
        "Meta and JWT are too large for {} sources",
        sources.len()
    );
    let marked = Vec::from_iter(sources.iter().zip(is_stored));
    each(&marked, "Sources[#].", &|(it, is_stored)| if **is_stored { Ok(()) } else { source(it, &entry.name) })?;
    let mut seen = BTreeSet::new();
    for (at, Source { name, peer, sameness_group, .. }) in sources.iter().enumerate() {
        let place = if peer.is_empty() { String::new() } else { format!("peer({peer:?}) ") };
        ensure!(seen.insert((name, peer, sameness_group)), "Sources[{at}] defines {place}{name:?} more than once");
    }
    Ok(())
}

/// What is wrong with an intention that is written by id.
pub(crate) fn errors_of_intention(intention: &Intention) -> Vec<String> {
    let ends = [(&intention.source_name, "SourceName"), (&intention.destination_name, "DestinationName")];
    let missing = ends.iter().filter(|(name, _)| name.is_empty());
    let mut errors: Vec<_> = missing.map(|(_, field)| format!("{field} must be set")).collect();
    errors.extend(description(&intention.description).err().map(|error| error.0));
    errors.extend(errors_of_meta(&intention.meta));
    errors.extend(action(&intention.action).err().map(|error| error.0));
    if !intention.permissions.is_empty() {
        errors.push("Permissions must not be set when using the legacy APIs".into());
    }
    errors.extend(source_type(&intention.source_type, "SourceType").err().map(|error| error.0));
    errors
}

fn source(source: &Source, destination: &str) -> Checked {
    ensure!(!source.name.is_empty(), "Name is required");
    ensure!(!source.peer.contains('*'), "Peer: cannot use wildcard '*' in peer");
    // A denial works without peering: it applies to callers from a different trust domain.
    ensure!(source.peer.is_empty() || source.action == Action::Deny, "Peer: {}", Flaw::Unserved(NO_PEERS));
    description(&source.description)?;
    ensure!(!source.legacy_id.is_empty() || source.legacy_meta.is_empty(), "LegacyMeta must be omitted");
    if source.permissions.is_empty() {
        action(&source.action)?;
    } else {
        ensure!(source.action == Action::Unset, "Action must be omitted if Permissions are specified");
        ensure!(destination != WILDCARD, "Permissions cannot be specified on intentions with wildcarded destinations");
    }
    source_type(&source.source_type, "Type")?;
    each(&source.permissions, "Permissions[#].", &permission)?;
    coverage::check_permissions(&source.permissions)?;
    Permission::runs(&source.permissions).map(drop).map_err(|error| format!("Permissions: {error}").into())
}

fn permission(permission: &Permission) -> Checked {
    action(&permission.action)?;
    let http = permission.http.as_ref().ok_or("HTTP is required")?;
    ensure!(*http != PermissionMatch::default(), "HTTP should not be empty");
    requests::of_permission(http).map_err(|error| format!("HTTP{error}").into())
}

fn description(text: &str) -> Checked {
    ensure!(text.len() <= TEXT_BYTES_MAX, "Description exceeds maximum length {TEXT_BYTES_MAX}");
    Ok(())
}

fn action(action: &Action) -> Checked {
    ensure!(
        matches!(action, Action::Allow | Action::Deny),
        "Action must be set to 'allow' or 'deny'{}",
        did_you_mean(action.word(), ["allow", "deny"])
    );
    Ok(())
}

fn source_type(word: &str, field: &str) -> Checked {
    ensure!(matches!(word, "" | "consul"), "{field} must be set to 'consul'");
    Ok(())
}
