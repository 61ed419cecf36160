//! The block `telemetry` in a proxy's `config`.

use quorate_config::settings::TelemetrySettings;
use serde_json::Value;

/// The settings, and a warning for each key that has no effect.
pub(super) fn read(block: &Value) -> (TelemetrySettings, Vec<String>) {
    let mut settings = TelemetrySettings { has_hostname: true, sends_by_default: true, ..TelemetrySettings::default() };
    let mut warnings = Vec::new();
    // HCL turns a block into a list of one.
    for (key, value) in block.get(0).unwrap_or(block).as_object().into_iter().flatten() {
        if set(&mut settings, key, value).is_none() {
            warnings.push(format!("config.telemetry.{key} is not supported, or has the wrong type"));
        }
    }
    (settings, warnings)
}

fn set(settings: &mut TelemetrySettings, key: &str, value: &Value) -> Option<()> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let texts = || value.as_array()?.iter().map(text).collect::<Option<Vec<_>>>();
    match key {
        "statsd_address" => settings.statsd = Some(text(value)?).filter(|address| !address.is_empty()),
        "dogstatsd_addr" => settings.dogstatsd = Some(text(value)?).filter(|address| !address.is_empty()),
        "dogstatsd_tags" => settings.dogstatsd_tags = texts()?,
        "metrics_prefix" => settings.prefix = text(value)?,
        "disable_hostname" => settings.has_hostname = !value.as_bool()?,
        "filter_default" => settings.sends_by_default = value.as_bool()?,
        "allowed_prefixes" => settings.rules.extend(texts()?.into_iter().map(|prefix| (prefix, true))),
        "blocked_prefixes" => settings.rules.extend(texts()?.into_iter().map(|prefix| (prefix, false))),
        _ => return None,
    }
    Some(())
}
