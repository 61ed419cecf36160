//! Between JSON and the values of an archive.

use quorate_base::msgpack::{Value, put_map, put_text};
pub use quorate_mesh::archived::put;
use serde_json::Value as Json;

/// Floats represent every integer up to this one.
const FLOAT_INTEGER_MAX: f64 = (1_u64 << 53) as f64;

/// Converts a value to JSON. Nil fields are left out, because Go treats nil and absent alike.
pub fn to_json(value: &Value<'_>) -> Json {
    match value {
        Value::Nil => Json::Null,
        Value::Bool(flag) => (*flag).into(),
        Value::Unsigned(number) => (*number).into(),
        Value::Signed(number) => (*number).into(),
        // Go reads all numbers in arbitrary settings as floats, and writes whole ones without a fraction.
        Value::Float(number) if number.fract() == 0.0 && number.abs() < FLOAT_INTEGER_MAX => (*number as i64).into(),
        Value::Float(number) => (*number).into(),
        Value::Bytes(_) => value.text().into(),
        Value::List(items) => items.iter().map(to_json).collect(),
        Value::Map(pairs) => {
            let present = pairs.iter().filter(|(_, value)| *value != Value::Nil);
            Json::Object(present.map(|(name, value)| (name.text(), to_json(value))).collect())
        }
    }
}

/// Converts arbitrary settings to JSON. Nil fields are kept, because there a nil is a value like any other.
pub(crate) fn settings_to_json(value: &Value<'_>) -> Json {
    match value {
        Value::List(items) => items.iter().map(settings_to_json).collect(),
        Value::Map(pairs) => pairs.iter().map(|(name, value)| (name.text(), settings_to_json(value))).collect(),
        scalar => to_json(scalar),
    }
}

/// A field of a struct, unless it is absent or nil.
pub fn given<'v, 'a>(of: &'v Value<'a>, name: &str) -> Option<&'v Value<'a>> {
    of.fields().find(|(key, value)| *key == name.as_bytes() && **value != Value::Nil).map(|(_, value)| value)
}

/// A field of a struct; nil if it is absent.
pub fn field<'v, 'a>(of: &'v Value<'a>, name: &str) -> &'v Value<'a> {
    given(of, name).unwrap_or(&Value::Nil)
}

/// Writes a struct of which some fields are bytes, which JSON can't hold.
pub(crate) fn put_struct(out: &mut Vec<u8>, fields: &Json, binary: &[(&str, Vec<u8>)]) {
    let fields: Vec<_> = fields.as_object().into_iter().flatten().collect();
    put_map(out, fields.len() + binary.len());
    for (name, value) in fields {
        put_text(out, name.as_bytes());
        put(out, value);
    }
    for (name, bytes) in binary {
        put_text(out, name.as_bytes());
        put_text(out, bytes);
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::msgpack::Scan;
    use serde_json::json;

    use super::*;

    #[test]
    fn every_type_and_size_reads_back() {
        let long = "x".repeat(70_000);
        let numbers = [0_u64, 127, 128, 255, 256, 65_535, 65_536, u32::MAX.into(), 1 << 32, u64::MAX];
        let value = json!({
            "numbers": numbers, "negative": [-1, -32, -33, i64::MIN], "float": 1.5, "flags": [true, false],
            "texts": ["", "a", &long[..31], &long[..32], &long[..300], long], "many": vec![1; 70_000],
            "nested": {"deeper": {"empty": {}, "list": []}},
        });
        let mut bytes = Vec::new();
        put(&mut bytes, &value);
        assert_eq!(to_json(&Value::read(&bytes).expect("it is well formed")), value);
        let mut scan = Scan::default();
        assert_eq!(scan.end(&bytes), Ok(Some(bytes.len())));
    }
}
