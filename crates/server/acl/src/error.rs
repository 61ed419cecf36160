//! What can be wrong with a policy.

use quorate_base::spelling::did_you_mean;
use quorate_hcl::syntax::LineColumn;

use crate::mistake::Mistake;

/// The longest text of a policy: some 20,000 rules.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// How much of a name or a word is repeated in a message.
const EXCERPT_CHARS_MAX: usize = 64;

/// Where a policy is wrong, and why.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}:{}: {problem}", place.line, place.column)]
pub struct Error {
    /// Where it is wrong.
    pub place: LineColumn,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong with a policy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// It is neither HCL nor JSON, or a value has the wrong type.
    #[error(transparent)]
    Syntax(quorate_hcl::Problem),
    /// It has this many bytes, which is more than [`TEXT_BYTES_MAX`].
    #[error("the rules have {0} bytes, and the limit is {TEXT_BYTES_MAX}; split them into several policies")]
    TooLong(usize),
    /// A level that doesn't exist, or not for this resource.
    #[error("{0:?} is not a valid policy here; use \"read\", \"write\" or \"deny\", or \"list\" for keys")]
    Level(String),
    /// The rule for this name has no level.
    #[error("the rule for {0:?} has no policy")]
    NoLevel(String),
    /// A rule has a Sentinel condition. Ignoring it would grant more than its author meant to.
    #[error("sentinel is not supported")]
    Sentinel,
    /// A flaw: an unknown keyword, and those that are known in its place.
    #[error("{:?} is unknown here{}", .0, did_you_mean(.0, .1.iter().copied()))]
    Unknown(String, &'static [&'static str]),
    /// A flaw: a block for a namespace or a partition.
    #[error("only Consul Enterprise has {0:?}; move the rules out of this block")]
    Enterprise(String),
    /// A flaw: `node { policy = "read" }`. As in Consul, that is a rule for the name `policy`.
    #[error("this rule has no name; one for all names looks like key_prefix \"\" {{ policy = \"read\" }}")]
    NoName,
    /// A flaw: `operator = "Read"`. As in Consul, that grants nothing, or yields to any other rule.
    #[error("levels are in lower case; write {0:?}")]
    Capitalized(&'static str),
    /// A flaw: `operator = "deny" operator = "read"`. As in Consul, the last one counts.
    #[error("{0:?} is set twice, to different levels")]
    Repeated(String),
    /// A flaw: `key "secret/*" { policy = "deny" }`. As in Consul, that is a rule for exactly this name.
    #[error("the rule for {0:?} would not match what it seems to: {1}")]
    Unmatchable(String, Mistake),
}

pub(crate) fn excerpt(text: &str) -> String {
    text.chars().take(EXCERPT_CHARS_MAX).collect()
}
