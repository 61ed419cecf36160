//! The layout of the history, since format 16.

use quorate_state::AclEntry;
use quorate_state::history::*;

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};

wire_enum!(Operation {
    1 = Configure(change),
    2 = Purge(prefix),
    3 = Undo(undo, keys),
    4 = Note(event),
    5 = Expire,
    6 = KeepValuesIfNew,
    7 = TakeBack(undo, keys) since 22,
    8 = Revert(undo, keys) since 22,
    9 = TakeBackAcl(index) since 22,
    10 = FitDisk(limit) since 22,
    11 = ForgetLarge since 22,
});
wire_struct!(SettingsChange { keeps_values, bytes_max, age_max_ms, exclude, include });
wire_struct!(Undo { index, prefix });

wire_enum!(Record {
    1 = Settings(settings),
    2 = Log(log, horizon, added_bytes),
    3 = Entry(log, entry),
    4 = Large(entry) since 22,
    5 = DiskLimit(bytes) since 22,
});
wire_struct!(Settings { keeps_values, bytes_max, age_max_ms, excluded });
wire_enum!(Log { 1 = Keys, 2 = Config, 3 = Catalog, 4 = Acl, 5 = Cluster });
wire_struct!(Horizon { index, time_ms });
wire_struct!(Entry { index, time_ms, clock_ms, author, follows_gap, what });
wire_enum!(Author { 1 = Unknown, 2 = Cluster, 3 = Token(accessor) });
wire_enum!(What { 1 = Key(change), 2 = Event(event) });
wire_struct!(KeyChange { key, action, old, was_ephemeral, keys_in_command });
wire_enum!(Action { 1 = Created, 2 = Changed, 3 = Deleted, 4 = Locked, 5 = Unlocked });
wire_enum!(Event {
    1 = KeysUnknown(prefix, gap),
    2 = Config { kind, name, action, old },
    3 = Acl { id, name, action, before },
    4 = Node(name, action),
    5 = Instance { node, id, service, action },
    6 = Check(change),
    7 = LockLost { key, session, node, cause },
    8 = Elected { server, term },
    9 = Restored,
    10 = Configured,
    11 = Recovery { cluster, text },
});
wire_struct!(AclBefore { entry since 22 else None::<AclEntry>, linked_from since 22 else Vec::new() });
wire_enum!(Gap { 1 = TooLarge(keys), 2 = Purged, 3 = Excluded });
wire_struct!(CheckChange { node, id, name, service, from, to, output });
wire_enum!(LockLoss {
    1 = Destroyed,
    2 = Expired,
    3 = CheckFailed(id),
    4 = CheckRemoved(id),
    5 = NodeRemoved,
    6 = KeyDeleted,
});
