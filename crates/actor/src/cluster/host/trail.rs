//! What members write on a message that they pass on. A message that goes straight to its actor carries nothing.

use crate::epoch::Epoch;
use crate::remote::{Name, Packet};

const HEADER: &str = "$trail";

/// How a message has come here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Trail {
    /// The node that sent it first.
    pub(super) origin: Name,
    /// The newest view of those who have passed it on. A member with an older one waits, so it can't go in circles.
    pub(super) view: u64,
    /// How often it was passed on after its sender had sent it.
    pub(super) hops: u8,
    pub(super) note: Note,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Note {
    None,
    /// From the home: the member with this id has the activation with this epoch, or is to start it.
    Grant(Epoch, Name),
    /// To the home: the activation with this epoch is gone, and will not be started again.
    Released(Epoch),
}

impl Trail {
    pub(super) fn new(origin: Name) -> Self {
        Self { origin, view: 0, hops: 0, note: Note::None }
    }

    /// Whether the message has not left this node yet.
    pub(super) fn is_own(&self, node: &str) -> bool {
        self.hops == 0 && self.origin == node
    }

    /// Whether it was held or passed on. Only then does it have a view.
    pub(super) fn is_delayed(&self) -> bool {
        self.view > 0
    }

    pub(super) fn note_delay(&mut self) {
        self.view = self.view.max(1);
    }

    /// Takes the trail off a packet that came from another node.
    pub(super) fn take(packet: &mut Packet, from: &Name) -> Self {
        let header = packet.headers.pop_if(|(name, _)| *name == HEADER);
        header.and_then(|(_, text)| Self::parse(&text)).unwrap_or_else(|| Self::new(from.clone()))
    }

    pub(super) fn put(&self, packet: &mut Packet) {
        let Self { origin, view, hops, note } = self;
        let note = match note {
            Note::None => String::new(),
            Note::Grant(epoch, host) => format!(" {} {} {host}", epoch.view, epoch.serial),
            Note::Released(epoch) => format!(" {} {}", epoch.view, epoch.serial),
        };
        packet.headers.push((Name::from_static(HEADER), format!("{origin} {view} {hops}{note}").into()));
    }

    fn parse(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.splitn(6, ' ').collect();
        let [origin, view, hops, note @ ..] = &words[..] else { return None };
        let epoch = |view: &str, serial: &str| Some(Epoch { view: view.parse().ok()?, serial: serial.parse().ok()? });
        let note = match note {
            [view, serial, host] => Note::Grant(epoch(view, serial)?, (*host).into()),
            [view, serial] => Note::Released(epoch(view, serial)?),
            _ => Note::None,
        };
        Some(Self { origin: (*origin).into(), view: view.parse().ok()?, hops: hops.parse().ok()?, note })
    }
}
