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
use super::messages::{Generation, Page};
use crate::deployment::BuildId;

/// Asks for a page. It can be repeated.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) id: ParcelId,
    pub(super) want: Want,
    pub(super) offset: usize,
}

/// The start that asks, and how many parcels it has had.
pub(super) type ParcelId = (Generation, u64);

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Want {
    /// For a start of this build.
    Copy(BuildId),
    Recording,
    Image,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Response {
    Page(Content, Page),
    /// The host has no such start.
    Gone,
    /// The states can't be encoded, for this reason.
    Failed(String),
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Content {
    /// The image of a start that goes on.
    Copy,
    Recording,
    /// The image of a start that has stopped.
    Image,
}

/// What the old start has read and written since the last parcel.
#[derive(Serialize, Deserialize)]
pub(super) struct Recording {
    pub(super) tracks: Tracks,
    /// If it has stopped, its image without the states.
    pub(super) positions: Option<Bytes>,
}

/// By the name of the channel's other end.
pub(super) type Tracks = BTreeMap<String, Track>;
