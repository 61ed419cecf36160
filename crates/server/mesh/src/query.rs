//! Reads. Every answer is the API's JSON, so agents pass on fields that they don't know themselves.

use std::collections::BTreeMap;

use quorate_acl::{Access, Resource};
use quorate_filter::{Budget, Filter, INTENTIONS, SERVICE_DEFAULTS};
use quorate_state::{ConfigEntry, State, Topic};
use serde_json::{Value, json};

use crate::context::{Context, Need, ensure};
use crate::encode::encode;
use crate::error::InvalidEntry;
use crate::intentions::{self, IntentionId};
use crate::kinds::{GLOBAL, Kind};
use crate::model::{ChainOverrides, Intention, Typed, show};
use crate::permissions::read_need;
use crate::tree::{self, WILDCARD};
use crate::{chain, defaults, gateways, transparent};

/// A query about config entries, or about what follows from them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ConfigQuery {
    Entry {
        kind: String,
        name: String,
    },
    /// The entries of a kind.
    Entries {
        /// Empty for all kinds.
        kind: String,
        /// The filter that they must pass.
        filter: String,
    },
    /// All intentions, by precedence.
    Intentions {
        /// The filter that they must pass.
        filter: String,
    },
    Intention(IntentionId),
    /// The intentions that apply to each of some services.
    Match {
        /// Whether the services are sources, rather than destinations.
        by_source: bool,
        /// The services, which may follow a namespace and a slash.
        names: Vec<String>,
    },
    /// Whether one service may connect to another.
    Check {
        /// The service that connects.
        source: String,
        /// The service that it connects to.
        destination: String,
    },
    /// The [`Rules`](crate::Rules) of a destination.
    Rules(String),
    /// A service's discovery chain.
    Chain {
        service: String,
        /// From [`ConfigQuery::chain`].
        options: String,
    },
    /// What [`merge_defaults`](crate::merge_defaults) needs for the proxies of a service.
    ServiceDefaults(String),
    /// The defaults that one proxy needs. This is smaller than `ServiceDefaults`, and changes less often.
    ProxyDefaults {
        /// The service behind the proxy.
        service: String,
        /// The services that the proxy connects to.
        upstreams: Vec<String>,
    },
    /// The services behind an ingress or a terminating gateway.
    GatewayServices(String),
    /// What a service's transparent proxy may call: a list of [`Reachable`](crate::model::Reachable).
    Upstreams(String),
    /// The virtual IPs of a service, or with the empty name those of all: a list of [`Reachable`](crate::model::Reachable).
    VirtualIps(String),
}

/// The answer to a query.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Evaluated {
    /// See [`Outcome`].
    pub json: String,
    /// Whether something was left out because the caller may not read it.
    pub is_filtered: bool,
}

/// What an answer means. A failure is an answer too, so that a blocking query can wait for it to end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome<'a> {
    /// An object or a list.
    Found(&'a str),
    /// `null`: there is no such entry or intention.
    Missing,
    /// `false`: the caller may not read what was found.
    Denied,
    /// A string: an error for the client.
    Failed(String),
}

const MISSING: &str = "null";
const DENIED: &str = "false";
/// Limits on one match. Each name may bring all the intentions with a wildcard again.
const MATCH_NAMES_MAX: usize = 256;
const MATCHES_MAX: usize = 50_000;
/// A proxy with more upstreams watches all `service-defaults`.
const WATCHED_UPSTREAMS_MAX: usize = 64;

impl<'a> Outcome<'a> {
    /// Interprets an answer.
    pub fn of(json: &'a str) -> Self {
        match json {
            MISSING => Self::Missing,
            DENIED => Self::Denied,
            _ if json.starts_with('"') => Self::Failed(tree::stored(json).as_str().unwrap_or_default().to_owned()),
            _ => Self::Found(json),
        }
    }
}

impl ConfigQuery {
    /// A service's discovery chain, for callers in a datacenter; with the empty name, in that of the server.
    pub fn chain(service: &str, datacenter: &str, overrides: &ChainOverrides) -> Self {
        Self::Chain { service: service.into(), options: chain::options(overrides, datacenter) }
    }

