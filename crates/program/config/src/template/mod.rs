//! Address templates, as in HashiCorp's go-sockaddr: `{{ GetPrivateIP }}`, `{{ GetInterfaceIP "eth0" }}`,
//! `{{ GetAllInterfaces | include "type" "IPv4" | sort "size" | attr "address" }}`.
//!
//! ```text
//! template = { text | "{{" pipeline "}}" }
//! pipeline = call { "|" call }             the result of one is the last argument of the next
//! call     = "." | function { argument }
//! argument = text in quotes or backquotes | number | "(" pipeline ")"
//! ```
//!
//! - [`grammar`]: text to pipelines;
//! - [`functions`]: what each function gives;
//! - [`select`]: which addresses pass a filter, and in which order;
//! - [`networks`]: the networks that RFCs reserve;
//! - [`interfaces`]: the addresses that this machine has.

mod functions;
mod grammar;
pub mod interfaces;
mod networks;
mod select;

#[cfg(test)]
mod tests;

use self::interfaces::{Addresses, InterfaceAddress};

/// What a part of a pipeline gives.
#[derive(Clone, Debug)]
enum Value {
    Addresses(Addresses),
    Text(String),
    Number(i64),
}

/// Whether a string contains a template.
pub(crate) fn is_template(text: &str) -> bool {
    text.contains("{{")
}

/// The string that a template gives on a machine with these addresses. An error is the end of a sentence about the
/// template.
pub fn expand(template: &str, addresses: &[InterfaceAddress]) -> Result<String, String> {
    let mut expanded = String::new();
    for part in grammar::parse(template)? {
        match part {
            grammar::Part::Text(text) => expanded.push_str(text),
            grammar::Part::Pipeline(pipeline) => match evaluate(&pipeline, addresses)? {
                Value::Text(text) => expanded.push_str(&text),
                Value::Number(number) => expanded.push_str(&number.to_string()),
                Value::Addresses(_) => {
                    return Err("the template gives interfaces; end it with attr or join to get a string".to_owned());
                }
            },
        }
    }
    Ok(expanded)
}

fn evaluate(pipeline: &[grammar::Call], all: &[InterfaceAddress]) -> Result<Value, String> {
    let mut result = None;
    for call in pipeline {
        let mut arguments = Vec::new();
        for argument in &call.arguments {
            arguments.push(match argument {
                grammar::Argument::Text(text) => Value::Text(text.clone()),
                grammar::Argument::Number(number) => Value::Number(*number),
                grammar::Argument::Pipeline(inner) => evaluate(inner, all)?,
            });
        }
        arguments.extend(result.take());
        result = Some(functions::call(&call.function, arguments, all)?);
    }
    result.ok_or_else(|| "a template is empty".to_owned())
}
