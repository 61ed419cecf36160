//! `#[grain]`: the client, the server and the mock. The macro's own tests have its compile errors.

use std::time::Duration;

use quorate_actor::cluster::grain;
use quorate_actor::cluster::grain::CallError;
use quorate_actor::cluster::providers::Test;
use quorate_actor::remote::Protocol as _;
use quorate_actor::testkit::{self, Probe};
use quorate_actor::{Address, AskError, Failure, SendError};
use serde::{Deserialize, Serialize};

use crate::services::members::Member;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Short {
    by: u32,
}

#[grain(kind = "purse")]
trait Purse {
    /// Returns the new total.
    async fn put(&mut self, coins: u32) -> u32;
    async fn take(&mut self, coins: u32) -> Result<u32, Short>;
    async fn share(&self, among: u32) -> Result<Result<u32, Short>, Failure>;
    async fn epoch(&self, cx: &mut PurseContext<Self>) -> (u64, u64);
    async fn think(&self, seconds: u64);
    #[grain(one_way)]
    async fn close(&mut self, cx: &mut PurseContext<Self>);
}

/// A later version of a part of it.
#[grain(kind = "purse")]
#[protocol(name = "PurseMessage")]
trait NewPurse {
    async fn put(&mut self, coins: u32, #[serde(default)] r#type: String) -> u32;
    async fn polish(&mut self);
}

struct Leather {
    coins: u32,
    hooks: Address<&'static str>,
}

impl Purse for Leather {
    async fn activated(&mut self, _: &mut PurseContext<Self>) -> Result<(), Failure> {
        Ok(self.hooks.tell("activated").await?)
    }

    async fn deactivated(&mut self, _: &mut PurseContext<Self>) -> Result<(), Failure> {
        Ok(self.hooks.tell("deactivated").await?)
    }

    async fn put(&mut self, coins: u32) -> u32 {
        self.coins += coins;
        self.coins
    }

    async fn take(&mut self, coins: u32) -> Result<u32, Short> {
        self.coins = self.coins.checked_sub(coins).ok_or_else(|| Short { by: coins - self.coins })?;
        Ok(self.coins)
    }

    async fn share(&self, among: u32) -> Result<Result<u32, Short>, Failure> {
        let each = self.coins.checked_div(among).ok_or_else(|| Failure::new("nobody to share with"))?;
        Ok(if each > 0 { Ok(each) } else { Err(Short { by: among - self.coins }) })
    }

    async fn epoch(&self, cx: &mut PurseContext<Self>) -> (u64, u64) {
        (cx.epoch().view, cx.epoch().serial)
    }

    async fn think(&self, seconds: u64) {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }

    async fn close(&mut self, cx: &mut PurseContext<Self>) {
        cx.poison();
    }
}

/// A member that only calls, one that hosts, and the hooks that run there.
async fn caller_and_host() -> (Member, Member, Probe<&'static str>) {
    let provider = Test::new();
    let probe = Probe::new(&quorate_actor::System::new());
    let hooks = probe.address();
    let kind = PurseActor::kind(move |_| Leather { coins: 0, hooks: hooks.clone() });
    let host = Member::start(&provider, |member| member.kind(kind)).await;
    (Member::start(&provider, |member| member).await, host, probe)
}

#[tokio::test(start_paused = true)]
async fn values_and_a_methods_own_errors_reach_a_caller_on_another_member() {
    let (caller, _host, _hooks) = caller_and_host().await;
    let (ada, bob) = (PurseClient::new(&caller, "ada"), PurseClient::new(&caller, "bob"));
    assert_eq!(ada.put(5).await, Ok(5));
    assert_eq!(bob.put(1).await, Ok(1));
    assert_eq!(ada.take(7).await, Err(CallError::Refused(Short { by: 2 })));
    assert_eq!(ada.take(1).await, Ok(4));
    assert_eq!(ada.share(2).await, Ok(2));
    assert_eq!(ada.share(9).await, Err(CallError::Refused(Short { by: 5 })));
}

#[tokio::test(start_paused = true)]
async fn a_failure_restarts_the_grain_and_leaves_the_call_unanswered() {
    let (caller, _host, mut hooks) = caller_and_host().await;
    let ada = PurseClient::new(&caller, "ada");
    ada.put(5).await.unwrap();
    assert_eq!(ada.share(0).await, Err(CallError::NoAnswer(AskError::Unanswered)));
    assert_eq!(ada.put(1).await, Ok(1));
    assert_eq!(hooks.expect_many(2).await, ["activated", "activated"]);
}

#[tokio::test(start_paused = true)]
async fn each_activation_runs_the_hooks_and_has_a_higher_epoch() {
    let (caller, _host, mut hooks) = caller_and_host().await;
    let ada = PurseClient::new(&caller, "ada");
    let first = ada.epoch().await.unwrap();
    ada.close().await.unwrap();
    assert_eq!(hooks.expect_many(2).await, ["activated", "deactivated"]);
    assert!(ada.epoch().await.unwrap() > first);
    assert_eq!(hooks.expect().await, "activated");
}

#[tokio::test(start_paused = true)]
async fn a_newer_caller_loses_only_the_calls_that_the_host_does_not_know() {
    let (caller, _host, _hooks) = caller_and_host().await;
    let ada = NewPurseClient::new(&caller, "ada");
    assert_eq!(ada.polish().await, Err(AskError::Undelivered(SendError::Undecodable)));
    assert_eq!(ada.put(5, "gold".into()).await, Ok(5));
}

#[test]
fn wire_names_follow_the_trait_and_its_methods() {
    let names: Vec<_> = NewPurseMessage::message_types().into_iter().map(|it| it.payload.name).collect();
    assert_eq!(names, ["PurseMessage.Put", "PurseMessage.Polish"]);
    assert_eq!(PurseClient::KIND, "purse");
}

#[test]
fn an_implementation_runs_without_a_cluster_and_calls_time_out() {
    testkit::run(async |system| {
        let probe = Probe::new(&system);
        let hooks = probe.address();
        let props = PurseActor::props(move || Leather { coins: 3, hooks: hooks.clone() });
        let purse = PurseClient::from(system.spawn(props).unwrap());
        assert_eq!(purse.think(6).await, Err(AskError::TimedOut));
        let slow = purse.think(60).timeout(Duration::from_secs(100));
        assert_eq!(purse.take(1).timeout(Duration::from_secs(1)).await, Err(AskError::TimedOut.into()));
        assert_eq!(slow.await, Ok(()));
        assert_eq!(purse.put(0).await, Ok(2));
    });
}

#[test]
fn a_mock_answers_with_its_closures_and_fails_other_calls() {
    testkit::run(async |system| {
        let mut total = 0;
        let put = move |coins| {
            total += coins;
            total
        };
        let purse = PurseMock::default().on_put(put).on_take(|by| Err(Short { by })).spawn(&system).unwrap();
        assert_eq!(purse.put(2).await, Ok(2));
        assert_eq!(purse.epoch().await, Err(AskError::Unanswered));
        assert_eq!(purse.put(3).await, Ok(5));
        assert_eq!(purse.take(9).await, Err(CallError::Refused(Short { by: 9 })));
    });
}
