//! The flags of `connect ca`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{BareFlags, go_bool};

/// What to do with the services' CA.
#[derive(Debug, Subcommand)]
pub(crate) enum ConnectCaCommand {
    /// Prints the configuration of the CA as JSON.
    #[command(after_help = "Example: quorate connect ca get-config >ca.json")]
    GetConfig(BareFlags),
    /// Replaces the configuration of the CA. A different key or certificate rotates the root.
    #[command(after_help = "Example: quorate connect ca set-config -config-file=ca.json")]
    SetConfig(SetCaConfigFlags),
}

#[derive(Debug, Args)]
pub(crate) struct SetCaConfigFlags {
    /// The new configuration, in the format that get-config prints.
    #[arg(long, value_name = "FILE")]
    pub(crate) config_file: Option<PathBuf>,
    /// Don't have the old root sign the new one. Connections may fail until all services have the new root.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) force_without_cross_signing: Option<bool>,
    #[command(flatten)]
    pub(crate) rest: BareFlags,
}
