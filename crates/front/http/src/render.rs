//! From the node's answer to what a route shows of it.

use std::collections::BTreeMap;

use bytes::Bytes;
use hyper::StatusCode;
use quorate_api as api;
use quorate_api::query::{Explained, Meta};
use quorate_api::ui::{FederationStateAnswer, NoEntries};
use quorate_node::Handle;
use quorate_protocol::{Answer, NodeServices, Summary};
use quorate_state::ValueShown;

use crate::acl::AclForm;
use crate::config_form::ConfigForm;
use crate::encode;
use crate::prepared;
use crate::summaries;
use crate::views;

/// What the body of an answer contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Content {
    Json,
    /// The bytes of a value. Browsers must not render them as a page.
    Raw,
    /// Plain text.
    Text,
    /// No body.
    None,
}

/// An encoded answer, without its index.
#[derive(Debug)]
pub(crate) struct Encoded {
    pub(crate) status: StatusCode,
    pub(crate) content: Content,
    pub(crate) body: Bytes,
}

impl Encoded {
    /// A JSON answer.
    pub(crate) fn json(body: Vec<u8>) -> Self {
        Self { status: StatusCode::OK, content: Content::Json, body: body.into() }
    }

    fn text(status: StatusCode, text: &'static str) -> Self {
        Self { status, content: Content::Text, body: text.into() }
    }

    /// Nothing was found.
    pub(crate) fn not_found() -> Self {
        Self { status: StatusCode::NOT_FOUND, content: Content::None, body: Bytes::new() }
    }
}

/// How a route shows an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Form {
    /// A key, as a list of one.
    Key,
    /// Only the value of a key.
    RawKey,
    Keys,
    /// Names of keys.
    Names,
    /// Names of all keys. The root exists even if there are no keys.
    RootNames,
    Nodes,
    /// The names of services with their tags.
    Services,
    /// Instances, each in one record with its node.
    Instances,
    /// The services of a node, by id.
    NodeServices,
    NodeServiceList,
    Checks,
    /// Instances with their checks.
    Health,
    /// The error for a health query whose `?passing` is not a boolean. Consul notices only after running the query, so
    /// A list of what is shared with peers, which is empty.
    MeshList,
    /// Config entries, or what follows from them.
    Config(ConfigForm),
    Sessions,
    /// Network coordinates.
    Coordinates,
    /// The network coordinates of one node, which has some if it is known.
    NodeCoordinate,
    /// Prepared queries.
    Queries,
    /// A prepared query, as a list of one.
    Query,
    /// The prepared query that a name stands for.
    Explained,
    /// What a prepared query found.
    Executed,
    /// Tokens, policies, roles, auth methods or binding rules.
    Acl(AclForm),
    /// A summary of the catalog.
    Summary(SummaryForm),
    /// A batch of the change feed. Its route renders it, since that takes the names in the subscription.
    Events,
    /// A snapshot of the change feed, for a client that asked for changes.
    EventsAfterReset,
}

/// How a route shows a summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SummaryForm {
    /// Nodes or services; an empty list for what only the mesh has.
    List,
    Node,
    /// How healthy the catalog is.
    Overview,
    /// How much is registered.
    Usage,
    /// A service without upstreams and downstreams.
    Topology,
    /// This datacenter, as a list of one.
    FederationStates,
    /// This datacenter.
    FederationState,
    /// Any other datacenter.
    NotFound,
    /// Mesh gateways by datacenter, of which there are none.
    EmptyMap,
}

/// Which extra headers a route sends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExtraHeaders {
    /// Whether a header has the effective consistency.
    pub(crate) shows_consistency: bool,
    /// Whether errors carry the headers of an answer too.
    pub(crate) shows_on_error: bool,
    /// Whether `?cached` is answered with a header that says where the answer came from.
    pub(crate) shows_cache: bool,
}