    /// The chain that a gRPC program follows. It needs neither `connect` nor a CA.
    pub fn chain_without_mesh(service: &str) -> Self {
        Self::Chain { service: service.into(), options: chain::WITHOUT_MESH.into() }
    }

    /// The permissions that must be checked before it is evaluated.
    pub fn needs(&self) -> Vec<Need> {
        let intentions = |name: &str| Need::new(Resource::Intention, Access::Read, name);
        match self {
            Self::Entry { kind, name } => read_need(kind, name).into_iter().collect(),
            Self::Entries { .. } | Self::Intentions { .. } | Self::Intention(_) | Self::VirtualIps(_) => Vec::new(),
            Self::Match { names, .. } => names.iter().map(|name| intentions(unqualified(name))).collect(),
            Self::Rules(service) => vec![Need::new(Resource::Service, Access::Write, service), intentions(service)],
            Self::Check { destination: service, .. }
            | Self::Chain { service, .. }
            | Self::ServiceDefaults(service)
            | Self::GatewayServices(service)
            | Self::Upstreams(service)
            | Self::ProxyDefaults { service, .. } => {
                vec![Need::new(Resource::Service, Access::Read, service)]
            }
        }
    }

    /// The entries that the answer depends on.
    pub fn topics(&self, state: &State) -> Vec<Topic> {
        let all = |kind: Kind| Topic::config_kind(kind.word());
        let to = |name: &str| Topic::config_entry(Kind::Intentions.word(), name);
        let defaults = || vec![all(Kind::ServiceDefaults), Topic::config_entry(Kind::ProxyDefaults.word(), GLOBAL)];
        match self {
            Self::Entry { kind, name } => vec![Topic::config_entry(kind, name)],
            Self::Entries { kind, .. } if kind.is_empty() => vec![Topic::Config],
            Self::Entries { kind, .. } => vec![Topic::config_kind(kind)],
            Self::Match { by_source: false, names } if names.len() == 1 => {
                vec![to(unqualified(&names[0])), to(WILDCARD)]
            }
            Self::Intentions { .. } | Self::Intention(_) | Self::Match { .. } => vec![all(Kind::Intentions)],
            Self::Check { destination, .. } | Self::Rules(destination) => vec![to(destination), to(WILDCARD)],
            Self::Chain { .. } => [defaults(), Kind::ROUTING.map(all).into()].concat(),
            Self::ServiceDefaults(_) => defaults(),
            Self::GatewayServices(gateway) => gateways::topics(state, gateway),
            Self::Upstreams(_) => vec![
                Topic::VirtualIps,
                all(Kind::Intentions),
                all(Kind::ServiceDefaults),
                all(Kind::TerminatingGateway),
            ],
            Self::VirtualIps(_) => vec![Topic::VirtualIps],
            Self::ProxyDefaults { service, upstreams } => {
                let kind = Kind::ServiceDefaults.word();
                // Overrides name more upstreams, which only parsing would find.
                let has_overrides = state.config_entry(kind, service).is_some_and(|it| it.body.contains("Overrides"));
                if has_overrides || upstreams.len() > WATCHED_UPSTREAMS_MAX {
                    return defaults();
                }
                let named = upstreams.iter().chain([service]).map(|name| Topic::config_entry(kind, name));
                named.chain([Topic::config_entry(Kind::ProxyDefaults.word(), GLOBAL)]).collect()
            }
        }
    }

    /// Whether the answer also depends on the CA.
    pub fn uses_trust_domain(&self) -> bool {
        matches!(self, Self::Chain { .. } | Self::Rules(_))
    }

    /// Whether it has to parse entries, which takes milliseconds for large ones.
    pub fn is_long(&self) -> bool {
        match self {
            Self::Entry { .. } => false,
            Self::VirtualIps(service) => service.is_empty(),
            _ => true,
        }
    }

    /// Whether a server without `connect` refuses it.
    pub fn needs_connect(&self) -> bool {
        if let Self::Chain { options, .. } = self {
            return options != chain::WITHOUT_MESH;
        }
        !matches!(
            self,
            Self::Entry { .. }
                | Self::Entries { .. }
                | Self::ServiceDefaults(_)
                | Self::ProxyDefaults { .. }
                | Self::GatewayServices(_)
                | Self::VirtualIps(_)
        )
    }

