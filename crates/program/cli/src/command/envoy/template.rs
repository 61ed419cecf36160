//! `envoy_bootstrap_json_tpl`: a Go template that replaces the whole bootstrap configuration.
//!
//! It understands what Consul's own template uses: fields, `if`, `else if`, `else`, `range`, `end`, the functions `eq`,
//! `ne`, `not`, `and` and `or`, comments, and dashes that trim white space. Anything else is refused by name.

use std::iter::Peekable;
use std::sync::LazyLock;

use quorate_mesh::Tree as _;
use regex::Regex;
use serde_json::{Value, json};

use super::xds::Agent;
use crate::flags::EnvoyFlags;

/// How deep parentheses may nest. Each level takes stack, and real templates have one or two.
const DEPTH_MAX: usize = 16;

/// A comment or an action, with the white space that its dashes remove. The group has the action.
static ACTION: LazyLock<Regex> = LazyLock::new(|| {
    let inside = r#"/\*.*?\*/|((?:"(?:\\.|[^"\\])*"|[^"])*?)"#;
    Regex::new(&format!(r"(?s)(?:\s*\{{\{{-\s+|\{{\{{)(?:{inside})(?:\s+-\}}\}}\s*|\}}\}})")).expect("it is constant")
});
static WORD: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#""(?:\\.|[^"\\])*"|:=|[()|]|[^\s()|"]+"#).expect("it is constant"));

/// The fields of Consul's `BootstrapTplArgs`, taken from the configuration that would be used without a template.
pub(super) fn fields(flags: &EnvoyFlags, proxy: &Value, agent: &Agent, usual: &Value) -> Value {
    let joined = |items: &[Value]| Vec::from_iter(items.iter().map(Value::to_string)).join(",");
    let admin = &usual["admin"]["address"]["socket_address"];
    let resources = &usual["static_resources"];
    let tls = agent.tls.as_ref().unwrap_or(&Value::Null);
    // Templates put it between quotes.
    let ca = json!(tls["common_tls_context"]["validation_context"]["trusted_ca"].text("inline_string")).to_string();
    let prometheus = &flags.prometheus;
    json!({
        "ProxyCluster": usual["node"]["cluster"], "ProxyID": proxy["ID"], "ProxySourceService": super::source_service(proxy),
        "NodeName": "", "Namespace": "", "Partition": "", "Datacenter": proxy["Datacenter"], "Token": agent.token,
        "AgentAddress": agent.address["socket_address"]["address"], "AgentPort": agent.address["socket_address"]["port_value"],
        "AgentSocket": agent.address["pipe"]["path"], "AgentTLS": agent.tls.is_some(), "AgentCAPEM": ca.trim_matches('"'),
        "LocalAgentClusterName": resources["clusters"][0]["name"],
        "AdminBindAddress": admin["address"], "AdminBindPort": admin["port_value"],
        "AdminAccessLogPath": flags.admin_access_log_path.as_deref().unwrap_or("/dev/null"), "AdminAccessLogConfig": [],
        "StaticClustersJSON": joined(&resources.items("clusters")[1..]), "StaticSecretsJSON": "",
        "StaticListenersJSON": joined(resources.items("listeners")),
        "StatsSinksJSON": text(&usual["stats_sinks"]), "StatsConfigJSON": text(&usual["stats_config"]),
        "StatsFlushInterval": usual["stats_flush_interval"], "TracingConfigJSON": text(&usual["tracing"]),
        "PrometheusBackendPort": prometheus.prometheus_backend_port, "PrometheusScrapePath": prometheus.prometheus_scrape_path,
        "PrometheusCAFile": prometheus.prometheus_ca_file, "PrometheusCAPath": prometheus.prometheus_ca_path,
        "PrometheusCertFile": prometheus.prometheus_cert_file, "PrometheusKeyFile": prometheus.prometheus_key_file,
    })
}

/// An `if` or a `range` that has not ended.
struct Block {
    /// Whether its current branch is written.
    is_active: bool,
    /// Whether no later branch may be.
    is_decided: bool,
}

pub(super) fn render(template: &str, fields: &Value) -> Result<String, String> {
    let mut output = String::new();
    let mut blocks: Vec<Block> = Vec::new();
    let mut position = 0;
    for found in ACTION.captures_iter(template) {
        let whole = found.get(0).expect("each match has group 0");
        if blocks.last().is_none_or(|block| block.is_active) {
            output += &template[position..whole.start()];
        }
        position = whole.end();
        let Some(action) = found.get(1) else { continue };
        let words = Vec::from_iter(WORD.find_iter(action.as_str()).map(|word| word.as_str()));
        let line = || template[..action.start()].matches('\n').count() + 1;
        output += &perform(&words, fields, &mut blocks).map_err(|error| format!("line {}: {error}", line()))?;
    }
    match &template[position..] {
        rest if rest.contains("{{") => Err("an action is not closed".into()),
        _ if !blocks.is_empty() => Err("{{end}} is missing".into()),
        rest => Ok(output + rest),
    }
}

