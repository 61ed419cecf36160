//! Keeps inputs current. Streams with the same token share one blocking query for each.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::select_all;
use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_mesh::Outcome;
use quorate_node::{Handle, IdentityRequest};
use quorate_protocol::{
    Answered, Ask, Caller, ConfigQuery, Consistency, Denial, Execute, FilterText, HealthQuery, NodeMeta, Query,
    Refusal, Wait, calls,
};
use quorate_state::{Index, Reach};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::inputs::{Data, Input, Instances, Known, Source};

/// How many inputs one plan, or its endpoints, may have.
const INPUTS_MAX: usize = 4_096;
/// How long to wait for a change before asking again.
const WAIT: Duration = Duration::from_mins(10);
/// The least time between two queries. Changes within it are sent together.
const PAUSE_MIN: Duration = Duration::from_millis(25);
/// The pauses after failures grow from the first to the second.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// How often a prepared query is run, since it can't wait for a change.
const PREPARED_INTERVAL: Duration = Duration::from_secs(5);

type Key = (Caller, Input);

/// The inputs that some stream needs.
pub(crate) struct Followed {
    node: Handle,
    host: Host,
    table: Mutex<HashMap<Key, watch::Sender<Known>>>,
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
            return Known::Unavailable(format!("a proxy may depend on at most {INPUTS_MAX} queries"));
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
        Arc::new(Self { node, host, table: Mutex::default() })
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
        let mut seen = None;
        let mut retry = RETRY_MIN;
        loop {
            let began = Instant::now();
            let wait = seen.map(|seen| Wait { seen, at_most: self.host.random.jittered(WAIT) });
            let (index, new) = match self.read(caller, input, wait).await {
                Ok((index, new)) => (Some(index.max(1)), new),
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
                Input::Prepared { .. } => PREPARED_INTERVAL,
                // A server that is stopping answers without waiting.
                _ if index == before => RETRY_MIN,
                _ => PAUSE_MIN,
            };
            sleep_until(began + pause).await;
        }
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
            Input::Leaf(service) => {
                let leaf = self.node.identities().leaf(caller.clone(), service.clone(), identity).await?;
                (leaf.index, Data::Leaf { chain: leaf.chain.clone(), key: leaf.key.clone() })
            }
            Input::Mesh => {
                let query = ConfigQuery::Entry { kind: "mesh".into(), name: "mesh".into() };
                return json(&ask(query.into(), "").await?);
            }
            Input::Config(query) => return json(&ask(query.clone().into(), "").await?),
            Input::Instances { reach, datacenter, service, filter } => {
                let filter = FilterText::new(filter.as_bytes());
                let query = Box::new(HealthQuery { service: service.as_str().into(), filter, ..Default::default() });
                let query = if *reach == Reach::Mesh { Query::MeshHealth(query) } else { Query::Health(query) };
                let answered = ask(query, datacenter).await?;
                let instances = Instances::new(service, answered.content().health()?, self.node.is_remote(datacenter));
                (answered.answer.index, Data::Instances(instances))
            }
            Input::Prepared { datacenter, name } => return Box::pin(self.execute(caller, datacenter, name)).await,
            Input::Gateways(datacenter) => {
                let filter = FilterText::new(br#"ServiceKind == "mesh-gateway""#);
                let answered = ask(Query::Services { meta: NodeMeta::default(), filter }, datacenter).await?;
                let names = answered.content().services()?.keys().map(ToString::to_string).collect();
                (answered.answer.index, Data::Names(names))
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
