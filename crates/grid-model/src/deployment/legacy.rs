//! The first type of a descriptor. Programs construct it, and hosts of earlier releases refuse unknown fields, so it can't
//! grow. It keeps later settings among its spares, under reserved names, which those hosts pass on unchanged.
//!
//! It is still what hosts send each other. Everything else converts it to a [`crate::Descriptor`].

#![allow(deprecated, reason = "it defines the deprecated items")]

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::builds::BuildId;
use super::descriptor::{Descriptor as Current, Place};
use super::policy::{OnDivergence, OnPoison};

const SET_ASIDE: &str = "$on_poison=set_aside";
const CONTINUE: &str = "$on_divergence=continue";
const DISCARD: &str = "$on_restore_discard=";

/// An adapter for [`crate::Descriptor`], which has the same methods and describes them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[deprecated(note = "use `quorate_grid::Descriptor`, which has a field for each setting")]
#[must_use]
#[allow(missing_docs, reason = "the current type has them")]
pub struct Descriptor {
    pub version: u64,
    pub places: BTreeMap<String, Place>,
    /// The spare hosts, and each setting that has no field here.
    #[serde(default)]
    pub spares: BTreeSet<String>,
    #[serde(default)]
    pub snapshot_every_ms: Option<u64>,
    #[serde(default)]
    pub builds: Vec<BuildId>,
}

/// Whether a name is reserved for a setting, of this release or a later one.
pub(super) fn is_setting(name: &str) -> bool {
    name.starts_with("$on_") && name.contains('=')
}

impl From<Descriptor> for Current {
    fn from(Descriptor { version, places, spares, snapshot_every_ms, builds }: Descriptor) -> Self {
        let mut current = Self { version, places, snapshot_every_ms, builds, ..Self::empty() };
        for name in spares {
            match (name.as_str(), name.strip_prefix(DISCARD)) {
                (SET_ASIDE, _) => current.on_poison = OnPoison::SetAside,
                (CONTINUE, _) => current.on_divergence = OnDivergence::Continue,
                (_, Some(path)) => _ = current.discard.insert(path.to_owned()),
                _ if is_setting(&name) => _ = current.later_settings.insert(name),
                _ => _ = current.spares.insert(name),
            }
        }
        current
    }
}

impl From<Current> for Descriptor {
    fn from(current: Current) -> Self {
        let Current {
            version,
            places,
            mut spares,
            snapshot_every_ms,
            builds,
            on_poison,
            on_divergence,
            discard,
            later_settings,
        } = current;
        spares.extend((on_poison == OnPoison::SetAside).then(|| SET_ASIDE.to_owned()));
        spares.extend((on_divergence == OnDivergence::Continue).then(|| CONTINUE.to_owned()));
        spares.extend(discard.iter().map(|path| format!("{DISCARD}{path}")));
        spares.extend(later_settings);
        Self { version, places, spares, snapshot_every_ms, builds }
    }
}

impl From<&Descriptor> for Current {
    fn from(descriptor: &Descriptor) -> Self {
        descriptor.clone().into()
    }
}
