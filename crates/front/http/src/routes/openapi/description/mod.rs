//! The description of the API, from which a test writes `openapi.json` and the pages in `docs/reference/api`.
//!
//! To describe a new route:
//! 1. Add an operation to its file in `topics`. Its permission and its parameters come from the table of routes.
//! 2. Add a request and its answer to the topic's file in `tests/examples`.
//! 3. Run `UPDATE=1 cargo test -p quorate-http openapi::`, and review the diff.
//!
//! `testing/acceptance/openapi/run` then holds a real agent to the result.

mod derived;
mod document;
mod examples;
mod operation;
mod pages;
mod schema;
mod shared;
mod tables;
mod tests;
mod topics;
