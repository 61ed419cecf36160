//! What rules are about, and what they grant.

use strum::VariantArray;

/// What a rule is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Resource {
    /// Tokens, policies, roles and auth methods; also snapshots, which contain them.
    Acl,
    /// An agent's own operations, by its node's name.
    Agent,
    /// User events, by name.
    Event,
    /// Intentions, by the destination service's name. Their rules are written inside those of services.
    Intention,
    /// Keys.
    Key,
    /// The keys that encrypt gossip.
    Keyring,
    /// The service mesh.
    Mesh,
    /// Nodes and their own checks, by name.
    Node,
    /// Raft and autopilot.
    Operator,
    /// Peerings with other clusters.
    Peering,
    /// Prepared queries, by name.
    Query,
    /// Services and their checks, by name.
    Service,
    /// Sessions, by their node's name.
    Session,
}

impl Resource {
    pub const ALL: [Self; 13] = *Self::VARIANTS.as_array().unwrap();

    /// Its word in rules and messages.
    pub fn word(self) -> &'static str {
        self.into()
    }

    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|resource| resource.word() == word)
    }

    /// Whether its rules are for names. The others have one rule for everything: `operator = "read"`.
    pub fn has_names(self) -> bool {
        !matches!(self, Self::Acl | Self::Keyring | Self::Mesh | Self::Operator | Self::Peering)
    }

    /// Whether names that differ only in case stand for the same thing.
    pub fn ignores_case(self) -> bool {
        matches!(self, Self::Intention | Self::Node | Self::Query | Self::Service | Self::Session)
    }
}

/// What a caller wants to do. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Access {
    Read,
    /// `list`, only for keys: read all that is under a prefix.
    List,
    Write,
}

impl Access {
    /// Its word in rules and messages.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// What a rule says. Of two rules for the same thing, the greater one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// A grant that is not in lower case, such as `Read`. As in Consul, it yields to every other rule for the same thing.
    Capitalized(Access),
    Grant(Access),
    Deny,
}

impl Level {
    /// The level with this word, in any case.
    pub(crate) fn named(word: &str) -> Option<Self> {
        if word.eq_ignore_ascii_case("deny") {
            return Some(Self::Deny);
        }
        let all = [Access::Read, Access::List, Access::Write];
        let access = all.into_iter().find(|access| word.eq_ignore_ascii_case(access.word()))?;
        Some(if word == access.word() { Self::Grant(access) } else { Self::Capitalized(access) })
    }

    /// The most that it allows.
    pub(crate) fn granted(self) -> Option<Access> {
        match self {
            Self::Grant(access) | Self::Capitalized(access) => Some(access),
            Self::Deny => None,
        }
    }

    pub(crate) fn allows(self, wanted: Access) -> bool {
        self.granted() >= Some(wanted)
    }
}
