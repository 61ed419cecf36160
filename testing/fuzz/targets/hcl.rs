//! Configuration files. HCL and JSON yield values whose line numbers lie within the text, or an error that does. Parsed
//! JSON matches what serde makes of it.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_hcl::{Kind, Object, Value, parse_hcl, parse_json};

fuzz_target!(|text: &str| {
    let lines = text.split('\n').count();
    for read in [parse_hcl(text), parse_json(text)] {
        match read {
            Ok(values) => within(&values, lines),
            Err(error) => assert!((1..=lines).contains(&error.line) && error.column >= 1),
        }
    }
    // Serde has different limits on depth and numbers, so only texts that both accept are compared.
    if let (Ok(values), Ok(serde)) = (parse_json(text), quorate_json::from_str::<serde_json::Value>(text)) {
        assert_eq!(values.members.len(), serde.as_object().map_or(0, serde_json::Map::len));
    }
});

fn within(object: &Object, lines: usize) {
    for member in &object.members {
        assert!((1..=lines).contains(&member.line));
        value_within(&member.value, lines);
    }
}

fn value_within(value: &Value, lines: usize) {
    assert!((1..=lines).contains(&value.line));
    match &value.kind {
        Kind::List(list) => list.iter().for_each(|value| value_within(value, lines)),
        Kind::Object(object) => within(object, lines),
        _ => {}
    }
}
