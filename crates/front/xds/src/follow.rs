//! Keeps inputs current. Streams with the same token share one blocking query for each.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::select_all;
use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_mesh::Outcome;
use quorate_node::{Handle, IdentityRequest};
use quorate_protocol::{
    Answered, Ask, Caller, ConfigQuery, Consistency, Denial, Evaluator, Execute, FilterText, HealthQuery, NodeMeta,
    Query, Refusal, Tags, Wait, calls,
};
use quorate_state::Index;
use serde_json::Value;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, sleep, sleep_until};

use crate::inputs::{self, Addresses, Data, Input, Instances, Known, Selection, Source};

/// How many inputs one plan, or its endpoints, may have. A gateway has several for each of its services.
const INPUTS_MAX: usize = 16_384;
/// How many blocking queries all streams of a client agent may have. They share the 8,192 calls of its connection to a
/// server with the agent's own registrations, DNS and HTTP.
const QUERIES_OF_CLIENT_MAX: usize = 6_144;
/// How many queries about config entries may be on their way without waiting for a change. A gateway that starts has
/// thousands, which must not queue ahead of everybody else's on the servers.
const FIRST_READS_MAX: usize = 16;
/// How long to wait for a change before asking again.
const WAIT: Duration = Duration::from_mins(10);
/// The least time between two queries. Changes within it are sent together.
const PAUSE_MIN: Duration = Duration::from_millis(25);
/// The pauses after failures grow from the first to the second.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// How often prepared queries and the list of datacenters are read, since they can't wait for a change.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

type Key = (Caller, Input);

/// The inputs that some stream needs.
pub(crate) struct Followed {
    node: Handle,
    host: Host,
    table: Mutex<HashMap<Key, watch::Sender<Known>>>,
    first_reads: Semaphore,
    queries: Semaphore,
}

/// The inputs of one stream.
pub(crate) struct Subscriptions {
    followed: Arc<Followed>,
    caller: Caller,
    /// Each with whether it was asked for since the last sweep.
    inputs: HashMap<Input, (watch::Receiver<Known>, bool)>,
}

impl Source for Subscriptions {
    fn get(&mut self, input: &Input) -> Known {
        if let Some((known, is_used)) = self.inputs.get_mut(input) {
            *is_used = true;
            return known.borrow_and_update().clone();
        }
        if self.inputs.len() >= INPUTS_MAX {
            return Known::Refused(format!("a proxy may depend on at most {INPUTS_MAX} queries"));
        }
        self.inputs.insert(input.clone(), (self.followed.subscribe((self.caller.clone(), input.clone())), true));
        self.get(input)
    }
}

impl Subscriptions {
    pub(crate) fn new(followed: Arc<Followed>, caller: Caller) -> Self {
        Self { followed, caller, inputs: HashMap::new() }
    }

    /// Drops the inputs that were not asked for since the last call.
    pub(crate) fn sweep(&mut self) {
        self.inputs.retain(|_, (_, is_used)| std::mem::take(is_used));
    }

    /// Waits until every input has had an answer or a failure.
    pub(crate) async fn answered(&self) {
        for (known, _) in self.inputs.values().filter(|(known, _)| *known.borrow() == Known::Pending) {
            // With a receiver of its own, so that `changed` still notices.
            let _ = known.clone().wait_for(|known| *known != Known::Pending).await;
        }
    }

    /// Waits until an input differs from what was last returned.
    pub(crate) async fn changed(&mut self) {
        if self.inputs.is_empty() {
            return std::future::pending().await;
        }
        // A sender lasts as long as its receivers, so this is never an error.
        let _ = select_all(self.inputs.values_mut().map(|(known, _)| Box::pin(known.changed()))).await;
    }
}

impl Followed {
    pub(crate) fn new(node: Handle, host: Host) -> Arc<Self> {
        let queries = Semaphore::new(if node.is_server() { Semaphore::MAX_PERMITS } else { QUERIES_OF_CLIENT_MAX });
        Arc::new(Self { node, host, table: Mutex::default(), first_reads: Semaphore::new(FIRST_READS_MAX), queries })
    }

    fn subscribe(self: &Arc<Self>, key: Key) -> watch::Receiver<Known> {
        let mut table = self.table.lock().or_abort();
        if let Some(known) = table.get(&key) {
            return known.subscribe();
        }
        let (sender, known) = watch::channel(Known::Pending);
        table.insert(key.clone(), sender.clone());
        self.host.spawn(self.clone().follow_while_needed(key, sender));
        known
    }

