//! Writes a tree as the API shows it: with the fields in the order of their table, and zeros where Consul has them.

use std::fmt::Write as _;

use serde_json::Value;

use crate::shape::{Field, Shape, Shown};
use crate::tree::is_zero;

pub(crate) fn encode(value: &Value, shape: Shape) -> String {
    let mut out = String::new();
    put(&mut out, value, shape);
    out
}

fn put(out: &mut String, value: &Value, shape: Shape) {
    match (shape, value) {
        (Shape::Record(fields), _) => {
            out.push('{');
            for field in fields.iter().filter(|field| is_shown(field, &value[field.name])) {
                out.extend(["\"", field.name, "\":"]);
                put(out, &value[field.name], field.shape);
                out.push(',');
            }
            close(out, '}');
        }
        (Shape::Map(of), Value::Object(pairs)) => {
            out.push('{');
            for (key, item) in pairs {
                let _infallible = write!(out, "{}:", Value::from(key.as_str()));
                put(out, item, *of);
                out.push(',');
            }
            close(out, '}');
        }
        (Shape::List(of), Value::Array(items)) => {
            out.push('[');
            for item in items {
                put(out, item, *of);
                out.push(',');
            }
            close(out, ']');
        }
        (Shape::Text | Shape::Lower | Shape::Upper, Value::Null) => out.push_str("\"\""),
        (Shape::Flag, Value::Null) => out.push_str("false"),
        (Shape::Int | Shape::Count | Shape::Float | Shape::Percent | Shape::Nanoseconds, Value::Null) => out.push('0'),
        _ => {
            let _infallible = write!(out, "{value}");
        }
    }
}

fn is_shown(field: &Field, value: &Value) -> bool {
    match field.shown {
        Shown::Always => true,
        Shown::IfSet => !is_zero(value),
        Shown::IfGiven => !value.is_null(),
        Shown::Never => false,
    }
}

fn close(out: &mut String, bracket: char) {
    if out.ends_with(',') {
        out.pop();
    }
    out.push(bracket);
}
