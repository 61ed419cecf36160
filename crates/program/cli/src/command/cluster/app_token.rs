//! `cluster app-token`: an ACL token with all that an application usually needs.

use quorate_api::client::Query;
use serde::Deserialize;
use serde_json::json;

use super::argument;
use crate::command::connect::{get, put};
use crate::command::output::{Failure, note, print};
use crate::flags::BareFlags;

const FAILED: &str = "Error creating the token";
/// A policy's name has at most 128 bytes.
const NAME_BYTES_MAX: usize = 120;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Policy {
    name: String,
}

#[derive(Deserialize)]
struct Created {
    #[serde(rename = "SecretID")]
    secret: String,
}

pub(super) async fn create(flags: BareFlags) -> Result<(), Failure> {
    let name = argument(flags.arguments, "the name of the application")?;
    check(&name)?;
    let client = flags.http.client().await?;
    let policy = format!("app-{name}");
    let known: Vec<Policy> = get(&client, "/v1/acl/policies", &[], &Query::default(), FAILED).await?;
    if known.iter().any(|known| known.name == policy) {
        note(format_args!("Using the policy {policy} as it is"));
    } else {
        let body =
            json!({"Name": policy, "Description": format!("The keys and locks of {name}"), "Rules": rules(&name)});
        put(&client, "/v1/acl/policy", &[], body.to_string().into(), FAILED).await?;
    }
    let body = json!({
        "Description": format!("Application {name}"),
        "Policies": [{"Name": policy}],
        "ServiceIdentities": [{"ServiceName": name}],
    });
    let answer = put(&client, "/v1/acl/token", &[], body.to_string().into(), FAILED).await?;
    print(quorate_json::from_slice::<Created>(&answer).map_err(Failure::of(FAILED))?.secret)
}

fn check(name: &str) -> Result<(), Failure> {
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
    if !is_plain || name.trim_matches(['-', '_']) != name || name.len() > NAME_BYTES_MAX {
        return Err(Failure::new("The name takes lower-case letters and digits, with - and _ between them"));
    }
    // Its keys would include those of all others.
    if name == "service" {
        return Err(Failure::new("The keys under service/ belong to all applications; choose a different name"));
    }
    Ok(())
}

fn rules(name: &str) -> String {
    format!(
        "key_prefix \"{name}/\" {{ policy = \"write\" }}\n\
         key_prefix \"service/{name}/\" {{ policy = \"write\" }}\n\
         session_prefix \"\" {{ policy = \"write\" }}\n"
    )
}
