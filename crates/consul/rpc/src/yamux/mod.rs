//! HashiCorp's yamux, which carries many streams over one connection.
//!
//! [`Header`] and [`FrameReader`] know the bytes, which are the same in both directions. [`Session`] is the side that
//! makes calls, and [`Answerer`] the side that answers them.
//!
//! **Invariant:** there is no task, socket, clock or randomness here. Time is an argument.

mod answerer;
mod frame;
mod session;
mod stream;
#[cfg(test)]
mod tests;

pub use self::answerer::{Answer, Answerer, Event};
pub(crate) use self::answerer::{SILENCE_MAX, TRANSFER_MAX};
pub use self::frame::{ACK, Chunk, FIN, FrameReader, Header, Kind, RST, SYN, StreamId};
pub use self::session::{Failure, Limits, Outcome, Session};
pub use self::stream::{Framing, Progress};