/// Carries out one action, and returns what it writes. As in Go, branches that are not taken are not evaluated.
fn perform(words: &[&str], fields: &Value, blocks: &mut Vec<Block>) -> Result<String, String> {
    let is_active = blocks.last().is_none_or(|block| block.is_active);
    let branch = |is_open: bool, condition: &[&str]| {
        let is_active = is_open && is_true(&evaluate(condition, fields)?);
        Ok::<_, String>(Block { is_active, is_decided: is_active || !is_open })
    };
    match words {
        ["if", condition @ ..] => blocks.push(branch(is_active, condition)?),
        // The only list among the fields is always empty, so there is nothing to repeat.
        ["range", rest @ ..] => {
            let list = rest.rsplit(|word| *word == ":=").next().unwrap_or_default();
            if is_active && evaluate(list, fields)? != json!([]) {
                return Err(format!("range can't iterate over {}", list.join(" ")));
            }
            blocks.push(Block { is_active: false, is_decided: !is_active });
        }
        ["else"] | ["else", "if", ..] => {
            let block = blocks.last_mut().ok_or("{{else}} has no {{if}}")?;
            *block = branch(!block.is_decided, words.get(2..).unwrap_or(&["true"]))?;
        }
        ["end"] => _ = blocks.pop().ok_or("{{end}} has no {{if}}")?,
        [word @ ("with" | "define" | "block"), ..] | ["else", word, ..] => return Err(unsupported(word)),
        _ if is_active => return Ok(text(&evaluate(words, fields)?)),
        _ => {}
    }
    Ok(String::new())
}

fn evaluate(words: &[&str], fields: &Value) -> Result<Value, String> {
    let mut words = words.iter().copied().peekable();
    let value = call(&mut words, fields, 0)?;
    words.next().map_or(Ok(value), |_| Err("a parenthesis is not opened".into()))
}

/// Evaluates a value, or a function with its arguments, up to a closing parenthesis.
fn call<'a>(
    words: &mut Peekable<impl Iterator<Item = &'a str>>,
    fields: &Value,
    depth: usize,
) -> Result<Value, String> {
    let function = words.next_if(|word| ["eq", "ne", "not", "and", "or"].contains(word));
    let mut arguments = Vec::new();
    while let Some(word) = words.next_if(|word| *word != ")") {
        if word != "(" {
            arguments.push(operand(word, fields)?);
        } else if depth < DEPTH_MAX {
            arguments.push(call(words, fields, depth + 1)?);
            words.next().ok_or("a parenthesis is not closed")?;
        } else {
            return Err(format!("parentheses are nested more than {DEPTH_MAX} deep"));
        }
    }
    Ok(match (function, &arguments[..]) {
        (None, [value]) => value.clone(),
        (Some("not"), [value]) => (!is_true(value)).into(),
        (Some("eq"), [first, others @ ..]) => others.iter().any(|other| text(other) == text(first)).into(),
        (Some("ne"), [first, second]) => (text(first) != text(second)).into(),
        (Some("and"), [first @ .., last]) => first.iter().find(|value| !is_true(value)).unwrap_or(last).clone(),
        (Some("or"), [first @ .., last]) => first.iter().find(|value| is_true(value)).unwrap_or(last).clone(),
        (function, _) => return Err(format!("wrong number of arguments for {}", function.unwrap_or("an action"))),
    })
}

fn operand(word: &str, fields: &Value) -> Result<Value, String> {
    if let Some(name) = word.strip_prefix('.').or_else(|| word.strip_prefix("$.")) {
        let name = name.strip_prefix("GRPC.").unwrap_or(name);
        return fields.get(name).cloned().ok_or_else(|| format!("there is no field {word}"));
    }
    let is_constant = word.starts_with('"') || matches!(word, "true" | "false");
    quorate_json::from_str(word).ok().filter(|_| is_constant).ok_or_else(|| unsupported(word))
}

fn unsupported(word: &str) -> String {
    format!("{word} is not supported; use fields, if, range, eq, ne, not, and, or")
}

/// A value as it is written. A field without one is an empty string in Consul.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn is_true(value: &Value) -> bool {
    ![Value::Null, json!(false), json!(""), json!([])].contains(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(template: &str) -> Result<String, String> {
        render(template, &json!({"Name": "web", "Empty": "", "Port": 80, "Missing": null, "Yes": true, "List": []}))
    }

    #[test]
    fn templates_give_what_they_give_in_go() {
        for (template, expected) in [
            (r#"{"a":{"b":{{.Port}}}} {{ $.Name }}{{ .GRPC.Missing }}"#, r#"{"a":{"b":80}} web"#),
            ("a \n {{- .Name -}} \n b {{ .Yes }} c", "awebb true c"),
            ("a {{- /* }} \" */ -}} b{{/* c */}}", "ab"),
            (r#"{{if ne .Empty ""}}a{{else}}default{{end}}{{"}}"}}"#, "default}}"),
            (r#"{{if .Missing}}a{{else if eq .Name "db" "web"}}b{{else}}c{{end}}"#, "b"),
            ("{{if .Empty}}{{if .Yes}}a{{else}}{{.Unknown}}{{end}}{{end}}c", "c"),
            ("{{if and .Yes (not .List)}}{{or .Empty .Name}}{{end}}", "web"),
            ("{{range $i, $it := .List}}{{if $i}},{{end}}{{$it}}{{else}}none{{end}}", "none"),
        ] {
            assert_eq!(rendered(template).as_deref(), Ok(expected), "{template}");
        }
    }

    #[test]
    fn the_rest_is_refused_by_name() {
        for (template, words) in [
            ("\n{{ .Nmae }}", "line 2: there is no field .Nmae"),
            (r#"{{ printf "%q" .Name }}"#, "printf is not supported"),
            ("{{ .Name | js }}", "| is not supported"),
            ("{{ $x := .Name }}", "$x is not supported"),
            ("{{if .Empty}}{{with .Name}}{{end}}{{end}}", "with is not supported"),
            ("{{range .Name}}{{end}}", "range can't iterate over .Name"),
            ("{{if .Yes}}", "{{end}} is missing"),
            ("{{end}}", "{{end}} has no {{if}}"),
            ("{{ .Name", "not closed"),
            ("{{ not }}", "wrong number of arguments for not"),
            (&format!("{{{{ {} }}}}", "(".repeat(100)), "nested more than 16 deep"),
        ] {
            let error = rendered(template).unwrap_err();
            assert!(error.contains(words), "{template}: {error}");
        }
    }
}
