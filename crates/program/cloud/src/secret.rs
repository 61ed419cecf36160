//! Text that must not be printed.

/// What is shown in place of a secret, as in Consul.
pub(crate) const HIDDEN: &str = "hidden";

/// A key, password or token.
#[derive(Clone, Default, PartialEq, Eq, derive_more::Debug)]
#[debug("{HIDDEN}")]
pub struct Secret(String);

impl Secret {
    /// The text itself.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}
