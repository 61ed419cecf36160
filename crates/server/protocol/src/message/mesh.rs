//! The layout of requests and replies about config entries and the CA of services.

use quorate_mesh::{ConfigQuery, ConfigRequest, IntentionId};

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::config::Configured;
use crate::service_ca::{ServiceCaReply, ServiceRoots};

wire_enum!(ConfigRequest {
    1 = Put { entry, cas },
    2 = Delete { kind, name, cas },
    3 = CreateIntention(intention),
    4 = UpdateIntention { id, intention },
    5 = UpsertIntention(intention),
    6 = DeleteIntention(id),
});
wire_enum!(IntentionId { 1 = Legacy(id), 2 = Exact { source, destination } });
wire_struct!(Configured { is_done, id, warnings, index });
wire_enum!(ConfigQuery {
    1 = Entry { kind, name },
    2 = Entries { kind, filter },
    3 = Intentions { filter },
    4 = Intention(id),
    5 = Match { by_source, names },
    6 = Check { source, destination },
    7 = Rules(destination),
    8 = Chain { service, options },
    9 = ServiceDefaults(service),
    10 = ProxyDefaults { service, upstreams },
    11 = GatewayServices(gateway),
    12 = Upstreams(service),
    13 = VirtualIps(service),
});
wire_enum!(ServiceCaReply { 1 = Configuration(config), 2 = Signed { chain, roots_index }, 3 = RateLimited });
wire_struct!(ServiceRoots { cluster_id, roots });
