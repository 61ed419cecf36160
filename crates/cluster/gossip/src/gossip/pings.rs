//! Pings on demand, which test whether a member's port can be reached. Unlike probes, they never make it a suspect.

use std::collections::BTreeMap;
use std::sync::Mutex;

use quorate_base::panics::OrAbort as _;
use tokio::sync::watch;

use super::Gossip;
use crate::wire::message::{Message, Name, Ping};

/// Why a ping over a stream failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PingError {
    /// The pool has no member of that name.
    #[error("it is not in the gossip pool")]
    UnknownMember,
    /// There was no answer, for this reason.
    #[error("{0}")]
    Unanswered(String),
    /// The answer was not an acknowledgement.
    #[error("it refused the ping")]
    Refused,
}

/// What has arrived from a member that is being pinged.
#[derive(Clone, Copy, Default)]
struct Arrivals {
    ack: bool,
    ping: bool,
}

/// The members that are being pinged with datagrams, by the sequence number of the pings.
#[derive(Default)]
pub(super) struct Pinged(Mutex<BTreeMap<u32, (Name, watch::Sender<Arrivals>)>>);

impl Pinged {
    /// Notes the messages of a datagram.
    pub(super) fn hear(&self, messages: &[Message]) {
        for (awaited, (member, arrivals)) in self.0.lock().or_abort().iter() {
            for message in messages {
                match message {
                    Message::Ack { sequence, .. } if sequence == awaited => arrivals.send_modify(|it| it.ack = true),
                    Message::Ping(Ping { source: Some(source), .. }) if source.node == *member => {
                        arrivals.send_modify(|it| it.ping = true);
                    }
                    _ => {}
                }
            }
        }
    }
}

/// Pings one member with datagrams, and listens for it until this is dropped.
pub struct DatagramPings<'a> {
    gossip: &'a Gossip,
    member: Name,
    sequence: u32,
    arrivals: watch::Receiver<Arrivals>,
}

impl DatagramPings<'_> {
    /// Sends a ping, and waits until this one or an earlier one is answered. The caller sets the timeout.
    pub async fn ping(&self) {
        self.gossip.shared.with_pool(|pool, _| pool.ping(&self.member, self.sequence));
        if self.arrivals.clone().wait_for(|arrivals| arrivals.ack).await.is_err() {
            std::future::pending().await
        }
    }

    /// Whether one of the member's own pings has arrived meanwhile.
    pub fn has_heard_member(&self) -> bool {
        self.arrivals.borrow().ping
    }
}

impl Drop for DatagramPings<'_> {
    fn drop(&mut self) {
        self.gossip.shared.pinged.0.lock().or_abort().remove(&self.sequence);
    }
}

impl Gossip {
    /// Prepares to ping a member with datagrams.
    pub fn datagram_pings(&self, member: &str) -> DatagramPings<'_> {
        let sequence = self.shared.host.random.number() as u32;
        let (sender, arrivals) = watch::channel(Arrivals::default());
        self.shared.pinged.0.lock().or_abort().insert(sequence, (member.into(), sender));
        DatagramPings { gossip: self, member: member.into(), sequence, arrivals }
    }

    /// Pings a member over a new stream.
    pub async fn ping_by_stream(&self, member: &str) -> Result<(), PingError> {
        let address = self.member(member).ok_or(PingError::UnknownMember)?.address();
        self.shared.ping_at(address, member).await
    }
}
