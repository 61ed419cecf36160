//! Deletes the shop's configuration, and takes that back. Each step returns what to print.

use anyhow::Context as _;
use quorate_api::client::{Client, Delete, Query};
use serde_json::Value;

const PREFIX: &str = "config/";

pub(super) async fn delete_config(client: &Client) -> String {
    report(async {
        let keys = client.kv_list(PREFIX, &Query::default()).await?.value.len();
        anyhow::ensure!(keys > 0, "There are no keys under {PREFIX}. Type \"undo\"");
        client.kv_delete(PREFIX, Delete::Recurse).await?;
        let (index, _) = last_change(client).await?;
        Ok(format!("Deleted {keys} keys at index {index}. Take that back on the UI's timeline, or type \"undo\"."))
    })
    .await
}

pub(super) async fn undo(client: &Client) -> String {
    report(async {
        let (index, text) = last_change(client).await?;
        anyhow::ensure!(text.ends_with("deleted"), "Nothing to undo. Type \"delete config\" first");
        client.raw_put(&format!("/v1/history/undo/{index}"), &[], Vec::new()).await?.success()?;
        Ok(format!("Took back: {text}. The command for that is: quorate kv undo {index}"))
    })
    .await
}

/// The index of the last change to the configuration, and what the timeline says about it.
async fn last_change(client: &Client) -> anyhow::Result<(u64, String)> {
    let parameters = [("prefix", PREFIX), ("kind", "key"), ("limit", "1")];
    let answer = client.raw_get("/v1/history/timeline", &parameters, &Query::default()).await?.success()?;
    let timeline: Value = quorate_json::from_slice(&answer)?;
    let event = &timeline["Events"][0];
    let index = event["Index"].as_u64().context("The timeline has no change to the configuration")?;
    Ok((index, event["Text"].as_str().unwrap_or_default().to_owned()))
}

/// The demo goes on after an error, such as a missing leader.
async fn report(step: impl Future<Output = anyhow::Result<String>>) -> String {
    step.await.unwrap_or_else(|error| format!("{error:#}."))
}
