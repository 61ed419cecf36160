//! The layout of what format 9 stores: config entries, and the CA of services.

use quorate_state::{ConfigChange, ConfigEdit, ConfigEntry, ServiceCa, ServiceCaConfig, ServiceRoot};

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};

wire_struct!(ConfigEntry { kind, name, body, stamp });
wire_enum!(ConfigEdit { 1 = Put(entry), 2 = Delete { kind, name } });
wire_struct!(ConfigChange { since, edits });
wire_struct!(ServiceCa { cluster_id, config, roots, key, intermediate, modify_index, roots_index });
wire_struct!(ServiceCaConfig { provider, settings, force_without_cross_signing, create_index, modify_index });
wire_struct!(ServiceRoot {
    id,
    name,
    serial_number,
    signing_key_id,
    external_trust_domain,
    not_before_ms,
    not_after_ms,
    certificate,
    intermediates,
    is_active,
    rotated_out_ms,
    key_type,
    key_bits,
    create_index,
    modify_index,
});
