//! A client agent whose servers are a state in memory: what it asks, when, and what it keeps.

mod outages;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_consensus::{BoxFuture, Member, NodeId, Rpc, RpcReply, Transport, TransportError};
use quorate_protocol::{
    Answer, Answered, Ask, Body, Caller, Consistency, Evaluator, FilterText, Freshness, HealthQuery, Permissions,
    Query, Refusal, Reply, Request, Wait, message,
};
use quorate_state::{Changes, Command, FORMAT_NEWEST, Format, Node, Operation, Registration, Service, State};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::client::{Client, Subject, VIEWS_MAX, ViewKey};
use crate::node::config::Config;
use crate::node::handle::Handle;
use crate::routing::{Fault, Peers};

/// Stands in for all servers.
struct Servers {
    state: watch::Sender<State>,
    /// How many queries are outstanding.
    queries: AtomicUsize,
    /// How many entries all answers have had.
    entries_sent: AtomicUsize,
    /// How long answers spend in transit.
    delay: watch::Sender<Duration>,
    /// How many queries were not refused.
    admitted: AtomicUsize,
    /// What every new query gets instead of an answer.
    refusal: watch::Sender<Option<Refusal>>,
}

struct Present<'a>(&'a AtomicUsize);

impl Drop for Present<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Servers {
    async fn answer(&self, request: Bytes) -> Bytes {
        let (request, format) = message::decode_request(&request).expect("a request");
        let Body::Ask(ask) = request.body else { panic!("only queries are asked: {request:?}") };
        if let Some(refusal) = self.refusal.borrow().clone() {
            return message::encode_reply(&Err(refusal), format);
        }
        self.admitted.fetch_add(1, Ordering::Relaxed);
        self.queries.fetch_add(1, Ordering::Relaxed);
        let _present = Present(&self.queries);
        let evaluator = Evaluator::new(ask.query).expect("a filter");
        let seen = ask.wait.map_or(0, |wait| evaluator.query.cursor().map_or(wait.seen, |cursor| cursor.index.max(1)));
        let mut states = self.state.subscribe();
        let is_news = |state: &State| evaluator.query.index(state) > seen;
        let answer = evaluator
            .evaluate(
                &states.wait_for(is_news).await.expect("a state"),
                quorate_protocol::Site { datacenter: "dc1", cluster: None, allows_by_default: true },
                &Permissions::all(request.caller),
            )
            .expect("an answer");
        self.entries_sent.fetch_add(answer.answer.entries(), Ordering::Relaxed);
        let delay = *self.delay.borrow();
        sleep(delay).await;
        let answered = Answered::new(answer.into(), Freshness::LEADER);
        message::encode_reply(&Ok(Reply::Answered(answered)), format)
    }

    /// Registers an instance of a service on a node of the same name.
    fn register(&self, name: &str) {
        let node = Node { name: name.into(), address: "10.0.0.1".into(), ..Node::default() };
        let service = Some(Service { name: "web".into(), ..Service::default() });
        let operation = Operation::Register(Box::new(Registration { node, service, ..Registration::default() }));
        self.state.send_modify(|state| {
            state.apply(state.index() + 2, Command::new(1, operation), &mut Changes::default());
        });
    }
}

struct ToState(Arc<Servers>);

impl Peers for ToState {
    fn ask(
        &self,
        _: NodeId,
        _: &Member,
        request: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let servers = self.0.clone();
        Box::pin(async move { Ok(servers.answer(request).await) })
    }

