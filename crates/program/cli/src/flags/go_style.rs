//! From Go's flag syntax to clap's: every flag becomes `--name=value`, and arguments come after `--`.

use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue};

use super::go_bool;
use super::rules::Typed;
use crate::exit::{self, Exit};
use quorate_base::spelling::nearest;

/// What to print instead of running a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Misuse {
    /// Help, because it was asked for.
    Help(String),
    /// Help or a suggestion, because the command is missing or unknown; and the exit code.
    NoCommand { text: String, code: Exit },
    /// One line that says what is wrong.
    RuleError(String),
}

impl Misuse {
    /// Puts this program name into the text. The official container image of Consul looks for `consul members` in the
    /// help to find out whether `members` is a command.
    pub(crate) fn under(self, program: &str) -> Self {
        // In the help, paths such as /etc/quorate are never followed by a space.
        let renamed = |text: String| text.replace("quorate ", &format!("{program} "));
        match self {
            Self::Help(text) => Self::Help(renamed(text)),
            Self::NoCommand { text, code } => Self::NoCommand { text: renamed(text), code },
            Self::RuleError(line) => Self::RuleError(renamed(line)),
        }
    }
}

/// Commands of Consul that Quorate leaves out.
const MISSING_COMMANDS: &[&str] = &["connect expose", "peering", "troubleshoot"];

/// A command line for clap.
pub(super) struct Rewritten {
    /// With the program's name.
    pub(super) arguments: Vec<OsString>,
    /// The command's words, such as `kv put`.
    pub(super) command: String,
    pub(super) typed: Vec<Typed>,
}

/// Rewrites a command line for clap. `arguments` do not include the program's name.
pub(super) fn rewrite(
    root: &clap::Command,
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Rewritten, Misuse> {
    let mut arguments: Vec<OsString> = arguments.into_iter().collect();
    if let Some(first) = arguments.first_mut().filter(|first| *first == "help") {
        *first = "-help".into();
    }
    if arguments.iter().take_while(|argument| *argument != "--").any(|argument| is_help(argument)) {
        return Err(help_asked_for(root, &arguments));
    }
    let mut rewriter = Rewriter::new(root);
    let mut arguments = arguments.into_iter();
    while let Some(argument) = arguments.next() {
        if argument.as_bytes().starts_with(b"-") {
            rewriter.default_subcommand()?;
        }
        if rewriter.command.has_subcommands() {
            rewriter.subcommand(&argument)?;
            continue;
        }
        match flag(&argument)? {
            Some(flag) => rewriter.flag(flag, &mut arguments)?,
            // Its command is a flag, as in orchestrator-client, so more flags may follow it.
            None if rewriter.words == ["failover"] => {
                rewriter.flag(Flag { name: "command".to_owned(), value: Some(argument) }, &mut arguments)?;
            }
            // The first argument ends the flags, as `--` does.
            None if argument == "--" => rewriter.arguments(arguments.by_ref().collect())?,
            None => {
                rewriter.refuse_late_flags(arguments.as_slice())?;
                rewriter.arguments([argument].into_iter().chain(arguments.by_ref()).collect())?;
            }
        }
    }
    rewriter.default_subcommand()?;
    if rewriter.command.has_subcommands() {
        return Err(rewriter.no_command());
    }
    Ok(Rewritten { arguments: rewriter.rewritten, command: rewriter.words.join(" "), typed: rewriter.typed })
}

fn is_help(argument: &OsStr) -> bool {
    ["-h", "-help", "--help"].iter().any(|help| argument == *help)
}

/// The help for the command that the words before, between and after the flags name. It takes precedence over errors:
/// the rest of the line may be incomplete.
fn help_asked_for(root: &clap::Command, arguments: &[OsString]) -> Misuse {
    let mut rewriter = Rewriter::new(root);
    for word in arguments.iter().filter(|argument| !argument.to_string_lossy().starts_with('-')) {
        if !rewriter.command.has_subcommands() {
            break;
        }
        match rewriter.subcommand(word) {
            Ok(()) => {}
            Err(Misuse::NoCommand { .. }) if !rewriter.words.is_empty() => break,
            Err(misuse) => return misuse,
        }
    }
    Misuse::Help(help(rewriter.command))
}

struct Rewriter<'a> {
    command: &'a clap::Command,
    /// The words that led to `command`.
    words: Vec<String>,
    rewritten: Vec<OsString>,
    typed: Vec<Typed>,
}

