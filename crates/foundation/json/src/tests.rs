use std::collections::BTreeMap;

use serde_json::json;

use super::*;

/// Objects with the reserved key, each in the string of the next, and each inside 120 lists.
fn layered() -> String {
    let mut text = "0".to_owned();
    for _ in 0..100 {
        let escaped = text.replace('\\', "\\u005c").replace('"', "\\u0022");
        text = format!(r#"{}{{"{RESERVED_KEY}":"{escaped}"}}{}"#, "[".repeat(120), "]".repeat(120));
    }
    text
}

fn assert_refused<T: DeserializeOwned + std::fmt::Debug>(text: &str) {
    let error = from_str::<T>(text).unwrap_err().to_string();
    assert!(error.contains("is reserved"), "{error}");
}

#[test]
fn the_key_is_ordinary_in_a_free_form_tree() {
    let text = layered();
    let tree = value(&text).unwrap();
    assert!(has_reserved_key(&tree));
    assert_eq!(value(tree.to_string()).unwrap(), tree);
    assert_eq!(value(format!(r#"{{"{RESERVED_KEY}":"1"}}"#)).unwrap(), json!({RESERVED_KEY: "1"}));
}

#[test]
fn no_value_inside_a_type_sees_the_key() {
    #[derive(Debug, Deserialize)]
    #[expect(dead_code, reason = "only parsing matters")]
    enum Tagged {
        Newtype(Value),
        Tuple(u8, Option<Value>),
        Struct { field: Vec<Value> },
    }
    #[derive(Debug, Deserialize)]
    #[serde(untagged)]
    #[expect(dead_code, reason = "only parsing matters")]
    enum Untagged {
        Tree(Value),
    }
    let text = layered();
    assert_refused::<Value>(&text);
    assert_refused::<Untagged>(&text);
    assert_refused::<BTreeMap<String, Value>>(&format!(r#"{{"a":{text}}}"#));
    assert_refused::<Tagged>(&format!(r#"{{"Newtype":{text}}}"#));
    assert_refused::<Tagged>(&format!(r#"{{"Tuple":[1,{text}]}}"#));
    assert_refused::<Tagged>(&format!(r#"{{"Struct":{{"field":{text}}}}}"#));
    assert_refused::<Value>(r#"{"a":1,"\u0024serde_json::private::RawValue":"1"}"#);
    assert!(from_value::<Value>(value(&text).unwrap()).is_err());
}

#[test]
fn the_key_is_ordinary_in_typed_maps_and_free_form_fields() {
    #[derive(Deserialize)]
    struct Settings {
        labels: BTreeMap<String, String>,
        #[serde(deserialize_with = "free_form::optional")]
        rest: Option<Value>,
    }
    let object = json!({RESERVED_KEY: "1"});
    let settings: Settings = from_value(json!({"labels": object, "rest": object})).unwrap();
    assert_eq!(settings.labels[RESERVED_KEY], "1");
    assert_eq!(settings.rest, Some(object));
}

#[test]
fn verbatim_text_becomes_the_tree_that_it_spells() {
    assert_eq!(serde_json::to_string(&Verbatim(r#"{"b":1,"a":"\u0001$"}"#)).unwrap(), r#"{"b":1,"a":"\u0001$"}"#);
    for text in [layered(), r#"{"\u0024serde_json::private::RawValue":"1"}"#.to_owned()] {
        assert_eq!(serde_json::to_value(Verbatim(&text)).unwrap(), value(&text).unwrap());
    }
}

#[test]
fn nesting_is_limited() {
    let text = "[".repeat(100_000) + &"]".repeat(100_000);
    assert!(value(&text).unwrap_err().to_string().contains("recursion limit"));
}
