//! The consul provider, against the agent at `CONSUL_HTTP_ADDR`.

use std::time::Duration;

use quorate_actor::cluster::membership::Member;
use quorate_actor::cluster::providers::Consul;
use quorate_api::client::{Client, Delete, Query};
use quorate_api::{CheckUpdate, HealthEntry};
use serde_json::json;

use crate::membership::node::{Node, free_address, in_time, until, until_cluster_of};
use crate::membership::story;

/// The agent, and a cluster name of one test's own.
struct Agent {
    client: Client,
    cluster: String,
}

impl Agent {
    fn new(test: &str) -> Self {
        let address = std::env::var("CONSUL_HTTP_ADDR").expect("CONSUL_HTTP_ADDR names no agent");
        Self { client: Client::new(address.parse().unwrap()), cluster: format!("{test}-{}", std::process::id()) }
    }

    /// It has its own connections, which end with its node.
    fn provider(&self) -> Consul {
        Consul::with_client(Client::new(self.client.address().clone()), &self.cluster)
    }

    fn key(&self) -> String {
        format!("quorate-actor/{}/view", self.cluster)
    }

    async fn until_instances(&self, hold: impl Fn(&[HealthEntry<'_>]) -> bool) -> Vec<HealthEntry<'static>> {
        let mut query = Query { wait: Some(Duration::from_secs(1)), ..Query::default() };
        in_time(async {
            loop {
                let answer = self.client.health_service(&self.cluster, &query).await.unwrap();
                if hold(&answer.value) {
                    return answer.value;
                }
                query.index = answer.index;
            }
        })
        .await
    }
}

#[tokio::test]
#[ignore = "needs an agent: testing/acceptance/actor-members/run"]
async fn the_story() {
    let agent = Agent::new("story");
    story::run(&[(); 3].map(|()| free_address()), || agent.provider()).await;
}

#[tokio::test]
#[ignore = "needs an agent: testing/acceptance/actor-members/run"]
async fn a_member_is_registered_as_in_proto_actor_and_again_if_the_agent_forgets_it() {
    let (agent, node) = (Agent::new("service"), Node::start(&free_address()).await);
    let member = node.join(agent.provider()).await;
    let me = member.me();
    let is_passing = |all: &[HealthEntry<'_>]| {
        all.iter()
            .flat_map(|it| &it.checks)
            .any(|it| it.check_id == format!("service:{}", me.id) && it.status == "passing")
    };
    let first = agent.until_instances(is_passing).await.remove(0).service;
    assert_eq!(format!("{}:{}", first.address, first.port), me.node);
    assert_eq!((&*first.id, &first.meta.unwrap()["id"]), (&*me.id, &me.id));
    assert_eq!(first.tags.unwrap(), me.kinds);

    agent.client.agent_service_deregister(&me.id).await.unwrap();
    let is_new = |all: &[HealthEntry<'_>]| is_passing(all) && all[0].service.create_index > first.create_index;
    agent.until_instances(is_new).await;
    assert_eq!(member.me(), me);

    member.leave().await.unwrap();
    agent.until_instances(|all| all.is_empty()).await;
}

#[tokio::test]
#[ignore = "needs an agent: testing/acceptance/actor-members/run"]
async fn the_epoch_is_the_index_of_the_key_and_a_deleted_key_is_restored() {
    let (agent, node) = (Agent::new("key"), Node::start(&free_address()).await);
    let member = node.join(agent.provider()).await;
    let before = member.view();
    let pair = agent.client.kv_get(&agent.key(), &Query::default()).await.unwrap().value.unwrap();
    assert_eq!(before.epoch, pair.modify_index);

    agent.client.kv_delete(&agent.key(), Delete::Key).await.unwrap();
    let after = until(&member, |standing| standing.view.number > before.number).await.view;
    assert!(after.epoch > before.epoch && after.members == before.members);
}

#[tokio::test]
#[ignore = "needs an agent: testing/acceptance/actor-members/run"]
async fn a_critical_check_does_not_drop_a_member_that_is_heard() {
    let agent = Agent::new("late");
    let (first, second) = (Node::start(&free_address()).await, Node::start(&free_address()).await);
    let (a, b) = (first.join(agent.provider()).await, second.join(agent.provider()).await);
    let before = until_cluster_of(&[&a, &b]).await;

    let critical = CheckUpdate { status: "critical".into(), output: String::new() };
    let end = tokio::time::Instant::now() + Duration::from_secs(4);
    while tokio::time::Instant::now() < end {
        agent.client.agent_check_update(&format!("service:{}", b.me().id), &critical).await.unwrap();
        // Until the member's next refresh.
        agent.until_instances(|all| all.iter().flat_map(|it| &it.checks).all(|it| it.status == "passing")).await;
    }
    assert_eq!(a.view(), before);
}

#[tokio::test]
#[ignore = "needs an agent: testing/acceptance/actor-members/run"]
async fn a_service_without_our_mark_is_a_foreign_member_until_its_check_runs_out() {
    let (agent, node) = (Agent::new("foreign"), Node::start(&free_address()).await);
    let member = node.join(agent.provider()).await;
    let service = json!({
        "ID": agent.cluster, "Name": agent.cluster, "Tags": ["cart"], "Address": "10.0.0.1", "Port": 4000,
        "Meta": { "id": "go" }, "Check": { "TTL": "3s", "Status": "passing" },
    });
    agent.client.agent_service_register(&quorate_json::from_value(service).unwrap()).await.unwrap();

    let view = until(&member, |standing| standing.view.members.len() == 2).await.view;
    let (node, kinds) = ("protoactor://10.0.0.1:4000".into(), vec!["cart".into()]);
    assert_eq!(view.member("go"), Some(&Member { id: "go".into(), node, kinds, is_leaving: false, is_foreign: true }));
    assert_eq!(until(&member, |standing| standing.view.members.len() == 1).await.view.last_eviction, 0);
}
