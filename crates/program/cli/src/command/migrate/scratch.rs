//! A throwaway Consul, in which a rehearsal tries the way back. A restore replaces all of its data, so it must be
//! alone and empty.

use std::time::Duration;

use bytes::Bytes;
use quorate_api::client::{Client, Query, RawAnswer};
use serde_json::json;
use tokio::time::timeout;

use super::servers::{COPY_TIMEOUT, read_json};
use crate::command::connect::connect;
use crate::command::output::{Failure, print};
use crate::flags::{HttpFlags, RehearseFlags};

/// What such a Consul keeps. Its leader removes the nodes that are not in its pool, and it may have no ACLs.
pub(super) const COMPARED: [&str; 3] = ["keys", "prepared queries", "config entries"];

const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Scratch {
    pub(super) client: Client,
}

impl Scratch {
    /// The Consul at `-back-addr`, if that flag is set.
    pub(super) async fn connect(flags: &RehearseFlags) -> Result<Option<Self>, Failure> {
        let Some(address) = flags.back_addr.clone() else { return Ok(None) };
        let client = connect(&HttpFlags { http_addr: Some(address), ..flags.rest.http.clone() }, None).await?;
        let read =
            async |path| read_json(&client, path, ANSWER_TIMEOUT).await.map_err(Failure::of("Error asking -back-addr"));
        let agent = read("agent/self").await?;
        let is_throwaway = agent["DebugConfig"]["DevMode"] == true && agent["Stats"]["quorate"].is_null();
        let is_alone = read("agent/members").await?.as_array().is_some_and(|members| members.len() == 1);
        let keys = timeout(ANSWER_TIMEOUT, client.raw_get("/v1/kv/", &[("keys", "")], &Query::default())).await;
        let has_keys = !matches!(keys, Ok(Ok(keys)) if keys.status == 404 || keys.body.trim_ascii() == b"[]");
        if !is_throwaway || !is_alone || has_keys || read("catalog/services").await? != json!({"consul": []}) {
            return Err(Failure::new(
                "-back-addr must name a new `consul agent -dev` without other members, because all of its data is replaced",
            ));
        }
        Ok(Some(Self { client }))
    }

    pub(super) async fn restore(&self, archive: Bytes) -> Result<(), Failure> {
        const DOING: &str = "The way back failed: Consul did not restore Quorate's state";
        let answer = timeout(COPY_TIMEOUT, self.client.raw_put("/v1/snapshot", &[], archive.into())).await;
        answer.map_err(Failure::of(DOING))?.and_then(RawAnswer::success).map_err(Failure::of(DOING))?;
        print("Restored Quorate's state into the Consul at -back-addr")
    }
}
