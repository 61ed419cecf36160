//! What runs on every server: the observer, a controller for each term in which it leads, and the way to the leader's.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::panics::OrAbort as _;
use quorate_node::Handle;
use quorate_protocol::{Caller, Consistency};
use quorate_topology::{Databases, InstanceKey, Listing};
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tracing::{error, info};

use crate::controller::{Context, Controller};
use crate::error::Error;
use crate::messages::{Message, Ticket};
use crate::metrics::Metrics;
use crate::mirror::{self, Mirror};
use crate::observer::Observer;
use crate::publish;
use crate::settings::Settings;

/// How long the leader holds a message before it says that the call is still running. The node allows five seconds.
const HOLD: Duration = Duration::from_secs(2);
/// How long the answer to a long call is kept for the server that asked.
const ANSWER_KEPT: Duration = Duration::from_secs(10);
/// The most calls that run at once, or whose answers are kept.
const CALLS_MAX: usize = 256;
/// The pause before a leader tries again to load the registry.
const LOAD_PAUSE: Duration = Duration::from_secs(1);

/// Answers calls on the leader. The HTTP API implements this.
pub trait CallHandler: Send + Sync + 'static {
    /// Answers a call. The future is dropped if this server stops leading, but not if the caller leaves.
    fn answer(&self, controller: Controller, call: Bytes) -> BoxFuture<'static, Bytes>;
}

/// Failover on one server. Clones are cheap.
#[derive(Clone)]
pub struct Failover(Arc<Service>);

struct Service {
    context: Arc<Context>,
    handler: Arc<dyn CallHandler>,
    /// `None` unless this server leads and has loaded the registry.
    controller: watch::Sender<Option<Controller>>,
    calls: Mutex<BTreeMap<Ticket, Answer>>,
}

type Answer = Shared<oneshot::Receiver<Bytes>>;

impl Failover {
    /// Starts observing, and controlling whenever this server leads. All tasks run on `host`, until the node stops.
    pub fn start(
        node: Handle,
        host: Host,
        settings: Settings,
        databases: Arc<dyn Databases>,
        handler: Arc<dyn CallHandler>,
        metrics: &Registry,
    ) -> Self {
        let metrics = Arc::new(Metrics::new(metrics));
        let context = Arc::new(Context { node: node.clone(), host: host.clone(), settings, databases, metrics });
        let observer = Observer::new(context.clone());
        let service =
            Arc::new(Service { context, handler, controller: watch::Sender::new(None), calls: Mutex::default() });
        let weak: Weak<Service> = Arc::downgrade(&service);
        node.leader().set_controller(weak);
        let leading = service.clone();
        host.spawn(async move {
            tokio::select! {
                biased;
                () = leading.lead_when_elected() => {}
                () = observer.run(leading.controller.subscribe()) => {}
            }
        });
        Self(service)
    }

    pub fn node(&self) -> &Handle {
        &self.0.context.node
    }

    /// The controller, if this server leads.
    pub fn controller(&self) -> Option<Controller> {
        self.0.controller.borrow().clone()
    }

    /// How a database server is published, according to this server's own state. That needs no leader.
    pub fn listing(&self, key: &InstanceKey) -> Option<Listing> {
        let state = self.node().reads().view_now(&Caller::itself(), Consistency::STALE)?;
        Some(publish::listing(key, &state, &self.0.context.settings))
    }

    /// Copies the keys that name primaries to a second store whenever this server leads. Runs until dropped.
    pub async fn mirror(self, mirror: impl Mirror) {
        let mut controllers = self.0.controller.subscribe();
        loop {
            let controller = controllers.borrow_and_update().clone();
            let keeping = async {
                match &controller {
                    Some(controller) => mirror::keep(controller, &mirror).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                _ = controllers.changed() => {}
                () = keeping => {}
            }
        }
    }

    /// Carries a call to the leader's [`CallHandler`] and returns its answer, however long that takes.
    pub async fn call(&self, call: Bytes) -> Result<Bytes, Error> {
        let mut message = Message::Call(call);
        loop {
            message =
                match Message::decode(&self.node().ask_controller(message.encode()).await.map_err(Error::cluster)?) {
                    Message::Answer(answer) => return Ok(answer),
                    pending @ Message::Pending(_) => pending,
                    other => return Err(Error::Cluster(other.into_failure())),
                };
        }
    }
}

impl Service {
    /// Ends when the node has stopped.
    async fn lead_when_elected(&self) {
        let Some(mut leadership) = self.context.node.leadership() else { return };
        loop {
            let term = leadership.current().term;
            let is_here = leadership.current().is_here;
            let has_stopped = tokio::select! {
                biased;
                news = leadership.changed() => news.is_none(),
                () = self.lead(term), if is_here => true,
            };
            self.controller.send_replace(None);
            if has_stopped {
                return;
            }
        }
    }

