//! Both sets of servers, as the migration routes of one of Quorate's show them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use quorate_api::client::{self, Client, Query, RawAnswer};
use quorate_migration::{Cluster, Error, Loss, Snapshot, Step};
use quorate_protocol::migration::{Advance, Depth, FINISHED, Finding, HOLD_MS_MAX, Kind, Overview, RaftPeer};
use quorate_state::Record;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::stop::StopCommand;
use super::text;
use crate::command::connect::connect;
use crate::command::output::{Failure, no_arguments, note, print};
use crate::flags::{HttpFlags, MigrateFlags};

const ROUTE: &str = "/v1/operator/migration";

/// How long a small request may take. It is longer than a server waits for a leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a server may take to show its settings.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a server that neither answers nor refuses is asked again, with which pause, and for how long at most.
const REEXAMINATIONS_MAX: usize = 5;
const REEXAMINATION_PAUSE: Duration = Duration::from_millis(20);
const FAILED_START_TIME: Duration = Duration::from_secs(2);
/// How long a request that moves the whole state may take.
pub(super) const COPY_TIMEOUT: Duration = Duration::from_millis(HOLD_MS_MAX);

pub(super) struct Servers {
    pub(super) client: Client,
    stop_command: Option<StopCommand>,
    /// The flag `-join`.
    join: Option<String>,
    http: HttpFlags,
    /// The flag `-settings-addr`.
    settings_addresses: Vec<String>,
    began: Instant,
    has_fenced: Cell<bool>,
}

impl Servers {
    pub(super) async fn connect(flags: &MigrateFlags, stop_command: Option<StopCommand>) -> Result<Self, Failure> {
        no_arguments(&flags.arguments)?;
        if flags.http.stale == Some(true) || flags.http.datacenter.is_some() {
            return Err(Failure::new("migrate takes neither -stale nor -datacenter; name a server with -http-addr"));
        }
        let join = flags.join.map(|address| address.to_string());
        Ok(Self {
            client: connect(&flags.http, None).await?,
            stop_command,
            join,
            http: flags.http.clone(),
            settings_addresses: Vec::new(),
            began: Instant::now(),
            has_fenced: Cell::new(false),
        })
    }

    /// Also reads the settings of the servers at these addresses.
    pub(super) fn comparing(self, addresses: &[String]) -> Self {
        Self { settings_addresses: addresses.to_vec(), ..self }
    }

    /// Gets the stop command ready, if there is one. Returns what would be lost with it.
    pub(super) async fn prepare_stops(&mut self, overview: &Overview) -> Option<Loss> {
        if self.stop_command.as_ref()?.locks_out() {
            let settings = self.settings(overview).await;
            self.stop_command.as_mut()?.learn(&settings);
        }
        self.stop_command.as_ref()?.loss(overview)
    }

    /// Whether this run has begun to take Consul's quorum away.
    pub(super) fn has_fenced(&self) -> bool {
        self.has_fenced.get()
    }

    /// The name and the settings of the agent at an address. `None` stands for `-http-addr`.
    async fn settings_at(&self, address: Option<String>) -> Result<(String, Value), Failure> {
        let named = HttpFlags { http_addr: address.or_else(|| self.http.http_addr.clone()), ..self.http.clone() };
        let client = connect(&named, None).await?;
        let doing = format!("Warning: can't read the settings at {}", client.address().host_and_port());
        let mut agent = read_json(&client, "agent/self", SETTINGS_TIMEOUT).await.map_err(Failure::of(&doing))?;
        let name = agent["Config"]["NodeName"].as_str().map(str::to_owned);
        let settings = agent.get_mut("DebugConfig").map(Value::take);
        name.zip(settings).ok_or_else(|| Failure::of(&doing)("it shows none"))
    }

    /// An archive of the state that was rehearsed.
    pub(super) async fn save_rehearsed(&self) -> Result<Bytes, Error> {
        let query = Query::default();
        let request = self.client.raw_get("/v1/snapshot", &[("rehearsal", "1")], &query);
        Ok(answer("saving the rehearsed state", COPY_TIMEOUT, request).await?.body)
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

/// The answer of a route below `/v1/`. It must be whole: what the token can't see would be lost without a warning.
pub(super) async fn read_json(client: &Client, path: &str, limit: Duration) -> Result<Value, String> {
    let answer = timeout(limit, client.raw_get_with_filtered(&format!("/v1/{path}"), &Query::default())).await;
    let answer = answer.map_err(|_| format!("no answer within {limit:?}"))?;
    let (answer, is_filtered) = answer.map_err(|error| error.to_string())?;
    if is_filtered {
        return Err("your token may not read all of it".to_owned());
    }
    quorate_json::value(&answer.success().map_err(|error| error.to_string())?).map_err(|error| error.to_string())
}

/// An address as the host of a URL.
fn as_host(address: IpAddr) -> String {
    if address.is_ipv6() { format!("[{address}]") } else { address.to_string() }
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
        let path = format!("{ROUTE}/consul");
        let purpose = format!("examining {server}");
        let began = Instant::now();
        let mut finding = self.get(&path, &parameters, &purpose).await?;
        // A server that is locked out opens its port before it exits, each time that a supervisor starts it.
        for _ in 0..REEXAMINATIONS_MAX {
            if matches!(finding, Finding::Unknown(_)) && began.elapsed() < FAILED_START_TIME {
                sleep(REEXAMINATION_PAUSE).await;
                finding = self.get(&path, &parameters, &purpose).await?;
            }
        }
        Ok(finding)
    }

    async fn settings(&self, overview: &Overview) -> BTreeMap<String, Value> {
        let servers = overview.members.iter().filter(|it| matches!(it.kind, Kind::ConsulServer | Kind::QuorateServer));
        let hosts = Vec::from_iter(servers.filter(|it| it.is_alive).map(|it| as_host(it.address.ip())));
        let named =
            self.settings_addresses.iter().flat_map(|it| hosts.iter().map(|host| Some(it.replace("{ip}", host))));
        let addresses = std::collections::BTreeSet::from_iter(named.chain([None]));
        let answers = join_all(addresses.into_iter().map(|address| self.settings_at(address))).await;
        answers.into_iter().filter_map(|answer| answer.map_err(|failure| failure.report()).ok()).collect()
    }

    async fn find_lock_delays(&self, epoch: u64, leader: SocketAddr, keys: Vec<String>) -> Result<(), Error> {
        if keys.is_empty() {
            return Ok(());
        }
        let path = format!("{ROUTE}/lock-delays");
        let parameters = [("epoch", &*epoch.to_string()), ("server", &*leader.to_string())];
        let request = self.client.raw_put(&path, &parameters, json!(keys).to_string().into_bytes());
        let found = answer("asking Consul about lock delays", ANSWER_TIMEOUT, request).await;
        found.map(drop).inspect_err(|error| note(format!("Warning: free locks will be delayed; {error}")))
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

    fn try_out(&self, records: &[Record]) -> (Vec<String>, Option<String>) {
        let host = quorate_base::Host::real();
        (quorate_node::failing_logins(records, &host), quorate_node::failing_ca(records, &host))
    }

    fn unusable(&self, record: &Record) -> Option<String> {
        quorate_node::unusable(record)
    }

    fn show(&self, step: Step) {
        self.has_fenced.update(|before| before || step == Step::Fence);
        // The move must go on when nobody reads this.
        let _ = print(format!("{:6.2}s  {}", self.began.elapsed().as_secs_f64(), text::step(&step)));
    }
}
