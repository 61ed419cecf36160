//! `login` and `logout`: a token in exchange for the credentials of a third party.

mod oidc;

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use quorate_api::acl::{Login, Token};
use serde::de::IgnoredAny;

use super::acl::routes::Routes;
use super::output::{Failure, require};
use crate::flags::{LoginFlags, LogoutFlags};
use quorate_config::input;

const NO_AWS: &str = "Quorate has no auth method of type aws-iam, so the -aws flags don't work. Use a JWT instead.";

/// Logs in, and writes the token's secret to a file.
pub(super) async fn login(mut flags: LoginFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    require(&flags.method, "Missing required '-method' flag")?;
    require(&flags.token_sink_file, "Missing required '-token-sink-file' flag")?;
    if flags.aws_switch == Some(true) || flags.aws_setting.is_some() {
        return Err(Failure::new(NO_AWS));
    }
    // The token of an earlier login may have expired, and its file may not exist yet.
    flags.agent.http.token = None;
    flags.agent.http.token_file = None;
    flags.agent.http.ignores_token_variables = true;
    let routes = Routes::of(&flags.agent).await?;
    let token = match flags.r#type.as_str() {
        "oidc" => oidc::login(&routes, &flags).await?,
        _ => with_bearer_token(&routes, &flags).await?,
    };
    let written = write_secret(Path::new(&flags.token_sink_file), &token.secret_id);
    written.map_err(Failure::of("Error writing token to file sink"))
}

/// Deletes the token that the command runs with.
pub(super) async fn logout(flags: LogoutFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let answer = Routes::of(&flags.agent).await?.post::<IgnoredAny>("acl/logout", &()).await;
    answer.map(drop).map_err(Failure::of("Error destroying token"))
}

fn no_arguments(arguments: &[String]) -> Result<(), Failure> {
    if arguments.is_empty() { Ok(()) } else { Err(Failure::new("Should have no non-flag arguments.")) }
}

async fn with_bearer_token(routes: &Routes, flags: &LoginFlags) -> Result<Token, Failure> {
    let path = &flags.bearer_token_file;
    require(path, "Missing required '-bearer-token-file' flag")?;
    let bearer_token = input::read(path).map_err(Failure::of(&format!("open {path}")))?.trim().to_owned();
    require(&bearer_token, &format!("No bearer token found in {path}"))?;
    let login = Login { auth_method: flags.method.clone(), bearer_token, meta: flags.meta.iter().cloned().collect() };
    routes.post("acl/login", &login).await.map_err(Failure::of("Error logging in"))
}

/// Replaces a file in one step. Nobody but the owner can read it at any time.
fn write_secret(path: &Path, secret: &str) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o755).create(path.parent().unwrap_or(Path::new("")))?;
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(format!(".{}.tmp", oidc::random_text()));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished)?;
    let written = file.write_all(secret.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| std::fs::rename(&unfinished, path)).inspect_err(|_| {
        // Best effort: the original failure is the one to report.
        let _ = std::fs::remove_file(&unfinished);
    })
}