    /// Controls until dropped, which ends all that the controller has started.
    async fn lead(&self, term: u64) {
        let (_alive, ended) = watch::channel(());
        let controller = loop {
            match Controller::load(self.context.clone(), term, ended.clone()).await {
                Ok(controller) => break controller,
                Err(error) => error!(%error, "failover controller failed to start; retrying"),
            }
            sleep(LOAD_PAUSE).await;
        };
        info!(term, "failover controller started");
        self.controller.send_replace(Some(controller.clone()));
        controller.run().await;
    }

    async fn handle(self: Arc<Self>, message: Message) -> Result<Message, Error> {
        let mut controllers = self.controller.subscribe();
        let ready = timeout(HOLD, controllers.wait_for(Option::is_some))
            .await
            .ok()
            .and_then(Result::ok)
            .and_then(|it| it.clone());
        let controller =
            ready.ok_or_else(|| Error::cluster("the leader's failover controller has not started; see its log"))?;
        let ticket = match message {
            Message::Report(report) => return Ok(Message::Orders(controller.take_report(report))),
            Message::Call(call) => self.begin(&controller, call)?,
            Message::Pending(ticket) => ticket,
            other => return Err(Error::Cluster(other.into_failure())),
        };
        let answer = self.calls().get(&ticket).cloned().ok_or_else(Error::deposed)?;
        let Ok(answer) = timeout(HOLD, answer).await else { return Ok(Message::Pending(ticket)) };
        self.calls().remove(&ticket);
        answer.map(Message::Answer).map_err(|_| Error::deposed())
    }

    fn begin(self: &Arc<Self>, controller: &Controller, call: Bytes) -> Result<Ticket, Error> {
        let ticket = Ticket(self.context.host.random.number());
        let (sender, answer) = oneshot::channel();
        let mut calls = self.calls();
        if calls.len() >= CALLS_MAX {
            return Err(Error::cluster(format_args!("{CALLS_MAX} calls are running, which is the limit; try again")));
        }
        calls.insert(ticket, answer.shared());
        let answering = self.handler.answer(controller.clone(), call);
        let service = self.clone();
        let mut answered = controller.spawn(async move { drop(sender.send(answering.await)) });
        self.context.host.spawn(async move {
            answered.closed().await;
            if service.calls().contains_key(&ticket) {
                sleep(ANSWER_KEPT).await;
                service.calls().remove(&ticket);
            }
        });
        Ok(ticket)
    }

    fn calls(&self) -> MutexGuard<'_, BTreeMap<Ticket, Answer>> {
        self.calls.lock().or_abort()
    }
}

impl quorate_node::Controller for Service {
    fn answer(self: Arc<Self>, message: Bytes) -> BoxFuture<'static, Bytes> {
        // The caller's thread also runs consensus, so the work is done on ours.
        let host = self.context.host.clone();
        let (sender, answer) = oneshot::channel();
        host.spawn(async move {
            let answer = self.handle(Message::decode(&message)).await;
            let _ = sender.send(answer.unwrap_or_else(|error| Message::Failed(error.to_string())).encode());
        });
        async { answer.await.unwrap_or_else(|_| Message::Failed("the leader is stopping".to_owned()).encode()) }.boxed()
    }

    fn unready_databases(&self) -> Vec<String> {
        self.controller.borrow().as_ref().map(Controller::unready).unwrap_or_default()
    }
}
