//! What members say to each other about virtual actors. It travels on the urgent lane.

use serde::{Deserialize, Serialize};

use crate::epoch::Epoch;
use crate::remote::{Name, Protocol};
use crate::reply::Reply;

/// The name under which each member takes these messages.
pub(super) const DIRECTORY: &str = "$directory";

/// How many bytes of names one message carries, so that heartbeats never wait long behind it.
const PAGE_BYTES: usize = 32 << 10;

#[derive(Protocol)]
#[protocol(name = "quorate.directory")]
pub(super) enum Directory {
    Handover(HandoverRequest, Reply<Handover>),
    Notices(Notices),
}

/// Asks a member for its activations whose home the asker is.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct HandoverRequest {
    /// The number and the epoch of the view.
    pub(super) view: (u64, u64),
    /// The ids of the two members.
    pub(super) asker: String,
    pub(super) asked: String,
    pub(super) offset: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Handover {
    /// The member has a different view, with this number.
    OtherView(u64),
    Page(Page),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Page {
    pub(super) activations: Vec<Entry>,
    /// The offset of the next page, if there is one.
    pub(super) next: Option<usize>,
    /// How long until the leases of evicted members have surely ended.
    pub(super) quiet_in_ms: u64,
}

/// One activation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry(pub(super) Name, u64, u64);

impl Entry {
    pub(super) fn new(name: Name, epoch: Epoch) -> Self {
        Self(name, epoch.view, epoch.serial)
    }

    pub(super) fn epoch(&self) -> Epoch {
        Epoch { view: self.1, serial: self.2 }
    }
}

/// News that is sent once. If it is lost, a later view or message makes up for it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Notices {
    /// To their home: these activations have ended.
    Released(Vec<Entry>),
    /// To their host: later activations of these identities run elsewhere.
    Superseded(Vec<Entry>),
    /// To a sender: these actors run at this node.
    Found(Name, Vec<Name>),
}

/// How many of these names fit into one message. It is at least one, if there is one.
pub(super) fn page_len<'a>(names: impl IntoIterator<Item = &'a Name>) -> usize {
    let mut bytes = 0;
    let fits = |name: &&Name| {
        let has_room = bytes < PAGE_BYTES;
        bytes += name.len();
        has_room
    };
    names.into_iter().take_while(fits).count()
}