    /// The answer for a caller who has what it [`needs`](Self::needs).
    pub fn evaluate(&self, state: &State, context: &Context<'_>) -> Evaluated {
        let mut reader = Reader { state, context, is_filtered: false };
        let json = reader.answer(self).unwrap_or_else(|error| Value::from(error.0).to_string());
        Evaluated { json, is_filtered: reader.is_filtered }
    }
}

fn unqualified(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

struct Reader<'a> {
    state: &'a State,
    context: &'a Context<'a>,
    is_filtered: bool,
}

impl Reader<'_> {
    fn answer(&mut self, query: &ConfigQuery) -> Result<String, InvalidEntry> {
        let state = self.state;
        let context = self.context;
        // Clusters without service identities have always answered for any kind.
        if let ConfigQuery::Entry { kind, .. } | ConfigQuery::Entries { kind, .. } = query
            && !kind.is_empty()
            && !context.trust_domain.is_empty()
        {
            Kind::parse(kind)?;
        }
        Ok(match query {
            _ if !self.shows_spellings(query) => DENIED.into(),
            ConfigQuery::Entry { kind, name } => match state.config_entry(kind, name) {
                Some(entry) if self.shows_entry(entry) => with_indexes(entry),
                Some(_) => DENIED.into(),
                None => MISSING.into(),
            },
            ConfigQuery::Entries { kind, filter } => self.entries(kind, filter)?,
            ConfigQuery::Intentions { filter } => self.intentions(filter)?,
            ConfigQuery::Intention(id) => match intentions::find(state, id) {
                Some(found) if self.shows_intention(&found) => show(&found),
                Some(_) => DENIED.into(),
                None => MISSING.into(),
            },
            ConfigQuery::Match { by_source: true, names } => matches(state, names, intentions::from_source)?,
            ConfigQuery::Match { by_source: false, names } => matches(state, names, intentions::to_destination)?,
            ConfigQuery::Check { source, destination } => {
                let rules = intentions::rules(state, context, destination);
                json!({"Allowed": rules.for_service(source).is_allowed}).to_string()
            }
            ConfigQuery::Rules(destination) => intentions::rules(state, context, destination).to_json(),
            ConfigQuery::Chain { service, options } => chain::compile(state, context, service, options)?,
            ConfigQuery::ServiceDefaults(service) => defaults::collect(state, context, service, None).to_string(),
            ConfigQuery::ProxyDefaults { service, upstreams } => {
                defaults::collect(state, context, service, Some(upstreams)).to_string()
            }
            ConfigQuery::GatewayServices(gateway) => {
                self.of_services(gateways::services(state, gateway)?, |link| &link.service.name)
            }
            ConfigQuery::Upstreams(service) => {
                self.of_services(transparent::upstreams(state, context, service)?, |it| &it.name)
            }
            ConfigQuery::VirtualIps(service) => {
                let found = if service.is_empty() {
                    state.virtual_ips().collect()
                } else {
                    Vec::from_iter(state.virtual_ip(service))
                };
                self.of_services(found.into_iter().map(|it| transparent::with_addresses(it)).collect(), |it| &it.name)
            }
        })
    }

    /// A list without the items whose service the caller may not read.
    fn of_services<T: Typed>(&mut self, mut items: Vec<T>, service: fn(&T) -> &str) -> String {
        let count = items.len();
        items.retain(|item| (self.context.allows)(Resource::Service, Access::Read, service(item)));
        self.is_filtered |= items.len() < count;
        items.write().to_string()
    }

    /// The permissions were checked for the names as the caller spelled them. Entries may have a different case.
    fn shows_spellings(&mut self, query: &ConfigQuery) -> bool {
        let state = self.state;
        let mut shows =
            |kind: Kind, name: &str| state.config_entry(kind.word(), name).is_none_or(|it| self.shows_entry(it));
        match query {
            ConfigQuery::Match { by_source: false, names } => {
                names.iter().all(|name| shows(Kind::Intentions, unqualified(name)))
            }
            ConfigQuery::Chain { service, .. } => {
                shows(Kind::ServiceDefaults, service) && Kind::ROUTING.iter().all(|kind| shows(*kind, service))
            }
            ConfigQuery::ServiceDefaults(service) | ConfigQuery::ProxyDefaults { service, .. } => {
                shows(Kind::ServiceDefaults, service)
            }
            ConfigQuery::GatewayServices(gateway) => {
                shows(Kind::IngressGateway, gateway) && shows(Kind::TerminatingGateway, gateway)
            }
            _ => true,
        }
    }

    fn shows_entry(&mut self, entry: &ConfigEntry) -> bool {
        let is_shown = read_need(&entry.kind, &entry.name).is_none_or(|need| self.context.require(need).is_ok());
        self.is_filtered |= !is_shown;
        is_shown
    }

    /// The owners of both ends may see an intention.
    fn shows_intention(&mut self, intention: &Intention) -> bool {
        let may_read = |end: &str| (self.context.allows)(Resource::Intention, Access::Read, end);
        let is_shown = may_read(&intention.destination_name)
            || (intention.source_peer.is_empty() && may_read(&intention.source_name));
        self.is_filtered |= !is_shown;
        is_shown
    }

    fn entries(&mut self, kind: &str, text: &str) -> Result<String, InvalidEntry> {
        let state = self.state;
        let all: Vec<_> =
            if kind.is_empty() { state.config_entries().collect() } else { state.config_entries_of(kind).collect() };
        if all.is_empty() {
            return Ok("[]".into());
        }
        ensure!(
            text.is_empty() || kind == Kind::ServiceDefaults.word(),
            "filtering not supported for config entry kind={kind}"
        );
        let filter = Filter::parse(text, &SERVICE_DEFAULTS).map_err(|error| error.to_string())?;
        let mut budget = Budget::default();
        let mut shown = Vec::new();
        for entry in all {
            if self.shows_entry(entry) && (text.is_empty() || passes(&filter, &tree::stored(&entry.body), &mut budget)?)
            {
                shown.push(with_indexes(entry));
            }
        }
        Ok(format!("[{}]", shown.join(",")))
    }

    fn intentions(&mut self, filter: &str) -> Result<String, InvalidEntry> {
        filtered_intentions(intentions::all(self.state).into_iter().filter(|it| self.shows_intention(it)), filter)
    }
}

