//! HCL 1 and JSON, parsed to one tree of values that knows the line of each.
//!
//! HCL 1 is the language of Consul's configuration files. The behaviour is that of `github.com/hashicorp/hcl` v1.0.0 when it
//! decodes to untyped values; `tests/against_go.rs` compares the two. It is not HCL 2: there are no expressions, `${...}` is
//! plain text, and a line may have several attributes.
//!
//! What to know about the values:
//! - An object in an object is a list of objects, usually of one. If its key is repeated, the list has one more, since blocks
//!   and attributes look the same. A repeated list is appended to the first one. Any other repeated value replaces the first.
//! - A block with labels (`service "web" { }`) is an object with the label as its only key.
//! - A file that begins with `{` is JSON.
//!
//! ```
//! let values = quorate_hcl::parse_hcl("ports { http = 8500 }\nretry_join = [\"a\"]").unwrap();
//! let ports = values.get("ports").unwrap();
//! assert_eq!(ports.line, 1);
//! assert_eq!(values.get("retry_join").unwrap().value.line, 2);
//! ```

mod cursor;
mod decode;
mod error;
mod hcl;
mod json;
mod number;
mod quoted;
pub mod syntax;
mod token;
mod value;

pub use error::{Error, Problem};
use json::TrailingComma;
pub use value::{Kind, Member, Object, Value};

/// How deep objects and lists may be nested. Real files have fewer than ten levels; each level takes some stack.
pub const DEPTH_MAX: usize = 100;

/// Parses HCL 1, or JSON if the text begins with `{`.
pub fn parse_hcl(text: &str) -> Result<Object, Error> {
    if is_json(text) { parse_json(text) } else { decode::object(hcl::parse(text)?) }
}

/// Parses a JSON object. As in Go, the last value of a repeated key counts.
pub fn parse_json(text: &str) -> Result<Object, Error> {
    json::parse(text, TrailingComma::Refused).map(json::decode)
}

/// Parses HCL 1 or JSON for readers with their own rules for repeated keys. JSON may have trailing commas, as it may
/// for HCL's own library. A byte order mark is skipped: such texts also arrive over the API, straight from a file.
pub fn parse_syntax(text: &str) -> Result<Vec<syntax::Item>, Error> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if is_json(text) { json::parse(text, TrailingComma::Allowed) } else { hcl::parse(text) }
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}
