//! Services of the operating system: asks `systemctl` for the state of a unit. An active unit passes, one that is
//! starting, stopping or reloading warns, and any other is critical.

use std::sync::Arc;
use std::time::Duration;

use quorate_state::CheckStatus;

use super::guard::Guard;
use super::{critical, script};
use crate::machine::RunResult;

pub(super) async fn run(guard: Option<&Arc<Guard>>, name: &str, timeout: Duration, bytes_max: usize) -> RunResult {
    if name.starts_with('-') {
        return critical(format!("{name:?} is not the name of a service"));
    }
    let properties = "--property=LoadState,ActiveState,SubState";
    let arguments = ["systemctl", "show", "--no-pager", properties, "--", name].map(str::to_owned);
    let shown = script::run(guard, &arguments, timeout, bytes_max).await;
    if shown.status != CheckStatus::Passing {
        return critical(format!("OS service {name:?} can't be looked up: {}", shown.output.trim_end()));
    }
    judge(name, &shown.output)
}

/// The status that follows from a unit's properties.
fn judge(name: &str, properties: &str) -> RunResult {
    let value = |property: &str| {
        let mut lines = properties.lines().filter_map(|line| line.split_once('='));
        lines.find(|(key, _)| *key == property).map_or("", |(_, value)| value)
    };
    let loaded = value("LoadState");
    let active = value("ActiveState");
    let sub = value("SubState");
    if loaded == "not-found" {
        return critical(format!("OS service {name:?} does not exist"));
    }
    let status = match active {
        "active" => CheckStatus::Passing,
        "activating" | "deactivating" | "reloading" => CheckStatus::Warning,
        _ => CheckStatus::Critical,
    };
    RunResult { status, output: format!("OS service {name:?} is {active} ({sub})") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_of_units_are_judged() {
        for (properties, status, output) in [
            ("LoadState=loaded\nActiveState=active\nSubState=running\n", CheckStatus::Passing, "is active (running)"),
            ("LoadState=loaded\nActiveState=activating\nSubState=start", CheckStatus::Warning, "is activating (start)"),
            ("LoadState=loaded\nActiveState=failed\nSubState=failed", CheckStatus::Critical, "is failed (failed)"),
            ("LoadState=not-found\nActiveState=inactive\nSubState=dead", CheckStatus::Critical, "does not exist"),
            ("", CheckStatus::Critical, "is  ()"),
        ] {
            let result = judge("x", properties);
            assert_eq!((result.status, result.output), (status, format!("OS service \"x\" {output}")));
        }
    }
}
