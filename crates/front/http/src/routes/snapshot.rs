//! The whole state as an archive: `/v1/snapshot`.

use std::io::{self, Write as _};

use bytes::Bytes;
use flate2::write::GzDecoder;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use quorate_node::{Restore, Restored};
use quorate_protocol::restore::RestoreOptions;
use quorate_protocol::{Archive, RestoreError, calls};
use tokio::sync::mpsc;

use super::restore_plan::{self, PlanView};
use crate::body::Pace;
use crate::call::Call;
use crate::reply::{self, CutShort, Outcome, Refused};
use crate::stream::ClientAddress;

pub(super) async fn save(call: Call) -> Result<Outcome, Refused> {
    let consistency = call.options()?.consistency;
    let archive = call.ask(calls::save(consistency)).await?;
    Ok(send(&call, archive))
}

/// Answers with an archive.
pub(super) fn send(call: &Call, archive: Archive) -> Outcome {
    let (sender, pieces) = mpsc::channel(1);
    let client = ClientAddress(call.peer);
    let index = archive.index;
    let pace = Pace::of_archive(call.server.settings.stall_timeout);
    call.server.node.host().spawn(async move {
        match pass_on(archive.pieces, sender, pace).await {
            Ok(()) => tracing::info!(index, %client, "snapshot saved"),
            Err(reason) => tracing::warn!(index, %client, "a client did not get its whole snapshot: {reason}"),
        }
    });
    let mut reply = hyper::Response::new(reply::Body::Pieces(pieces));
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/x-gzip"));
    reply::show_freshness(&mut reply, archive.index, archive.freshness);
    Outcome::Ready(reply)
}

/// Passes the pieces of an archive on to the client, as long as it keeps up this pace: the archive holds the state of
/// its moment in memory. The error says why the client did not get all of them.
async fn pass_on(
    mut pieces: mpsc::Receiver<Bytes>,
    to: mpsc::Sender<Result<Bytes, CutShort>>,
    mut pace: Pace,
) -> Result<(), &'static str> {
    // Whatever fails on the way only closes the channel. The checksum at the end of gzip shows that nothing is missing.
    let mut checked = GzDecoder::new(io::sink());
    let mut is_intact = true;
    while let Some(piece) = pieces.recv().await {
        let bytes = piece.len();
        is_intact = is_intact && checked.write_all(&piece).is_ok();
        match tokio::time::timeout_at(pace.deadline(), to.send(Ok(piece))).await {
            Ok(Ok(())) => pace.add(bytes),
            Ok(Err(_)) => return Err("it disconnected"),
            Err(_) => {
                drop(pieces);
                // The client sees this when it reads on.
                let _ = to.send(Err(CutShort)).await;
                return Err("it read too slowly");
            }
        }
    }
    if is_intact && checked.try_finish().is_ok() {
        return Ok(());
    }
    let _ = to.send(Err(CutShort)).await;
    Err("its source failed before the end")
}

pub(super) async fn restore(call: Call) -> Result<Outcome, Refused> {
    let options = RestoreOptions { is_forced: call.parameters.has("force"), ..restore_plan::options(&call) };
    let is_reported = call.parameters.has("report");
    upload(call, options, is_reported).await
}

/// A route of its own, because an agent that doesn't know a parameter would restore the snapshot.
pub(super) async fn plan(call: Call) -> Result<Outcome, Refused> {
    let options = RestoreOptions { is_dry_run: true, ..restore_plan::options(&call) };
    upload(call, options, true).await
}

async fn upload(mut call: Call, options: RestoreOptions, is_reported: bool) -> Result<Outcome, Refused> {
    let restore = Restore::begin(&call.server.node, &call.parameters.first("dc"), call.caller(), call.peer)?;
    let restored = receive(&mut call, restore.with_options(options)?, Refused::from).await?;
    Ok(match &restored.plan {
        Some(plan) if is_reported => Outcome::Ready(call.json(&PlanView::of_restore(plan, &restored))),
        _ => Outcome::empty(),
    })
}

/// Restores the archive in the request's body.
pub(super) async fn receive(
    call: &mut Call,
    mut restore: Restore,
    refused: fn(RestoreError) -> Refused,
) -> Result<Restored, Refused> {
    let mut pace = Pace::of_archive(call.server.settings.stall_timeout);
    while let Some(piece) = pace.next_piece(&mut call.body).await? {
        let arrived = tokio::time::Instant::now();
        restore.feed(&piece).await.map_err(refused)?;
        pace.extend(arrived.elapsed());
    }
    let restored = restore.finish().await.map_err(refused)?;
    if restored.plan.as_ref().is_none_or(|plan| plan.is_done) {
        tracing::info!(index = restored.meta.index, client = %ClientAddress(call.peer), "snapshot restored");
        restored.log_losses();
    }
    Ok(restored)
}

impl From<RestoreError> for Refused {
    fn from(error: RestoreError) -> Self {
        match error {
            RestoreError::Propose(error) => error.into(),
            RestoreError::TooLarge { .. } => Self::too_large(error.to_string()),
            RestoreError::Foreign(_) => Self { status: StatusCode::CONFLICT, text: error.to_string().into() },
            other => Self::internal(format!("failed to restore the snapshot: {other}")),
        }
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests have a runtime of their own")]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn an_archive_whose_source_fails_does_not_end_like_a_whole_one() {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(b"an archive").unwrap();
        let whole = Bytes::from(encoder.finish().unwrap());
        for length in 0..=whole.len() {
            let (archive, pieces) = mpsc::channel(1);
            archive.send(whole.slice(..length)).await.unwrap();
            drop(archive);
            let (to, mut taken) = mpsc::channel(2);
            let passed = pass_on(pieces, to, Pace::of_archive(Duration::from_mins(1))).await;
            assert!(matches!(taken.recv().await, Some(Ok(_))));
            assert_eq!([passed.is_ok(), taken.recv().await.is_none()], [length == whole.len(); 2], "{length} bytes");
        }
    }

    #[tokio::test]
    async fn an_archive_that_is_taken_a_byte_now_and_then_is_let_go_of() {
        const STALL_TIMEOUT: Duration = Duration::from_millis(50);
        let (archive, pieces) = mpsc::channel(1);
        let (to, mut taken) = mpsc::channel(1);
        tokio::spawn(pass_on(pieces, to, Pace::of_archive(STALL_TIMEOUT)));
        let client = tokio::spawn(async move {
            let mut last = None;
            while let Some(piece) = taken.recv().await {
                last = Some(piece);
                tokio::time::sleep(STALL_TIMEOUT / 5).await;
            }
            last
        });
        while archive.send(Bytes::from_static(b"x")).await.is_ok() {}
        let last = client.await.expect("the client sees the end");
        assert!(matches!(last, Some(Err(CutShort))), "and can tell that it is not the archive's");
    }
}
