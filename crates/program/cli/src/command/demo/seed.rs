//! What the demo's shop has stored: some keys, a lock, a prepared query and intentions.

use anyhow::Context as _;
use quorate_api::SessionCreate;
use quorate_api::client::{Client, PutCondition, Query, Write};
use serde_json::{Value, json};

use super::layout::{EAST, PAYMENTS, UI_AGENT, WEB, WEST, other};
use super::probes::{Probes, repeat};

const KEYS: [(&str, &str); 6] = [
    ("config/payments/currencies", "EUR,GBP,USD"),
    ("config/payments/retry.json", "{\n  \"attempts\": 3,\n  \"backoff\": \"250ms\"\n}"),
    ("config/web/banner", "Free shipping until Sunday"),
    ("config/web/limits.yaml", "requests_per_second: 500\ncart_items: 50"),
    ("features/new-checkout", "true"),
    ("releases/web/current", "1.14.2"),
];

/// One for each destination.
const INTENTIONS: [(&str, &str, &str); 3] = [(WEB, PAYMENTS, "allow"), ("*", WEB, "allow"), ("*", "*", "deny")];

const LOCK: &str = "locks/nightly-report";

/// Each step can be repeated, in case an election interrupts it.
pub(super) async fn write(probes: &Probes<'_>) -> anyhow::Result<()> {
    for datacenter in [EAST, WEST] {
        let client = probes.client(datacenter);
        for (key, value) in KEYS {
            repeat(async || Ok(client.kv_put(key, value, &Write::default()).await?)).await.context(key)?;
        }
        repeat(async || create_query(client, other(datacenter)).await).await.context("the prepared query")?;
    }
    for (source, destination, action) in INTENTIONS {
        let entry = json!({
            "Kind": "service-intentions", "Name": destination, "Sources": [{ "Name": source, "Action": action }],
        });
        repeat(async || write_entry(probes.client(EAST), &entry).await).await.context("the intentions")?;
    }
    repeat(async || lock(probes.client(EAST)).await).await.context(LOCK)
}

async fn write_entry(client: &Client, entry: &Value) -> anyhow::Result<bool> {
    client.raw_put("/v1/config", &[], entry.to_string().into()).await?.success()?;
    Ok(true)
}

async fn create_query(client: &Client, fallback: &str) -> anyhow::Result<bool> {
    let existing = client.raw_get("/v1/query", &[], &Query::default()).await?.success()?;
    if quorate_json::from_slice::<Vec<Value>>(&existing)?.is_empty() {
        let service = json!({ "Service": PAYMENTS, "Failover": { "Datacenters": [fallback] } });
        client
            .raw_post("/v1/query", json!({ "Name": PAYMENTS, "Service": service }).to_string().into())
            .await?
            .success()?;
    }
    Ok(true)
}

async fn lock(client: &Client) -> anyhow::Result<bool> {
    let session = match client.session_list(&Query::default()).await?.value.first() {
        Some(session) => session.id.to_string(),
        None => client.session_create(&SessionCreate { name: "nightly-report".into(), ..Default::default() }).await?,
    };
    let write = Write { condition: PutCondition::Acquire(session), ..Write::default() };
    Ok(client.kv_put(LOCK, UI_AGENT.name, &write).await?)
}
