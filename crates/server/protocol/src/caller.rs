//! Who sends a request.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use quorate_state::{ANONYMOUS_SECRET, SecretDigest};

/// The caller. Answers are shared between requests of the same caller only.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Caller(Kind);

#[derive(Clone, Default, PartialEq, Eq, Hash)]
enum Kind {
    #[default]
    Anonymous,
    Holder(Arc<Presented>),
    Borrower(Arc<Presented>),
    Itself,
}

/// A secret that a caller presents. It is compared by its digest only.
struct Presented {
    secret: Box<str>,
    digest: SecretDigest,
}

impl PartialEq for Presented {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Eq for Presented {}

impl Hash for Presented {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.digest.hash(hasher);
    }
}

impl Caller {
    pub fn anonymous() -> Self {
        Self::default()
    }

    /// The holder of this secret; anonymous if the secret is empty.
    pub fn with_token(secret: &str) -> Self {
        if secret.is_empty() {
            return Self::anonymous();
        }
        Self(Kind::Holder(Arc::new(Presented { secret: secret.into(), digest: SecretDigest::of(secret) })))
    }

    /// The node itself, for its own housekeeping. It may do everything here, and a server may do everything on other
    /// servers. To a server, a client agent that claims this is anonymous.
    pub fn itself() -> Self {
        Self(Kind::Itself)
    }

    /// Whether this is the node itself.
    pub fn is_itself(&self) -> bool {
        self.0 == Kind::Itself
    }

    /// A caller that uses this one's token to read the catalog for others too. A server refuses its queries unless the
    /// token may read all services and nodes, so no answer is ever filtered.
    pub fn borrowed(&self) -> Self {
        if let Kind::Holder(presented) = &self.0 { Self(Kind::Borrower(presented.clone())) } else { self.clone() }
    }

    /// Whether its token is [borrowed](Self::borrowed).
    pub fn is_borrower(&self) -> bool {
        matches!(self.0, Kind::Borrower(_))
    }

    /// The secret, if there is one.
    pub fn token(&self) -> Option<&str> {
        match &self.0 {
            Kind::Holder(presented) | Kind::Borrower(presented) => Some(&presented.secret),
            Kind::Anonymous | Kind::Itself => None,
        }
    }

    /// The digest by which the caller's token is found.
    pub fn digest(&self) -> SecretDigest {
        static ANONYMOUS: std::sync::LazyLock<SecretDigest> =
            std::sync::LazyLock::new(|| SecretDigest::of(ANONYMOUS_SECRET));
        match &self.0 {
            Kind::Holder(presented) | Kind::Borrower(presented) => presented.digest,
            Kind::Anonymous | Kind::Itself => *ANONYMOUS,
        }
    }

    /// This caller, or `other` if this one has no token.
    pub fn or_else(self, other: impl FnOnce() -> Self) -> Self {
        if self.0 == Kind::Anonymous { other() } else { self }
    }
}

impl fmt::Debug for Caller {
    /// Without the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Kind::Anonymous => "Caller(anonymous)",
            Kind::Holder(_) => "Caller(with a token)",
            Kind::Borrower(_) => "Caller(with a borrowed token)",
            Kind::Itself => "Caller(the node itself)",
        })
    }
}
