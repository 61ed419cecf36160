//! The layout of config entries and the CA of services, since format 9, and of virtual IPs, since format 15.

use quorate_state::{ConfigChange, ConfigEdit, ConfigEntry, ServiceCa, ServiceCaConfig, ServiceRoot, VirtualIp};

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};

wire_struct!(VirtualIp { service, address, manual, stamp });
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

impl Wire for ConfigEntry {
    fn put(&self, out: &mut Writer<'_>) {
        let Self { kind, name, body, links: _, stamp } = self;
        [kind, name, body].iter().for_each(|text| text.put(out));
        stamp.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(quorate_mesh::stored_entry(Wire::take(from)?, Wire::take(from)?, Wire::take(from)?, Wire::take(from)?))
    }
}
