//! What memberlist sends over streams, with serf's part of it. Whatever can be read is written and read again
//! unchanged.

#![no_main]

use std::task::{Context, Poll, Waker};

use libfuzzer_sys::fuzz_target;
use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_gossip::keyring::Keyring;
use quorate_gossip::wire::Options;
use quorate_gossip::wire::serf::State;
use quorate_gossip::wire::stream::{Frame, Turn, receive, seal};

fuzz_target!(|bytes: &[u8]| {
    let Some(frame) = received(bytes) else { return };
    if let Frame::Exchange(exchange) = &frame
        && let Ok(state) = State::decode(&exchange.user_state)
    {
        assert_eq!(State::decode(&state.encode()), Ok(state));
    }
    // It may have been just short enough to be read.
    if let Ok(again) = seal(&frame, Turn::Request, [0; 12], &Keyring::default(), &Options::default()) {
        assert_eq!(received(&again), Some(frame));
    }
});

/// Reading from memory never waits.
fn received(mut bytes: &[u8]) -> Option<Frame> {
    let (keyring, options) = (Keyring::default(), Options::default());
    let mut charge = Account::new(usize::MAX, &Registry::default()).open(None);
    let mut receiving = std::pin::pin!(receive(&mut bytes, Turn::Request, &keyring, &options, &mut charge));
    match receiving.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(sealed) => sealed.ok()?.open(&keyring, &options).ok(),
        Poll::Pending => panic!("it waits"),
    }
}
