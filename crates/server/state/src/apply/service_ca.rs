//! Replaces the certificate authority of services.

use std::sync::Arc;

use crate::effects::Effects;
use crate::{Index, ServiceCa, ServiceCaConfig, ServiceRoot, State, Topic};

impl State {
    /// Returns whether the CA was still as the proposer knew it. Only the parts that differ get a new index.
    pub(super) fn set_service_ca(&mut self, mut new: ServiceCa, effects: &mut Effects) -> bool {
        let old = self.service_ca.clone();
        let old = old.as_deref();
        let index = effects.index;
        if new.modify_index != old.map_or(0, |old| old.modify_index) {
            return false;
        }
        stamp_config(&mut new.config, old.map(|old| &old.config), index);
        for root in &mut new.roots {
            let before = old.and_then(|old| old.roots.iter().find(|it| it.id == root.id));
            stamp_root(root, before, index);
        }
        match old.filter(|old| old.roots == new.roots && old.cluster_id == new.cluster_id) {
            Some(old) => new.roots_index = old.roots_index,
            None => {
                new.roots_index = index;
                effects.touch(Topic::ServiceRoots);
            }
        }
        if old != Some(&new) {
            self.service_ca = Some(Arc::new(ServiceCa { modify_index: index, ..new }));
            effects.touch(Topic::ServiceCa);
        }
        if old.is_none() {
            self.assign_all_virtual_ips(effects);
        }
        true
    }
}

fn stamp_config(new: &mut ServiceCaConfig, old: Option<&ServiceCaConfig>, index: Index) {
    (new.create_index, new.modify_index) = old.map_or((index, index), |old| (old.create_index, old.modify_index));
    if old != Some(new) {
        new.modify_index = index;
    }
}

fn stamp_root(new: &mut ServiceRoot, old: Option<&ServiceRoot>, index: Index) {
    (new.create_index, new.modify_index) = old.map_or((index, index), |old| (old.create_index, old.modify_index));
    if old != Some(new) {
        new.modify_index = index;
    }
}
