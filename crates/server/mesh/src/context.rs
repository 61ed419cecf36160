//! What a server knows about a request, and why it may refuse one.

use quorate_acl::{Access, Resource};

use crate::error::InvalidEntry;

/// Where a request is answered, and for whom.
pub struct Context<'a> {
    /// The server's datacenter.
    pub datacenter: &'a str,
    /// The host in the SPIFFE ids of this cluster; empty until there is a CA.
    pub trust_domain: &'a str,
    /// Whether a connection is allowed if no intention matches.
    pub allows_by_default: bool,
    /// Whether the caller has a permission.
    pub allows: &'a dyn Fn(Resource, Access, &str) -> bool,
}

/// A permission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need {
    /// What it is about.
    pub resource: Resource,
    /// What it allows.
    pub access: Access,
    /// Empty for a resource without names.
    pub name: String,
}

/// Why a write is refused. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The caller lacks this permission.
    Denied(Need),
    /// The entry is wrong, or doesn't fit the others.
    Invalid(String),
}

impl Need {
    pub(crate) fn new(resource: Resource, access: Access, name: &str) -> Self {
        Self { resource, access, name: if resource.has_names() { name.to_owned() } else { String::new() } }
    }
}

impl Context<'_> {
    pub(crate) fn require(&self, need: Need) -> Result<(), Error> {
        if (self.allows)(need.resource, need.access, &need.name) { Ok(()) } else { Err(Error::Denied(need)) }
    }
}

impl From<InvalidEntry> for Error {
    fn from(InvalidEntry(text): InvalidEntry) -> Self {
        Self::Invalid(text)
    }
}

impl From<String> for Error {
    fn from(text: String) -> Self {
        Self::Invalid(text)
    }
}

/// The result of a validation. The error is for the client.
pub(crate) type Checked = Result<(), InvalidEntry>;

/// Returns a formatted error unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($text:tt)+) => {{
        let holds: bool = $condition;
        if !holds {
            return Err(std::fmt::format(format_args!($($text)+)).into());
        }
    }};
}
pub(crate) use ensure;

/// How many errors one message lists.
pub(crate) const ERRORS_MAX: usize = 20;

/// Fails if there are errors, and lists them as Consul does.
pub(crate) fn none_of(errors: &[String]) -> Checked {
    let listed = errors[..errors.len().min(ERRORS_MAX)].join("\n\t* ");
    match errors.len() {
        0 => Ok(()),
        1 => Err(format!("1 error occurred:\n\t* {listed}\n\n").into()),
        count => Err(format!("{count} errors occurred:\n\t* {listed}\n\n").into()),
    }
}