impl Form {
    pub(crate) fn extra_headers(self) -> ExtraHeaders {
        let (shows_consistency, shows_on_error, shows_cache) = match self {
            Self::Key | Self::RawKey | Self::Keys | Self::Names | Self::RootNames => (false, false, false),
            Self::Services | Self::Instances | Self::Executed => (true, true, true),
            Self::Nodes | Self::NodeServices | Self::NodeServiceList | Self::Checks => (true, true, false),
            Self::Config(ConfigForm::GatewayServices) | Self::Queries | Self::Query | Self::Explained => {
                (true, true, false)
            }
            Self::MeshList | Self::Events | Self::EventsAfterReset => (false, false, false),
            Self::Config(ConfigForm::Derived) => (true, true, true),
            Self::Config(form) => (false, form == ConfigForm::Intentions, false),
            Self::Health => (true, false, true),
            Self::Summary(SummaryForm::Usage) => (true, true, false),
            Self::Summary(SummaryForm::Overview) => (false, false, false),
            Self::Summary(_) | Self::Sessions | Self::Coordinates | Self::NodeCoordinate | Self::Acl(_) => {
                (false, true, false)
            }
        };
        ExtraHeaders { shows_consistency, shows_on_error, shows_cache }
    }

    /// Whether the body says how fresh the answer is. That differs between clients, so they can't share such a body.
    pub(crate) fn shows_freshness(self) -> bool {
        matches!(self, Self::Summary(SummaryForm::Usage | SummaryForm::FederationState))
    }

    /// Whether a stale answer will do while there is no leader, so that the web UI can show what is wrong.
    pub(crate) fn settles_for_stale(self) -> bool {
        matches!(self, Self::Summary(SummaryForm::List | SummaryForm::Node | SummaryForm::Topology))
    }

    /// Whether the answer says that the prepared query doesn't exist, which is an error.
    pub(crate) fn lacks_query(self, answer: &Answer) -> bool {
        match answer {
            Answer::Queries(queries) => queries.is_empty() && self != Self::Queries,
            other => matches!(other, Answer::Execution(None)),
        }
    }

    /// The answer as this route shows it. It always has the kind that the route asked for. `meta` is for
    /// answers that are never shared.
    pub(crate) fn render(
        self,
        answer: &Answer,
        key: &[u8],
        node: &Handle,
        datacenter: &str,
        meta: Meta,
        pretty: bool,
    ) -> Encoded {
        match (self, answer) {
            (Self::Acl(form), Answer::Acl(entries)) => match form.render(entries, node, pretty) {
                Some(json) => Encoded::json(json),
                None if form == AclForm::One => Encoded::not_found(),
                None => Encoded::text(StatusCode::FORBIDDEN, "ACL not found"),
            },
            (Self::Summary(form), _) => form.render(answer, datacenter, meta, pretty),
            (Self::Config(form), Answer::Json(json)) => match form.render(json, key, pretty) {
                Ok(json) => Encoded::json(json),
                Err(refused) => {
                    Encoded { status: refused.status, content: Content::Text, body: refused.text.into_owned().into() }
                }
            },
            (_, Answer::Key(None)) => Encoded::not_found(),
            (Self::RawKey, Answer::Key(Some(entry))) => {
                Encoded { status: StatusCode::OK, content: Content::Raw, body: Bytes::copy_from_slice(&entry.value) }
            }
            (_, Answer::Key(Some(entry))) => {
                Encoded::json(encode::json(&[views::kv_pair(key, entry, ValueShown::Yes)], pretty))
            }
            (_, Answer::Keys(keys)) if keys.is_empty() => Encoded::not_found(),
            (_, Answer::Keys(keys)) => {
                let pairs = keys.iter().map(|(key, entry)| views::kv_pair(key.as_bytes(), entry, ValueShown::Yes));
                Encoded::json(encode::list(pairs, pretty))
            }
            (Self::Names, Answer::Names(names)) if names.is_empty() => Encoded::not_found(),
            (_, Answer::Names(names)) => {
                Encoded::json(encode::list(names.iter().map(|name| encode::text_of(name.as_bytes())), pretty))
            }
            (_, Answer::Nodes(nodes)) => {
                Encoded::json(encode::list(nodes.iter().map(|node| views::node(node, datacenter)), pretty))
            }
            (_, Answer::Services(services)) => Encoded::json(encode::json(services, pretty)),
            (_, Answer::Instances(instances)) => {
                let views = instances.iter().map(|(node, service)| views::catalog_service(node, service, datacenter));
                Encoded::json(encode::list(views, pretty))
            }
            (Self::NodeServiceList, Answer::NodeServices(found)) => {
                Encoded::json(encode::json(&node_service_list(found.as_ref(), datacenter), pretty))
            }
            (_, Answer::NodeServices(found)) => {
                let services = found.as_ref().map(|found| node_services(found, datacenter));
                Encoded::json(encode::json(&services, pretty))
            }
            (_, Answer::Checks(checks)) => {
                Encoded::json(encode::list(checks.iter().map(|check| views::check(check)), pretty))
            }
            (Self::Instances, Answer::Health(instances)) => {
                let views = instances.iter().map(|it| views::catalog_service(&it.node, &it.service, datacenter));
                Encoded::json(encode::list(views, pretty))
            }
            (_, Answer::Health(instances)) => {
                let entries = instances.iter().map(|instance| views::health_entry(instance, datacenter));
                Encoded::json(encode::list(entries, pretty))
            }
            (_, Answer::Sessions(sessions)) => {
                Encoded::json(encode::list(sessions.iter().map(|session| views::session(session)), pretty))
            }
            (Self::NodeCoordinate, Answer::Coordinates(found)) if found.is_empty() => Encoded::not_found(),
            (_, Answer::Coordinates(found)) => {
                Encoded::json(encode::list(found.iter().map(|coordinate| views::coordinate(coordinate)), pretty))
            }
            (Self::Explained, Answer::Queries(found)) => {
                let explained = found.first().map(|query| Explained { query: prepared::shown(query), meta });
                Encoded::json(encode::json(&explained, pretty))
            }
            (_, Answer::Queries(all)) => Encoded::json(encode::list(all.iter().map(|it| prepared::shown(it)), pretty)),
            (_, Answer::Execution(Some(found))) => {
                Encoded::json(encode::json(&prepared::executed(found, datacenter, meta), pretty))
            }
            (
                _,
                Answer::NodeEntries(_)
                | Answer::Execution(None)
                | Answer::Autopilot(_)
                | Answer::Change(_)
                | Answer::Changes(_)
                | Answer::Json(_)
                | Answer::ServiceRoots(_)
                | Answer::Acl(_)
                | Answer::Summary(_),
            ) => Encoded::not_found(),
        }
    }
}

