//! Requests that are queries about the state: how the node is asked, and how the answer is sent.

use std::sync::Arc;

use hyper::header::HeaderValue;
use quorate_api::query::Meta;
use quorate_base::duration::GoDuration;
use quorate_mesh::ConfigQuery;
use quorate_protocol as protocol;
use quorate_protocol::{Answer, Answered, Consistency, Query, Reply as NodeReply, Served, Waiting};
use quorate_state::Key;

use crate::answers::Rendered;
use crate::call::Call;
use crate::central;
use crate::config_form::{self, ConfigForm};
use crate::everywhere;
use crate::options::Options;
use crate::render::{Form, SummaryForm};
use crate::reply::{self, Outcome, Refused, Reply, show_freshness};
use crate::shared::Shared;

/// A query, and how its answer is shown.
pub(crate) struct Ask {
    pub(crate) query: Query,
    pub(crate) options: Options,
    pub(crate) form: Form,
}

/// Turns a request into its query. A trait object, so that the large future of [`answer`] is compiled once.
type Parse<'a> = &'a (dyn Fn(&Call) -> Result<Ask, Refused> + Sync);

/// Answers a request that asks a query, or parks it.
pub(crate) async fn answer(call: Call, parse: Parse<'_>, accepts_gzip: bool) -> Outcome {
    let Ask { query, options, form } = match parse(&call) {
        Ok(ask) => ask,
        Err(refused) => return Outcome::Ready(refused.into_reply()),
    };
    call.server.queries.increment();
    call.server.requests.increment();
    let key = match &query {
        Query::Key(key) => Some(key.clone()),
        Query::Config(query) => match &**query {
            ConfigQuery::Entry { kind, name } => Some(format!("{kind}/{name}").as_str().into()),
            _ => None,
        },
        _ => None,
    };
    let wait = call.server.wait(&options);
    let consistency = match options.consistency {
        // A server has its own state. A client agent has what it follows, for the routes that Consul caches, too.
        Consistency::Default if options.cached && form.extra_headers().shows_cache && !call.server.node.is_server() => {
            Consistency::STALE
        }
        consistency => consistency,
    };
    let ask = protocol::Ask { query, consistency, wait, near: near(&call) };
    let remote = match form {
        Form::Summary(SummaryForm::FederationState) => Some(call.rest_text().to_lowercase().into()),
        _ => call.remote_datacenter(),
    };
    if everywhere::is_asked(&call, remote.as_deref(), form) {
        return Box::pin(everywhere::answer(call, ask, form)).await;
    }
    let served = match form.settles_for_stale() && consistency == Consistency::Default {
        // Boxed, so that other requests don't pay for this future's size.
        true => Box::pin(fresh_or_stale(&call, ask)).await,
        false if central::is_asked(&call, form) => Box::pin(central::serve(&call, ask)).await,
        false => call.serve_in(remote.as_deref().unwrap_or_default(), protocol::Body::Ask(ask)).await,
    };
    let asker = Asker { pretty: call.pretty(), server: call.server, options, form, key, remote, accepts_gzip };
    match served {
        Served::Now(reply) => Outcome::Ready(asker.reply(reply).await),
        Served::Later(waiting) => Outcome::Parked(Box::pin(wait_for(waiting, Box::new(asker)))),
    }
}

/// Asks as usual, and again for a stale answer if there is no leader.
async fn fresh_or_stale(call: &Call, ask: protocol::Ask) -> Served {
    let stale = protocol::Ask { consistency: Consistency::STALE, ..ask.clone() };
    match call.serve(protocol::Body::Ask(ask)).await {
        Served::Now(Err(protocol::Refusal::NotRead(protocol::ReadError::NoLeader))) => {
            call.serve(protocol::Body::Ask(stale)).await
        }
        served => served,
    }
}

/// Answers a read that is not a query, so that it never waits.
pub(crate) async fn answer_now(call: Call, body: protocol::Body, options: Options, form: Form) -> Outcome {
    call.server.requests.increment();
    let reply = call.serve(body).await.reply().await;
    // Nobody shares the answer, so it is compressed on its way out like any other.
    let asker = Asker {
        pretty: call.pretty(),
        remote: call.remote_datacenter(),
        server: call.server,
        options,
        form,
        key: None,
        accepts_gzip: false,
    };
    Outcome::Ready(asker.reply(reply).await)
}

/// The node whose neighbours come first, if the client names one. That matters only for lists of nodes, or of what is
/// on them.
fn near(call: &Call) -> Option<Box<str>> {
    match &*call.parameters.first("near") {
        "" => None,
        "_agent" => Some((&*call.server.settings.node_name).into()),
        name => Some(name.into()),
    }
}

/// Waits for the answer. The asker is boxed so that it takes room in the long wait once, not twice.
async fn wait_for(waiting: Waiting, asker: Box<Asker>) -> Reply {
    let reply = waiting.await;
    // Boxed so that it takes no room during the long wait.
    Box::pin(async move { asker.reply(reply).await }).await
}

/// An answer with more entries is freed on a different thread: this many take 2 ms.
const FREED_HERE_MAX: usize = 100_000;

/// Who asks, and how to show the answer.
struct Asker {
    server: Arc<Shared>,
    options: Options,
    form: Form,
    /// The key or config entry that was asked for: the answer does not contain it.
    key: Option<Key>,
    /// The datacenter that was asked, unless it is this one.
    remote: Option<Box<str>>,
    pretty: bool,
    accepts_gzip: bool,
}