    async fn follow_while_needed(self: Arc<Self>, key: Key, known: watch::Sender<Known>) {
        loop {
            tokio::select! {
                () = known.closed() => {}
                () = self.follow(&key, &known) => {}
            }
            let mut table = self.table.lock().or_abort();
            if known.is_closed() {
                table.remove(&key);
                return;
            }
        }
    }

    async fn follow(&self, (caller, input): &Key, known: &watch::Sender<Known>) {
        // Certificates wait in the agent.
        let _permit = if matches!(input, Input::Roots | Input::Leaf(..)) { None } else { self.admit(known).await };
        let mut seen = None;
        let mut retry = RETRY_MIN;
        loop {
            let began = Instant::now();
            let wait = seen.map(|seen| Wait { seen, at_most: self.host.random.jittered(WAIT) });
            let (index, new) = match self.read(caller, input, wait).await {
                Ok((index, new)) => (Some(index.max(1)), new),
                Err(refusal) if has_invalid_filter(input) => (None, Known::Refused(refusal.to_string())),
                Err(refusal) => (None, after_failure(&known.borrow(), self.may_be_unknown(input), &refusal)),
            };
            known.send_if_modified(|old| *old != new && std::mem::replace(old, new.clone()) != new);
            // After a failure the cluster may be a rebuilt one, with smaller indices.
            let before = std::mem::replace(&mut seen, index);
            if index.is_none() {
                sleep(self.host.random.jittered(retry)).await;
                retry = RETRY_MAX.min(retry * 2);
                continue;
            }
            retry = RETRY_MIN;
            let pause = match input {
                Input::Prepared { .. } | Input::Datacenters => POLL_INTERVAL,
                // A server that is stopping answers without waiting.
                _ if index == before => RETRY_MIN,
                _ => PAUSE_MIN,
            };
            sleep_until(began + pause).await;
        }
    }

