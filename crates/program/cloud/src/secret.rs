//! Text that must not be printed.

/// What is shown in place of a secret, as in Consul.
pub(crate) const HIDDEN: &str = "hidden";

/// A key, password or token.
#[derive(Clone, Default, PartialEq, Eq, derive_more::Debug, derive_more::From)]
#[debug("{HIDDEN}")]
#[from(String, &str)]
pub struct Secret(String);

impl Secret {
    /// The text itself.
    pub fn expose(&self) -> &str {
        &self.0
    }
}
