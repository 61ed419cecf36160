//! What a route declares about its requests. Dispatch, the logs and the OpenAPI document all read this.

/// What a parameter holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It is on or off, and needs no value to be on. One that is off never reaches the handler.
    Flag,
    /// `true` or `false`.
    Boolean,
    /// A whole number from 0.
    Number,
    /// A whole number from the first to the second.
    Between(u64, u64),
    /// A duration, such as `1m30s`.
    Duration,
    /// One of these words.
    Words(&'static [&'static str]),
    /// A name or other text.
    Text,
    /// A UUID.
    Id,
    /// The accessor of a token, which people confuse with its secret.
    Accessor,
    /// Text that no log may show.
    Secret,
}

/// A parameter of the query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter {
    pub name: &'static str,
    /// What it holds.
    pub kind: Kind,
    /// What it does, in Markdown, with links that are relative to `docs/reference/api`.
    pub meaning: &'static str,
    /// Whether the handler refuses a request without it.
    pub is_required: bool,
    /// Whether it may have several values, all of which count.
    pub is_repeated: bool,
    /// Whether a write takes it without a value. Otherwise that is taken for a variable that was not set.
    pub may_be_empty: bool,
    /// Whether it is accepted although it changes nothing. It never reaches the handler.
    pub is_harmless: bool,
}

impl Parameter {
    pub(crate) const fn new(name: &'static str, kind: Kind, meaning: &'static str) -> Self {
        Self { name, kind, meaning, is_required: false, is_repeated: false, may_be_empty: false, is_harmless: false }
    }

    pub(crate) const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    pub(crate) const fn repeated(self) -> Self {
        Self { is_repeated: true, ..self }
    }

    pub(crate) const fn or_empty(self) -> Self {
        Self { may_be_empty: true, ..self }
    }

    pub(crate) const fn harmless(self, reason: &'static str) -> Self {
        Self { is_harmless: true, meaning: reason, ..self }
    }
}

pub(crate) const fn flag(name: &'static str, meaning: &'static str) -> Parameter {
    Parameter::new(name, Kind::Flag, meaning)
}

pub(crate) const fn number(name: &'static str, meaning: &'static str) -> Parameter {
    Parameter::new(name, Kind::Number, meaning)
}

pub(crate) const fn text(name: &'static str, meaning: &'static str) -> Parameter {
    Parameter::new(name, Kind::Text, meaning)
}

pub(crate) const fn words(name: &'static str, words: &'static [&'static str], meaning: &'static str) -> Parameter {
    Parameter::new(name, Kind::Words(words), meaning)
}

pub(crate) const DC: Parameter = text("dc", "The datacenter to ask; by default the agent's.");
pub(crate) const CACHED: Parameter =
    flag("cached", "A client agent may answer lists of services and instances from its copy.");
pub(crate) const WAIT: Parameter =
    Parameter::new("wait", Kind::Duration, "How long to wait: 5 minutes by default, and at most 10.");

/// What every route takes. `docs/reference/http-api.md` explains them. Some clients send an empty token for none.
pub(crate) const EVERYWHERE: &[Parameter] =
    &[Parameter::new("token", Kind::Secret, "The secret of a token.").or_empty(), flag("pretty", "Indents JSON.")];

/// Every read of the state takes this too.
const REHEARSAL: &[Parameter] = &[flag("rehearsal", "Reads from a server that waits for a migration.")];

/// Parameters that many routes have together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    Datacenter,
    Consistency,
    Discovery,
    Blocking,
}

impl Group {
    pub(crate) const ALL: [Self; 4] = [Self::Datacenter, Self::Consistency, Self::Discovery, Self::Blocking];

    pub(crate) const fn parameters(self) -> &'static [Parameter] {
        const CONSISTENCY: &[Parameter] = &[
            flag("stale", "Any server answers from its own state, even without a leader."),
            Parameter::new("max_stale", Kind::Duration, "Like `stale`, but the state may be at most this old."),
            flag("consistent", "The leader confirms with a majority that it still leads."),
            CACHED,
        ];
        const DISCOVERY: &[Parameter] =
            &[flag("leader", "Uses the default consistency even if the agent has `discovery_max_stale`.")];
        const BLOCKING: &[Parameter] =
            &[number("index", "Waits for an answer newer than this `X-Consul-Index`."), WAIT];
        match self {
            Self::Datacenter => &[DC],
            Self::Consistency => CONSISTENCY,
            Self::Discovery => DISCOVERY,
            Self::Blocking => BLOCKING,
        }
    }
}

/// What one method of a route takes.
#[derive(Clone, Copy, Debug)]
pub struct Takes {
    pub(crate) groups: &'static [Group],
    pub(crate) own: &'static [Parameter],
    /// Options that other reads pass over, but that a client of this one would count on.
    pub(crate) refuses: &'static [&'static str],
    /// Whether it has a body.
    pub body: bool,
}

impl Takes {
    /// Only what every route takes.
    pub(crate) const NOTHING: Self = Self { groups: &[], own: &[], refuses: &[], body: false };

    /// Its parameters, without those that every route takes.
    pub fn parameters(&self) -> impl Iterator<Item = &'static Parameter> + use<> {
        self.own.iter().chain(self.groups.iter().flat_map(|group| group.parameters()))
    }

    /// Its parameters, with those that every route takes.
    pub(crate) fn all(&self) -> impl Iterator<Item = &'static Parameter> + use<> {
        let rehearsal = if self.groups.contains(&Group::Consistency) { REHEARSAL } else { &[] };
        self.parameters().chain(EVERYWHERE).chain(rehearsal)
    }

    /// The parameter with this name, if the route declares it.
    pub(crate) fn find(&self, name: &[u8]) -> Option<&'static Parameter> {
        self.all().find(|parameter| parameter.name.as_bytes() == name)
    }
}
