//! Puts the values of flags into a command's route.

use quorate_base::percent::{self, AsciiSet};

use super::given;
use crate::flags::{FailoverCommand, FailoverFlags};

/// How long a downtime or a maintenance lasts by default, as with orchestrator-client.
const DURATION: &str = "10m";

/// The path and the query of the request, or which flag is missing.
pub(super) fn fill(command: &FailoverCommand, flags: &FailoverFlags) -> Result<String, String> {
    check_flags(command, flags)?;
    let (path, query) = command.route.split_once('?').unwrap_or((command.route, ""));
    let mut parts = Vec::new();
    let mut parameters = Vec::new();
    for part in path.split('/') {
        parts.extend(substitute(part, flags)?);
    }
    for (name, part) in query.split('&').filter_map(|parameter| parameter.split_once('=')) {
        parameters.extend(substitute(part, flags)?.map(|value| format!("{name}={value}")));
    }
    let separator = if parameters.is_empty() { "" } else { "?" };
    Ok(format!("{}{separator}{}", parts.join("/"), parameters.join("&")))
}

/// Refuses a flag that the route has no place for: `disable-global-recoveries -alias shop` would reach all clusters.
fn check_flags(command: &FailoverCommand, flags: &FailoverFlags) -> Result<(), String> {
    let FailoverFlags {
        instance,
        destination,
        alias,
        owner,
        reason,
        duration,
        promotion_rule,
        tag,
        pool,
        hostname,
        query,
        binlog,
        seconds,
        pattern,
        force,
        path,
        command: _,
        default_port: _,
        connection: _,
    } = flags;
    let force = force.filter(|is_forced| *is_forced).map(|_| "true".to_owned());
    let named: [(&str, &Option<String>, &[&str]); 3] = [
        ("destination", destination, &["d"]),
        ("instance", instance, &["i", "cluster"]),
        // A server's cluster says nothing new.
        ("alias", alias, &["i", "instance", "cluster"]),
    ];
    let others = [
        ("owner", owner),
        ("reason", reason),
        ("duration", duration),
        ("promotion-rule", promotion_rule),
        ("tag", tag),
        ("pool", pool),
        ("hostname", hostname),
        ("query", query),
        ("binlog", binlog),
        ("seconds", seconds),
        ("pattern", pattern),
        ("force", &force),
        ("path", path),
    ];
    let placeholders = Vec::from_iter(command.route.split(['{', '}', '[', ']']).skip(1).step_by(2));
    for (name, value, synonyms) in named.into_iter().chain(others.map(|(name, value)| (name, value, &[][..]))) {
        let is_taken = placeholders.iter().any(|placeholder| *placeholder == name || synonyms.contains(placeholder));
        if value.is_some() && !is_taken {
            return Err(format!("{} does not take -{name}", command.name));
        }
    }
    Ok(())
}

/// A part of a route; `None` if it is left out.
fn substitute(part: &str, flags: &FailoverFlags) -> Result<Option<String>, String> {
    let name = part.trim_matches(['{', '}', '[', ']']);
    let flag = match name {
        "i" => "instance",
        "d" => "destination",
        "cluster" => "instance or -alias",
        name => name,
    };
    match part.chars().next() {
        Some('{') => value(name, flags).map(Some).ok_or_else(|| format!("-{flag} must be provided")),
        Some('[') => Ok(value(name, flags)),
        _ => Ok(Some(part.to_owned())),
    }
}

/// What a placeholder stands for, escaped.
fn value(name: &str, flags: &FailoverFlags) -> Option<String> {
    let typed = |flag: &Option<String>| flag.clone().filter(|value| !value.is_empty());
    let instance = || given(flags.instance.as_ref(), "ORCHESTRATOR_INSTANCE");
    let text = match name {
        "i" => return instance().map(|name| host_and_port(&name, flags.default_port)),
        "d" => return typed(&flags.destination).map(|name| host_and_port(&name, flags.default_port)),
        "path" => return typed(&flags.path).map(|path| path.trim_start_matches('/').to_owned()),
        "instance" => instance(),
        "cluster" => typed(&flags.alias).or_else(instance),
        "alias" => typed(&flags.alias),
        "owner" => given(flags.owner.as_ref(), "USER").or_else(user_name),
        "reason" => typed(&flags.reason),
        "duration" => typed(&flags.duration).or_else(|| Some(DURATION.to_owned())),
        "promotion-rule" => typed(&flags.promotion_rule),
        "tag" => typed(&flags.tag),
        "pool" => typed(&flags.pool),
        "hostname" => typed(&flags.hostname),
        "query" => typed(&flags.query),
        "binlog" => typed(&flags.binlog),
        "seconds" => typed(&flags.seconds),
        "pattern" => typed(&flags.pattern),
        "force" => flags.force.filter(|is_forced| *is_forced).map(|_| "true".to_owned()),
        _ => None,
    };
    text.map(|text| escaped(&text))
}

/// The name of this process's user, since cron and containers may not set `USER`.
fn user_name() -> Option<String> {
    let id = rustix::process::geteuid().as_raw().to_string();
    let users = std::fs::read_to_string("/etc/passwd").ok()?;
    let entry = users.lines().find(|entry| entry.split(':').nth(2) == Some(&id))?;
    entry.split(':').next().map(str::to_owned)
}

/// `host/port` for `host`, `host:port` or `[address]:port`.
fn host_and_port(name: &str, default_port: u16) -> String {
    let (host, port) = match name.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, escaped(port)),
        _ => (name, default_port.to_string()),
    };
    format!("{}/{port}", escaped(host.trim_matches(['[', ']'])))
}

fn escaped(text: &str) -> String {
    const ESCAPED: &AsciiSet = &percent::component_except(b":");
    percent::encode(text.as_bytes(), ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::flags::{Command, FAILOVER_COMMANDS, parse};

    #[test]
    fn every_placeholder_in_the_table_has_a_flag() {
        let all = "failover -i a -d b -a c -o d -r e -R f -t g -l h -H i -q j -n k -S l -P m -pattern n -force";
        let Ok(Command::Failover(flags)) = parse(all.split(' ').map(OsString::from)) else { panic!() };
        for command in FAILOVER_COMMANDS {
            for part in command.route.split(['/', '?', '&', '=']) {
                assert!(matches!(substitute(part, &flags), Ok(Some(_))), "{part} of {}", command.name);
            }
        }
    }

    #[test]
    fn a_server_is_named_with_or_without_a_port() {
        for (name, path) in [("a", "a/7"), ("a:1", "a/1"), ("[::1]:2", "::1/2"), ("::1", "::1/7"), ("a/b", "a%2Fb/7")] {
            assert_eq!(host_and_port(name, 7), path);
        }
    }
}
