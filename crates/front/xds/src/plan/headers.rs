//! The edits that config entries make to headers. They run in the callers' proxies, so they can't read everything there.

use quorate_mesh::Tree as _;
use quorate_mesh::model::HeaderEdits;
use serde_json::{Value, json};

use crate::error::InvalidResource;

/// Envoy's variables that a value may use. Others, such as `ENVIRONMENT`, could send the caller's secrets to the service.
const VARIABLES: [&str; 27] = [
    "CONNECTION_ID",
    "DOWNSTREAM_DIRECT_REMOTE_ADDRESS",
    "DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_LOCAL_ADDRESS",
    "DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_LOCAL_PORT",
    "DOWNSTREAM_LOCAL_URI_SAN",
    "DOWNSTREAM_PEER_SUBJECT",
    "DOWNSTREAM_PEER_URI_SAN",
    "DOWNSTREAM_REMOTE_ADDRESS",
    "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT",
    "DOWNSTREAM_REMOTE_PORT",
    "DOWNSTREAM_TLS_CIPHER",
    "DOWNSTREAM_TLS_VERSION",
    "DURATION",
    "HOSTNAME",
    "PROTOCOL",
    "REQUESTED_SERVER_NAME",
    "RESPONSE_CODE",
    "RESPONSE_CODE_DETAILS",
    "RESPONSE_FLAGS",
    "START_TIME",
    "STREAM_ID",
    "UPSTREAM_CLUSTER",
    "UPSTREAM_HOST",
    "UPSTREAM_LOCAL_ADDRESS",
    "UPSTREAM_REMOTE_ADDRESS",
];
/// Envoy's limit on each list of edits.
const EDITS_MAX: usize = 1_000;

/// Adds `RequestHeaders` and `ResponseHeaders` to a route, a split or a virtual host.
pub(super) fn with_edits(
    mut message: Value,
    request: Option<&HeaderEdits>,
    response: Option<&HeaderEdits>,
) -> Result<Value, InvalidResource> {
    for (edits, direction) in [(request, "request"), (response, "response")] {
        let Some(HeaderEdits { add, set, remove }) = edits else { continue };
        let mut added = Vec::new();
        for (edit, how) in [(add, "APPEND_IF_EXISTS_OR_ADD"), (set, "OVERWRITE_IF_EXISTS_OR_ADD")] {
            for (name, value) in edit {
                let header = json!({"key": editable(name)?, "value": format(value)});
                added.push(json!({"header": header, "append_action": how}));
            }
        }
        if added.len() > EDITS_MAX {
            return Err(format!("it adds more than {EDITS_MAX} headers").into());
        }
        message.fill(&format!("{direction}_headers_to_add"), added.into());
        let removed = remove.iter().map(|name| editable(name)).collect::<Result<_, _>>()?;
        message.fill(&format!("{direction}_headers_to_remove"), removed);
    }
    Ok(message)
}

fn editable(name: &str) -> Result<&str, InvalidResource> {
    if is_name(name) && !name.eq_ignore_ascii_case("host") {
        Ok(name)
    } else {
        Err(format!("Envoy can't edit the header {name:?}").into())
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// A value as Envoy's format string. A `%` that begins no allowed variable stands for itself.
fn format(mut value: &str) -> String {
    let mut format = String::new();
    while let Some((before, rest)) = value.split_once('%') {
        let (variable, after) = rest.split_once('%').filter(|(it, _)| is_allowed(it)).unwrap_or(("", rest));
        format += &format!("{before}%{variable}%");
        value = after;
    }
    format + value
}

/// Whether this may stand between two `%`. Nothing there is Envoy's way to write one.
fn is_allowed(variable: &str) -> bool {
    let header = ["REQ(", "RESP("].iter().find_map(|start| variable.strip_prefix(start)?.strip_suffix(')'));
    variable.is_empty()
        || VARIABLES.contains(&variable)
        || header.is_some_and(|it| is_name(it.strip_prefix(':').unwrap_or(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_variables_are_expanded() {
        for kept in ["plain", "100%%", "%HOSTNAME%:%REQ(:path)%", "%RESP(x-a)%"] {
            assert_eq!(format(kept), kept);
        }
        assert_eq!(format("100% of %HOSTNAME%"), "100%% of %HOSTNAME%");
        assert_eq!(format("%ENVIRONMENT(CONSUL_HTTP_TOKEN)%"), "%%ENVIRONMENT(CONSUL_HTTP_TOKEN)%%");
    }

    #[test]
    fn headers_that_envoy_cannot_edit_are_refused() {
        for edits in [json!({"Set": {"Host": "a"}}), json!({"Add": {":path": "/"}}), json!({"Remove": [""]})] {
            assert!(with_edits(json!({}), Some(&HeaderEdits::from_api(&edits)), None).is_err(), "{edits}");
        }
    }
}
