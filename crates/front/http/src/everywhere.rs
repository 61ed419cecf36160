//! `?dc=*`: the answers of all datacenters as one, in the shape of a single datacenter's.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use hyper::header::{HeaderName, HeaderValue};
use quorate_api::query::Meta;
use quorate_base::duration::GoDuration;
use quorate_node::Gathered;
use quorate_protocol::{Answer, Ask, Freshness, Summary};

use crate::answers::Rendered;
use crate::call::Call;
use crate::options::Options;
use crate::render::{Encoded, Form, SummaryForm};
use crate::reply::{Outcome, Refused, Reply};
use crate::shared::Shared;
use crate::{encode, reply, summaries, views};

/// Names the datacenters that did not answer.
const MISSING: HeaderName = HeaderName::from_static("x-quorate-missing-datacenters");

/// Whether a request is for all datacenters. On other routes, `*` is a name like any unknown one.
pub(crate) fn is_asked(call: &Call, datacenter: Option<&str>, form: Form) -> bool {
    match form {
        Form::Summary(SummaryForm::Usage) => call.parameters.has("global"),
        Form::Summary(SummaryForm::FederationStates) => datacenter.is_none(),
        _ => {
            datacenter == Some("*")
                && ["/v1/catalog/", "/v1/health/"].iter().any(|it| call.head.uri.path().starts_with(it))
        }
    }
}

pub(crate) async fn answer(call: Call, ask: Ask, form: Form) -> Outcome {
    let waits = ask.wait.is_some();
    let pretty = call.pretty();
    let consistency = Options { consistency: ask.consistency, ..Options::default() }.consistency_word();
    let gathered = call.server.node.ask_everywhere(call.caller(), call.peer, ask);
    let server = call.server;
    let reply = async move {
        let gathered = gathered.await?;
        let node = server.node.clone();
        node.workers().run(move || reply(&server, &gathered, form, consistency, pretty)).await?
    };
    let refusal = move |refused: Refused| refused.into_query_reply(form.extra_headers().shows_on_error);
    let reply = Box::pin(async move { reply.await.unwrap_or_else(refusal) });
    if waits { Outcome::Parked(reply) } else { Outcome::Ready(reply.await) }
}

fn reply(
    server: &Shared,
    gathered: &Gathered,
    form: Form,
    consistency: &'static str,
    pretty: bool,
) -> Result<Reply, Refused> {
    let all = || gathered.answers.iter().map(|(_, answered)| answered);
    let freshness = Freshness {
        known_leader: all().all(|it| it.freshness.known_leader),
        last_contact_ms: all().map(|it| it.freshness.last_contact_ms).max().unwrap_or(0),
    };
    let last_contact = GoDuration::from_ms(freshness.last_contact_ms).0.unsigned_abs();
    let meta = Meta {
        index: gathered.index(),
        known_leader: freshness.known_leader,
        last_contact,
        consistency_level: consistency,
        ..Meta::default()
    };
    let answers: Vec<_> =
        gathered.answers.iter().map(|(name, it)| (&**name, server.translated(&it.answer.answer, name))).collect();
    let mut encoded = render(server, &answers, form, meta, pretty);
    encoded.body = server.large.count(encoded.body)?;

    let mut reply = Rendered::new(encoded).to_reply(false, &server.large);
    reply::show_freshness(&mut reply, gathered.index(), freshness);
    reply::show_filtered(&mut reply, all().any(|it| it.answer.is_filtered));
    if form.extra_headers().shows_consistency {
        reply.headers_mut().insert(reply::EFFECTIVE_CONSISTENCY, HeaderValue::from_static(consistency));
    }
    let missing: Vec<&str> = gathered.missing.iter().map(|(name, _)| &**name).collect();
    if !missing.is_empty()
        && let Ok(names) = HeaderValue::from_str(&missing.join(","))
    {
        reply.headers_mut().insert(MISSING, names);
    }
    Ok(reply)
}

fn render(server: &Shared, answers: &[(&str, Cow<'_, Answer>)], form: Form, meta: Meta, pretty: bool) -> Encoded {
    let all = || answers.iter().map(|(name, answer)| (*name, &**answer));
    match form {
        Form::Nodes | Form::Instances | Form::Health | Form::Checks => {
            Encoded::json(encode::list(all().flat_map(|(name, answer)| entries(form, name, answer)), pretty))
        }
        Form::Services => {
            let mut joined = BTreeMap::<_, BTreeSet<_>>::new();
            for (_, answer) in all() {
                let Answer::Services(services) = answer else { continue };
                services.iter().for_each(|(name, tags)| joined.entry(name).or_default().extend(tags));
            }
            Encoded::json(encode::json(&joined, pretty))
        }
        Form::Summary(SummaryForm::Usage) => {
            let usage = all().flat_map(|(name, answer)| match answer {
                Answer::Summary(Summary::Usage(usage)) => summaries::usage(usage, name, Meta::default()).usage,
                _ => BTreeMap::new(),
            });
            Encoded::json(encode::json(&quorate_api::Usage { usage: usage.collect(), meta }, pretty))
        }
        Form::Summary(SummaryForm::FederationStates) => {
            let names: BTreeSet<&str> = all().map(|(name, _)| name).collect();
            Encoded::json(encode::list(names.iter().map(|name| summaries::federation_state(name, 1)), pretty))
        }
        _ => match all().min_by_key(|(_, answer)| answer.entries() == 0) {
            Some((name, nearest)) => form.render(nearest, &[], &server.node, name, meta, pretty),
            None => Encoded::not_found(),
        },
    }
}

/// An element of one of the lists.
#[derive(serde::Serialize)]
#[serde(untagged)]
enum Entry<N, I, H, C, D> {
    Node(N),
    Instance(I),
    Health(H),
    Check {
        #[serde(flatten)]
        check: C,
        #[serde(rename = "Datacenter")]
        datacenter: D,
    },
}

fn entries<'a>(
    form: Form,
    datacenter: &'a str,
    answer: &'a Answer,
) -> impl Iterator<Item = impl serde::Serialize> + Clone {
    (0..).map_while(move |place: usize| match answer {
        Answer::Nodes(all) => Some(Entry::Node(views::node(all.get(place)?, datacenter))),
        Answer::Instances(all) => {
            all.get(place).map(|(node, service)| Entry::Instance(views::catalog_service(node, service, datacenter)))
        }
        Answer::Health(all) if form == Form::Instances => {
            all.get(place).map(|it| Entry::Instance(views::catalog_service(&it.node, &it.service, datacenter)))
        }
        Answer::Health(all) => Some(Entry::Health(views::health_entry(all.get(place)?, datacenter))),
        Answer::Checks(all) => Some(Entry::Check { check: views::check(all.get(place)?), datacenter }),
        _ => None,
    })
}
