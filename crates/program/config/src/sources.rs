//! Where a configuration comes from: what was typed, before any file is opened.

use std::path::PathBuf;

use super::Entry;

/// What was typed after `agent`.
#[derive(Debug, Default)]
pub struct Sources {
    /// Whether everything is kept in memory.
    pub is_dev: bool,
    /// Files and directories, in the order given.
    pub config_paths: Vec<PathBuf>,
    /// What the files are, whatever their names say.
    pub config_format: Option<String>,
    /// Fragments of configuration in HCL.
    pub hcl: Vec<String>,
    /// Arguments, of which there should be none.
    pub extra: Vec<String>,
    /// All other flags, as entries of the configuration.
    pub entries: Vec<Entry>,
}
