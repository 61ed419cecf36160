//! Follows a rebuild. It runs on the leader, and goes on if this is interrupted.

use std::time::Duration;

use quorate_base::printable;
use serde_json::Value;

use super::endpoint::Endpoint;
use super::forms::text;
use crate::command::output::{Failure, print};

/// How often to poll.
const PAUSE: Duration = Duration::from_millis(500);

/// Prints the steps and the progress of the rebuild of the server in `details`. Fails if the rebuild does.
pub(super) async fn follow(api: &Endpoint, details: &Value) -> Result<(), Failure> {
    let key = details.get("Key").unwrap_or(details);
    let route = format!("rebuild-status/{}/{}", text(&key["Hostname"]), key["Port"]);
    let mut printed = 0;
    let mut progress = String::new();
    loop {
        let answer = api.get(&route).await.map_err(Failure::new)?;
        let status = &answer["Details"];
        if answer["Code"] == "ERROR" {
            return Err(Failure::new(printable::line(&text(&answer["Message"]))));
        }
        for step in status["Steps"].as_array().into_iter().flatten().skip(printed) {
            print(text(step))?;
            printed += 1;
        }
        if std::mem::replace(&mut progress, text(&status["Progress"])) != progress && !progress.is_empty() {
            print(format!("  {progress}"))?;
        }
        match status["Error"].as_str() {
            Some(error) => return Err(Failure::new(printable::line(&format!("the rebuild has failed: {error}")))),
            None if status["IsRunning"] == false => return print(format!("{} is rebuilt, and replicates", text(key))),
            None => tokio::time::sleep(PAUSE).await,
        }
    }
}
