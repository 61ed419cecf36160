//! A value arrives as it was sent, or is refused when it is sent.

mod cases;
pub(crate) mod model;
mod paths;
mod settings;
