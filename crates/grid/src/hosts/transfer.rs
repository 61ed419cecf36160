//! What the two starts of a moving subsystem say to each other.
//!
//! The new start asks for one *parcel* after the other, page by page, and the old one decides what each holds:
//!
//! ```text
//! small states   Image
//! large states   Copy, Recording, ..., Recording with the positions
//! ```
//!
//! The old start runs until it packs the last parcel. Either side can fall back to an `Image` at any point.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::channel::Track;

/// What the old start has read and written since the last parcel.
#[derive(Serialize, Deserialize)]
pub(super) struct Recording {
    pub(super) tracks: Tracks,
    /// If it has stopped, its image without the states.
    pub(super) positions: Option<Bytes>,
}

/// By the name of the channel's other end.
pub(super) type Tracks = BTreeMap<String, Track>;
