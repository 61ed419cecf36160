//! One line of the timeline.

use quorate_state::history::{Author, Log};
use quorate_state::{CheckStatus, Index, Key};

/// What a line is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "lowercase")]
pub enum Kind {
    /// Keys.
    Key,
    /// A config entry.
    Config,
    /// An ACL entry.
    Acl,
    /// A node that came, went, failed or returned.
    Member,
    /// An instance that was registered, changed or deregistered.
    Service,
    /// The status of a check.
    Health,
    /// A lost lock.
    Lock,
    /// A new leader.
    Election,
    /// A recovery of a database.
    Database,
    /// A restore, or the history's settings.
    Cluster,
}

impl Kind {
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    /// Its name in the API.
    pub fn word(self) -> &'static str {
        self.into()
    }

    pub(super) fn log(self) -> Log {
        match self {
            Self::Key => Log::Keys,
            Self::Config => Log::Config,
            Self::Acl => Log::Acl,
            Self::Member | Self::Service | Self::Health | Self::Lock => Log::Catalog,
            Self::Election | Self::Database | Self::Cluster => Log::Cluster,
        }
    }
}

/// One thing that happened, or the last of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub index: Index,
    /// Its time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Who asked for it.
    pub author: Author,
    /// What it is about.
    pub kind: Kind,
    /// What happened, for people.
    pub text: String,
    /// Its node; empty if it has none, like the next.
    pub node: String,
    pub service: String,
    /// The id of its check or instance, `KIND/NAME` of its config entry, or its database cluster.
    pub name: String,
    /// Its key, or the prefix of several.
    pub key: Option<Key>,
    /// How many keys it changed.
    pub keys: usize,
    /// The check's status before the line's first change; `None` if the check was new.
    pub from: Option<CheckStatus>,
    /// The check's status afterwards; `None` if it is gone.
    pub to: Option<CheckStatus>,
    /// The check's output. For a run, that of its last failure.
    pub output: String,
    /// How many changes the line stands for.
    pub count: usize,
    /// When the first of them was made.
    pub first_ms: u64,
    /// Whether earlier changes of its subject were dropped, because there were too many.
    pub follows_gap: bool,
}

impl Line {
    pub(super) fn bytes(&self) -> usize {
        let texts = [&self.text, &self.node, &self.service, &self.name, &self.output].map(String::len);
        size_of::<Self>() + texts.iter().sum::<usize>() + self.key.as_ref().map_or(0, |key| key.as_bytes().len())
    }
}
