//! Turns answers into the lines that scripts expect.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::flags::Form;

/// The lines for an answer that is no error.
pub(super) fn lines(form: Form, answer: &Value) -> Vec<String> {
    let content = if answer.get("Code").is_some() { &answer["Details"] } else { answer };
    let items = match content {
        Value::Array(items) => items.as_slice(),
        Value::Null => &[],
        item => std::slice::from_ref(item),
    };
    let each = |line: &dyn Fn(&Value) -> String| items.iter().map(line).collect();
    let keys = |is_wanted: &dyn Fn(&Value) -> bool| items.iter().filter(|item| is_wanted(item)).map(key).collect();
    match form {
        Form::Nothing | Form::Endpoint | Form::Rebuild => Vec::new(),
        Form::Raw => vec![answer.to_string()],
        Form::Json => vec![content.to_string()],
        Form::Text => each(&text),
        Form::Keys => each(&key),
        Form::Replicating => keys(&|server| threads_are(server, RUNNING)),
        Form::Stopped => keys(&|server| threads_are(server, STOPPED)),
        Form::Broken => keys(&is_broken),
        Form::IfTrue => keys(&|_| answer["Message"] == "true"),
        Form::Moved => each(&|server| format!("{}<{}", key(server), text(&server["MasterKey"]))),
        Form::Successor => each(&|recovery| text(&recovery["SuccessorKey"])),
        Form::Field(name) => each(&|item| text(&item[name])),
        Form::Pairs(first, between, second) => {
            each(&|item| format!("{}{between}{}", text(&item[first]), text(&item[second])))
        }
        Form::Commonest(name) => commonest(items.iter().map(|item| text(&item[name]))).into_iter().collect(),
        Form::Analysis => each(&finding),
        Form::Check => items.iter().flat_map(report).collect(),
    }
}

/// A text without quotes, a key as `host:port`, and anything else as JSON.
pub(super) fn text(value: &Value) -> String {
    match (value, &value["Hostname"], &value["Port"]) {
        (Value::String(text), ..) => text.clone(),
        (_, Value::String(host), Value::Number(port)) => format!("{host}:{port}"),
        _ => value.to_string(),
    }
}

/// `host:port` of a server, or of a key.
fn key(item: &Value) -> String {
    text(item.get("Key").unwrap_or(item))
}

/// The states of a replication thread on the wire.
const STOPPED: u8 = 0;
const RUNNING: u8 = 1;

fn threads_are(server: &Value, state: u8) -> bool {
    server["ReplicationSQLThreadState"] == state && server["ReplicationIOThreadState"] == state
}

fn is_broken(server: &Value) -> bool {
    let has_error = |name: &str| server[name].as_str().is_some_and(|text| !text.is_empty());
    !threads_are(server, RUNNING) && (has_error("LastSQLError") || has_error("LastIOError"))
}

fn commonest(values: impl Iterator<Item = String>) -> Option<String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    values.for_each(|value| *counts.entry(value).or_default() += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(value, _)| value)
}

fn report(cluster: &Value) -> Vec<String> {
    let [alias, primary] = ["ClusterAlias", "ClusterName"].map(|name| text(&cluster[name]));
    let mut lines = vec![match cluster["Outage"].as_str() {
        Some(reason) => format!("{alias}: takes no writes: {reason}"),
        None => format!("{alias}: {primary} takes writes"),
    }];
    lines.push(match cluster["Successor"].as_str() {
        Some(successor) if cluster["Problems"][0].is_string() => {
            format!("  if {primary} died now, {successor} would be promoted, unless a problem below prevents that")
        }
        Some(successor) => format!("  if {primary} died now, {successor} would be promoted"),
        None => format!("  if {primary} died now, nothing would be promoted: {}", text(&cluster["Obstacle"])),
    });
    for (field, label) in [("Problems", "problem"), ("Risks", "risk")] {
        lines.extend(cluster[field].as_array().into_iter().flatten().map(|it| format!("  {label}: {}", text(it))));
    }
    lines
}

fn finding(item: &Value) -> String {
    let warning = item["StructureAnalysis"].get(0).filter(|_| item["Analysis"] == "NoProblem");
    let server = text(&item["AnalyzedInstanceKey"]);
    let cluster = text(&item["ClusterDetails"]["ClusterName"]);
    format!("{server} (cluster {cluster}): {}", text(warning.unwrap_or(&item["Analysis"])))
}
