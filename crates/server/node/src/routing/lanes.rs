//! Divides the calls that a node may have in progress at a server, so that no kind of work can crowd out another.
//!
//! **Invariant:** all lanes together fit into one connection, with room to spare for the few calls that take none.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Ask, Body, Caller, Refusal, Request};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::LeaderWait;

/// How many calls each lane has. The agent's own blocking queries need the most: those of its proxies and its views.
const LANE_CALLS_MAX: usize = 8_192;
/// The lane for the blocking queries of programs is this many times as wide. One token gets only the usual width, and so
/// do all programs without a token together.
const WATCH_LANES: usize = 2;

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
pub(super) struct Lanes {
    places: [Arc<Semaphore>; Lane::COUNT],
    /// How many blocking queries the programs with each token have.
    watches: Arc<Mutex<HashMap<Caller, usize>>>,
}

/// A place in a lane, until this is dropped.
pub(super) struct Place {
    _permit: OwnedSemaphorePermit,
    _watch: Option<Watch>,
}

/// Counts a blocking query for its token.
struct Watch {
    watches: Arc<Mutex<HashMap<Caller, usize>>>,
    caller: Caller,
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut watches = self.watches.lock().or_abort();
        match watches.get_mut(&self.caller) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(watches.remove(&self.caller)),
        }
    }
}

impl Lanes {
    pub(super) fn new() -> Self {
        let width = |lane| if lane == Lane::Watches as usize { WATCH_LANES } else { 1 };
        let places = std::array::from_fn(|lane| Arc::new(Semaphore::new(width(lane) * LANE_CALLS_MAX)));
        Self { places, watches: Arc::default() }
    }

    fn count_watch(&self, caller: &Caller) -> Result<Watch, Refusal> {
        let mut watches = self.watches.lock().or_abort();
        let count = watches.entry(caller.clone()).or_default();
        if *count >= LANE_CALLS_MAX {
            return Err(full(LANE_CALLS_MAX, "different blocking queries with this token"));
        }
        *count += 1;
        Ok(Watch { watches: self.watches.clone(), caller: caller.clone() })
    }

    /// Takes a place for a request. Blocking queries keep theirs for minutes, so only other requests wait for one.
    pub(super) async fn enter(&self, request: &Request, wait: LeaderWait) -> Result<Place, Refusal> {
        let lane = Lane::of(request);
        let _watch = (lane == Lane::Watches).then(|| self.count_watch(&request.caller)).transpose()?;
        let places = &self.places[lane as usize];
        let _permit = match (places.clone().try_acquire_owned(), lane) {
            (Ok(permit), _) => permit,
            (Err(_), Lane::Watches) => return Err(full(WATCH_LANES * LANE_CALLS_MAX, "different blocking queries")),
            (Err(_), Lane::OwnWatches) => return Err(full(LANE_CALLS_MAX, "different blocking queries")),
            (Err(_), _) => {
                let permit = timeout(wait.0, places.clone().acquire_owned()).await;
                permit.ok().and_then(Result::ok).ok_or_else(|| full(LANE_CALLS_MAX, "requests of this kind"))?
            }
        };
        Ok(Place { _permit, _watch })
    }
}

fn full(limit: usize, what: &str) -> Refusal {
    Refusal::LinkBusy(format!("{limit} {what} are in progress at the servers, which is an agent's limit"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;
    use quorate_protocol::{Consistency, Query, Wait};
    use quorate_state::SessionId;

    use super::*;

    #[test]
    fn all_lanes_fit_into_one_connection() {
        assert!(
            (Lane::COUNT + WATCH_LANES) * LANE_CALLS_MAX
                <= quorate_peer::Limits::default().calls_per_connection_max as usize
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

    #[tokio::test]
    async fn watches_without_a_token_leave_room_for_those_with_one() {
        let lanes = Lanes::new();
        let wait = Some(Wait { seen: 1, at_most: Duration::from_secs(1) });
        let watch = |caller| {
            let ask = Ask { query: Query::Sessions, consistency: Consistency::Default, wait, near: None };
            let request = Request { client: Some([10, 0, 0, 1].into()), ..Request::by(caller, Body::Ask(ask)) };
            lanes.enter(&request, LeaderWait(Duration::ZERO)).now_or_never()?.ok()
        };
        let flood = Vec::from_iter(std::iter::from_fn(|| watch(Caller::anonymous())));
        assert!(watch(Caller::with_token("valid")).is_some());
        drop(flood);
        assert!(lanes.watches.lock().unwrap().is_empty());
    }
}
