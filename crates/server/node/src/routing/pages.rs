//! Carries the answer to a pull in pages, so that a copy may be of any size.
//!
//! The pages are the messages of one stream, each after its length. They come from one state of the source, and a
//! stream is complete or an error, so the replica still sees a whole delta or none. Each page is an ordinary reply with
//! a part of the delta's lists.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quorate_base::Host;
use quorate_peer::{Call, CallError, CallStream, Endpoint, Outcome, Target};
use quorate_protocol::message::{self, MESSAGE_BYTES_MAX};
use quorate_protocol::{Delta, FederationReply, Refusal, Reply, bytes_of};
use quorate_state::{Change, Format};
use tokio::time::{Instant, timeout};

use crate::routing::calls::{PAGES, broken, take_reply, with_length};
use crate::routing::decode;

/// Roughly how many bytes go into a page or a log entry: few enough to let other work through in between.
pub(crate) const PAGE_BYTES: usize = 256 << 10;

/// The most that an id or the fixed part of a change takes.
const FIXED_BYTES: usize = 64;

/// How long all pages together may take. A large copy over a slow line may need hours.
const STREAM_TIMEOUT: Duration = Duration::from_hours(24);

/// How long the source waits for its reader to take a page. Until then it holds the rest of the delta.
const READER_TIMEOUT: Duration = Duration::from_secs(60);

/// Roughly how many bytes a change takes in a message or in the log.
fn size(change: &Change) -> usize {
    FIXED_BYTES
        + match change {
            Change::Key(key, entry) => key.as_bytes().len() + entry.as_ref().map_or(0, |entry| entry.value.len()),
            Change::Config(edit) => bytes_of(edit),
            Change::Acl(entry) => bytes_of(entry),
            Change::AclGone(_) | Change::Revoked(_) | Change::TokenChanged(_) => 0,
        }
}

/// Removes a page of changes from the front. It has at least one, if there are any.
pub(crate) fn take_page(changes: &mut VecDeque<Change>) -> Vec<Change> {
    let mut page = Vec::new();
    let mut bytes = 0;
    while bytes < PAGE_BYTES
        && let Some(change) = changes.pop_front()
    {
        bytes += size(&change);
        page.push(change);
    }
    page
}

/// The pages of a delta; at least one.
fn split(mut delta: Delta) -> impl Iterator<Item = Delta> {
    let mut changes = VecDeque::from(std::mem::take(&mut delta.changes));
    let mut rules = delta.rules.take().map(Vec::into_iter);
    let mut is_done = false;
    std::iter::from_fn(move || {
        if is_done {
            return None;
        }
        let page = Delta {
            rules: rules.as_mut().map(|ids| ids.by_ref().take(PAGE_BYTES / FIXED_BYTES).collect()),
            changes: take_page(&mut changes),
            ..delta.clone()
        };
        is_done = changes.is_empty() && rules.as_ref().is_none_or(|ids| ids.len() == 0);
        Some(page)
    })
}

/// Adds a page to those before it.
fn append(delta: &mut Delta, page: Delta) {
    delta.changes.extend(page.changes);
    if let Some(rules) = &mut delta.rules {
        rules.extend(page.rules.into_iter().flatten());
    }
}

/// Sends the answer to a pull.
pub(crate) async fn send(
    stream: &mut CallStream,
    reply: Result<Reply, Refusal>,
    format: Format,
) -> Result<(), CallError> {
    let delta = match reply.and_then(Reply::into_delta) {
        Ok(delta) => delta,
        Err(refusal) => return stream.send(with_length(&message::encode_reply(&Err(refusal), format))).await,
    };
    for page in split(delta) {
        let page = with_length(&message::encode_reply(&Ok(FederationReply::Pull(page).into()), format));
        timeout(READER_TIMEOUT, stream.send(page)).await.map_err(|_| timed_out())??;
    }
    Ok(())
}

/// Sends an encoded pull, and returns the whole answer. The server may be silent for `silence_max` at a time.
pub(crate) async fn fetch(
    host: &Host,
    endpoint: &Endpoint,
    target: &Target,
    request: Bytes,
    silence_max: Duration,
) -> Result<Result<Reply, Refusal>, CallError> {
    let call = Call { kind: PAGES, is_urgent: false, deadline: Instant::now() + STREAM_TIMEOUT, request };
    let stream = endpoint.stream(target, call).await?;
    PageReader { stream, arrived: BytesMut::new(), silence_max }.read_all(host).await
}

struct PageReader {
    stream: CallStream,
    /// The start of the next page.
    arrived: BytesMut,
    silence_max: Duration,
}

impl PageReader {
    async fn read_all(mut self, host: &Host) -> Result<Result<Reply, Refusal>, CallError> {
        let mut whole = None;
        while let Some(page) = self.next().await? {
            match (decode(host, page).await.and_then(Reply::into_delta), &mut whole) {
                (Err(refusal), _) => return Ok(Err(refusal)),
                (Ok(page), Some(delta)) => append(delta, page),
                (Ok(page), None) => whole = Some(page),
            }
        }
        let delta = whole.ok_or_else(|| broken("the answer has no page"))?;
        Ok(Ok(FederationReply::Pull(delta).into()))
    }

    /// The next encoded page; `None` after the last.
    async fn next(&mut self) -> Result<Option<Bytes>, CallError> {
        loop {
            if let Some(page) = take_reply(&mut self.arrived, MESSAGE_BYTES_MAX, "a page")? {
                return Ok(Some(page));
            }
            match timeout(self.silence_max, self.stream.next()).await.map_err(|_| timed_out())?? {
                Some(piece) => self.arrived.extend_from_slice(&piece),
                None if self.arrived.is_empty() => return Ok(None),
                None => return Err(broken("the last page ended early")),
            }
        }
    }
}

fn timed_out() -> CallError {
    CallError::TimedOut { outcome: Outcome::Unknown }
}

#[cfg(test)]
mod tests {
    use quorate_state::{AclId, Cursor, FORMAT_NEWEST};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn pages_are_short_and_add_up_to_their_delta() {
        let ids = |count: u128| (0..count).map(Uuid::from_u128);
        for (rules, changes) in [(None, 0), (Some(0), 0), (Some(50_000), 1), (Some(1), 50_000), (None, 4_096)] {
            let delta = Delta {
                cursor: Cursor { source: "dc1".into(), incarnation: Uuid::max(), index: 7, has_tokens: false },
                lineage: Uuid::max(),
                restores: 1,
                is_full: true,
                rules: rules.map(|count| ids(count).map(AclId::Policy).collect()),
                changes: ids(changes).map(Change::TokenChanged).collect(),
            };
            let mut pages = split(delta.clone()).inspect(|page| {
                let encoded = message::encode_reply(&Ok(FederationReply::Pull(page.clone()).into()), FORMAT_NEWEST);
                assert!(encoded.len() < PAGE_BYTES, "{} bytes", encoded.len());
            });
            let mut whole = pages.next().expect("there is a page");
            pages.for_each(|page| append(&mut whole, page));
            assert!(whole == delta, "{rules:?} rules and {changes} changes");
        }
    }
}