/// A flag as it was typed.
struct Flag {
    name: String,
    value: Option<OsString>,
}

/// An argument as a flag, if it is one.
fn flag(argument: &OsStr) -> Result<Option<Flag>, Misuse> {
    let text = argument.to_string_lossy();
    let Some(rest) = text.strip_prefix('-').filter(|rest| !rest.is_empty() && *rest != "-") else { return Ok(None) };
    let body = rest.strip_prefix('-').unwrap_or(rest);
    if body.starts_with(['-', '=']) {
        return Err(Misuse::RuleError(format!("bad flag syntax: {text}")));
    }
    let (name, value) = match body.split_once('=') {
        // The value keeps its bytes, so that one that is not UTF-8 is refused instead of garbled.
        Some((name, _)) => (name, argument.as_bytes().splitn(2, |byte| *byte == b'=').nth(1).map(OsStr::from_bytes)),
        None => (body, None),
    };
    Ok(Some(Flag { name: name.to_owned(), value: value.map(OsStr::to_owned) }))
}

impl<'a> Rewriter<'a> {
    fn new(root: &'a clap::Command) -> Self {
        Self { command: root, words: Vec::new(), rewritten: vec![OsString::from("quorate")], typed: Vec::new() }
    }

    fn subcommand(&mut self, argument: &OsStr) -> Result<(), Misuse> {
        let word = argument.to_string_lossy();
        if matches!(word.as_ref(), "-v" | "-version" | "--version") && self.words.is_empty() {
            return self.subcommand(OsStr::new("version"));
        }
        let Some(command) = self.command.find_subcommand(word.as_ref()) else {
            let line = [&self.words[..], &[word.to_string()]].concat().join(" ");
            return Err(match MISSING_COMMANDS.contains(&line.as_str()) {
                true => Misuse::RuleError(format!("\"quorate {line}\" is not supported")),
                false => self.unknown_command(&word),
            });
        };
        self.command = command;
        self.words.push(word.into_owned());
        self.rewritten.push(argument.to_owned());
        Ok(())
    }

    /// One command also works without a further word.
    fn default_subcommand(&mut self) -> Result<(), Misuse> {
        if self.words == ["operator", "datacenters"] { self.subcommand(OsStr::new("list")) } else { Ok(()) }
    }

    fn no_command(&self) -> Misuse {
        Misuse::NoCommand { text: help(self.command), code: self.code() }
    }

    fn unknown_command(&self, word: &str) -> Misuse {
        let above: String = self.words.iter().map(|word| format!("{word} ")).collect();
        let known = self.command.get_subcommands().map(clap::Command::get_name);
        let suggestion = nearest(word, known).map(|known| format!("; did you mean \"{above}{known}\"?"));
        let suggestion = suggestion.unwrap_or_default();
        let text =
            format!("unknown command \"{above}{word}\"{suggestion}\nRun \"quorate {above}-h\" for a list of commands.");
        Misuse::NoCommand { text, code: self.code() }
    }

    /// Consul knows `kv` and prints its help for `kv nope`, which is not the same as an unknown command.
    fn code(&self) -> Exit {
        if self.words.is_empty() { exit::UNKNOWN_COMMAND } else { exit::FAILED }
    }

    fn flag(&mut self, flag: Flag, rest: &mut impl Iterator<Item = OsString>) -> Result<(), Misuse> {
        let Flag { name, value } = flag;
        if matches!(name.as_str(), "h" | "help") {
            return Err(Misuse::Help(help(self.command)));
        }
        let Some(known) = self.command.get_arguments().find(|known| names(known).any(|known| known == name)) else {
            return Err(self.unknown(&name));
        };
        let is_switch = is_switch(known);
        let value = match value {
            Some(value) => value,
            None if is_switch => "true".into(),
            None => rest.next().ok_or_else(|| Misuse::RuleError(format!("flag needs an argument: -{name}")))?,
        };
        if is_switch && go_bool(&value.to_string_lossy()).is_err() {
            return Err(Misuse::RuleError(format!("invalid boolean value {value:?} for -{name}: parse error")));
        }
        if value.to_str().is_none() && known.get_value_parser().type_id() != TypeId::of::<PathBuf>() {
            return Err(Misuse::RuleError(format!("invalid value {value:?} for flag -{name}: it is not UTF-8")));
        }
        let text = value.to_string_lossy();
        self.typed.push(Typed {
            name: known.get_long().unwrap_or(&name).to_owned(),
            value: (!is_switch || go_bool(&text) == Ok(true)).then(|| text.into_owned()),
            is_list: matches!(known.get_action(), clap::ArgAction::Append),
        });
        let mut rewritten = OsString::from(format!("--{name}="));
        rewritten.push(value);
        self.rewritten.push(rewritten);
        Ok(())
    }