/// The intentions that pass a filter, as the API shows them.
pub(crate) fn filtered_intentions(
    intentions: impl Iterator<Item = Intention>,
    filter: &str,
) -> Result<String, InvalidEntry> {
    let filter = Filter::parse(filter, &INTENTIONS).map_err(|error| error.to_string())?;
    let mut budget = Budget::default();
    let mut shown = Vec::new();
    for intention in intentions.map(|it| it.to_api()) {
        if passes(&filter, &intention, &mut budget)? {
            shown.push(intention);
        }
    }
    Ok(encode(&Value::Array(shown), Vec::<Intention>::SHAPE))
}

fn passes(filter: &Filter, value: &Value, budget: &mut Budget) -> Result<bool, InvalidEntry> {
    filter.matches(value, budget).map_err(|error| error.to_string().into())
}

fn matches(state: &State, names: &[String], find: fn(&State, &str) -> Vec<Intention>) -> Result<String, InvalidEntry> {
    ensure!(names.len() <= MATCH_NAMES_MAX, "at most {MATCH_NAMES_MAX} names can be matched at once");
    let mut answer = BTreeMap::new();
    let mut count = 0;
    for name in names {
        ensure!(count <= MATCHES_MAX, "more than {MATCHES_MAX} intentions match; ask for fewer names at once");
        let found = find(state, unqualified(name));
        count += found.len();
        answer.insert(name.clone(), Some(found).filter(|found| !found.is_empty()));
    }
    Ok(show(&answer))
}

fn with_indexes(entry: &ConfigEntry) -> String {
    let fields = entry.body.strip_suffix('}').unwrap_or(&entry.body);
    format!(r#"{fields},"CreateIndex":{},"ModifyIndex":{}}}"#, entry.stamp.created, entry.stamp.modified)
}
