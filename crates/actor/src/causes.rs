//! What has gone wrong lately, in words. Errors are plain values without room for a cause, so it is looked up here.
//!
//! The items that are `pub` appear in a hidden trait. The crate does not export them.
#![cfg_attr(not(feature = "remote"), allow(dead_code, reason = "most causes involve other nodes"))]

use std::collections::VecDeque;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::lock;

/// How many causes a system keeps, and how long a name or a text may be. Together they take at most 512 KiB.
const CAUSES_MAX: usize = 256;
const TEXT_BYTES_MAX: usize = 1_024;

/// What has failed. The names of the variants are part of the wire protocol.
#[derive(Clone, Copy, PartialEq)]
#[cfg_attr(feature = "remote", derive(serde::Serialize, serde::Deserialize))]
pub enum Step {
    /// The named actor.
    Handler,
    /// Encoding a message for the named actor.
    Encoding,
    /// Decoding a message for the named actor.
    Decoding,
    /// Encoding or decoding an answer for the named node.
    Answer,
    /// The connection to the named node.
    Connection,
}

#[cfg_attr(feature = "remote", derive(serde::Serialize, serde::Deserialize))]
pub struct Cause {
    pub(crate) age: Duration,
    pub(crate) text: String,
}

/// The last cause for each step and name, newest first.
#[derive(Default)]
pub(crate) struct Causes(Mutex<VecDeque<Entry>>);

struct Entry {
    step: Step,
    name: String,
    at: Instant,
    text: String,
}

impl Entry {
    fn is_for(&self, step: Step, name: &str) -> bool {
        self.step == step && self.name == cut(name)
    }
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

impl Causes {
    #[cold]
    pub(crate) fn note(&self, step: Step, name: &str, text: &dyn fmt::Display) {
        let entry = Entry { step, name: cut(name).into(), at: Instant::now(), text: cut(&text.to_string()).into() };
        let mut entries = lock(&self.0);
        entries.retain(|it| !it.is_for(step, name));
        entries.truncate(CAUSES_MAX - 1);
        entries.push_front(entry);
    }

    pub(crate) fn forget(&self, step: Step, name: &str) {
        lock(&self.0).retain(|it| !it.is_for(step, name));
    }

    pub(crate) fn last(&self, step: Step, name: &str) -> Option<Cause> {
        let entries = lock(&self.0);
        entries.iter().find(|it| it.is_for(step, name)).map(|it| Cause { age: it.at.elapsed(), text: it.text.clone() })
    }
}
