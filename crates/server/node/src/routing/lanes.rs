//! Divides the calls that a node may have in progress at a server, so that no kind of work can crowd out another.
//!
//! **Invariant:** all lanes together fit into one connection, with room to spare for the few calls that take none.

use std::sync::Arc;

use quorate_protocol::{Ask, Body, Refusal, Request};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::LeaderWait;

/// How many calls each lane has. The agent's own blocking queries need the most: those of its proxies and its views.
const LANE_CALLS_MAX: usize = 8_192;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lane {
    /// The blocking queries of programs.
    Watches,
    /// Their other requests.
    Requests,
    /// Renewals of sessions, which locks depend on.
    Renewals,
    /// Lookups of tokens, which anybody can make up.
    Tokens,
    /// The blocking queries that keep the agent's DNS, its proxies and its node current.
    OwnWatches,
    /// The rest of its own work, such as reporting a failed check.
    OwnRequests,
}

impl Lane {
    const COUNT: usize = 6;

    fn of(request: &Request) -> Self {
        // Queries for other datacenters are shared, and so no longer say who asked.
        let is_own = request.client.is_none() && request.datacenter.is_empty();
        match &request.body {
            Body::RenewSession(_) => Self::Renewals,
            Body::Resolve => Self::Tokens,
            Body::Ask(Ask { wait: Some(_), .. }) if is_own => Self::OwnWatches,
            Body::Ask(Ask { wait: Some(_), .. }) => Self::Watches,
            _ if is_own => Self::OwnRequests,
            _ => Self::Requests,
        }
    }
}

/// The free places in each lane.
pub(super) struct Lanes([Arc<Semaphore>; Lane::COUNT]);

impl Lanes {
    pub(super) fn new() -> Self {
        Self(std::array::from_fn(|_| Arc::new(Semaphore::new(LANE_CALLS_MAX))))
    }

    /// Takes a place for a request. Blocking queries keep theirs for minutes, so only other requests wait for one.
    pub(super) async fn enter(&self, request: &Request, wait: LeaderWait) -> Result<OwnedSemaphorePermit, Refusal> {
        let lane = Lane::of(request);
        let places = &self.0[lane as usize];
        if let Ok(place) = places.clone().try_acquire_owned() {
            return Ok(place);
        }
        let full = |what| {
            Refusal::LinkBusy(format!(
                "{LANE_CALLS_MAX} {what} are in progress at the servers, which is an agent's limit"
            ))
        };
        if matches!(lane, Lane::Watches | Lane::OwnWatches) {
            return Err(full("different blocking queries"));
        }
        let place = timeout(wait.0, places.clone().acquire_owned()).await;
        place.ok().and_then(Result::ok).ok_or_else(|| full("requests of this kind"))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;
    use quorate_state::SessionId;

    use super::*;

    #[test]
    fn all_lanes_fit_into_one_connection() {
        assert!(
            (Lane::COUNT + 1) * LANE_CALLS_MAX <= quorate_peer::Limits::default().calls_per_connection_max as usize
        );
    }

    #[tokio::test(start_paused = true)]
    async fn requests_of_programs_wait_only_for_each_other() {
        let lanes = Lanes::new();
        let wait = LeaderWait(Duration::from_secs(1));
        let of_program = |body| Request { client: Some([10, 0, 0, 1].into()), ..Request::local(body) };
        let flood = of_program(Body::Counts);
        let mut places = Vec::from_iter(std::iter::from_fn(|| lanes.enter(&flood, wait).now_or_never()));
        assert_eq!(places.len(), LANE_CALLS_MAX);
        let session = SessionId::new(uuid::Uuid::from_u128(1)).expect("it is not nil");
        for request in [Request::local(Body::Counts), of_program(Body::RenewSession(session))] {
            assert!(matches!(lanes.enter(&request, wait).now_or_never(), Some(Ok(_))), "{request:?}");
        }
        assert!(matches!(lanes.enter(&flood, wait).await, Err(Refusal::LinkBusy(_))));
        let (entered, ()) = tokio::join!(biased; lanes.enter(&flood, wait), async { drop(places.pop()) });
        assert!(entered.is_ok());
    }
}
