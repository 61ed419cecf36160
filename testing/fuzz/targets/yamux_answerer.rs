//! The frames that Consul's agents send. A call is abandoned only while it is open, whole frames go out, and all that
//! was charged is given back.

#![no_main]

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use libfuzzer_sys::fuzz_target;
use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_consul_rpc::Budget;
use quorate_consul_rpc::yamux::{Answer, Answerer, Event, FrameReader, StreamId};

/// Room for a few calls.
const ACCOUNT_BYTES: usize = 64 << 10;
/// Longer than a stream's window.
static LONG_ANSWER: [u8; 300_000] = [0; 300_000];

fuzz_target!(|bytes: &[u8]| {
    for piece_bytes in [1, 29, usize::MAX] {
        let [streams, calls] = [(); 2].map(|()| Account::new(ACCOUNT_BYTES, &Registry::default()));
        let budget = Budget { streams, calls, client: Some([192, 0, 2, 1].into()), request_bytes_max: 100 };
        serve(&budget, bytes.chunks(piece_bytes));
        assert_eq!((budget.streams.bytes(), budget.calls.bytes()), (0, 0));
    }
});

/// A piece arrives every second. Stream 1 gets a short answer, stream 3 a long one, and the others none.
fn serve<'a>(budget: &Budget, pieces: impl Iterator<Item = &'a [u8]>) {
    let (mut session, mut open) = (Answerer::new(budget.clone()), BTreeMap::<StreamId, _>::new());
    for (now, piece) in (0..).map(Duration::from_secs).zip(pieces) {
        if session.handle_input(now, piece).is_err() || session.handle_timeout(now).is_err() {
            return;
        }
        while let Some((id, event)) = session.poll_event() {
            match event {
                Event::Called(request) => assert!(open.insert(id, request).is_none()),
                Event::Abandoned => assert!(open.remove(&id).is_some()),
            }
        }
        assert!(budget.streams.bytes() <= ACCOUNT_BYTES / 4);
        for (id, length) in [(1, 1), (3, LONG_ANSWER.len())] {
            let Some(request) = open.remove(&id) else { continue };
            let bytes = Bytes::new().chain(Bytes::from_static(&LONG_ANSWER[..length]));
            session.answer(now, id, Answer { bytes, charge: request.ok().map(|request| request.into_charge()) });
        }
        let mut batch = Vec::new();
        session.poll_output(&mut batch);
        let mut rest = &batch[..];
        while !rest.is_empty() {
            assert!(FrameReader::default().next(&mut rest).unwrap().unwrap().is_last);
        }
    }
}