    fn fetch(
        &self,
        _: NodeId,
        _: &Member,
        _: u8,
        _: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Result<Reply, Refusal>, TransportError>> {
        unreachable!("no archives are asked for")
    }

    fn server(&self) -> Option<(NodeId, Member)> {
        Some((NodeId::from_u128(1), Member { name: "s1".into(), address: "10.0.0.1:8300".into() }))
    }

    fn format(&self) -> Format {
        FORMAT_NEWEST
    }

    fn avoid(&self, _: NodeId, _: Fault) {}
}

impl Transport for ToState {
    fn call(&self, _: NodeId, _: &Member, _: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        unreachable!("a client agent takes no part in consensus")
    }
}

async fn start() -> (Handle, Arc<Servers>) {
    let servers = Arc::new(Servers {
        state: watch::Sender::new(State::new()),
        queries: AtomicUsize::new(0),
        entries_sent: AtomicUsize::new(0),
        delay: watch::Sender::default(),
        admitted: AtomicUsize::new(0),
        refusal: watch::Sender::default(),
    });
    let peers: Arc<dyn Peers> = Arc::new(ToState(servers.clone()));
    let config = Config { peers: Some(peers), ..Config::new(NodeId::from_u128(4), "c4", Registry::default()) };
    let node = Handle::start(config, Vec::new(), Host::seeded(1), Arc::new(ToState(servers.clone())))
        .await
        .expect("it starts");
    (node, servers)
}

fn client(node: &Handle) -> &Arc<Client> {
    node.0.role.client().expect("a client agent")
}

fn service(name: &str) -> ViewKey {
    ViewKey { permissions: Permissions::all(Caller::anonymous()), subject: Subject::service(name) }
}

fn instances(node: &Handle, name: &str) -> Option<usize> {
    let known = node.0.role.client()?.views.known();
    Some(known.get(&service(name))?.state.instances(name).count())
}

#[tokio::test(start_paused = true)]
async fn a_view_is_current_as_long_as_it_is_used_and_then_forgotten() {
    let (node, servers) = start().await;
    servers.register("one");
    client(&node).learn(&service("web"), Consistency::STALE).await.expect("an answer");
    for number in 2..20 {
        servers.register(&number.to_string());
        sleep(Duration::from_mins(1)).await;
        assert_eq!((instances(&node, "web"), servers.queries.load(Ordering::Relaxed)), (Some(number), 1));
    }
    sleep(Duration::from_mins(7)).await;
    assert_eq!((instances(&node, "web"), servers.queries.load(Ordering::Relaxed)), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn a_view_that_servers_are_too_busy_to_update_stays_and_shows_its_age() {
    let (node, servers) = start().await;
    let age_ms = || client(&node).contact().freshness_within(Consistency::STALE).expect("any age").last_contact_ms;
    servers.register("one");
    client(&node).learn(&service("web"), Consistency::STALE).await.expect("an answer");
    servers.refusal.send_replace(Some(quorate_protocol::Busy { limit: 1 }.into()));
    servers.register("two");
    sleep(Duration::from_mins(1)).await;
    assert_eq!((instances(&node, "web"), age_ms() >= 60_000), (Some(1), true));
    servers.refusal.send_replace(None);
    sleep(Duration::from_secs(2)).await;
    assert_eq!((instances(&node, "web"), age_ms()), (Some(2), 0));

    // With nothing to catch up on, the first request that is admitted must be the last.
    servers.refusal.send_replace(Some(quorate_protocol::Busy { limit: 1 }.into()));
    servers.register("three");
    sleep(Duration::from_secs(10)).await;
    servers.admitted.store(0, Ordering::Relaxed);
    servers.refusal.send_replace(None);
    sleep(Duration::from_secs(4)).await;
    assert_eq!((instances(&node, "web"), age_ms(), servers.admitted.load(Ordering::Relaxed)), (Some(3), 0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_view_that_is_refused_for_good_is_dropped_and_ages_no_other() {
    let (node, servers) = start().await;
    servers.register("one");
    client(&node).learn(&service("web"), Consistency::STALE).await.expect("an answer");
    servers.refusal.send_replace(Some(Refusal::Failed("never".to_owned())));
    sleep(Duration::from_mins(1)).await;
    let freshness = client(&node).contact().freshness_within(Consistency::STALE);
    assert_eq!((instances(&node, "web"), freshness), (None, Some(Freshness::LEADER)));
}

#[tokio::test(start_paused = true)]
async fn a_read_whose_view_is_dropped_goes_to_a_server() {
    let (node, servers) = start().await;
    servers.register("one");
    client(&node).learn(&service("web"), Consistency::STALE).await.expect("an answer");
    let filter = FilterText::new(br#"Node.Node matches "o.e""#);
    let query = Query::Health(HealthQuery { service: "web".into(), filter, ..HealthQuery::default() }.into());
    let ask = Ask { query, consistency: Consistency::STALE, wait: None, near: None };
    let request = Request::by(Caller::anonymous(), Body::Ask(ask));
    // The read waits while its pattern is compiled.
    let forget = async { client(&node).views.forget(&service("web"), &node.0.store.watches) };
    let (served, ()) = tokio::join!(node.serve(request), forget);
    let answered = served.reply().await.and_then(Reply::into_answered).expect("an answer");
    assert_eq!(answered.content().health().expect("instances").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_view_gets_only_the_instance_that_has_changed() {
    let (node, servers) = start().await;
    (0..50).for_each(|number| servers.register(&number.to_string()));
    client(&node).learn(&service("web"), Consistency::STALE).await.expect("an answer");
    assert_eq!(servers.entries_sent.swap(0, Ordering::Relaxed), 100);
    servers.register("new");
    sleep(Duration::from_secs(1)).await;
    assert_eq!((instances(&node, "web"), servers.entries_sent.load(Ordering::Relaxed)), (Some(51), 2));
}

#[tokio::test(start_paused = true)]
async fn a_blocking_query_for_a_long_list_gets_only_the_instance_that_has_changed() {
    let (node, servers) = start().await;
    (0..50).for_each(|number| servers.register(&number.to_string()));
    let query = Subject::service("web").queries().swap_remove(0);
    let ask = Ask { query, consistency: Consistency::Default, wait: None, near: None };
    let mut wait = Wait { seen: 1, at_most: Duration::from_mins(10) };
    let mut sent = Vec::new();
    for count in 50..54 {
        let waiting = client(&node).queries.wait("".into(), Caller::anonymous(), ask.clone(), wait);
        let change = async {
            // The copy outlives several sweeps, because somebody waits for it.
            sleep(Duration::from_mins(4)).await;
            servers.register(&count.to_string());
        };
        let answered = if count == 50 { waiting.await } else { tokio::join!(waiting, change).0 }.expect("an answer");
        assert_eq!(answered.content().health().expect("instances").len(), count);
        wait.seen = answered.answer.index;
        sent.push(servers.entries_sent.swap(0, Ordering::Relaxed));
    }
    assert_eq!(sent, [100, 102, 2, 2]);
}

#[tokio::test(start_paused = true)]
async fn invented_names_push_nothing_out() {
    let (node, servers) = start().await;
    servers.register("one");
    let ask = async |name: &str| drop(client(&node).learn(&service(name), Consistency::STALE).await);
    for number in 0..2_000 {
        ask(&format!("invented-{number}")).await;
    }
    ask("web").await;
    for number in 2_000..4_000 {
        ask(&format!("invented-{number}")).await;
    }
    sleep(Duration::from_secs(1)).await;
    assert_eq!((instances(&node, "web"), servers.queries.load(Ordering::Relaxed)), (Some(1), VIEWS_MAX));
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_may_lack_something_counts_only_for_those_who_came_before_the_query() {
    let (node, servers) = start().await;
    servers.register("one");
    let query = Query::Instances {
        service: "web".into(),
        tags: Default::default(),
        meta: Default::default(),
        filter: Default::default(),
    };
    let ask = Ask { query, consistency: Consistency::Default, wait: None, near: None };
    let seen = client(&node).queries.current(Caller::anonymous(), ask.clone()).await.expect("an answer").answer.index;
    servers.delay.send_replace(Duration::from_secs(1));
    let wait = async || {
        let wait = Wait { seen, at_most: Duration::from_mins(1) };
        let answered =
            client(&node).queries.wait("".into(), Caller::anonymous(), ask.clone(), wait).await.expect("an answer");
        let Answer::Instances(found) = &answered.answer.answer else { panic!("{answered:?}") };
        found.len()
    };
    let late = async {
        sleep(Duration::from_millis(100)).await;
        servers.register("two");
        // The answer with two instances is in flight.
        sleep(Duration::from_millis(100)).await;
        servers.register("three");
        tokio::join!(wait(), wait())
    };
    assert_eq!(tokio::join!(wait(), late), (2, (3, 3)));
}
