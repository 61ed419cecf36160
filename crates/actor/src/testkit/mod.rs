//! Tests of actors that neither sleep nor hope: [probes](Probe), and a clock that only moves when all actors wait.
//!
//! ```
//! use std::time::Duration;
//!
//! use quorate_actor::testkit::{self, Probe};
//! use quorate_actor::{Actor, Address, Context, Failure, Props, Reason};
//!
//! const HOUR: Duration = Duration::from_secs(3_600);
//!
//! /// Rings after an hour without a message.
//! struct Alarm(Address<&'static str>);
//!
//! impl Actor for Alarm {
//!     type Message = ();
//!
//!     async fn receive(&mut self, cx: &mut Context<Self>, (): ()) -> Result<(), Failure> {
//!         cx.set_receive_timeout(HOUR);
//!         Ok(())
//!     }
//!
//!     async fn timed_out(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
//!         cx.stop();
//!         Ok(self.0.tell("ring").await?)
//!     }
//! }
//!
//! // This takes no real time.
//! testkit::run(async |system| {
//!     let mut sleeper = Probe::new(&system);
//!     let address = sleeper.address();
//!     let alarm = system.spawn(Props::new(move || Alarm(address.clone()))).unwrap();
//!     alarm.tell(()).await.unwrap();
//!
//!     sleeper.expect_none(HOUR - Duration::from_secs(1)).await;
//!     assert_eq!(sleeper.expect().await, "ring");
//!     assert_eq!(sleeper.expect_terminated(&alarm.pid()).await, Reason::Stopped);
//! });
//! ```
//!
//! The virtual clock is tokio's, so `#[tokio::test(start_paused = true)]` does as well as [`run`]. It jumps ahead while
//! a task waits for a socket or another thread, so test such code on the real clock. Probes work on both.

mod probe;

use std::time::Duration;

pub use self::probe::{PATIENCE, Probe};
use crate::system::System;

/// The step of tokio's timers.
const TICK: Duration = Duration::from_millis(1);

/// The virtual time after which a test is taken to hang: a year. Tokio's timers reach a little over two.
const HANGS_AFTER: Duration = Duration::from_secs(365 * 24 * 3_600);

/// Runs a test with a new system, on one thread and a virtual clock. Each run makes the same random choices.
///
/// # Panics
/// If the test does, or if it has not ended after a year of virtual time. So a deadlock fails at once.
pub fn run<T>(test: impl AsyncFnOnce(System) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime without IO needs nothing from the system").block_on(async {
        let test = test(System::builder().seed(0).build());
        tokio::time::timeout(HANGS_AFTER, test).await.expect("the test waits for something that never happens")
    })
}

/// Moves the virtual clock forward. Timers fire in their order on the way, and the actors handle what follows from
/// each.
///
/// What is due exactly at the end may not have been handled yet; [`settle`] waits for it.
pub async fn advance(time: Duration) {
    tokio::time::sleep(time).await;
}

/// Waits until no actor has anything to do. That takes a millisecond on the virtual clock, and means nothing on the
/// real one.
pub async fn settle() {
    advance(TICK).await;
}
