//! Each side of a session against a script.

mod answerer;
mod session;

use super::*;

fn frame(kind: Kind, flags: u16, stream: StreamId, length: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    Header { kind, flags, stream, length }.put(&mut bytes);
    bytes
}

fn data(stream: StreamId, flags: u16, body: &[u8]) -> Vec<u8> {
    [&frame(Kind::Data, flags, stream, body.len() as u32), body].concat()
}

/// Everything that a session wants to send now.
fn drain(mut poll_output: impl FnMut(&mut Vec<u8>)) -> Vec<u8> {
    let batches = std::iter::repeat_with(|| {
        let mut batch = Vec::new();
        poll_output(&mut batch);
        batch
    });
    batches.take_while(|batch| !batch.is_empty()).flatten().collect()
}
