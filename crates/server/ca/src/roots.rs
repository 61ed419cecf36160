//! The list of trusted roots: which one signs, and when the others are dropped.

use quorate_state::{ServiceCa, ServiceRoot};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::certificate::{self, Certificate, is_unexpired};
use crate::error::Error;
use crate::key::KeyKind;
use crate::settings::Settings;
use crate::text;

/// The most roots that are trusted at once. Each is sent to every service.
pub(crate) const ROOTS_MAX: usize = 32;

/// The root that new certificates lead to.
pub fn active_root(roots: &[ServiceRoot]) -> Option<&ServiceRoot> {
    roots.iter().find(|root| root.is_active)
}

/// The certificate whose key signs leaves: the active root, or a secondary datacenter's intermediate.
pub fn signing_certificate(ca: &ServiceCa) -> Result<Certificate, Error> {
    let root = active_root(&ca.roots).ok_or(Error::Uninitialized)?;
    Certificate::read(if ca.intermediate.is_empty() { &root.certificate } else { &ca.intermediate })
}

/// Whether a leaf names the certificate that now signs for this root as its issuer. The signature is not checked.
pub fn is_signer_of(root: &ServiceRoot, leaf: &Certificate) -> bool {
    let is_issuer = |pem: &String| Certificate::read(pem).is_ok_and(|ca| ca.subject == leaf.issuer);
    root.signing_key_id == text::hex(&leaf.issuer_key_id)
        && (is_issuer(&root.certificate) || root.intermediates.last().is_some_and(is_issuer))
}

/// The entry of a new active root. Roots are public, so nothing but certificates is copied from the text.
pub(crate) fn describe(pem: &str, cluster_id: &str) -> Result<ServiceRoot, Error> {
    let root = Certificate::read(pem)?;
    let (key_type, key_bits) = KeyKind::of(&root.public_key)?.type_and_bits();
    Ok(ServiceRoot {
        id: text::hex(digest(&SHA1_FOR_LEGACY_USE_ONLY, &root.der).as_ref()),
        name: "Consul CA Primary Cert".to_owned(),
        serial_number: root.serial.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)),
        signing_key_id: text::hex(&root.key_id),
        external_trust_domain: cluster_id.to_owned(),
        not_before_ms: root.valid_ms.start,
        not_after_ms: root.valid_ms.end,
        certificate: certificate::all(pem)?.iter().map(|der| text::pem("CERTIFICATE", der)).collect(),
        is_active: true,
        key_type: key_type.to_owned(),
        key_bits,
        ..ServiceRoot::default()
    })
}

/// Makes a root the active one. It may be in the list already.
pub(crate) fn activate(roots: &mut Vec<ServiceRoot>, new: ServiceRoot, now_ms: u64) {
    for root in roots.iter_mut().filter(|root| root.is_active) {
        (root.is_active, root.rotated_out_ms) = (false, now_ms);
    }
    match roots.iter_mut().find(|root| root.id == new.id) {
        Some(old) => *old = ServiceRoot { create_index: old.create_index, modify_index: old.modify_index, ..new },
        None => roots.push(new),
    }
}

/// Whether certificates in use may still lead to this root. As in Consul, that holds for two lifetimes of a leaf.
pub(crate) fn is_needed(root: &ServiceRoot, settings: &Settings, now_ms: u64) -> bool {
    root.is_active || now_ms < root.not_after_ms.min(root.rotated_out_ms.saturating_add(2 * settings.leaf_ttl_ms))
}

/// Some clients refuse a bundle with an expired certificate, even if they don't need it.
pub(crate) fn drop_expired_intermediates(roots: &mut [ServiceRoot], now_ms: u64) {
    roots.iter_mut().for_each(|root| root.intermediates.retain(|pem| is_unexpired(pem, now_ms)));
}
