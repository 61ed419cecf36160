//! An agent's configuration: from flags and files to validated settings.
//!
//! - [`keys`]: every key that Consul 1.13 knows, and what becomes of it here;
//! - [`mod@file`]: files in HCL and JSON and directories of them, as values with their lines;
//! - [`blocks`]: what values must be; [`shape`] checks them; [`suggestions`]: what was perhaps meant;
//! - [`layer`]: a file as [`Entry`]s with their place, and each [`definition`] of a service, check or watch;
//! - [`definitions`], [`watches`]: what those mean, all together;
//! - [`template`]: addresses that depend on the machine;
//! - [`merge`]: Consul's rules for values that are given more than once;
//! - [`normalize`]: white space, case and empty strings that make no difference;
//! - [`introduced`]: the part that a client agent gets from the servers;
//! - [`joined`]: what holds in a cluster that is joined with tokens; [`variables`]: the part from the environment;
//! - [`orchestrator`]: the part that comes from a configuration file of orchestrator;
//! - [`settings`]: what all of it means, checked, with nothing started yet;
//! - [`snapshot_agent`]: the configuration of the command of that name;
//! - [`findings`]: errors and warnings, each a line that names a file with its line and key, or a flag.

mod blocks;
pub mod definition;
pub mod definitions;
mod entry;
pub mod file;
mod findings;
pub mod input;
pub mod introduced;
mod joined;
pub mod keys;
mod layer;
pub mod merge;
#[cfg(test)]
mod misspelling;
pub mod network;
mod normalize;
mod orchestrator;
pub mod settings;
mod shape;
pub mod snapshot_agent;
mod sources;
pub mod suggestions;
pub mod template;
mod variables;
pub mod version;
pub mod watches;

use std::path::{Path, PathBuf};

pub use quorate_base::schema::Shape;

pub use self::entry::{Entry, Origin};
pub use self::findings::ConfigError;
use self::findings::{Finding, Findings};
pub use self::keys::{Key, Treatment};
pub use self::settings::Settings;
pub use self::sources::Sources;

/// What a configuration is read for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// An agent that starts.
    Start,
    /// A running agent, which may have services that its files don't define.
    Reload,
    /// Only to see whether an agent would start with it.
    Validate,
}

/// What was said, and what it means.
#[derive(Debug)]
pub struct Configuration {
    /// What it means.
    pub settings: Settings,
    /// What holds, by key.
    pub merged: merge::Merged,
}

/// The services, checks and watches that a file or the files of a directory define; and which files were skipped.
pub fn definitions_of(path: &Path, skipped: &mut Vec<String>) -> Result<Vec<definition::Definition>, ConfigError> {
    let mut findings = Findings::default();
    let mut definitions = Vec::new();
    for layer in file::read_path(path, file::Format::ByName, &mut findings) {
        definitions.extend(layer.definitions);
        findings.errors.extend(layer.findings.errors);
    }
    skipped.extend(findings.into_warnings()?);
    Ok(definitions)
}

/// The configuration files that the sources name at this moment. None is opened.
pub fn files_of(sources: &Sources) -> Vec<PathBuf> {
    let format = file::Format::from_flag(sources.config_format.as_deref(), &mut Findings::default());
    let files = sources.config_paths.iter().flat_map(|path| file::files_of(path, format).unwrap_or_default());
    files.filter_map(|(file, format)| format.map(|_| file)).collect()
}

/// Reads the files that the sources name and works out what everything means on this machine.
pub fn read(sources: Sources, machine: &network::Machine) -> Result<Configuration, ConfigError> {
    read_for(Purpose::Start, sources, machine)
}

/// Reads and interprets the configuration for a given purpose, which need not be a start.
pub fn read_for(purpose: Purpose, sources: Sources, machine: &network::Machine) -> Result<Configuration, ConfigError> {
    let mut findings = Findings::default();
    if let Some(extra) = sources.extra.first() {
        findings.errors.push(Finding::new(format!("{extra:?}: an agent takes flags and no arguments")));
    }
    let format = file::Format::from_flag(sources.config_format.as_deref(), &mut findings);
    let mut files = Vec::new();
    for path in &sources.config_paths {
        files.extend(file::read_path(path, format, &mut findings));
    }
    let mut fragments = Vec::new();
    for fragment in &sources.hcl {
        fragments.extend(file::parse(Path::new("-hcl"), fragment, &mut findings));
    }
    let mut definitions = Vec::new();
    for layer in files.iter_mut().chain(&mut fragments) {
        definitions.append(&mut layer.definitions);
        findings.append(std::mem::take(&mut layer.findings));
    }
    let entries = |layers: Vec<layer::Layer>| layers.into_iter().map(|layer| layer.entries).collect();
    let mut own = merge::merge(entries(files), sources.entries, entries(fragments));
    variables::add_to(&mut own, input::variable, &mut findings);
    normalize::apply(&mut own, &mut findings);
    let mut merged = introduced::add_to(own, &mut findings);
    orchestrator::add_to(&mut merged, &mut findings);
    network::expand_templates(&mut merged, machine, &mut findings);
    joined::add_defaults(&mut merged);
    let given = settings::Given { merged: &merged, is_dev: sources.is_dev, purpose, machine };
    let settings = settings::resolve(given, definitions, findings)?;
    Ok(Configuration { settings, merged })
}
