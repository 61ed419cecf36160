//! Lets each call of a journal end while its actor is suspended, so that it gives back its connection and its locks.
//!
//! A write may thus land without a lease, like one that the network has delayed. The fence covers both.
//!
//! All calls pass here, so this is also where a host learns that an actor waits for its journal, or that it has failed.

use std::sync::Arc;

use super::error::PersistenceError;
use super::journal::{Change, Head, Journal, JournalFuture, Opened};
use crate::Epoch;
use crate::exempt::{exempt, is_suspendable};
use crate::observer::{JournalCall, Progress, note_in_task};

pub(super) struct Exempted(pub(super) Arc<dyn Journal>);

impl Exempted {
    fn call<'a, T: Send + 'static>(
        &'a self,
        stream: &'a str,
        call: impl for<'j> FnOnce(&'j dyn Journal, &'j str) -> JournalFuture<'j, T> + Send + 'static,
    ) -> JournalFuture<'a, T> {
        if !is_suspendable() {
            return call(&*self.0, stream);
        }
        let journal = self.0.clone();
        let stream = stream.to_owned();
        Box::pin(async move {
            let _call = JournalCall::begin();
            let outcome = exempt(Box::pin(async move { call(&*journal, &stream).await })).await;
            if let Err(PersistenceError::Storage(_)) = outcome {
                note_in_task(Progress::JournalFailed);
            }
            outcome
        })
    }
}

impl Journal for Exempted {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        self.call(stream, move |journal, stream| journal.open(stream, epoch))
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        self.call(stream, move |journal, stream| journal.write(stream, epoch, expected, change))
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        self.call(stream, move |journal, stream| journal.read(stream, after))
    }

    fn peek<'a>(&'a self, stream: &'a str) -> JournalFuture<'a, Opened> {
        self.call(stream, |journal, stream| journal.peek(stream))
    }

    fn streams<'a>(&'a self, from: &'a str) -> JournalFuture<'a, Vec<String>> {
        self.call(from, |journal, from| journal.streams(from))
    }
}
