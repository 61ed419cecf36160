//! A separate Consul, as the second store for the keys that name primaries.

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use quorate_api::client::{Client, Query};
use quorate_api::{Bytes64, TxnKv, TxnOperation};
use quorate_failover::{Mirror, MirrorError};

use quorate_config::settings::ConsulSettings;

/// The most datacenters that are written to at once. Consul's own advice stays far below this.
const DATACENTERS_MAX: usize = 128;

/// A client of that Consul.
pub(super) struct Consul {
    client: Client,
    writes_everywhere: bool,
}

impl Consul {
    /// Reads the certificates, and contacts nobody.
    pub(super) fn new(settings: &ConsulSettings) -> anyhow::Result<Self> {
        let client = Client::with_tls(settings.address.clone(), settings.client.clone(), &settings.tls);
        let client = client.map_err(|error| anyhow::anyhow!("failover.consul: {error}"))?;
        Ok(Self { client, writes_everywhere: settings.writes_everywhere })
    }

    /// A datacenter that fails keeps no other from being written.
    async fn write_everywhere(&self, operations: &[TxnOperation]) -> Result<(), String> {
        let names = self.client.catalog_datacenters().await.map_err(|error| error.to_string())?;
        if names.len() > DATACENTERS_MAX {
            return Err(format!("it has {} datacenters, and the limit is {DATACENTERS_MAX}", names.len()));
        }
        let writes = names.iter().map(|name| async move {
            transact(&self.client.in_datacenter(name), operations).await.map_err(|error| format!("in {name}: {error}"))
        });
        join_all(writes).await.into_iter().collect()
    }
}

impl Mirror for Consul {
    fn write(&self, keys: Vec<(String, Option<Bytes>)>) -> BoxFuture<'_, Result<(), MirrorError>> {
        let operations: Vec<_> = keys.into_iter().map(operation).collect();
        Box::pin(async move {
            let written = match self.writes_everywhere {
                true => self.write_everywhere(&operations).await,
                false => transact(&self.client, &operations).await,
            };
            written.map_err(MirrorError)
        })
    }
}

fn operation((key, value): (String, Option<Bytes>)) -> TxnOperation {
    let verb = if value.is_some() { "set" } else { "delete" }.to_owned();
    let value = value.map(|value| Bytes64(value.to_vec().into()));
    TxnOperation { kv: Some(TxnKv { verb, key, value, ..TxnKv::default() }), ..TxnOperation::default() }
}

async fn transact(client: &Client, operations: &[TxnOperation]) -> Result<(), String> {
    let answer = client.txn(operations, &Query::default()).await.map_err(|error| error.to_string())?;
    answer.errors.into_iter().flatten().next().map_or(Ok(()), |error| Err(error.what.into_owned()))
}
