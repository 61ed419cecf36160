//! Messages that wait at the same time share a write to the socket.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{self, Poll};

use quorate_actor::remote::{Listener, Network, Pending, Stream};
use tokio::io::{AsyncWrite, join, split};

use crate::remote::*;

/// A network, or the writing half of one of the connections that it has dialed.
struct Counted<T> {
    inner: T,
    writes: Arc<AtomicUsize>,
}

impl Network for Counted<World> {
    fn connect(&self, node: &str) -> Pending<'static, Box<dyn Stream>> {
        let (dial, writes) = (self.inner.connect(node), self.writes.clone());
        Box::pin(async {
            let (reader, inner) = split(dial.await?);
            Ok(Box::new(join(reader, Counted { inner, writes })) as Box<dyn Stream>)
        })
    }

    fn listen(&self, address: &str) -> Pending<'static, Box<dyn Listener>> {
        self.inner.listen(address)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Counted<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.writes.fetch_add(1, Ordering::Relaxed);
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[test]
fn a_burst_of_messages_takes_one_write_and_a_single_one_does_not_wait_for_more() {
    testkit::run(async |_| {
        let (world, writes) = (World::default(), Arc::new(AtomicUsize::new(0)));
        let a = start(world.node("a:1").network(Counted { inner: world.clone(), writes: writes.clone() })).await;
        let b = start(world.node("b:1")).await;
        let (mut receiver, address) = (Probe::<Note>::named(b.system(), "receiver"), a.address("b:1", "receiver"));
        ping(&echo_on(&a, "b:1")).await.unwrap();
        for burst in [1, 500] {
            testkit::settle().await;
            let (before, sent_at) = (writes.load(Ordering::Relaxed), tokio::time::Instant::now());
            (0..burst).for_each(|number| address.try_tell(Note::Number(number)).unwrap());
            for number in 0..burst {
                assert_eq!(receiver.expect().await.number(), number);
            }
            assert_eq!((writes.load(Ordering::Relaxed) - before, sent_at.elapsed()), (1, Duration::ZERO), "{burst}");
        }
    });
}
