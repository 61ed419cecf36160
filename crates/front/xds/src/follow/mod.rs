//! Keeps inputs current, with one blocking query for all streams that get the same answer.

mod read;
mod room;
mod subscriptions;
mod tokens;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_base::{Backoff, Follower, Host};
use quorate_node::Handle;
use quorate_protocol::{Caller, ConfigQuery, Denial, Permissions, Refusal, Wait};
use quorate_state::Index;
use serde_json::Value;
use tokio::sync::{Semaphore, watch};

use self::read::has_invalid_filter;
use self::room::{Allowance, Permit, QUERIES_OF_CLIENT_MAX, Room};
pub(crate) use self::subscriptions::{Changed, Peek, Subscriptions};
use self::tokens::Tokens;
pub(crate) use self::tokens::{Scope, Token};
use crate::inputs::{Data, Input, Known};

/// How many queries about config entries may be on their way without waiting for a change. A gateway that starts has
/// thousands, which must not queue ahead of everybody else's on the servers.
const FIRST_READS_MAX: usize = 16;
/// How long to wait for a change before asking again.
const WAIT: Duration = Duration::from_mins(10);
/// Consul's servers don't end a wait when a token's rules change, and this agent may not notice a brief change.
const WAIT_AT_CONSUL: Duration = Duration::from_mins(1);
/// The least time between two queries. Changes within it are sent together.
const INTERVAL_MIN: Duration = Duration::from_millis(25);
const BACKOFF: Backoff = Backoff::from_millis(250, 5_000);
/// How often prepared queries and the list of datacenters are read, since they can't wait for a change.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// For whom an input is read.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Readers {
    /// All streams that share.
    All,
    /// Those with this token, while its rules have this digest.
    Token(Caller, Option<[u8; 32]>),
}

type Key = (Readers, Input);

/// The inputs that some stream needs.
pub(crate) struct Followed {
    node: Handle,
    host: Host,
    table: Mutex<HashMap<Key, watch::Sender<Known>>>,
    tokens: Tokens,
    first_reads: Semaphore,
    room: Room,
}

impl Followed {
    pub(crate) fn new(node: Handle, host: Host) -> Arc<Self> {
        let room = Room::new(if node.is_server() { Semaphore::MAX_PERMITS } else { QUERIES_OF_CLIENT_MAX });
        let first_reads = Semaphore::new(FIRST_READS_MAX);
        Arc::new(Self { node, host, table: Mutex::default(), tokens: Tokens::default(), first_reads, room })
    }

    /// The token of a new stream. It shares nothing until it is [reviewed](Self::review).
    pub(crate) fn token(&self, caller: Caller) -> Arc<Token> {
        self.tokens.add(caller)
    }

    /// Decides whether a stream shares, by its token's current permissions.
    pub(crate) fn review(&self, token: &Token, permissions: &Permissions) {
        // Otherwise no server has answered, and `down_policy` says nothing about the token.
        if permissions.accessor().is_some() {
            let shares = permissions.is_granted_the_catalog() && !self.node.uses_consul_servers();
            token.set(Scope { shares, rules: permissions.rules_digest().copied() });
        }
    }

    /// Whether all tokens that may read the catalog get the same answer. In other datacenters they have other rules.
    fn is_shareable(&self, input: &Input) -> bool {
        match input {
            Input::Mesh | Input::Addresses { .. } | Input::Services => true,
            Input::Config(query) => matches!(query, ConfigQuery::Chain { .. }),
            Input::Instances(selection) | Input::Hosts(selection) => !self.node.is_remote(&selection.datacenter),
            Input::Gateways(datacenter) => !self.node.is_remote(datacenter),
            Input::Roots | Input::Leaf(..) | Input::Prepared { .. } | Input::Datacenters => false,
        }
    }

    /// A query counts against the token that asked first. A shared one never waits for room, because then one token could
    /// hold up the others.
    fn subscribe(self: &Arc<Self>, token: &Token, scope: Scope, input: &Input) -> watch::Receiver<Known> {
        let mut table = self.table.lock().or_abort();
        let own = (Readers::Token(token.caller.clone(), scope.rules), input.clone());
        let shared = (scope.shares && self.is_shareable(input)).then(|| (Readers::All, input.clone()));
        if let Some(known) = table.get(shared.as_ref().unwrap_or(&own)) {
            return known.subscribe();
        }
        let permit = shared.as_ref().and_then(|_| self.room.try_admit(&token.allowance));
        let key = shared.filter(|_| permit.is_some()).unwrap_or(own);
        let start = |key: &Key| {
            let known = watch::Sender::new(Known::Pending);
            self.host.spawn(self.clone().follow_while_needed(
                key.clone(),
                permit,
                token.allowance.clone(),
                known.clone(),
            ));
            known
        };
        table.entry(key).or_insert_with_key(start).subscribe()
    }

