//! Asks other datacenters about a name.

use std::time::Duration;

use quorate_node::{Gathered, Handle};
use quorate_protocol::{
    Answer, Ask, Body, Caller, Consistency, Execute, Execution, HealthQuery, Query, Refusal, Request, Tags, calls,
};
use quorate_state::fold;

use crate::remote::{self, ALL, Fetched, RemoteName, RemoteSubject};
use crate::settings::Settings;

/// Clients give up after five seconds.
const TIMEOUT: Duration = Duration::from_millis(4_500);

/// What the datacenters say. Those that fail are listed as missing.
pub(crate) async fn fetch(node: &Handle, caller: Caller, name: &RemoteName, settings: &Settings) -> Fetched {
    match tokio::time::timeout(TIMEOUT, ask(node, caller, name, settings)).await {
        Ok(Ok(fetched)) => fetched,
        Ok(Err(Refusal::NoPath)) => Fetched::default(),
        failure => {
            tracing::debug!(?name, ?failure, "a different datacenter did not answer");
            Fetched { missing: vec![name.datacenter.clone()], ..Fetched::default() }
        }
    }
}

async fn ask(node: &Handle, caller: Caller, name: &RemoteName, settings: &Settings) -> Result<Fetched, Refusal> {
    let consistency =
        if settings.allow_stale { Consistency::Stale(Some(settings.max_stale)) } else { Consistency::Default };
    let gathered = match body(&name.subject, consistency) {
        Body::Datacenters => {
            let all = node.call(calls::datacenters()).await?;
            let exists = *name.datacenter == *ALL || all.contains(&name.datacenter);
            return Ok(Fetched { exists, ..Fetched::default() });
        }
        Body::Ask(ask) if *name.datacenter == *ALL => node.ask_everywhere(caller, None, ask).await?,
        body => {
            let reply = node.serve(Request::by(caller, body).to(&name.datacenter)).await.reply().await?;
            Gathered { answers: vec![(name.datacenter.clone(), reply.into_answered()?)], missing: Vec::new() }
        }
    };
    let mut fetched =
        Fetched { missing: gathered.missing.into_iter().map(|(name, _)| name).collect(), ..Fetched::default() };
    let translates = |datacenter: &str| settings.translates_addresses && node.is_remote(datacenter);
    for (datacenter, answered) in gathered.answers {
        let mut found = match (answered.content(), &name.subject) {
            // Servers also match nodes by the beginning of their id.
            (Answer::NodeServices(Some(it)), RemoteSubject::Node(name))
                if fetched.node.is_none() && fold(&it.node.name) == fold(name) =>
            {
                let node = fetched.node.insert(it.node.clone());
                if translates(&datacenter) {
                    remote::translate_node(node);
                }
                continue;
            }
            (Answer::Health(instances), _) => Execution { instances: instances.clone(), ..Execution::default() },
            (Answer::Execution(Some(found)), _) => Execution::clone(found),
            _ => continue,
        };
        if translates(found.datacenter.get_or_insert(datacenter.into())) {
            remote::translate_instances(&mut found);
        }
        fetched.found.push(found);
    }
    Ok(fetched)
}

fn body(subject: &RemoteSubject, consistency: Consistency) -> Body {
    let health = |service, tag: Option<Box<str>>| {
        let (meta, filter) = Default::default();
        let tags = Tags::new(tag.as_deref().into_iter());
        Box::new(HealthQuery { service, tags, only_passing: false, is_imported: false, meta, filter })
    };
    let query = match subject.clone() {
        RemoteSubject::Datacenter => return Body::Datacenters,
        RemoteSubject::Query(name) => return Body::Execute(Execute { name, ..Execute::default() }.into(), consistency),
        RemoteSubject::Node(node) => Query::NodeServices { node, filter: Default::default() },
        RemoteSubject::Service(service, tag) => Query::Health(health(service, tag)),
        RemoteSubject::Mesh(service) => Query::MeshHealth(health(service, None)),
        RemoteSubject::Ingress(service) => Query::IngressHealth(health(service, None)),
    };
    Body::Ask(Ask { query, consistency, wait: None, near: None })
}