    /// Waits until there is room for one more query. Meanwhile its input is unavailable.
    async fn admit(&self, known: &watch::Sender<Known>) -> Option<SemaphorePermit<'_>> {
        if let Ok(permit) = self.queries.try_acquire() {
            return Some(permit);
        }
        let reason = format!("the proxies of a client agent may depend on at most {QUERIES_OF_CLIENT_MAX} queries");
        known.send_replace(Known::Unavailable(reason));
        self.queries.acquire().await.ok()
    }

    /// Consul's servers before 1.10 refuse the kind `mesh`, with an error like any other.
    fn may_be_unknown(&self, input: &Input) -> bool {
        *input == Input::Mesh && self.node.uses_consul_servers()
    }

    async fn read(&self, caller: &Caller, input: &Input, wait: Option<Wait>) -> Result<(Index, Known), Refusal> {
        let identity = IdentityRequest { datacenter: "".into(), client: None, wait };
        let ask = |query: Query, datacenter: &str| {
            let ask = Ask { query, consistency: Consistency::Default, wait, near: None };
            let datacenter = if self.node.is_remote(datacenter) { datacenter } else { "" };
            // Boxed, so that the other inputs don't pay for this future's size.
            Box::pin(self.node.call(calls::ask(ask).by(caller.clone()).to(datacenter)))
        };
        let (index, data) = match input {
            Input::Roots => {
                let (known, _) = self.node.identities().roots(identity).await?;
                let pem = Vec::from_iter(known.roots.roots.iter().map(|root| root.certificate.trim())).join("\n");
                (known.index, Data::Roots { cluster_id: known.roots.cluster_id.clone(), pem: pem + "\n" })
            }
            Input::Leaf(service, hosts) => {
                let leaf =
                    self.node.identities().leaf_for(hosts.clone(), caller.clone(), service.clone(), identity).await?;
                (leaf.index, Data::Leaf { chain: leaf.chain.clone(), key: leaf.key.clone() })
            }
            Input::Mesh => {
                let query = ConfigQuery::Entry { kind: "mesh".into(), name: "mesh".into() };
                return json(&ask(query.into(), "").await?);
            }
            Input::Config(query) => {
                let _permit = if wait.is_none() { self.first_reads.acquire().await.ok() } else { None };
                return json(&ask(query.clone().into(), "").await?);
            }
            Input::Instances(selection) => {
                let answered = ask(health(selection), &selection.datacenter).await?;
                let is_remote = self.node.is_remote(&selection.datacenter);
                let instances = Instances::new(&selection.service, answered.content().health()?, is_remote);
                (answered.answer.index, Data::Instances(instances))
            }
            Input::Hosts(selection) => {
                let answered = ask(health(selection), &selection.datacenter).await?;
                let is_remote = self.node.is_remote(&selection.datacenter);
                let hosts = answered.content().health()?.iter().filter_map(|it| inputs::Host::of(it, is_remote));
                (answered.answer.index, Data::Hosts(hosts.collect()))
            }
            Input::Addresses { service, is_dialed_directly } => {
                let answered = ask(mesh_instances(service), "").await?;
                let addresses = Addresses::new(service, answered.content().instances()?, *is_dialed_directly);
                (answered.answer.index, Data::Addresses(addresses))
            }
            Input::Prepared { datacenter, name } => return Box::pin(self.execute(caller, datacenter, name)).await,
            Input::Gateways(datacenter) => {
                names(&ask(services(r#"ServiceKind == "mesh-gateway""#), datacenter).await?)?
            }
            Input::Services => names(&ask(services(""), "").await?)?,
            Input::Datacenters => {
                let all = Box::pin(self.node.call(calls::datacenters())).await?;
                // They come by distance, which changes.
                (1, Data::Names(BTreeSet::from_iter(all.iter().map(ToString::to_string)).into_iter().collect()))
            }
        };
        Ok((index, Known::Found(Arc::new(data))))
    }

    async fn execute(&self, caller: &Caller, datacenter: &str, name: &str) -> Result<(Index, Known), Refusal> {
        let agent = self.node.name().into();
        let execute =
            Execute { name: name.into(), near: "".into(), agent, address: None, limit: None, only_mesh: true };
        let is_remote = self.node.is_remote(datacenter);
        let (execute, datacenter) = if is_remote { (execute.for_remote(), datacenter) } else { (execute, "") };
        let call = calls::execute(Box::new(execute), Consistency::Default).by(caller.clone()).to(datacenter);
        let answered = self.node.call(call).await?;
        let known = match answered.content().execution()? {
            Some(found) => {
                let is_remote = is_remote || found.datacenter.as_ref().is_some_and(|it| self.node.is_remote(it));
                Known::Found(Arc::new(Data::Instances(Instances::new(&found.service, &found.instances, is_remote))))
            }
            None => Known::Refused("there is no such prepared query".into()),
        };
        Ok((answered.answer.index, known))
    }
}

fn health(Selection { reach, service, filter, .. }: &Selection) -> Query {
    let filter = FilterText::new(filter.as_bytes());
    Query::health(*reach, HealthQuery { service: service.as_str().into(), filter, ..HealthQuery::default() })
}

/// Config entries may have a filter with a field that doesn't exist. Waiting doesn't help then.
fn has_invalid_filter(input: &Input) -> bool {
    matches!(input, Input::Instances(selection) | Input::Hosts(selection) if Evaluator::new(health(selection)).is_err())
}

fn mesh_instances(service: &str) -> Query {
    let filter = FilterText::default();
    Query::MeshInstances { service: service.into(), tags: Tags::default(), meta: NodeMeta::default(), filter }
}

fn services(filter: &str) -> Query {
    Query::Services { meta: NodeMeta::default(), filter: FilterText::new(filter.as_bytes()) }
}

fn names(answered: &Answered) -> Result<(Index, Data), Refusal> {
    Ok((answered.answer.index, Data::Names(answered.content().services()?.keys().map(ToString::to_string).collect())))
}

fn json(answered: &Answered) -> Result<(Index, Known), Refusal> {
    let known = match Outcome::of(answered.content().json()?) {
        Outcome::Found(text) => Known::Found(Arc::new(Data::Json(quorate_json::value(text).unwrap_or_default()))),
        Outcome::Missing => Known::Found(Arc::new(Data::Json(Value::Null))),
        Outcome::Denied => Known::Refused("Permission denied".into()),
        Outcome::Failed(reason) => Known::Unavailable(reason),
    };
    Ok((answered.answer.index, known))
}

/// Only a missing permission takes an answer away. A token that is gone ends its streams instead, and their proxies go on
/// with what they have.
fn after_failure(old: &Known, may_be_unknown: bool, refusal: &Refusal) -> Known {
    match (refusal, old) {
        (Refusal::Denied(Denial::Other(_)), _) => Known::Refused(refusal.to_string()),
        (_, Known::Found(_)) => old.clone(),
        _ if refusal.is_without_mesh() => Known::Refused(refusal.to_string()),
        (Refusal::Other(_), _) if may_be_unknown => Known::Found(Arc::new(Data::Json(Value::Null))),
        _ => Known::Unavailable(refusal.to_string()),
    }
}
