//! The flags of `debug`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use quorate_base::duration::GoDuration;

use super::{HttpFlags, go_bool, go_duration};

/// What to know before running it.
pub(super) const DEBUG_HELP: &str = "Example: quorate debug -duration=1m -capture=metrics -capture=logs\n\n\
    Ctrl-C ends the recording early and saves what there is. The archive names hosts, services and keys, so look\n\
    through it before you pass it on. It has no pprof profiles: only Go programs have those.";

#[derive(Debug, Args)]
pub(crate) struct DebugFlags {
    /// Pack the files into PATH.tar.gz; default true. With -archive=false they stay in the directory PATH.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) archive: Option<bool>,
    /// What to record: metrics, logs, host, agent or members; default all. May be repeated.
    #[arg(long, value_name = "TARGET")]
    pub(crate) capture: Vec<String>,
    /// How long to record metrics and logs; at least 10s.
    #[arg(long, default_value = "5m", value_parser = go_duration, value_name = "DURATION")]
    pub(crate) duration: GoDuration,
    /// How often to report progress; at least 5s. The agent sends its metrics every 10s, whatever this is.
    #[arg(long, default_value = "30s", value_parser = go_duration, value_name = "DURATION")]
    pub(crate) interval: GoDuration,
    /// Where to save, without .tar.gz; default consul-debug-TIME.
    #[arg(long, value_name = "PATH")]
    pub(crate) output: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// Refused.
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}
