//! The commands below `connect`.

use clap::Subcommand;

use super::{ConnectCaCommand, ProxyFlags};

/// What to do with service identities.
#[derive(Debug, Subcommand)]
pub(crate) enum ConnectCommand {
    /// Shows and changes the CA that issues certificates to services.
    #[command(subcommand, after_help = "Example: quorate connect ca get-config")]
    Ca(Box<ConnectCaCommand>),
    /// Runs a proxy that gives a TCP service mutual TLS. Its token needs service:write on that service.
    #[command(after_help = "Examples: quorate connect proxy -sidecar-for=web\n          \
        quorate connect proxy -service=web -upstream=db:9191\n          \
        quorate connect proxy -service=db -service-addr=127.0.0.1:5432 -listen=:8443 -register")]
    Proxy(Box<ProxyFlags>),
}