    async fn follow_while_needed(
        self: Arc<Self>,
        key: Key,
        mut permit: Option<Permit>,
        allowance: Allowance,
        known: watch::Sender<Known>,
    ) {
        loop {
            let follow = async {
                // Certificates wait in the agent.
                if permit.is_none() && !matches!(key.1, Input::Roots | Input::Leaf(..)) {
                    permit = self.admit(&allowance, &known).await;
                }
                self.follow(&key, &known).await;
            };
            tokio::select! {
                () = known.closed() => {}
                () = follow => {}
            }
            let mut table = self.table.lock().or_abort();
            if known.is_closed() {
                table.remove(&key);
                return;
            }
        }
    }

    async fn follow(&self, (readers, input): &Key, known: &watch::Sender<Known>) {
        let is_polled = matches!(input, Input::Prepared { .. } | Input::Datacenters);
        let interval = if is_polled { POLL_INTERVAL } else { INTERVAL_MIN };
        let mut follower = Follower::new(interval, BACKOFF, self.host.random.clone());
        let mut lender = Weak::new();
        loop {
            let at_most = if self.node.uses_consul_servers() { WAIT_AT_CONSUL } else { WAIT };
            let wait = follower.seen().map(|seen| Wait { seen, at_most: self.host.random.jittered(at_most) });
            let read = match readers {
                Readers::Token(caller, _) => self.read(caller, input, wait).await,
                Readers::All => Box::pin(self.read_for_all(&mut lender, input, wait)).await,
            };
            let (index, new) = match read {
                Ok((index, new)) => (Some(index.max(1)), new),
                Err(refusal) if has_invalid_filter(input) => (None, Known::Refused(refusal.to_string())),
                Err(refusal) => (None, after_failure(&known.borrow(), self.may_be_unknown(input), &refusal)),
            };
            known.send_if_modified(|old| *old != new && std::mem::replace(old, new.clone()) != new);
            follower.advance(index).await;
        }
    }

    /// Reads with the token of any stream that shares. What happens to that token has no effect on the others.
    async fn read_for_all(
        &self,
        lender: &mut Weak<Token>,
        input: &Input,
        wait: Option<Wait>,
    ) -> Result<(Index, Known), Refusal> {
        loop {
            let caller = self.tokens.borrow(lender).ok_or_else(Refusal::stopping)?;
            match self.read(&caller, input, wait).await {
                // The agent has gone back to Consul, which doesn't know borrowed tokens.
                _ if self.node.uses_consul_servers() => self.tokens.stop_sharing(),
                Ok(read) => return Ok(read),
                Err(refusal) if refusal.is_lasting_denial() => Tokens::exclude(lender),
                Err(refusal) => {
                    self.tokens.put_last(std::mem::take(lender));
                    return Err(refusal);
                }
            }
        }
    }

    /// Waits until there is room for one more query. Meanwhile its input is unavailable.
    async fn admit(&self, allowance: &Allowance, known: &watch::Sender<Known>) -> Option<Permit> {
        if let Some(permit) = self.room.try_admit(allowance) {
            return Some(permit);
        }
        let reason = format!("the proxies of a client agent may depend on at most {QUERIES_OF_CLIENT_MAX} queries");
        known.send_replace(Known::Unavailable(reason));
        self.room.admit(allowance).await
    }

    /// Consul's servers before 1.10 refuse the kind `mesh`, with an error like any other.
    fn may_be_unknown(&self, input: &Input) -> bool {
        *input == Input::Mesh && self.node.uses_consul_servers()
    }
}

/// Only a missing permission takes an answer away. A token that is gone ends its streams instead.
fn after_failure(old: &Known, may_be_unknown: bool, refusal: &Refusal) -> Known {
    match (refusal, old) {
        (Refusal::Denied(Denial::Other(_)), _) => Known::Refused(refusal.to_string()),
        (_, Known::Found(_)) => old.clone(),
        (Refusal::ConnectDisabled, _) => Known::Refused(refusal.to_string()),
        (Refusal::Rejected(_) | Refusal::NeedsOwnServers(_), _) if may_be_unknown => {
            Known::Found(Arc::new(Data::Json(Value::Null)))
        }
        _ => Known::Unavailable(refusal.to_string()),
    }
}
