//! The query for each input, and what its answer means.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_mesh::Outcome;
use quorate_node::IdentityRequest;
use quorate_protocol::{
    Answered, Ask, Caller, ConfigQuery, Consistency, Evaluator, Execute, FilterText, HealthQuery, NodeMeta, Query,
    Refusal, Tags, Wait, calls,
};
use quorate_state::Index;
use serde_json::Value;

use super::Followed;
use crate::inputs::{self, Addresses, Data, Input, Instances, Known, Selection};

impl Followed {
    pub(super) async fn read(
        &self,
        caller: &Caller,
        input: &Input,
        wait: Option<Wait>,
    ) -> Result<(Index, Known), Refusal> {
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
pub(super) fn has_invalid_filter(input: &Input) -> bool {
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
