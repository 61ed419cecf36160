//! Proxies in the catalog, with the central defaults of their destinations merged in.
//!
//! Agents merge the defaults of their own proxies. This is for those that were written to the catalog directly.

mod combined;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_mesh::{ConfigQuery, merge_defaults, parts};
use quorate_protocol::{Answer, Answered, Ask, BoxFuture, Indexed, Query, Refusal, Reply, Served};
use quorate_state::Service;

use self::combined::{Reads, Sender};
use crate::node::handle::Handle;

/// How much the defaults and the merged proxies of one answer may take together. Each proxy gets a copy.
const MERGED_BYTES_MAX: usize = 64 << 20;

impl Handle {
    /// Answers a query about instances. A wait also ends when their defaults change. `send` makes each request that
    /// this takes, for the caller and to its datacenter.
    pub fn ask_with_defaults(&self, ask: Ask, send: Sender) -> BoxFuture<'static, Served> {
        let mut reads = Reads::new(self.clone(), &ask, send);
        Box::pin(async move {
            match (merged(&mut reads, &ask.query).await, ask.wait) {
                (Ok(_), Some(wait)) if reads.index() <= wait.seen => Served::Later(Box::pin(async move {
                    reads.changed(wait).await?;
                    merged(&mut reads, &ask.query).await
                })),
                (reply, _) => Served::Now(reply),
            }
        })
    }
}

async fn merged(reads: &mut Reads, query: &Query) -> Result<Reply, Refusal> {
    let answered = reads.ask(query.clone()).await?;
    let found = answered.answer.clone();
    let copy = move || {
        let mut answer = found.answer.clone();
        let destinations: Vec<_> = services(&mut answer).iter().map(|service| service.proxy_destination()).collect();
        (answer, destinations)
    };
    let (mut answer, destinations) = reads.node().workers().run_if_long(answered.answer.answer.is_long(), copy).await?;
    let mut defaults = BTreeMap::new();
    let mut bytes = 0;
    for destination in destinations.iter().flatten() {
        if !defaults.contains_key(destination) {
            let found = defaults_of(reads, destination).await?;
            count(&mut bytes, found.as_deref().unwrap_or_default())?;
            defaults.insert(destination.clone(), found);
        }
    }
    if defaults.is_empty() {
        return Ok(Reply::Answered(answered));
    }
    let merge = move || {
        for (service, destination) in services(&mut answer).into_iter().zip(destinations) {
            let Some(Some(defaults)) = destination.and_then(|name| defaults.get(&name)) else { continue };
            let proxy = merge_defaults(defaults, service.proxy.json());
            count(&mut bytes, &proxy)?;
            Arc::make_mut(service).proxy = parts::read(proxy);
        }
        Ok::<_, Refusal>(answer)
    };
    let answer = reads.node().workers().run(merge).await??;
    let answer = Indexed::new(reads.index(), answer).filtered(answered.answer.is_filtered);
    Ok(Reply::Answered(Answered::new(Arc::new(answer), answered.freshness)))
}

fn count(bytes: &mut usize, text: &str) -> Result<(), Refusal> {
    *bytes += text.len();
    if *bytes > MERGED_BYTES_MAX {
        return Err(Refusal::TooCostly(format!("the proxies and their defaults exceed {MERGED_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// `None` if the caller may not read the destination, or the servers have no config entries.
async fn defaults_of(reads: &mut Reads, destination: &str) -> Result<Option<Arc<str>>, Refusal> {
    match reads.json(ConfigQuery::ServiceDefaults(destination.to_owned())).await {
        Err(Refusal::Denied(_) | Refusal::ConnectDisabled) => Ok(None),
        defaults => defaults.map(Some),
    }
}

fn services(answer: &mut Answer) -> Vec<&mut Arc<Service>> {
    match answer {
        Answer::Instances(instances) => instances.iter_mut().map(|(_, service)| service).collect(),
        Answer::Health(instances) => instances.iter_mut().map(|instance| &mut instance.service).collect(),
        Answer::NodeServices(Some(found)) => found.services.iter_mut().collect(),
        _ => Vec::new(),
    }
}
