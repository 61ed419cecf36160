//! Stored ACL entries that would be refused if they were written now.

use crate::code::Code;
use crate::finding::Finding;
use crate::text::{list, shortened};

/// How many entries of a kind are named. That fits into a message.
const NAMED_MAX: usize = 6;
/// The longest name with its reason, in characters.
const ENTRY_CHARS_MAX: usize = 300;

/// A stored entry that doesn't do what it says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidEntry {
    pub kind: EntryKind,
    /// Its name, or the id of a binding rule.
    pub name: String,
    /// Why it would be refused.
    pub problem: String,
}

/// What an [`InvalidEntry`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// An ACL policy.
    Policy,
    AuthMethod,
    BindingRule,
}

/// Whether the caller may learn which ACL entries or client agents are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    /// It may read them all.
    Named,
    /// It learns only how many there are.
    Counted,
}

impl EntryKind {
    /// Its words in a message.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Policy => "policy",
            Self::AuthMethod => "auth method",
            Self::BindingRule => "binding rule",
        }
    }

    /// The code, the start of the message, and the remedy.
    fn words(self) -> (Code, &'static str, &'static str) {
        match self {
            Self::Policy => (
                Code::InvalidPolicy,
                "ACL policies with a part that is not valid",
                "Correct each with `quorate acl policy update -name=NAME -rules=@FILE`, in the primary datacenter. Until \
                 then, that part grants nothing new, and denies whatever it may have been meant to deny.",
            ),
            Self::AuthMethod => (
                Code::InvalidAuthMethod,
                "Auth methods that refuse every login",
                "Correct each with `quorate acl auth-method update -name=NAME -config=@FILE`, or delete it.",
            ),
            Self::BindingRule => (
                Code::InvalidBindingRule,
                "Binding rules that grant nothing",
                "Correct each with `quorate acl binding-rule update -id=ID -selector=SELECTOR`, or map the claim in its auth \
                 method. A misspelt selector may have let strangers in before, so look through `quorate acl token list` \
                 for that method's tokens.",
            ),
        }
    }
}

/// One finding for each kind of which there are entries.
pub fn invalid_entries(entries: &[InvalidEntry], naming: Naming) -> Vec<Finding> {
    let finding = |kind: EntryKind| {
        let entries = Vec::from_iter(entries.iter().filter(|entry| entry.kind == kind));
        let (code, what, remedy) = kind.words();
        let which = match naming {
            Naming::Named => named(&entries),
            Naming::Counted => format!("{}. A token with `acl` read sees which", entries.len()),
        };
        (!entries.is_empty()).then(|| Finding::new(code, &[], format!("{what}: {which}."), remedy))
    };
    [EntryKind::Policy, EntryKind::AuthMethod, EntryKind::BindingRule].into_iter().filter_map(finding).collect()
}

fn named(entries: &[&InvalidEntry]) -> String {
    let first = entries.iter().take(NAMED_MAX);
    let first = first.map(|entry| shortened(&format!("{} ({})", entry.name, entry.problem), ENTRY_CHARS_MAX));
    list(first.chain((entries.len() > NAMED_MAX).then(|| format!("{} more", entries.len() - NAMED_MAX))))
}
