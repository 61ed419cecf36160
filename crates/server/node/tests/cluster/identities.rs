//! Certificates for services as time passes: renewals, outages and limits.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_node::{Handle, IdentityRequest, Leaf};
use quorate_protocol::{Caller, Refusal, Wait};
use tokio::time::sleep;

use super::certificates::Closed;
use super::world::{timed, until};

const SHORT: &str = r#"{"SkipValidate": true, "LeafCertTTL": "10s", "RootCertTTL": "50s"}"#;

/// Three servers whose CA has these settings, and one of them that doesn't lead.
async fn start(settings: &str) -> (Closed, Handle) {
    let closed = Closed::start(|config| (config.connect, config.service_ca.settings) = (true, settings.into())).await;
    until("there is a CA", async || closed.servers[0].0.identities().roots(request(None)).await.is_ok()).await;
    let follower = closed.servers.iter().find(|(node, _)| !node.leads()).unwrap().0.clone();
    until("it has caught up", async || leaf(&follower, "first", None).await.is_ok()).await;
    (closed, follower)
}

fn request(seen: Option<u64>) -> IdentityRequest {
    let wait = seen.map(|seen| Wait { seen, at_most: Duration::from_mins(10) });
    IdentityRequest { datacenter: "".into(), client: None, wait }
}

async fn leaf(node: &Handle, service: &str, seen: Option<u64>) -> Result<Arc<Leaf>, Refusal> {
    node.identities().leaf(Caller::anonymous(), service.to_owned(), request(seen)).await
}

#[tokio::test(start_paused = true)]
async fn leaves_and_roots_are_replaced_before_they_expire() {
    let (_closed, node) = start(SHORT).await;
    let roots = async || node.identities().roots(request(None)).await.unwrap().0.roots.roots.clone();
    let first = roots().await.remove(0);
    let mut old = leaf(&node, "web", None).await.unwrap();
    let mut renewals = 0;
    while node.host().wall.now_ms() < first.not_after_ms + 5_000 {
        let new = leaf(&node, "web", Some(old.index)).await.unwrap();
        assert!(node.host().wall.now_ms() < old.certificate.valid_ms.end);
        assert!(new.index > old.index && new.key != old.key);
        (old, renewals) = (new, renewals + 1);
    }
    assert!((5..=14).contains(&renewals), "{renewals}");
    assert!(matches!(&roots().await[..], [only] if only.id != first.id));
}

#[tokio::test(start_paused = true)]
async fn a_leaf_is_served_without_a_leader_until_it_expires() {
    let (closed, node) = start(r#"{"SkipValidate": true, "LeafCertTTL": "45s"}"#).await;
    let first = leaf(&node, "web", None).await.unwrap();
    join_all(closed.servers.iter().filter(|it| it.0.id() != node.id()).map(|it| it.0.shutdown())).await;
    while node.host().wall.now_ms() + 3_000 < first.certificate.valid_ms.end {
        assert_eq!(leaf(&node, "web", None).await.unwrap().chain, first.chain);
        sleep(Duration::from_secs(1)).await;
    }
    assert!(leaf(&node, "web", Some(first.index)).await.is_err());
    assert!(node.identities().roots(request(None)).await.unwrap().0.age() > Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn an_expired_leaf_is_freed() {
    let (_closed, node) = start(SHORT).await;
    let cached = Arc::downgrade(&leaf(&node, "web", None).await.unwrap());
    assert!(cached.upgrade().is_some());
    sleep(Duration::from_secs(90)).await;
    assert!(cached.upgrade().is_none());
}

#[tokio::test(start_paused = true)]
async fn the_leader_keeps_to_its_rate_and_equal_requests_share_a_leaf() {
    let (_closed, node) = start(r#"{"CSRMaxPerSecond": 1}"#).await;
    let equal = join_all((0..20).map(|_| leaf(&node, "web", None))).await;
    assert!(equal.iter().all(|leaf| Arc::ptr_eq(leaf.as_ref().unwrap(), equal[0].as_ref().unwrap())));
    let (all, took) = timed(join_all((0..20).map(async |name| leaf(&node, &name.to_string(), None).await))).await;
    let refused: Vec<_> = all.into_iter().filter_map(Result::err).collect();
    assert!((2..=took.as_secs() + 1).contains(&(20 - refused.len() as u64)), "{} in {took:?}", refused.len());
    assert!(refused.iter().all(|refusal| refusal.to_string().starts_with("Rate limit reached")));
}
