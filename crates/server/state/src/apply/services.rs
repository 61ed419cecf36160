//! Writes and removes services.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::apply::Outcome;
use crate::effects::{Aspect, Effects};
use crate::history::{Action, Event};
use crate::tables::fold;
use crate::{Refusal, Service, Stamp, State, Topic, Weights, upgrade};

/// How many pairs a service's metadata may have, and how long keys and values may be. These are Consul's limits.
const META_PAIRS_MAX: usize = 64;
const META_KEY_BYTES_MAX: usize = 128;
const META_VALUE_BYTES_MAX: usize = 512;

/// Keys with this prefix are reserved for Consul itself.
const META_KEY_RESERVED: &str = "consul-";
/// Reserved keys that a mesh gateway may have all the same.
const META_KEYS_OF_MESH_GATEWAYS: [&str; 1] = ["consul-wan-federation"];

/// How many bytes a service's tags may take in an answer. Each of its checks repeats them there, so without a limit a
/// few requests could make answers and snapshots of any size.
const TAGS_BYTES_MAX: usize = 64 << 10;
/// What a tag takes in an answer besides its text.
const QUOTES_AND_COMMA: usize = 3;

/// The largest weight that fits into a DNS answer.
const WEIGHT_MAX: i64 = 65535;

impl State {
    /// Writes a service of an existing node.
    pub(super) fn put_service(&mut self, mut service: Service, effects: &mut Effects) -> Outcome {
        let is_allowed = |key: &str| service.kind == crate::MESH_GATEWAY && META_KEYS_OF_MESH_GATEWAYS.contains(&key);
        validate_meta(&service.meta, &is_allowed).map_err(|reason| {
            format!("Invalid Service Meta for node {} and serviceID {}: {reason}", service.node, service.id)
        })?;
        if self.follows(upgrade::BOUNDS) {
            validate_tags(&service.id, &service.tags)?;
        }
        if self.node(&service.node).is_none() {
            return Err("Missing node registration".into());
        }
        service.weights = usable(service.weights);
        self.tag_with_virtual_ips(&mut service, effects);
        self.write_service(service, effects);
        Ok(())
    }

    /// Writes a service that was checked, unless that would change nothing.
    pub(super) fn write_service(&mut self, mut service: Service, effects: &mut Effects) {
        service.stamp = Stamp { created: effects.index, modified: effects.index };
        if let Some(old) = self.service_on(&service.node, &service.id) {
            if same(&service, old) {
                return;
            }
            service.stamp.created = old.stamp.created;
            self.touch_service(old, effects);
            effects.note(|| Event::of_instance(&service, Action::Changed));
        } else {
            effects.note(|| Event::of_instance(&service, Action::Created));
        }
        let service = Arc::new(service);
        if self.catalog.put_service(service.clone()) {
            effects.touch(Topic::Services);
        }
        self.touch_service(&service, effects);
    }

    /// Removes a service if it exists, with its checks.
    pub(super) fn remove_service(&mut self, node: &str, id: &str, effects: &mut Effects) {
        let Some(service) = self.service_on(node, id).cloned() else { return };
        effects.note(|| Event::of_instance(&service, Action::Deleted));
        let checks: Vec<_> = self.checks_of_instance(node, id).cloned().collect();
        for check in checks {
            self.remove_check(node, &check.id, effects);
        }
        self.touch_service(&service, effects);
        if self.catalog.remove_service(node, id) {
            effects.touch(Topic::Services);
        }
    }

    /// Records that a service appears, changes or goes. It must be in the catalog.
    fn touch_service(&self, service: &Arc<Service>, effects: &mut Effects) {
        effects.touch(Topic::Instances);
        effects.touch(Topic::node(&service.node));
        self.touch_instance(service, Aspect::Registration, effects);
    }
}

/// Whether a registration would change nothing.
fn same(new: &Service, old: &Service) -> bool {
    if fold(&new.node) != fold(&old.node) {
        return false;
    }
    let as_old = Service { node: old.node.clone(), stamp: old.stamp, ..new.clone() };
    as_old == *old
}

/// The weights, or the default ones if these are out of range.
fn usable(weights: Weights) -> Weights {
    let usable = (1..=WEIGHT_MAX).contains(&weights.passing) && (0..=WEIGHT_MAX).contains(&weights.warning);
    if usable { weights } else { Weights::default() }
}

/// Refuses tags that are too long in total.
pub fn validate_tags(service_id: &str, tags: &[String]) -> Result<(), Refusal> {
    let bytes: usize = tags.iter().map(|tag| tag.len() + QUOTES_AND_COMMA).sum();
    if bytes > TAGS_BYTES_MAX {
        return Err(format!(
            "The tags of service '{service_id}' take {bytes} bytes, and the limit is {TAGS_BYTES_MAX}"
        )
        .into());
    }
    Ok(())
}

/// Refuses invalid metadata. `is_allowed` says which of the reserved keys may be used.
pub fn validate_meta(meta: &BTreeMap<String, String>, is_allowed: &dyn Fn(&str) -> bool) -> Result<(), Refusal> {
    if meta.len() > META_PAIRS_MAX {
        // Consul says "Node" for services, too.
        return Err(format!("Node metadata cannot contain more than {META_PAIRS_MAX} key/value pairs").into());
    }
    for (key, value) in meta {
        validate_meta_pair(key, value, is_allowed)
            .map_err(|reason| format!("Couldn't load metadata pair ('{key}', '{value}'): {reason}"))?;
    }
    Ok(())
}

fn validate_meta_pair(key: &str, value: &str, is_allowed: &dyn Fn(&str) -> bool) -> Outcome {
    if key.is_empty() {
        return Err("Key cannot be blank".into());
    }
    if !key.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')) {
        return Err("Key contains invalid characters".into());
    }
    if key.len() > META_KEY_BYTES_MAX {
        return Err(format!("Key is too long (limit: {META_KEY_BYTES_MAX} characters)").into());
    }
    if key.starts_with(META_KEY_RESERVED) && !is_allowed(key) {
        return Err(format!("Key prefix '{META_KEY_RESERVED}' is reserved for internal use").into());
    }
    if value.len() > META_VALUE_BYTES_MAX {
        return Err(format!("Value is too long (limit: {META_VALUE_BYTES_MAX} characters)").into());
    }
    Ok(())
}