    fn arguments(&mut self, arguments: Vec<OsString>) -> Result<(), Misuse> {
        if self.command.get_positionals().next().is_none() && !arguments.is_empty() {
            return Err(Misuse::RuleError(format!("Too many arguments (expected 0, got {})", arguments.len())));
        }
        self.rewritten.push("--".into());
        self.rewritten.extend(arguments);
        Ok(())
    }

    /// Refuses what looks like one of the command's flags after its first argument, where it would count as an argument.
    fn refuse_late_flags(&self, later: &[OsString]) -> Result<(), Misuse> {
        // The rest is a different program's command line.
        let own_count = match self.command.get_name() {
            "envoy" | "exec" | "watch" => 0,
            "lock" => 1,
            _ => later.len(),
        };
        let mut flags = later.iter().take(own_count).filter_map(|argument| flag(argument).ok()?);
        match flags.find(|flag| self.nearest_flag(&flag.name).is_some()) {
            Some(Flag { name, .. }) => Err(Misuse::RuleError(format!(
                "-{name} comes too late: flags go before the arguments. If it is an argument, put -- before the first one"
            ))),
            None => Ok(()),
        }
    }

    fn nearest_flag(&self, name: &str) -> Option<&'a str> {
        nearest(name, self.command.get_arguments().flat_map(names))
    }

    fn unknown(&self, name: &str) -> Misuse {
        let suggestion = self.nearest_flag(name).map(|known| format!("; did you mean -{known}?")).unwrap_or_default();
        Misuse::RuleError(format!("flag provided but not defined: -{name}{suggestion}"))
    }
}

pub(crate) fn names(flag: &clap::Arg) -> impl Iterator<Item = &str> {
    flag.get_long().into_iter().chain(flag.get_all_aliases().into_iter().flatten())
}

/// Whether a flag needs no value.
pub(crate) fn is_switch(flag: &clap::Arg) -> bool {
    flag.get_value_parser().type_id() == TypeId::of::<bool>()
}

/// The help for a command, with flags in Go's form.
fn help(command: &clap::Command) -> String {
    let help = command.clone().term_width(100).render_help().to_string();
    let lines = help.lines().map(|line| {
        let flags = line.trim_start();
        match flags.strip_prefix("-h, --").or_else(|| flags.strip_prefix("--")) {
            // A switch needs no value; the spaces keep the columns aligned.
            Some(flag) => format!("  -{}", flag.replacen(" <BOOL>", "       ", 1).replacen(" <", "=<", 1)),
            None => line.to_owned(),
        }
    });
    lines.chain(exit_codes(command)).collect::<Vec<_>>().join("\n")
}

/// The lines about a command's exit codes, unless it has only the usual ones.
fn exit_codes(command: &clap::Command) -> Vec<String> {
    let exits = exit::of(command.get_bin_name().unwrap_or_default().trim_start_matches("quorate "));
    if exits == [exit::SUCCESS, exit::FAILED] {
        return Vec::new();
    }
    let lines = exits.iter().map(|exit| format!("  {}  {}", exit.code, exit.meaning));
    ["\nExit codes:".to_owned()].into_iter().chain(lines).collect()
}

/// The error that clap found, in one line.
pub(super) fn misuse(error: &clap::Error) -> Misuse {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let flag = context(ContextKind::InvalidArg).split([' ', '=']).next().unwrap_or_default().trim_start_matches('-');
    let value = context(ContextKind::InvalidValue);
    let reason = match (std::error::Error::source(error), error.get(ContextKind::ValidValue)) {
        (Some(source), _) => source.to_string(),
        (None, Some(ContextValue::Strings(valid))) => format!("it must be one of {}", valid.join(", ")),
        (None, _) => error.kind().to_string(),
    };
    Misuse::RuleError(format!("invalid value {value:?} for flag -{flag}: {reason}"))
}
