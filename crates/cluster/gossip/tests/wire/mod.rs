//! Whatever can be sent is read again unchanged; whatever else arrives is refused, within bounds.

mod any;
mod packets;
mod serf;
mod streams;
