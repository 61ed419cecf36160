//! Moves bytes between two sockets, in both directions, until both have ended: as they are, or through TLS.
//!
//! System calls cost more than encryption. So each step is one large read and one write, where a TLS stream would make
//! several calls for each record. The buffers for that belong to the thread: a connection keeps only what its receiver
//! did not take, and reads no more until that is gone.
//!
//! The end of one direction is passed on, and the other goes on. A failure is passed on as a reset.

pub(crate) mod plain;
mod side;
pub(crate) mod tls;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll};

use self::side::{Flow, READ_BYTES_MAX, Side};

thread_local! {
    static BUFFERS: RefCell<Buffers> = RefCell::new(Buffers { read: vec![0; READ_BYTES_MAX], decrypted: Vec::new() });
}

struct Buffers {
    read: Vec<u8>,
    decrypted: Vec<u8>,
}

/// How many bytes one direction has read.
type Step = Poll<io::Result<usize>>;

trait Relay {
    fn sides(&self) -> [&Side; 2];

    /// Takes a step in each direction that can.
    fn poll_steps(&mut self, context: &mut Context<'_>, buffers: &mut Buffers) -> [Step; 2];

    fn is_finished(&self) -> bool {
        let [one, other] = self.sides();
        match (one.flow, other.flow) {
            (Flow::Ended, Flow::Ended) => true,
            (Flow::Ended, _) => other.is_broken(),
            (_, Flow::Ended) => one.is_broken(),
            _ => false,
        }
    }
}

async fn drive(relay: &mut impl Relay) -> io::Result<()> {
    while !relay.is_finished() {
        let moved = poll_fn(|context| {
            let [one, other] = BUFFERS.with_borrow_mut(|buffers| relay.poll_steps(context, buffers));
            match (one?, other?) {
                (Poll::Ready(one), Poll::Ready(other)) => Poll::Ready(io::Result::Ok(one + other)),
                (Poll::Ready(count), _) | (_, Poll::Ready(count)) => Poll::Ready(Ok(count)),
                _ if relay.is_finished() => Poll::Ready(Ok(0)),
                _ => Poll::Pending,
            }
        });
        // A bulk transfer must not keep the other connections waiting.
        if moved.await? >= READ_BYTES_MAX {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}
