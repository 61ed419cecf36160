//! The discovery chain: the graph from a service's name through its router, splitters and resolvers to the instances.

mod compiler;
mod resolve;
mod route;
mod target;
mod walk;

use quorate_base::spelling::did_you_mean;
use quorate_state::State;

use self::compiler::Compiler;
pub(crate) use self::resolve::CONNECT_TIMEOUT;
use crate::check::check_values;
use crate::context::{Context, ensure};
use crate::decode::decode;
use crate::error::InvalidEntry;
use crate::flaw::{FieldError, Flaw};
use crate::go_hash::{fnv, pair};
use crate::kinds::GLOBAL;
use crate::lookup::Lookup;
use crate::model::{Chain, ChainAnswer, ChainOverrides, GatewayMode, Protocol, ProxyDefaults, ServiceDefaults, show};
use crate::tree::{self, DEFAULT, Tree};

/// The options of a chain for a caller that needs no certificates. Servers of release 0.1.3 ignore them.
pub(crate) const WITHOUT_MESH: &str = r#"{"WithoutMesh":true}"#;

/// What other entries have to agree with.
pub(crate) struct Summary {
    pub(crate) protocol: Protocol,
    /// Whether it has a router or a splitter.
    pub(crate) is_routed: bool,
    /// Roughly its size.
    pub(crate) bytes: usize,
}

impl ChainOverrides {
    /// Decodes a request's body, and refuses what can't work.
    pub fn from_json(body: &[u8]) -> Result<Self, InvalidEntry> {
        let decoded = tree::parse(body).and_then(|tree| decode(&tree, Self::FIELDS));
        let decoded = decoded.map_err(|error| format!("Request decoding failed: {error}"))?;
        match check_values(&decoded, Self::FIELDS, "") {
            Ok(()) => Ok(Self::from_api(&decoded)),
            Err(FieldError { flaw: Flaw::UnknownWord { given, known }, .. }) if known == GatewayMode::WORDS => {
                let hint = did_you_mean(&given, known.iter().copied());
                Err(format!("Invalid OverrideMeshGateway.Mode parameter{hint}").into())
            }
            Err(error) => Err(error.to_string().into()),
        }
    }
}

/// The options of a query. The datacenter to compile for may be empty.
pub(crate) fn options(overrides: &ChainOverrides, datacenter: &str) -> String {
    let mut options = overrides.to_api();
    options.fill("Datacenter", datacenter.into());
    options.to_string()
}

/// Checks that a chain can be compiled. Entries are copied to all datacenters; like Consul, this assumes `dc1`.
pub(crate) fn summarize(entries: &mut Lookup<'_>, service: &str) -> Result<Summary, InvalidEntry> {
    let mut compiler = Compiler::new(entries, service, "dc1", "", ChainOverrides::default());
    let start = route::start(&mut compiler)?;
    Ok(Summary {
        is_routed: compiler.nodes[&start].resolver.is_none(),
        protocol: compiler.protocol.unwrap_or_default(),
        bytes: compiler.bytes,
    })
}

/// A chain as the API shows it.
pub(crate) fn compile(
    state: &State,
    context: &Context<'_>,
    service: &str,
    options: &str,
) -> Result<String, InvalidEntry> {
    ensure!(options == WITHOUT_MESH || !context.trust_domain.is_empty(), "no cluster ca config setup");
    let mut entries = Lookup::new(state);
    let options = tree::stored(options);
    let own = entries.get_or_default::<ServiceDefaults>(service);
    let global = entries.get_or_default::<ProxyDefaults>(GLOBAL);
    let datacenter = options.text_or("Datacenter", context.datacenter);
    let overrides = ChainOverrides::from_api(&options);
    let mut compiler = Compiler::new(&mut entries, service, datacenter, context.trust_domain, overrides);
    let start = route::start(&mut compiler).map_err(|error| format!("failed to compile discovery chain: {error}"))?;
    let protocol = compiler.overridden(|it| &mut it.protocol, compiler.protocol).unwrap_or_default();
    let resolver = compiler.nodes[&start].resolver.as_ref();
    let chain = Chain {
        service_name: service.into(),
        namespace: DEFAULT.into(),
        partition: DEFAULT.into(),
        datacenter: datacenter.into(),
        customization_hash: customization_hash(&compiler.applied),
        is_default: resolver.is_some_and(|it| it.is_default && compiler.targets[&it.target].service == service),
        protocol,
        service_meta: own.meta.clone(),
        envoy_extensions: [&global.envoy_extensions[..], &own.envoy_extensions].concat(),
        start_node: start,
        nodes: compiler.nodes,
        targets: compiler.targets,
    };
    Ok(show(&ChainAnswer { chain: Some(chain) }))
}

/// Tells apart the chains of one service that differ by their overrides. The official client's tests expect its value.
fn customization_hash(applied: &ChainOverrides) -> String {
    if *applied == ChainOverrides::default() {
        return String::new();
    }
    let text = |text: &str| fnv(text.as_bytes());
    let mode = applied.mesh_gateway.mode.map_or("", GatewayMode::word);
    let timeout_ns = applied.connect_timeout.as_nanos() as u64;
    let hash = text("")
        ^ pair(text("OverrideMeshGateway"), text("MeshGatewayConfig") ^ pair(text("Mode"), text(mode)))
        ^ pair(text("OverrideProtocol"), text(applied.protocol.map_or("", Protocol::word)))
        ^ pair(text("OverrideConnectTimeout"), fnv(&timeout_ns.to_le_bytes()));
    format!("{hash:x}").chars().take(8).collect()
}
