//! Where a deployment keeps what in Quorate's key/value store.

use super::builds::BuildId;

/// The keys of one deployment in the key/value store of Quorate or Consul. `NAME` is the name of its system.
///
/// | key | value | written by |
/// |---|---|---|
/// | `quorate-grid/NAME/descriptor` | the [text](crate::Descriptor::parse) of a descriptor | you |
/// | `quorate-grid/NAME/hosts/HOST/SESSION` | a [`Status`](super::Status) as JSON | each host, while it lives |
/// | `quorate-grid/NAME/builds/BUILD` | a [schema](crate::schema::Schema::json) as JSON | each host, when it joins |
/// | `quorate-grid/NAME/journal/…` | snapshots | the subsystems |
///
/// ```
/// # use quorate_grid::deployment::Keys;
/// assert_eq!(Keys::new("logs").descriptor(), "quorate-grid/logs/descriptor");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys(String);

impl Keys {
    /// What the keys of all deployments begin with.
    pub const PREFIX: &str = "quorate-grid/";

    /// The size of the largest value that the store takes by default.
    pub const VALUE_BYTES_MAX: usize = 512 << 10;

    /// The keys of the system with this name. A slash in it becomes `~2F`.
    pub fn new(name: &str) -> Self {
        Self(format!("{}{}/", Self::PREFIX, part(name)))
    }

    /// The key of the descriptor.
    pub fn descriptor(&self) -> String {
        format!("{}descriptor", self.0)
    }

    /// What the keys of all statuses begin with.
    pub fn hosts(&self) -> String {
        format!("{}hosts/", self.0)
    }

    /// The key of a host's status. It names the session, so a new process never waits for the lock of a dead one.
    pub fn host(&self, name: &str, session: &str) -> String {
        format!("{}{}/{}", self.hosts(), part(name), part(session))
    }

    /// What the keys of all schemas begin with.
    pub fn builds(&self) -> String {
        format!("{}builds/", self.0)
    }

    /// The key of a build's schema.
    pub fn build(&self, id: BuildId) -> String {
        format!("{}{id}", self.builds())
    }

    /// The prefix of the journal.
    pub fn journal(&self) -> String {
        format!("{}journal", self.0)
    }
}

/// A name as one part of a key. Consul would remove a part that is empty or has only dots.
fn part(name: &str) -> String {
    if matches!(name, "" | "." | "..") { format!("~{name}") } else { name.replace('/', "~2F") }
}
