//! The layout of what format 11 stores: the record of a migration from Consul.

use quorate_state::{Migration, MigrationStatus, MigrationStep, Phase};

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};

wire_enum!(Phase { 1 = Consul, 2 = ToQuorate, 3 = Quorate, 4 = ToConsul });
wire_struct!(MigrationStatus { epoch, phase, hold_ms, index_min });
wire_struct!(Migration { status, note, restored_in, unconfirmed, is_finished since 12 else false });
wire_enum!(MigrationStep {
    1 = Enter { phase, hold_ms, note },
    2 = Restore(step),
    3 = Upload(server),
    4 = HandBack,
    5 = Finish since 12,
});