impl SummaryForm {
    fn render(self, answer: &Answer, datacenter: &str, meta: Meta, pretty: bool) -> Encoded {
        let federation_state = summaries::federation_state(datacenter, meta.index);
        Encoded::json(match (self, answer) {
            (Self::List, Answer::Summary(Summary::Nodes(nodes))) => {
                encode::list(nodes.iter().filter_map(summaries::node), pretty)
            }
            (Self::List, Answer::Summary(Summary::Services(services))) => {
                encode::list(services.iter().map(|service| summaries::service(service, datacenter)), pretty)
            }
            (Self::List, _) => encode::json(&NoEntries::default(), pretty),
            (Self::Node, Answer::Summary(Summary::Nodes(nodes))) if !nodes.is_empty() => {
                encode::json(&nodes.first().and_then(summaries::node), pretty)
            }
            (Self::Overview, Answer::Summary(Summary::Overview(all))) => {
                encode::json(&summaries::overview(all), pretty)
            }
            (Self::Usage, Answer::Summary(Summary::Usage(usage))) => {
                encode::json(&summaries::usage(usage, datacenter, meta), pretty)
            }
            (Self::Topology, _) => encode::json(&summaries::topology(), pretty),
            (Self::FederationStates, _) => encode::json(&[federation_state], pretty),
            (Self::FederationState, _) => {
                let meta = Meta { consistency_level: "", ..meta };
                encode::json(&FederationStateAnswer { state: federation_state, meta }, pretty)
            }
            (Self::EmptyMap, _) => encode::json(&BTreeMap::<&str, NoEntries>::new(), pretty),
            (Self::NotFound | Self::Node | Self::Overview | Self::Usage, _) => return Encoded::not_found(),
        })
    }
}

fn node_services<'a>(found: &'a NodeServices, datacenter: &'a str) -> api::NodeServices<'a> {
    let services = found.services.iter().map(|service| views::service(service));
    api::NodeServices {
        node: views::node(&found.node, datacenter),
        services: services.map(|service| (service.id.clone(), service)).collect(),
    }
}

/// Like [`node_services`], but as a list: `null` for a node without services, `[]` if no service passes the filter.
fn node_service_list<'a>(found: Option<&'a NodeServices>, datacenter: &'a str) -> api::NodeServiceList<'a> {
    let Some(found) = found else { return api::NodeServiceList::default() };
    let services = found.services.iter().map(|service| views::service(service)).collect();
    api::NodeServiceList {
        node: Some(views::node(&found.node, datacenter)),
        services: found.has_services.then_some(services),
    }
}
