//! The layout of requests about the history, and of their replies.

use quorate_state::history::{Conflict, Moment, Past};

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::history::*;

wire_enum!(HistoryRequest {
    1 = Timeline(query),
    2 = Versions(query),
    3 = AsOf(query),
    4 = Status,
    5 = Load,
    6 = Undo(request),
    7 = Configure(change),
    8 = Purge(prefix),
    9 = Revert(request) since 22,
});
wire_enum!(HistoryReply {
    1 = Timeline(timeline),
    2 = Versions(versions),
    3 = AsOf(past),
    4 = Status(status),
    5 = Load(samples),
    6 = Undo(report),
});
wire_enum!(HistoryError {
    1 = NotActive,
    2 = Forgotten(horizon),
    3 = Restored(index),
    4 = Future(index),
    5 = NotFound(index),
    6 = TooLarge(prefix, keys),
    7 = Invalid(reason),
});

wire_struct!(TimelineQuery { kinds, service, node, prefix, since_ms, until_ms, before, limit });
wire_enum!(Kind {
    1 = Key,
    2 = Config,
    3 = Acl,
    4 = Member,
    5 = Service,
    6 = Health,
    7 = Lock,
    8 = Election,
    9 = Database,
    10 = Cluster,
});
wire_struct!(Timeline { lines, next, horizon, restored } hint authors since 22);
wire_struct!(Line {
    index,
    time_ms,
    author,
    kind,
    text,
    node,
    service,
    name,
    key,
    keys,
    from,
    to,
    output,
    count,
    first_ms,
    follows_gap,
});

wire_struct!(VersionsQuery { target, until, limit });
wire_enum!(Target { 1 = Key(key), 2 = Config { kind, name } });
wire_enum!(Moment { 1 = Index(index), 2 = Time(time_ms) });
wire_struct!(Versions { versions, has_more, is_thinned, is_excluded, shows_values, horizon } hint authors since 22);
wire_struct!(Version { index, time_ms, author, kind, content });
wire_enum!(VersionKind { 1 = Change(action), 2 = Written, 3 = Restored, 4 = Gap(gap) });
wire_struct!(Content { bytes, flags });

wire_struct!(AsOfQuery { key, is_prefix, moment });
wire_struct!(Past { entries, unknown_keys, unknown_prefixes });

wire_struct!(HistoryStatus { settings, logs });
wire_struct!(LogStatus { log, horizon, bytes, bytes_max });
wire_struct!(LoadSample { time_ms, writes_per_second, commit_ms, lags });

wire_struct!(UndoRequest { undo, allows_partial, is_dry_run });
wire_struct!(RevertRequest { prefix, moment, allows_partial, is_dry_run });
wire_struct!(
    UndoReport { time_ms, author, kind, steps, possible, conflicts, missing, changed_catalog, is_done }
    hint index since 22 hint authors since 22
);
wire_struct!(Step { name, action, was_locked, conflict });
wire_enum!(Conflict {
    1 = Changed,
    2 = Locked,
    3 = NoOldValue,
    4 = ReadOnly,
    5 = OnlyLock,
    6 = Ephemeral,
    7 = OnlyCopy since 22,
    8 = Gap since 22,
    9 = InUse since 22,
});
