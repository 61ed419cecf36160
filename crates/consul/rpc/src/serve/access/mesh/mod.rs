//! Config entries, intentions, and what follows from them. `quorate_mesh::remote` knows their fields.

mod derived;
mod entries;
mod gateways;
mod intentions;
mod requests;
mod unserved;

use self::derived::Chain;
pub(crate) use self::intentions::list as list_intentions;
pub(crate) use self::requests::show_answer;
use crate::serve::method::{Method, methods};

pub(crate) const METHODS: &[Method] = methods! {
    "ConfigEntry.Get" ["Kind", "Name"] => entries::get,
    "ConfigEntry.List" ["Kind", "Filter"] and ["Name"] => entries::list,
    "ConfigEntry.Apply" [whole] => entries::apply,
    "ConfigEntry.Delete" [whole] => entries::delete,
    "ConfigEntry.ResolveServiceConfig" ["Name", "Mode", "MeshGateway", "UpstreamIDs"] => derived::defaults,
    "DiscoveryChain.Get" [Chain] => derived::chain,
    "Intention.Get" ["IntentionID", "Exact"] => intentions::get,
    "Intention.Match" ["Match"] => intentions::matches,
    "Intention.Check" ["Check"] => intentions::check,
    "Intention.Apply" ["Op", "Intention"] => intentions::apply,
    "Internal.GatewayIntentions" ["Match"] => unserved::gateway_intentions,
    "Internal.ServiceTopology" ["ServiceName"] and ["ServiceKind"] => unserved::topology,
    "Internal.GatewayServiceDump" ["ServiceName"] => unserved::gateway_instances,
    "Catalog.GatewayServices" ["ServiceName"] => gateways::services,
    "Internal.IntentionUpstreams" ["ServiceName"] => gateways::upstreams,
    "Internal.IntentionUpstreamsDestination" ["ServiceName"] => gateways::destinations,
    "Catalog.VirtualIPForService" ["ServiceName", "PeerName"] => gateways::virtual_ip,
    "Internal.PeeredUpstreams" [] => unserved::shared_with_peers,
    "Internal.ExportedPeeredServices" [] => unserved::shared_with_peers,
    "Internal.ExportedServicesForPeer" ["PeerName"] => unserved::exported_services,
};
