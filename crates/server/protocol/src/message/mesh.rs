//! The layout of requests and replies about config entries and the CA of services. They exist since format 9.

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::service_ca::{ServiceCaReply, ServiceCaRequest, ServiceRoots};

wire_enum!(ServiceCaRequest {
    1 = Configuration(consistency),
    2 = Configure(config),
    3 = SignLeaf { service, public_key },
    4 = SignIntermediate { datacenter, public_key },
});
wire_enum!(ServiceCaReply { 1 = Configuration(config), 2 = Signed { chain, roots_index }, 3 = RateLimited });
wire_struct!(ServiceRoots { cluster_id, roots });