impl Asker {
    async fn reply(&self, reply: Result<NodeReply, protocol::Refusal>) -> Reply {
        let answered = match reply.and_then(NodeReply::into_answered) {
            Ok(answered) => answered,
            Err(protocol::Refusal::NoPath) if self.form == Form::Summary(SummaryForm::FederationState) => {
                return reply::empty(hyper::StatusCode::NOT_FOUND);
            }
            Err(refusal) => return self.refusal(refusal.into()),
        };
        if self.form.lacks_query(answered.content()) {
            let mut reply = self.refusal(Refused::not_found("Query not found"));
            // The index must not go back when a query is deleted.
            reply.headers_mut().insert(reply::INDEX, HeaderValue::from(answered.answer.index));
            return reply;
        }
        let reply = match self.rendered(&answered).await {
            Ok(rendered) => self.send(&answered, &rendered).await,
            Err(refused) => self.refusal(refused),
        };
        if !answered.is_shared && answered.content().entries() > FREED_HERE_MAX {
            self.server.node.host().tasks.spawn_blocking(Box::new(move || drop(answered)));
        }
        reply
    }

    /// The encoded answer, shared by everybody who gets the same one.
    async fn rendered(&self, answered: &Answered) -> Result<Arc<Rendered>, Refused> {
        let answer = &answered.answer;
        if !answered.is_shared || self.form.shows_freshness() {
            return self.render(answered).await;
        }
        let slot = self.server.answers.slot(answer, self.form, self.pretty);
        if let Some(rendered) = slot.get() {
            return Ok(rendered.clone());
        }
        let rendered = slot.get_or_try_init(|| self.render(answered)).await?;
        self.server.answers.encoded(answer, self.form, self.pretty, rendered);
        Ok(rendered.clone())
    }

    async fn render(&self, answered: &Answered) -> Result<Arc<Rendered>, Refused> {
        let server = self.server.clone();
        let answer = answered.answer.clone();
        let form = self.form;
        let key = self.key.clone();
        let pretty = self.pretty;
        let remote = match &answer.answer {
            Answer::Execution(Some(found)) if found.datacenter.is_some() => found.datacenter.as_deref().map(Box::from),
            _ => self.remote.clone(),
        };
        let is_long = answer.answer.is_long();
        let meta = Meta {
            index: answer.index,
            last_contact: GoDuration::from_ms(answered.freshness.last_contact_ms).0.unsigned_abs(),
            known_leader: answered.freshness.known_leader,
            consistency_level: self.options.consistency_word(),
            results_filtered_by_acls: answer.is_filtered,
            ..Meta::default()
        };
        let render = move || {
            let key = key.as_ref().map_or(&[][..], Key::as_bytes);
            let datacenter = remote.as_deref().unwrap_or(server.node.datacenter());
            let mut encoded = form.render(
                &server.translated(&answer.answer, datacenter),
                key,
                &server.node,
                datacenter,
                meta,
                pretty,
            );
            encoded.body = server.large.count(encoded.body)?;
            let mut rendered = Rendered::new(encoded);
            if let (Form::Config(ConfigForm::Entry), Answer::Json(json)) = (form, &answer.answer) {
                rendered.warnings = config_form::warnings_of(json);
            }
            Ok::<_, Refused>(Arc::new(rendered))
        };
        self.server.node.workers().run_if_long(is_long, render).await?
    }

    /// The reply that carries an answer.
    async fn send(&self, answered: &Answered, rendered: &Arc<Rendered>) -> Reply {
        if self.accepts_gzip && rendered.is_long_to_compress() {
            let rendered = rendered.clone();
            let server = self.server.clone();
            self.server.node.workers().run_always(move || drop(rendered.compress(&server.large).clone())).await;
        }
        let mut reply = rendered.to_reply(self.accepts_gzip, &self.server.large);
        if matches!(self.form, Form::Summary(_)) && reply.status() == hyper::StatusCode::NOT_FOUND {
            // As in Consul. The headers would tell a hidden node from one that doesn't exist.
            return reply;
        }
        if matches!(self.form, Form::Config(_)) && !matches!(reply.status().as_u16(), 200 | 404) {
            if self.form.extra_headers().shows_on_error {
                show_freshness(&mut reply, answered.answer.index, protocol::Freshness::UNKNOWN);
            }
            return reply;
        }
        show_freshness(&mut reply, answered.index_after(self.options.index), answered.freshness);
        reply::show_filtered(&mut reply, answered.answer.is_filtered);
        config_form::show_warnings(&mut reply, &rendered.warnings);
        let extra_headers = self.form.extra_headers();
        if extra_headers.shows_consistency {
            let word = HeaderValue::from_static(self.options.consistency_word());
            reply.headers_mut().insert(reply::EFFECTIVE_CONSISTENCY, word);
        }
        if self.options.cached && extra_headers.shows_cache {
            reply::show_cache(&mut reply, answered.is_cached.then_some(answered.freshness.last_contact_ms / 1_000));
        }
        reply
    }

    /// The reply to a refused request. Some routes add the headers that Consul sends there before it knows anything.
    fn refusal(&self, refused: Refused) -> Reply {
        refused.into_query_reply(self.form.extra_headers().shows_on_error)
    }
}
