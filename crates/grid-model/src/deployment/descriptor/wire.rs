//! A [`Descriptor`] as hosts send it to each other. Hosts of release 0.1 refuse unknown fields, so the settings that have
//! none here go among the spares, under reserved names.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Descriptor, Place};
use crate::deployment::builds::BuildId;
use crate::deployment::policy::{OnDivergence, OnPoison};

const SET_ASIDE: &str = "$on_poison=set_aside";
const CONTINUE: &str = "$on_divergence=continue";
const DISCARD: &str = "$on_restore_discard=";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Sent {
    version: u64,
    places: BTreeMap<String, Place>,
    #[serde(default)]
    spares: BTreeSet<String>,
    #[serde(default)]
    snapshot_every_ms: Option<u64>,
    #[serde(default)]
    builds: Vec<BuildId>,
}

/// Whether a name is reserved for a setting.
pub(in crate::deployment) fn is_setting(name: &str) -> bool {
    name.starts_with("$on_") && name.contains('=')
}

impl From<Sent> for Descriptor {
    fn from(Sent { version, places, spares, snapshot_every_ms, builds }: Sent) -> Self {
        let mut descriptor = Self { version, places, snapshot_every_ms, builds, ..Self::empty() };
        for name in spares {
            match (name.as_str(), name.strip_prefix(DISCARD)) {
                (SET_ASIDE, _) => descriptor.on_poison = OnPoison::SetAside,
                (CONTINUE, _) => descriptor.on_divergence = OnDivergence::Continue,
                (_, Some(path)) => _ = descriptor.discard.insert(path.to_owned()),
                _ => _ = descriptor.spares.insert(name),
            }
        }
        descriptor
    }
}

impl From<Descriptor> for Sent {
    fn from(descriptor: Descriptor) -> Self {
        let Descriptor { version, places, mut spares, snapshot_every_ms, builds, on_poison, on_divergence, discard } =
            descriptor;
        spares.extend((on_poison == OnPoison::SetAside).then(|| SET_ASIDE.to_owned()));
        spares.extend((on_divergence == OnDivergence::Continue).then(|| CONTINUE.to_owned()));
        spares.extend(discard.iter().map(|path| format!("{DISCARD}{path}")));
        Self { version, places, spares, snapshot_every_ms, builds }
    }
}
