//! The CA of the primary datacenter, which holds the key of the root.

use quorate_state::{ServiceCa, ServiceCaConfig, ServiceRoot};
use uuid::Uuid;

use crate::certificate::Certificate;
use crate::error::Error;
use crate::key::Key;
use crate::roots::{self, ROOTS_MAX, active_root};
use crate::settings::Settings;
use crate::signer::Signer;
use crate::spiffe;
use crate::template::{Party, Profile, Template, ca_name, key_id, uri_name, validity};

/// The CA after routine work: it has a root that lasts, and nothing that is no longer needed. `fresh_id` becomes the
/// id of a cluster that has none.
pub fn maintain(old: &ServiceCa, fresh_id: Uuid, now_ms: u64) -> Result<ServiceCa, Error> {
    let settings = Settings::of(&old.config)?;
    let mut ca = pruned(old, &settings, now_ms);
    let is_due = settings.own_root.is_none() && expires_soon(old, now_ms);
    if is_due || !has_root_key(old) {
        let (root, key) = new_root(&mut ca, &settings, fresh_id, now_ms)?;
        // Nobody is there to ask, and a root without a cross-signature is better than none.
        let intermediates = cross_sign(old, &root, now_ms).unwrap_or_default();
        install(&mut ca, ServiceRoot { intermediates, ..root }, key, now_ms)?;
    }
    Ok(ca)
}

/// The CA with a new configuration. If that asks for a different key or certificate, the root is rotated.
pub fn configure(old: &ServiceCa, config: ServiceCaConfig, fresh_id: Uuid, now_ms: u64) -> Result<ServiceCa, Error> {
    let settings = Settings::of(&config)?;
    let mut ca = ServiceCa { config, ..pruned(old, &settings, now_ms) };
    if has_root_key(old) && Settings::of(&old.config).is_ok_and(|before| before.has_root_of(&settings)) {
        return Ok(ca);
    }
    let (mut root, key) = new_root(&mut ca, &settings, fresh_id, now_ms)?;
    if !ca.config.force_without_cross_signing {
        root.intermediates = cross_sign(old, &root, now_ms).map_err(|error| {
            Error::Unusable(format!(
                "the current root can't cross-sign the new one ({error}); with ForceWithoutCrossSigning, connections \
                 may fail until all services have the new root"
            ))
        })?;
    }
    install(&mut ca, root, key, now_ms)?;
    Ok(ca)
}

/// Whether the active root is in the last tenth of its life.
pub fn expires_soon(ca: &ServiceCa, now_ms: u64) -> bool {
    active_root(&ca.roots).is_some_and(|root| {
        root.not_after_ms.saturating_sub(now_ms) <= root.not_after_ms.saturating_sub(root.not_before_ms) / 10
    })
}

/// Whether the active root is not valid yet. Either it was made under a fast clock, or this clock is slow. Only the
/// operator knows which, and replacing a good root would end the trust in all its leaves.
pub fn is_from_the_future(ca: &ServiceCa, now_ms: u64) -> bool {
    active_root(&ca.roots).is_some_and(|root| now_ms < root.not_before_ms)
}

/// False for a new CA, and for that of a datacenter that has just been promoted.
pub(crate) fn has_root_key(ca: &ServiceCa) -> bool {
    active_root(&ca.roots).is_some() && ca.intermediate.is_empty() && !ca.key.exposed.is_empty()
}

fn pruned(old: &ServiceCa, settings: &Settings, now_ms: u64) -> ServiceCa {
    let mut ca = old.clone();
    ca.roots.retain(|root| roots::is_needed(root, settings, now_ms));
    roots::drop_expired_intermediates(&mut ca.roots, now_ms);
    ca
}

/// The root that the settings ask for. The first one also fixes the cluster's id.
fn new_root(ca: &mut ServiceCa, settings: &Settings, fresh_id: Uuid, now_ms: u64) -> Result<(ServiceRoot, Key), Error> {
    if ca.cluster_id.is_empty() {
        ca.cluster_id = settings.cluster_id.clone().unwrap_or_else(|| fresh_id.to_string());
    }
    let key = settings.own_key.as_ref().map_or_else(|| Key::generate(settings.key_kind), Key::read)?;
    let pem = match &settings.own_root {
        Some(own) => own.exposed.clone(),
        None => {
            let subject = Party { name: &ca_name("pri", &ca.cluster_id)?, key_id: &key_id(&key.public) };
            let names = &uri_name(&spiffe::of_ca(&ca.cluster_id));
            let valid_ms = validity(now_ms, settings.root_ttl_ms);
            Template { serial: None, subject, public_key: &key.public, names, profile: Profile::Ca(&[]), valid_ms }
                .sign(subject, &key)?
        }
    };
    Ok((roots::describe(&pem, &ca.cluster_id)?, key))
}

/// The certificates that lead from the old root to a new one.
fn cross_sign(old: &ServiceCa, new: &ServiceRoot, now_ms: u64) -> Result<Vec<String>, Error> {
    match active_root(&old.roots).filter(|root| now_ms < root.not_after_ms) {
        None => Ok(Vec::new()),
        Some(root) if root.id == new.id => Ok(root.intermediates.clone()),
        Some(_) => {
            let crossed = Signer::of(old, now_ms)?.cross_sign(&Certificate::read(&new.certificate)?)?;
            Ok([old.intermediate.clone(), crossed].into_iter().filter(|pem| !pem.is_empty()).collect())
        }
    }
}

fn install(ca: &mut ServiceCa, root: ServiceRoot, key: Key, now_ms: u64) -> Result<(), Error> {
    roots::activate(&mut ca.roots, root, now_ms);
    if ca.roots.len() > ROOTS_MAX {
        return Err(Error::Unusable(format!(
            "{ROOTS_MAX} roots are still trusted, which is the limit; each is dropped 2 * LeafCertTTL after its rotation"
        )));
    }
    (ca.key, ca.intermediate) = (key.pem, String::new());
    Signer::of(ca, now_ms)?.check()
}
