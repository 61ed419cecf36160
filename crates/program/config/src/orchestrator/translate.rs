//! The keys of orchestrator whose values look different in the `failover` block, or depend on each other.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Keys of the block with their values, or why the value is refused.
type Translation = Result<Vec<(&'static str, Value)>, String>;

/// Translates the value of a key. It may look at the others.
pub(super) type Translate = fn(&Value, &Values<'_>) -> Translation;

/// All values of the file, by the names in the table.
pub(super) struct Values<'a>(pub(super) BTreeMap<&'static str, &'a Value>);

impl Values<'_> {
    fn flag(&self, name: &str) -> Option<bool> {
        self.0.get(name)?.as_bool()
    }

    fn is_on(&self, name: &str) -> bool {
        self.flag(name) == Some(true)
    }

    fn number(&self, name: &str) -> Option<i64> {
        self.0.get(name)?.as_i64()
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).and_then(|value| value.as_str()).unwrap_or_default()
    }
}

fn one(key: &'static str, value: impl Into<Value>) -> Translation {
    Ok(vec![(key, value.into())])
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// For a key that counts in the translation of a different one.
pub(super) fn elsewhere(_: &Value, _: &Values<'_>) -> Translation {
    Ok(Vec::new())
}

pub(super) fn user(value: &Value, values: &Values<'_>) -> Translation {
    credential("database.user", value, values)
}

pub(super) fn password(value: &Value, values: &Values<'_>) -> Translation {
    credential("database.password", value, values)
}

/// In orchestrator the file wins, and in the block it loses.
fn credential(key: &'static str, value: &Value, values: &Values<'_>) -> Translation {
    if values.text("MySQLTopologyCredentialsConfigFile").is_empty() { one(key, value.clone()) } else { Ok(Vec::new()) }
}

pub(super) fn database_tls(_: &Value, values: &Values<'_>) -> Translation {
    let mode = match values.is_on("MySQLTopologyUseMutualTLS") {
        true if values.is_on("MySQLTopologySSLSkipVerify") => "required",
        true => "verified",
        false if values.flag("MySQLTopologyUseMixedTLS") == Some(false) => "off",
        false => "preferred",
    };
    one("database.tls", mode)
}

pub(super) fn naming(value: &Value, _: &Values<'_>) -> Translation {
    let naming = match value.as_str().unwrap_or_default().to_ascii_lowercase().trim_start_matches("@@") {
        "hostname" | "default" => "hostname",
        "report_host" => "report_host",
        "none" | "" => "none",
        _ => return Err(format!("{value}: it must be none, @@hostname or @@report_host")),
    };
    one("database.naming", naming)
}

pub(super) fn resolve_method(value: &Value, _: &Values<'_>) -> Translation {
    match &*value.as_str().unwrap_or_default().to_ascii_lowercase() {
        "" | "none" | "default" => Ok(Vec::new()),
        _ => Err(format!("{value}: a server's name is not looked up in DNS, except to connect; see database.naming")),
    }
}

pub(super) fn old_lag_query(value: &Value, values: &Values<'_>) -> Translation {
    let query = values.text("ReplicationLagQuery");
    if *value != "" && !query.is_empty() && *value != query {
        return Err("it is the old name of ReplicationLagQuery, which has a different value".to_owned());
    }
    one("labels.lag_query", value.clone())
}

pub(super) fn api_password(value: &Value, values: &Values<'_>) -> Translation {
    if *value != "" && values.text("AuthenticationMethod").is_empty() {
        return Err("nobody is asked for it without AuthenticationMethod".to_owned());
    }
    Ok(Vec::new())
}

pub(super) fn replica_search(value: &Value, _: &Values<'_>) -> Translation {
    one("database.replica_search", if *value == true { "reported" } else { "process_list" })
}

pub(super) fn seeds(value: &Value, values: &Values<'_>) -> Translation {
    let with_port = |seed: &str| match values.number("DefaultInstancePort") {
        Some(port) if !seed.contains(':') => format!("{seed}:{port}"),
        _ => seed.to_owned(),
    };
    one("seeds", texts(value).map(with_port).collect::<Value>())
}

pub(super) fn aliases(value: &Value, _: &Values<'_>) -> Translation {
    let pairs = value.as_object().into_iter().flatten();
    one("aliases", pairs.map(|(pattern, alias)| json!({"pattern": pattern, "alias": alias})).collect::<Value>())
}

pub(super) fn block_period(_: &Value, values: &Values<'_>) -> Translation {
    let period = match (values.number("RecoveryPeriodBlockSeconds"), values.number("RecoveryPeriodBlockMinutes")) {
        (Some(seconds), _) if seconds != 0 => format!("{seconds}s"),
        // That is orchestrator's default for the minutes.
        (_, minutes) => format!("{}m", minutes.unwrap_or(60)),
    };
    one("block_period", period)
}

pub(super) fn reach(_: &Value, values: &Values<'_>) -> Translation {
    let limits =
        [("PreventCrossDataCenterMasterFailover", "datacenter"), ("PreventCrossRegionMasterFailover", "region")];
    one("reach", limits.into_iter().find(|(name, _)| values.is_on(name)).map_or("anywhere", |(_, reach)| reach))
}

/// orchestrator fails over without semi-synchronous replication, and never turns it on for a cluster.
pub(super) fn recovered(value: &Value, _: &Values<'_>) -> Translation {
    Ok(vec![("recover_primaries", value.clone()), ("asynchronous", value.clone())])
}

pub(super) fn promotion_lag(minutes: &Value, _: &Values<'_>) -> Translation {
    one("orchestrator.promotion_lag_max", format!("{minutes}m"))
}

pub(super) fn detach_lost(_: &Value, values: &Values<'_>) -> Translation {
    let names = ["DetachLostReplicasAfterMasterFailover", "DetachLostSlavesAfterMasterFailover"];
    one("orchestrator.detach_lost", names.into_iter().any(|name| values.is_on(name)))
}

/// orchestrator runs lines with bash unless the file names a shell, and doesn't wait for one that ends with `&`.
pub(super) fn hooks(key: &'static str, lines: &Value, values: &Values<'_>) -> Translation {
    let hook = |line: &str| {
        let detached = line.strip_suffix('&');
        json!({"args": [detached.unwrap_or(line).trim_end()], "shell": true, "background": detached.is_some()})
    };
    let hooks: Vec<Value> = texts(lines).map(str::trim).filter(|line| !line.is_empty()).map(hook).collect();
    let shell = values.text("ProcessesShellCommand").is_empty().then(|| ("hooks.shell", "bash".into()));
    Ok([(key, hooks.into())].into_iter().chain(shell).collect())
}

pub(super) fn consul_address(value: &Value, values: &Values<'_>) -> Translation {
    match (value.as_str().unwrap_or_default(), values.text("ConsulScheme")) {
        (address, scheme) if address.is_empty() || scheme.is_empty() || address.contains("://") => {
            one("consul.address", address)
        }
        (address, scheme) => one("consul.address", format!("{scheme}://{address}")),
    }
}

pub(super) fn listen_address(value: &Value, _: &Values<'_>) -> Translation {
    let parts = value.as_str().and_then(|text| text.rsplit_once(':'));
    let Some((host, Ok(port))) = parts.map(|(host, port)| (host, port.parse::<u16>())) else {
        return Err(format!("{value}: it must be an address and a port, such as \":3000\""));
    };
    let address = match host {
        "" => "0.0.0.0",
        "localhost" => "127.0.0.1",
        host => host.trim_matches(['[', ']']),
    };
    Ok(vec![("api.address", address.into()), ("api.port", port.into())])
}

pub(super) fn users(method: &Value, values: &Values<'_>) -> Translation {
    let name = values.text("HTTPAuthUser");
    let password = values.text("HTTPAuthPassword");
    match &*method.as_str().unwrap_or_default().to_ascii_lowercase() {
        "" => Ok(Vec::new()),
        "basic" | "multi" if name.is_empty() || password.is_empty() => {
            Err("it needs HTTPAuthUser and HTTPAuthPassword".to_owned())
        }
        "basic" | "multi" => one("api.users", json!([{"name": name, "password": password, "access": "write"}])),
        "proxy" => {
            let writers = values.0.get("PowerAuthUsers").map_or(vec!["*"], |list| texts(list).collect());
            let readers = (!writers.contains(&"*")).then_some(("*", "read"));
            let users = writers.into_iter().map(|name| (name, "write")).chain(readers);
            let user = |(name, access)| json!({"name": name, "proxy": true, "access": access});
            one("api.users", users.map(user).collect::<Value>())
        }
        _ => Err(format!("{method} is not served; remove this key, and give tokens to users in failover.api.users")),
    }
}
