//! The commands below `connect`.

use clap::Subcommand;

use super::ConnectCaCommand;

/// What to do with service identities.
#[derive(Debug, Subcommand)]
pub(crate) enum ConnectCommand {
    /// Shows and changes the CA that issues certificates to services.
    #[command(subcommand, after_help = "Example: quorate connect ca get-config")]
    Ca(ConnectCaCommand),
}
