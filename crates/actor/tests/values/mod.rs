//! A value arrives as it was sent, or is refused when it is sent.

mod cases;
mod model;
mod paths;
