//! The flags of `snapshot agent`. Most stand for keys of its configuration.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use quorate_config::snapshot_agent::{KEYS, Key, Sources};

use super::HttpFlags;
use super::values::{go_bool, key_value};

#[derive(Debug, Args)]
pub(crate) struct SnapshotAgentFlags {
    #[command(flatten)]
    pub(crate) sources: SourceFlags,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug)]
pub(crate) struct SourceFlags(pub Sources);

fn keys() -> impl Iterator<Item = &'static Key> {
    KEYS.iter().filter(|key| !key.flag.is_empty())
}

impl Args for SourceFlags {
    fn augment_args(command: Command) -> Command {
        let paths = Arg::new("config-file").long("config-file").alias("config-dir").action(ArgAction::Append);
        let paths = paths.value_parser(clap::value_parser!(PathBuf)).value_name("PATH");
        let paths =
            paths.help("A configuration file, or a directory of them; -config-dir is the same; may be repeated");
        let meta = Arg::new("login-meta").long("login-meta").action(ArgAction::Append).value_parser(key_value);
        let meta = meta.value_name("KEY=VALUE").help("Metadata for the token of the login; may be repeated");
        let flags = keys().map(|key| {
            let flag = Arg::new(key.flag).long(key.flag).value_name(key.value).help(key.help).hide(key.help.is_empty());
            if key.value == "BOOL" { flag.value_parser(go_bool) } else { flag }
        });
        command.arg(paths).args(flags).arg(meta)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for SourceFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let text = |key: &Key| match key.value {
            "BOOL" => matches.get_one::<bool>(key.flag).map(bool::to_string),
            _ => matches.get_one::<String>(key.flag).cloned(),
        };
        Ok(Self(Sources {
            paths: matches.get_many("config-file").into_iter().flatten().cloned().collect(),
            flags: keys().filter_map(|key| Some((key, text(key)?.into()))).collect(),
            login_meta: matches.get_many("login-meta").into_iter().flatten().cloned().collect(),
        }))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|flags| *self = flags)
    }
}
