//! The keys that environment variables set, so that secrets need not be in files or on command lines.

use serde_json::Value;

use super::findings::{Finding, Findings};
use super::merge::Merged;
use super::{Entry, Origin, Shape, input, keys};

const VARIABLES: [(&str, &str); 3] =
    [("QUORATE_INIT_SECRET", "init.secret"), ("QUORATE_INSECURE", "insecure"), ("QUORATE_JOIN_TOKEN", "join_token")];

/// Adds the variables whose keys are not set.
pub(super) fn add_to(merged: &mut Merged, variable: impl Fn(&str) -> Option<String>, findings: &mut Findings) {
    for (name, path) in VARIABLES {
        let (Some(text), Some(key)) = (variable(name), keys::find(path)) else { continue };
        let origin = Origin::Named(name);
        let value = match (key.kind, input::trim(&text).to_ascii_lowercase().as_str()) {
            (Shape::Bool, "1" | "true") => Value::from(true),
            (Shape::Bool, "0" | "false") => Value::from(false),
            (Shape::Bool, _) => {
                findings.errors.push(Finding::about(&origin, "it must be 1 or 0"));
                continue;
            }
            _ => Value::from(text),
        };
        merged.entry(key.path).or_insert(Entry::new(key, value, origin));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_yes_opens_an_agent() {
        let insecure = |text: &str| {
            let (mut merged, mut findings) = Default::default();
            add_to(&mut merged, |name| (name == "QUORATE_INSECURE").then(|| text.to_owned()), &mut findings);
            findings.into_warnings().map(|_| merged["insecure"].value == true).map_err(|error| error.to_string())
        };
        assert_eq!(["1", "True ", "0", "false"].map(insecure), [Ok(true), Ok(true), Ok(false), Ok(false)]);
        assert_eq!(insecure("no").unwrap_err(), "QUORATE_INSECURE: it must be 1 or 0");
    }
}
