//! `validate`: checks configuration files without starting an agent.

use super::output::{Failure, note, print};
use crate::agent::Agent;
use crate::flags::ValidateFlags;
use quorate_config::network::Machine;
use quorate_config::{self as config, Entry, Origin, Purpose, Sources, keys};

/// Checks whether an agent would start with these files.
pub(super) fn validate(flags: ValidateFlags, agent: &dyn Agent) -> Result<(), Failure> {
    if flags.arguments.is_empty() {
        return Err(Failure::new("Must specify at least one config file or directory"));
    }
    // Each error begins a line, so that editors find its place.
    let failed = |errors: String| Failure::new(format!("Config validation failed:\n{errors}")).multiline();
    let (quiet, sources) = agent_flags(flags);
    let read = config::read_for(Purpose::Validate, sources, &Machine::this());
    let read = read.map_err(|errors| failed(errors.to_string()))?;
    let unchecked = agent.validate(&read.settings).map_err(|errors| failed(errors.to_string()))?;
    if quiet {
        return Ok(());
    }
    for warning in read.settings.warnings.iter().chain(&unchecked) {
        note(warning);
    }
    print("Configuration is valid!")
}

/// Whether to print nothing, and the equivalent flags of `agent`.
fn agent_flags(flags: ValidateFlags) -> (bool, Sources) {
    let of_key = |name: &'static str, path: &str, value: Option<serde_json::Value>| {
        Some(Entry::new(keys::find(path)?, value?, Origin::Flag(name)))
    };
    let entries = [
        of_key("server", "server", flags.server.map(Into::into)),
        of_key("bootstrap-expect", "bootstrap_expect", flags.bootstrap_expect.map(Into::into)),
        of_key("data-dir", "data_dir", flags.data_dir.map(Into::into)),
    ];
    let agent = Sources {
        is_dev: flags.dev.unwrap_or(false),
        config_paths: flags.arguments,
        config_format: flags.config_format,
        hcl: flags.hcl,
        entries: entries.into_iter().flatten().collect(),
        ..Sources::default()
    };
    (flags.quiet.unwrap_or(false), agent)
}
