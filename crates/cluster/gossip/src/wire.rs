//! The bytes of HashiCorp's memberlist and serf.
//!
//! Memberlist's messages ([`message`], [`codec`]) travel in datagrams ([`packet`]) and streams ([`stream`]). The
//! messages of serf ([`serf`]) travel inside: as [`message::Message::User`], as the payload of an acknowledgement, as a
//! member's `meta`, and as [`message::Exchange::user_state`].
//!
//! Everything here is decoded within bounds, as a copy, and without trusting a length. `tests/recorded` has what real
//! agents sent.

mod cipher;
pub mod codec;
mod compression;
mod fields;
mod frame;
mod kind;
pub mod message;
mod options;
pub mod packet;
pub mod serf;
pub mod stream;

pub use cipher::Nonce;
pub use fields::{Malformed, NAME_BYTES_MAX};
pub use options::{Dropped, LABEL_BYTES_MAX, Label, LabelTooLong, Options, Unsendable};
