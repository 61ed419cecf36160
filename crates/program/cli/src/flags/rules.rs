//! Refuses flags that would have no effect, or a wider one than was meant, before a command starts.
//!
//! A script's variable may be unset, so no flag may be empty unless the table says so. The commands rely on that.
//!
//! Some commands check more by themselves, where they need Consul's words or the environment.

mod table;

use quorate_config::input;

use self::table::{RULES, STALE_READERS};

/// Flags that say what a command acts on. If the last one won, as with other flags, the first would seem to be done too.
const NAMING: &[&str] = &[
    "address",
    "alias",
    "bind-name",
    "destination",
    "filename",
    "filter",
    "id",
    "install",
    "instance",
    "key",
    "kind",
    "method",
    "name",
    "node",
    "prefix",
    "remove",
    "rules",
    "selector",
    "service",
    "state",
    "status",
    "tag",
    "templated-policy",
    "use",
];

/// A flag on the command line.
pub(super) struct Typed {
    /// Its main name, even if an alias was typed.
    pub(super) name: String,
    /// `None` for a switch that is turned off.
    pub(super) value: Option<String>,
    /// Whether all of its values count if it is repeated.
    pub(super) is_list: bool,
}

/// What holds for the flags of a command. `NAME=VALUE` stands for a flag with that value.
enum Rule {
    /// Each of the first flags works only with one of the second.
    Need(&'static [&'static str], &'static [&'static str]),
    /// With this flag, the others don't work.
    Excludes(&'static str, &'static [&'static str]),
    /// For these flags, the empty text is a value like any other.
    MayBeEmpty(&'static [&'static str]),
    /// These flags can't be a slash alone, which is all that is left of `"$UNSET/"`.
    NotRoot(&'static [&'static str]),
    /// These flags are shared with other commands, and don't apply to this one.
    Lacks(&'static [&'static str]),
}

/// Why flags are refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum Violation {
    #[error("-{flag} works only with -{}", .needed.join(" or -"))]
    Alone { flag: &'static str, needed: &'static [&'static str] },
    #[error("-{0} and -{1} can't be used together")]
    Conflict(&'static str, &'static str),
    #[error("-{0} is empty; give it a value, or leave it out")]
    Empty(String),
    #[error("-{flag} does not apply to \"quorate {command}\"")]
    Unused { flag: &'static str, command: String },
    #[error("-{0} is given twice, but takes only one value")]
    Repeated(String),
}

/// Refuses the empty flags of a command, such as `kv put`.
pub(super) fn check_values(command: &str, typed: &[Typed]) -> Result<(), Violation> {
    let line = Line { command, typed };
    let is_refused = |name: &str, value: &str| match input::trim(value) {
        "" => !rules_of(command).any(|rule| matches!(rule, Rule::MayBeEmpty(flags) if flags.contains(&name))),
        value => {
            value.trim_matches('/').is_empty()
                && rules_of(command).any(|rule| matches!(rule, Rule::NotRoot(flags) if flags.contains(&name)))
        }
    };
    let refused = typed.iter().find(|flag| line.values(&flag.name).any(|value| is_refused(&flag.name, value)));
    refused.map_or(Ok(()), |flag| Err(Violation::Empty(flag.name.clone())))
}

/// Checks how the flags of a command fit together.
pub(super) fn check(command: &str, typed: &[Typed]) -> Result<(), Violation> {
    let line = Line { command, typed };
    if !STALE_READERS.contains(&command) {
        line.check(&Rule::Lacks(&["stale"]))?;
    }
    // The flags of an agent are settings, which later ones override.
    if command != "agent" {
        line.check_repetitions()?;
    }
    rules_of(command).try_for_each(|rule| line.check(rule))
}

fn rules_of(command: &str) -> impl Iterator<Item = &'static Rule> {
    RULES.iter().filter(move |(commands, _)| commands.contains(&command)).flat_map(|(_, rules)| *rules)
}

struct Line<'a> {
    command: &'a str,
    typed: &'a [Typed],
}

impl Line<'_> {
    fn check(&self, rule: &Rule) -> Result<(), Violation> {
        let violation = match *rule {
            Rule::Need(_, needed) if self.first_set(needed).is_some() => None,
            Rule::Need(flags, needed) => self.first_set(flags).map(|flag| Violation::Alone { flag, needed }),
            Rule::Excludes(flag, others) => {
                self.first_set(others).filter(|_| self.is_set(flag)).map(|other| Violation::Conflict(flag, other))
            }
            Rule::MayBeEmpty(_) | Rule::NotRoot(_) => None,
            Rule::Lacks(flags) => {
                self.first_set(flags).map(|flag| Violation::Unused { flag, command: self.command.to_owned() })
            }
        };
        violation.map_or(Ok(()), Err)
    }

    fn check_repetitions(&self) -> Result<(), Violation> {
        let mut naming = self.typed.iter().filter(|flag| !flag.is_list && NAMING.contains(&&*flag.name));
        let overridden = naming.find(|flag| self.values(&flag.name).any(|last| Some(last) != flag.value.as_deref()));
        overridden.map_or(Ok(()), |flag| Err(Violation::Repeated(flag.name.clone())))
    }

    /// The values of a flag that count.
    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let latest_first = self.typed.iter().rev().filter(move |flag| flag.name == name).enumerate();
        let counted = latest_first.filter(|(position, flag)| *position == 0 || flag.is_list);
        counted.filter_map(|(_, flag)| flag.value.as_deref())
    }

    fn is_set(&self, flag: &str) -> bool {
        match flag.split_once('=') {
            Some((name, wanted)) => self.values(name).any(|value| value == wanted),
            None => self.values(flag).any(|value| !value.is_empty()),
        }
    }

    fn first_set(&self, flags: &[&'static str]) -> Option<&'static str> {
        flags.iter().copied().find(|flag| self.is_set(flag))
    }
}

#[cfg(all(test, feature = "consul"))]
mod tests;
