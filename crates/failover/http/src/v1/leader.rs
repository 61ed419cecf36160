//! On the leader: answers requests that a server has admitted.

use hyper::StatusCode;
use quorate_failover::{Controller, Error, Plan};
use quorate_topology::{Acknowledgement, AuditEntry, Cluster, InstanceKey, Picture, Recovery, Refused};
use serde_json::{Value, json};

use super::request::{Change, Failure, Read, Request};
use super::{clusters, recoveries};
use crate::answer::Answer;
use crate::places::Places;

/// How many recoveries one answer lists.
const RECOVERIES_MAX: usize = 50;

/// Answers a call with JSON, or with the text of a failure.
pub(crate) async fn answer(controller: &Controller, call: &[u8], places: &Places) -> Answer {
    let Ok((who, request)) = quorate_json::from_slice::<(String, Request)>(call) else {
        return Answer::error("the leader can't read the call");
    };
    let answer = match request {
        Request::Read(what) => read(controller, what, places).await,
        Request::Plan(change) => plan(controller, &change, places).await.map(Answer::bare),
        Request::Begin(change, confirmed) => begin(controller, &who, &change, &confirmed).await.map(Answer::bare),
        Request::Operation(id) => operation(controller, &id).map(Answer::bare),
        Request::Acknowledge(id, comment) => acknowledge(controller, who, id, comment).await.map(Answer::bare),
    };
    answer.unwrap_or_else(|Failure { status, text }| Answer { status, body: text.into() })
}

async fn read(controller: &Controller, what: Read, places: &Places) -> Result<Answer, Failure> {
    let _place = places.for_read().await.map_err(busy)?;
    let there = controller.clone();
    let picture = controller.picture();
    let render = move || render(&what, &picture, &there).map(Answer::bare);
    let rendered = controller.node().host().offload(render).await;
    rendered.unwrap_or_else(|| Err(Failure::unavailable("the leader is stopping")))
}

fn render(what: &Read, picture: &Picture, controller: &Controller) -> Result<Value, Failure> {
    let policy = controller.policy();
    Ok(match what {
        Read::Clusters => clusters::list(picture, policy, &controller.onsets()),
        Read::Cluster(alias) => clusters::one(cluster(picture, alias)?, picture, policy, &controller.onsets()),
        Read::Recovery(id) => recoveries::recovery(recovery(picture, *id)?, &picture.registry),
        Read::Recoveries { cluster: alias, before } => {
            let only = alias.as_ref().map(|alias| cluster(picture, alias)).transpose()?;
            let is_listed =
                |it: &&Recovery| only.is_none_or(|only| only.id == it.cluster) && before.is_none_or(|id| it.id < id);
            let latest = picture.registry.recoveries().rev().filter(is_listed).take(RECOVERIES_MAX);
            latest.map(|it| recoveries::recovery(it, &picture.registry)).collect()
        }
    })
}

async fn plan(controller: &Controller, change: &Change, places: &Places) -> Result<Value, Failure> {
    let _place = places.for_search().map_err(busy)?;
    let picture = &*controller.picture();
    let (name, plan) = match change {
        Change::Move(key, below) => {
            let key = server(picture, key)?;
            let below = server(picture, below)?;
            (recoveries::move_name(key, below), controller.plan_move(key, below).await)
        }
        Change::Takeover(alias, named) => {
            let cluster = cluster(picture, alias)?;
            let named = named.as_ref().map(|it| server(picture, it)).transpose()?;
            let plan = controller.plan_takeover(cluster, named).await;
            let successor = plan.as_ref().map_or(named, |plan| plan.successor.as_ref());
            (recoveries::takeover_name(&cluster.alias, successor), plan)
        }
    };
    let refusal = plan.as_ref().err();
    let plan = plan.as_ref().ok();
    Ok(json!({
        "ID": plan.map(Plan::id),
        "Name": name,
        "Steps": plan.map_or(&[][..], |plan| &plan.steps),
        "Successor": plan.map(|plan| &plan.successor),
        "Refusal": refusal.map(Error::to_string),
    }))
}

async fn begin(controller: &Controller, who: &str, change: &Change, confirmed: &str) -> Result<Value, Failure> {
    let picture = &*controller.picture();
    let begun = match change {
        Change::Move(key, below) => {
            controller.begin_move(who, server(picture, key)?, server(picture, below)?, confirmed).await
        }
        Change::Takeover(alias, named) => {
            let cluster = cluster(picture, alias)?;
            let named = named.as_ref().map(|it| server(picture, it)).transpose()?;
            controller.begin_takeover(who, cluster, named, confirmed).await.map(recoveries::takeover_id)
        }
    };
    operation(controller, &begun.map_err(Failure::not_begun)?)
}

fn operation(controller: &Controller, id: &str) -> Result<Value, Failure> {
    let found = controller.moves().get(id).map(|progress| recoveries::of_move(&progress));
    let found = found.or_else(|| recoveries::of_takeover(id, &controller.picture().registry));
    found.ok_or_else(|| Failure::unknown("operation", format_args!("{id}; a move ends when the leader changes")))
}

/// The first acknowledgement stays.
async fn acknowledge(controller: &Controller, who: String, id: u64, comment: String) -> Result<Value, Failure> {
    let key = Some(recovery(&controller.picture(), id)?.failed.clone());
    let changed = controller.change(|registry, at_ms| {
        let message = format!("acknowledged recovery {id}: {comment}");
        if registry.acknowledge(|it| it.id == id, &Acknowledgement { who: who.clone(), comment, at_ms })? > 0 {
            registry.note(AuditEntry { at_ms, who, operation: "ack-recovery".to_owned(), key, message });
        }
        Ok(())
    });
    match changed.await {
        Ok(()) => render(&Read::Recovery(id), &controller.picture(), controller),
        Err(Error::Refused(reason)) => Err(Failure::new(StatusCode::BAD_REQUEST, format_args!("comment: {reason}"))),
        Err(error) => Err(Failure::uncertain(error)),
    }
}

fn cluster<'a>(picture: &'a Picture, alias: &str) -> Result<&'a Cluster, Failure> {
    picture.registry.cluster_named(alias).ok_or_else(|| Failure::unknown("cluster", alias))
}

/// The canonical name of a known server. Nobody can have a different one probed.
fn server<'a>(picture: &'a Picture, name: &'a InstanceKey) -> Result<&'a InstanceKey, Failure> {
    let key = picture.registry.canonical(name);
    picture.registry.server(key).map(|_| key).ok_or_else(|| Failure::unknown("database server", name))
}

fn recovery(picture: &Picture, id: u64) -> Result<&Recovery, Failure> {
    picture.registry.recovery(id).ok_or_else(|| Failure::unknown("recovery", id))
}

fn busy(reason: Refused) -> Failure {
    Failure::new(StatusCode::TOO_MANY_REQUESTS, reason)
}
