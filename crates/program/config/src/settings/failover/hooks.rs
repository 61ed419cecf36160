//! The programs that run during a recovery.

use std::collections::BTreeMap;

use quorate_base::duration::GoDuration;
use quorate_failover::{Hook, HookCommand};
use quorate_topology::HookKind;
use serde_json::Value;
use strum::VariantArray as _;

use super::super::resolver::{DAY, seconds};
use super::Block;

/// How long a hook may run by default. Nobody may be able to write meanwhile.
const TIMEOUT: GoDuration = seconds(30);
/// A hook that has failed this often won't succeed soon, and the recovery waits for it.
const RETRIES_MAX: u32 = 10;

impl Block<'_, '_> {
    pub(super) fn hooks(self) -> BTreeMap<HookKind, Vec<Hook>> {
        let timeout =
            GoDuration::from_ms(self.milliseconds("hooks.timeout", TIMEOUT.as_ms(), GoDuration::SECOND..=DAY));
        let shell = self.text("hooks.shell").unwrap_or("/bin/sh");
        let of_kind = |kind: HookKind| {
            let key = format!("hooks.{}", kind.name());
            // A copy of all data takes hours, and no write waits for it.
            let timeout = if kind == HookKind::Rebuild { DAY } else { timeout };
            let hooks = self.blocks(&key).enumerate().filter_map(|(position, given)| {
                let wrong = |problem| self.report(&key, format_args!("hook {}: {problem}", position + 1));
                hook(kind, given, shell, timeout).map_err(wrong).ok()
            });
            (kind, hooks.collect::<Vec<_>>())
        };
        HookKind::VARIANTS.iter().copied().map(of_kind).filter(|(_, hooks)| !hooks.is_empty()).collect()
    }
}

fn hook(kind: HookKind, given: &Value, shell: &str, timeout: GoDuration) -> Result<Hook, String> {
    let words = given["args"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let words: Vec<String> = words.map(str::to_owned).collect();
    if words.first().is_none_or(|first| first.trim().is_empty()) {
        return Err("it needs args: a program and its arguments".to_owned());
    }
    let command = match (given["shell"] == true, &words[..]) {
        (false, _) => HookCommand::Program(words),
        (true, [line]) => HookCommand::Shell { shell: shell.to_owned(), line: line.clone() },
        (true, _) => return Err("with shell = true, args is a list of one line".to_owned()),
    };
    let timeout = given["timeout"].as_str().and_then(|text| GoDuration::parse(text).ok()).unwrap_or(timeout);
    if timeout <= GoDuration(0) || timeout > DAY {
        return Err(format!("its timeout must be longer than 0 and at most {DAY}"));
    }
    let retries = u32::try_from(given["retries"].as_i64().unwrap_or(0)).ok().filter(|count| *count <= RETRIES_MAX);
    let retries = retries.ok_or_else(|| format!("its retries must be from 0 to {RETRIES_MAX}"))?;
    let is_background = given["background"] == true;
    if is_background && kind == HookKind::Fence {
        return Err("a fence can't run in the background: the promotion must wait for it".to_owned());
    }
    if is_background && kind == HookKind::Rebuild {
        return Err("a rebuild can't run in the background: its result is checked when it ends".to_owned());
    }
    Ok(Hook { command, timeout: timeout.to_std(), retries, is_background })
}
