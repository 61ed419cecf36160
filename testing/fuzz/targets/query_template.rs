//! Templates of prepared queries: a name, a regular expression and a text, each on a line. What is filled in is
//! bounded.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_node::Templates;
use quorate_state::{PreparedQuery, QUERY_BYTES_MAX};

fuzz_target!(|input: &str| {
    let Some((name, rest)) = input.split_once('\n') else { return };
    let Some((regexp, text)) = rest.split_once('\n') else { return };
    let mut template = PreparedQuery::default();
    template.template.kind = "name_prefix_match".to_owned();
    template.template.regexp = regexp.to_owned();
    template.selector.service = text.to_owned();
    if let Ok(query) = Templates::default().fill_in(&template, name) {
        assert!(query.selector.service.len() <= text.len() + QUERY_BYTES_MAX);
    }
});
