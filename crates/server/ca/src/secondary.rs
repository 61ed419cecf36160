//! The CA of a secondary datacenter: it trusts the primary's roots, and signs with an intermediate of its own.

use std::cmp::Reverse;

use quorate_state::{ServiceCa, ServiceRoot};

use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::{Key, KeyKind};
use crate::roots::{self, ROOTS_MAX, active_root};
use crate::settings::Settings;
use crate::signer::Signer;
use crate::text;

/// Whether the intermediate is missing, is not from the primary's active root, has the wrong kind of key, or has passed
/// half of its life.
pub fn needs_intermediate(ca: &ServiceCa, settings: &Settings, theirs: &[ServiceRoot], now_ms: u64) -> bool {
    let (Ok(own), Some(root)) = (Certificate::read(&ca.intermediate), active_root(&ca.roots)) else { return true };
    let is_old = own.valid_ms.start + own.lifetime_ms() / 2 <= now_ms;
    // No certificate outlives the root, so a new one might be no better.
    (is_old && own.valid_ms.end < root.not_after_ms)
        || active_root(theirs).is_some_and(|active| active.id != root.id)
        || KeyKind::of(&own.public_key) != Ok(settings.key_kind)
        || Key::read(&ca.key).and_then(|key| key.check_against(&own)).is_err()
}

/// The CA with a new intermediate, which the primary's active root must have signed for this key.
pub fn install(
    old: &ServiceCa,
    (cluster_id, theirs): (&str, &[ServiceRoot]),
    (intermediate, key): (String, Key),
    now_ms: u64,
) -> Result<ServiceCa, Error> {
    let mut root = active_root(theirs).ok_or(Error::Uninitialized)?.clone();
    root.signing_key_id = text::hex(&Certificate::read(&intermediate)?.key_id);
    root.intermediates.push(intermediate.clone());
    let mut ca = ServiceCa { cluster_id: cluster_id.to_owned(), key: key.pem, intermediate, ..old.clone() };
    roots::activate(&mut ca.roots, root, now_ms);
    Signer::of(&ca, now_ms)?.check()?;
    Ok(ca)
}

/// Trusts all roots that the primary trusts, and drops the others once no leaf from here needs them.
pub fn copy_roots(ca: &mut ServiceCa, settings: &Settings, theirs: &[ServiceRoot], now_ms: u64) {
    let has = |list: &[ServiceRoot], root: &ServiceRoot| list.iter().any(|listed| listed.id == root.id);
    ca.roots.retain(|root| has(theirs, root) || roots::is_needed(root, settings, now_ms));
    for root in theirs.iter().take(ROOTS_MAX) {
        if !has(&ca.roots, root) {
            ca.roots.push(ServiceRoot { is_active: false, ..root.clone() });
        }
    }
    if ca.roots.len() > ROOTS_MAX {
        ca.roots.sort_by_key(|root| Reverse((root.is_active, has(theirs, root), root.rotated_out_ms)));
        ca.roots.truncate(ROOTS_MAX);
    }
    roots::drop_expired_intermediates(&mut ca.roots, now_ms);
}
