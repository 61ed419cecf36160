//! Entries of cloud auto-join, and what clouds answer. Whatever is logged about them is one line. Nothing is contacted.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_cloud::join::Query;

fuzz_target!(|data: &[u8]| {
    let shown = Query::parse(&String::from_utf8_lossy(data)).map_or_else(|error| error, |query| query.to_string());
    assert!(!shown.contains('\n'));
    // This reads it as JSON, and then as XML.
    let answer = http::Response::new(bytes::Bytes::copy_from_slice(data));
    assert!(!quorate_cloud::refusal(&answer).to_string().contains('\n'));
});
