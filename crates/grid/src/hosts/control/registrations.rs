//! Sending this host's registration to all others, and hearing theirs.
//!
//! That is most of what idle hosts do, and it grows with the square of their number. So a registration is encoded once
//! for all, and one that is only repeated is not decoded again.

use std::mem;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;

use super::Control;
use crate::codec::from_message_pack;
use crate::hosts::messages::{Envelope, Registration, ToHost};

/// How often a registration is repeated when nothing changes.
const REGISTER_EVERY: Duration = Duration::from_millis(500);

/// What others can see of this host.
pub(super) struct Published {
    pub(super) registration: watch::Sender<Registration>,
    /// Once it was needed.
    encoded: Option<Bytes>,
    /// When it last went to all.
    sent: Instant,
}

impl Published {
    pub(super) fn new(registration: Registration) -> Self {
        Self { registration: watch::Sender::new(registration), encoded: None, sent: Instant::now() }
    }
}

impl Control {
    pub(super) fn publish(&mut self) {
        let me = &mut self.me;
        let mut is_due = self.published.sent.elapsed() >= REGISTER_EVERY;
        if *self.published.registration.borrow() != *me {
            me.serial += 1;
            self.published.encoded = None;
            is_due |= is_urgent(self.published.registration.send_replace(me.clone()), me);
        }
        if is_due {
            self.published.sent = Instant::now();
            let others = Vec::from_iter(self.nodes.iter().filter(|node| **node != self.me.node).cloned());
            others.iter().for_each(|node| self.register_with(node));
        }
    }

    /// A registration that is lost is repeated soon.
    fn register_with(&mut self, node: &str) {
        let me = self.published.registration.borrow();
        let message = if self.current(node).is_some_and(|other| other.wire > 0) {
            let encode = || rmp_serde::to_vec_named(&*me).expect("a registration is plain data").into();
            let registration = self.published.encoded.get_or_insert_with(encode).clone();
            ToHost::RegisterEncoded(Envelope {
                node: me.node.clone(),
                since: me.since,
                serial: me.serial,
                registration,
            })
        } else {
            ToHost::Register(me.clone().into())
        };
        let _ = self.post.host_at(node).try_tell(message);
    }

    pub(super) fn hear_encoded(&mut self, Envelope { node, since, serial, registration }: &Envelope) {
        if self.current(node).is_none_or(|known| (known.since, known.serial) != (*since, *serial)) {
            match from_message_pack(registration) {
                Ok(other) => self.hear(other),
                Err(problem) => warn!(node, problem, "can't read a registration"),
            }
        }
    }

    pub(super) fn hear(&mut self, other: Registration) {
        if other.view > self.me.view {
            self.membership.refresh();
        }
        if !self.nodes.contains(&other.node) {
            return;
        }
        other.descriptor.iter().for_each(|descriptor| self.adopt(descriptor));
        other.routers.iter().for_each(|(path, route)| self.post.register(path, route));
        let known = self.others.get(&other.node);
        // It may have missed ours, while its view lacked this host.
        let newcomer = known.is_none_or(|known| known.view < other.view).then(|| other.node.clone());
        if known.is_none_or(|known| (known.since, known.serial) < (other.since, other.serial)) {
            self.others.insert(other.node.clone(), other);
        }
        newcomer.iter().for_each(|node| self.register_with(node));
    }
}

/// Routers to other hosts can wait for the next repeat, because each host announces its own starts.
fn is_urgent(mut old: Registration, new: &Registration) -> bool {
    let routers = mem::replace(&mut old.routers, new.routers.clone());
    old.serial = new.serial;
    old != *new || new.routers.iter().any(|(path, route)| route.node == new.node && routers.get(path) != Some(route))
}
