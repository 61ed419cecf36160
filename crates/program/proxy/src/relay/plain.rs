//! Relays bytes as they are.

use std::io;
use std::task::{Context, Poll, ready};

use super::{Buffers, Flow, Relay, Side, Step, drive};
use crate::socket::Stream;

/// Relays a connection. `greeting` has already been read from the server.
pub(crate) async fn run(client: Stream, server: Stream, greeting: Vec<u8>) -> io::Result<()> {
    let mut relay = PlainRelay { client: Side::new(client), server: Side::new(server) };
    relay.client.queue(&greeting);
    drop(greeting);
    drive(&mut relay).await
}

struct PlainRelay {
    client: Side,
    server: Side,
}

impl Relay for PlainRelay {
    fn sides(&self) -> [&Side; 2] {
        [&self.client, &self.server]
    }

    fn poll_steps(&mut self, context: &mut Context<'_>, buffers: &mut Buffers) -> [Step; 2] {
        let Self { client, server } = self;
        [poll_copy(server, client, context, &mut buffers.read), poll_copy(client, server, context, &mut buffers.read)]
    }
}

fn poll_copy(from: &mut Side, to: &mut Side, context: &mut Context<'_>, buffer: &mut [u8]) -> Step {
    ready!(to.poll_drain(context));
    let count = ready!(from.poll_read(context, buffer))?;
    if count == 0 {
        to.flow = Flow::Ending;
    }
    to.send(context, &buffer[..count]);
    Poll::Ready(Ok(count))
}
