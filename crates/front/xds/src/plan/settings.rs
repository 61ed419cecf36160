//! The keys of a proxy's free-form `Config` that only Envoy has, read as leniently as Consul does.

use quorate_mesh::Tree as _;
use serde_json::Value;

#[derive(Clone, Copy)]
pub(super) struct Settings<'a>(pub(super) &'a Value);

impl<'a> Settings<'a> {
    /// A key may also be spelled like `MaxConnections`.
    fn get(self, key: &str) -> &'a Value {
        let letters = |text: &str| text.replace('_', "").to_ascii_lowercase();
        let respelled = || self.0.pairs().find(|(other, _)| letters(other) == letters(key)).map(|(_, value)| value);
        self.0.get(key).or_else(respelled).unwrap_or(&Value::Null)
    }

    pub(super) fn text(self, key: &str) -> &'a str {
        self.get(key).as_str().unwrap_or_default()
    }

    pub(super) fn flag(self, key: &str) -> bool {
        *self.get(key) == true || self.text(key) == "true"
    }

    /// HCL makes a list of one out of a block.
    pub(super) fn block(self, key: &str) -> Self {
        Self(self.get(key).get(0).unwrap_or(self.get(key)))
    }

    /// A number that is not negative, also in a string.
    fn number(self, key: &str) -> Option<u64> {
        let value = self.get(key);
        value.as_f64().or_else(|| value.as_str()?.parse().ok()).filter(|number| *number >= 0.0).map(|it| it as u64)
    }

    /// A number that fits Envoy's fields.
    pub(super) fn count(self, key: &str) -> Option<u32> {
        self.number(key).map(|number| u32::try_from(number).unwrap_or(u32::MAX))
    }

    /// A number for which zero means that it is not set.
    pub(super) fn positive(self, key: &str) -> Option<u32> {
        self.count(key).filter(|count| *count > 0)
    }
}
