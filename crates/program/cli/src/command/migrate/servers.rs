//! Both sets of servers, as the migration routes of one of Quorate's show them.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_api::client::{self, Client, Query, RawAnswer};
use quorate_migration::{Cluster, Error, Snapshot, Step};
use quorate_protocol::migration::{Advance, Depth, FINISHED, Finding, HOLD_MS_MAX, Overview, RaftPeer};
use quorate_state::Record;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::{Instant, timeout};

use super::stop::StopCommand;
use super::text;
use crate::command::output::{Failure, no_arguments, print};
use crate::flags::MigrateFlags;

const ROUTE: &str = "/v1/operator/migration";

/// How long a small request may take. It is longer than a server waits for a leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a request that moves the whole state may take.
pub(super) const COPY_TIMEOUT: Duration = Duration::from_millis(HOLD_MS_MAX);

pub(super) struct Servers {
    pub(super) client: Client,
    stop_command: Option<StopCommand>,
    /// The flag `-join`.
    join: Option<String>,
    began: Instant,
}

impl Servers {
    pub(super) async fn connect(flags: &MigrateFlags, stop_command: Option<StopCommand>) -> Result<Self, Failure> {
        no_arguments(&flags.arguments)?;
        if flags.http.stale == Some(true) || flags.http.datacenter.is_some() {
            return Err(Failure::new("migrate takes neither -stale nor -datacenter; name a server with -http-addr"));
        }
        let join = flags.join.map(|address| address.to_string());
        Ok(Self { client: flags.http.client().await?, stop_command, join, began: Instant::now() })
    }

    /// Gives up the way back, unless the epoch has ended.
    pub(super) async fn finish(&self, epoch: u64) -> Result<(), Error> {
        let path = format!("{ROUTE}/finish");
        let parameters = [("epoch", &*epoch.to_string())];
        let request = self.client.raw_put(&path, &parameters, Vec::new());
        answer("finishing the migration", ANSWER_TIMEOUT, request).await.map(drop)
    }

    fn with_join<'a>(&'a self, parameters: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        parameters.iter().copied().chain(self.join.as_deref().map(|address| ("join", address))).collect()
    }

    async fn get<T: DeserializeOwned>(&self, path: &str, parameters: &[(&str, &str)], doing: &str) -> Result<T, Error> {
        let parameters = self.with_join(parameters);
        let answer = answer(doing, ANSWER_TIMEOUT, self.client.raw_get(path, &parameters, &Query::default())).await?;
        quorate_json::from_slice(&answer.body).map_err(|error| Error::Failed(format!("{doing}: {error}")))
    }
}

/// The answer to a request that must succeed.
async fn answer(
    doing: &str,
    limit: Duration,
    request: impl Future<Output = Result<RawAnswer, client::Error>>,
) -> Result<RawAnswer, Error> {
    let problem = match timeout(limit, request).await {
        Ok(Ok(answer)) if answer.status == 200 => return Ok(answer),
        Ok(Ok(answer)) if answer.status == 404 => "-http-addr must name one of Quorate's servers".to_owned(),
        Ok(Ok(answer)) => format!("{} ({})", String::from_utf8_lossy(&answer.body).trim(), answer.status),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {limit:?}"),
    };
    let reason = format!("{doing}: {problem}");
    // This refusal has no HTTP status of its own.
    Err(if problem.contains(FINISHED) { Error::Finished(reason) } else { Error::Failed(reason) })
}

impl Cluster for Servers {
    async fn overview(&self) -> Result<Overview, Error> {
        self.get(ROUTE, &[], "reading the migration's status").await
    }

    async fn advance(&self, advance: Advance) -> Result<(), Error> {
        let request = self.client.raw_put(ROUTE, &[], json!(advance).to_string().into_bytes());
        answer("recording the next step", ANSWER_TIMEOUT, request).await.map(drop)
    }

    async fn examine(&self, server: SocketAddr, depth: Depth) -> Result<Finding, Error> {
        let server = server.to_string();
        let depth = json!(depth);
        let parameters = [("server", server.as_str()), ("depth", depth.as_str().unwrap_or_default())];
        self.get(&format!("{ROUTE}/consul"), &parameters, &format!("examining {server}")).await
    }

    async fn save_consul(&self, server: SocketAddr) -> Result<Snapshot, Error> {
        let path = format!("{ROUTE}/snapshot");
        let query = Query::default();
        let parameters = [("server", &*server.to_string())];
        let saved =
            answer("saving Consul's state", COPY_TIMEOUT, self.client.raw_get(&path, &parameters, &query)).await?;
        Ok(Snapshot { index: saved.index, archive: saved.body })
    }

    async fn save_quorate(&self) -> Result<Bytes, Error> {
        let query = Query::default();
        Ok(answer("saving Quorate's state", COPY_TIMEOUT, self.client.raw_get("/v1/snapshot", &[], &query)).await?.body)
    }

    async fn restore(&self, epoch: u64, archive: Bytes) -> Result<(), Error> {
        let path = format!("{ROUTE}/snapshot");
        let parameters = [("epoch", &*epoch.to_string())];
        let request = self.client.raw_put(&path, &parameters, archive.into());
        answer("restoring into Quorate's servers", COPY_TIMEOUT, request).await.map(drop)
    }

    async fn hand_back(&self, epoch: u64, leader: SocketAddr) -> Result<(), Error> {
        let path = format!("{ROUTE}/hand-back");
        let parameters = [("epoch", &*epoch.to_string()), ("server", &*leader.to_string())];
        let parameters = self.with_join(&parameters);
        let request = self.client.raw_put(&path, &parameters, Vec::new());
        answer("restoring into Consul's servers", COPY_TIMEOUT, request).await.map(drop)
    }

    async fn stop(&self, server: &RaftPeer) -> Result<(), Error> {
        let missing = || Error::Failed(format!("there is no command that stops {}", server.name));
        self.stop_command.as_ref().ok_or_else(missing)?.run(server).await
    }

    fn unusable(&self, record: &Record) -> Option<String> {
        quorate_node::unusable(record)
    }

    fn show(&self, step: Step) {
        // The move must go on when nobody reads this.
        let _ = print(format!("{:6.2}s  {}", self.began.elapsed().as_secs_f64(), text::step(&step)));
    }
}
