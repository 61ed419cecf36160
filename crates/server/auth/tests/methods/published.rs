//! Keys that a provider publishes: when they are fetched, and what happens while it fails.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::{Error, Method};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, advance};

use crate::world::{ISSUER, KEYS, NOW_S, Signer, World, expect};

const FIVE_MINUTES: Duration = Duration::from_secs(300);

async fn log_in(method: &Method, key: u8) -> Result<(), Error> {
    method.verify(&Signer(key).sign(&json!({ "iat": NOW_S }))).await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn a_new_key_works_at_once_and_a_withdrawn_one_for_five_minutes() {
    let world = World::new();
    let method = world.jwt(json!({}));
    expect(log_in(&method, 1).await, "");
    world.publish(&[Signer(1).jwk(), Signer(2).jwk()]);
    expect(log_in(&method, 2).await, "");
    world.publish(&[Signer(2).jwk()]);
    expect(log_in(&method, 1).await, "");
    assert_eq!(world.request_count(), 2);
    advance(FIVE_MINUTES).await;
    expect(log_in(&method, 1).await, "token signature");
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_few_fetches() {
    let world = World::new();
    let method = world.jwt(json!({}));
    for fetches in [10, 11, 12] {
        for key in 2..30 {
            expect(log_in(&method, key).await, "token signature");
        }
        assert_eq!(world.request_count(), fetches);
        advance(Duration::from_secs(5)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn known_keys_outlast_an_outage_whose_text_nobody_sees() {
    let world = World::new();
    let method = world.jwt(json!({}));
    expect(log_in(&method, 1).await, "");
    world.answer(KEYS, 500, "internal");
    advance(FIVE_MINUTES).await;
    expect(log_in(&method, 1).await, "");
    let error = log_in(&method, 2).await.unwrap_err().to_string();
    assert!(error.ends_with("500 Internal Server Error") && !error.contains("internal"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn logins_at_a_silent_provider_are_limited_and_share_its_fetches() {
    let world = World::new();
    let started = Instant::now();
    let method = Arc::new(world.jwt(json!({ "JWKSURL": "https://silent.example/" })));
    let mut logins = JoinSet::new();
    for method in std::iter::repeat_n(method, 520) {
        logins.spawn(async move { log_in(&method, 1).await.unwrap_err() });
    }
    let (busy, others): (Vec<_>, Vec<_>) =
        logins.join_all().await.into_iter().partition(|error| matches!(error, Error::Busy { .. }));
    assert!(others.iter().all(|error| error.to_string().ends_with("no answer within 10s")), "{others:?}");
    assert_eq!((busy.len(), world.request_count(), started.elapsed().as_secs()), (8, 2, 20));
}

#[tokio::test]
async fn redirects_are_followed_a_few_times_and_never_to_plain_http() {
    let world = World::new();
    let moved = format!("{ISSUER}/moved");
    world.answer("http://id.example/keys", 200, json!({ "keys": [] }));
    for (location, words) in [("/keys", ""), (KEYS, ""), ("http://id.example/keys", "302"), ("/moved", "3 redirects")] {
        world.answer(&moved, 302, location);
        expect(world.jwt(json!({ "JWKSURL": moved })).check().await, words);
    }
}

/// Kubernetes answers 406 otherwise.
#[tokio::test]
async fn the_media_type_of_key_sets_is_accepted() {
    let world = World::new();
    expect(log_in(&world.jwt(json!({})), 1).await, "");
    let accepted = world.requests.lock().unwrap()[0].headers()["accept"].clone();
    assert!(accepted.to_str().unwrap().split(", ").any(|it| it == "application/jwk-set+json"), "{accepted:?}");
}
