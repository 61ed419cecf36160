//! The flags of `demo`.

use std::ffi::OsString;

use clap::Args;

use super::go_bool;

#[derive(Debug, Args)]
pub(crate) struct DemoFlags {
    /// The port of the web UI and the HTTP API, or 0 for any free one; default 8500 if that is free.
    #[arg(long, value_name = "PORT")]
    pub(crate) http_port: Option<u16>,
    /// Run three database servers too; default true if MariaDB is installed.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) databases: Option<bool>,
    /// Be the demo's database server with this name. The demo starts them that way.
    #[arg(long, hide = true)]
    pub(crate) database: Option<String>,
    /// Be the demo's service instance with this name. The demo starts its services that way.
    #[arg(long, hide = true)]
    pub(crate) instance: Option<String>,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}
