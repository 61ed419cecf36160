//! The layout of the doctor's messages.

use quorate_doctor::{
    Certificate, CertificateFiles, Condition, Conflict, Diagnosis, DiskSpace, Exposure, Finding, Group, NodeReport,
    Path, PortError, Rollout, ServerReport, Severity, Stranger, Survey, Symptom, SyncProblem, Tokenless, UdpProbe,
    Urgency, XdsProblem,
};

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::doctor::{CachedService, CheckIn, DoctorReply, EntryDigests};

wire_enum!(DoctorReply {
    1 = Diagnosis(diagnosis),
    2 = Report(report),
    3 = Paths(paths),
    4 = Survey(survey) since 22,
    5 = CheckedIn(is_wanted_again) since 22,
});
wire_struct!(Diagnosis { agent, datacenter, examined_at_ms, examined, findings } hint other_agents since 22);
wire_struct!(Finding { code, severity, nodes, message, remedy, since_ms });
wire_enum!(Severity { 1 = Note, 2 = Warning, 3 = Critical });
wire_struct!(
    NodeReport { clock_ms, exposure, certificates, unsaved_tokens, sync_problem, server }
    hint certificate_files since 22
    hint xds_problems since 22
);
wire_enum!(CertificateFiles { 1 = AwaitReload(usage), 2 = AwaitRestart(usage), 3 = Unusable { usage, reason }, 4 = NotRead });
wire_enum!(XdsProblem { 1 = EnvoyRejects, 2 = EnvoyLacks, 3 = EnvoyHangs, 4 = ProgramRejects, 5 = ProgramLacks });
wire_enum!(SyncProblem { 1 = Unreadable(reason), 2 = Denied, 3 = Refused, 4 = NotRestored, 5 = DiskStalled since 22 });
wire_struct!(ServerReport {
    condition,
    is_in_memory,
    deleted_files,
    space,
    sync_time,
    backup_age,
    strangers,
    replication_problem
} hint unready_databases since 23);
wire_struct!(Stranger { name, address, conflict });
wire_enum!(Conflict { 1 = DifferentCluster, 2 = SameId(member), 3 = Refused since 22 });
wire_enum!(Condition {
    1 = Ready,
    2 = NoVote(waited),
    3 = Behind,
    4 = OutOfTouch,
    5 = DiskFull,
    6 = Stalled(reason),
    7 = Stopped,
    8 = WentBack since 22,
    9 = Diverged since 22,
});
wire_struct!(DiskSpace { free_bytes, total_bytes, free_inodes });
wire_struct!(Exposure {
    api_address,
    accepts_remote_writes,
    tokenless,
    allows_when_down,
    has_remote_scripts,
    has_remote_exec,
    gossip,
    tls
});
wire_enum!(Rollout { 1 = NotStarted, 2 = Prepared, 3 = Outgoing, 4 = Enforced });
wire_enum!(Tokenless {
    1 = Denied,
    2 = AclsOff,
    3 = AllowedByDefault,
    4 = Granted { anonymous, default },
    5 = Unknown,
});
wire_struct!(Certificate { usage, subject, not_after, urgency, remedy });
wire_enum!(Urgency { 1 = Soon, 2 = Imminent, 3 = Expired });
wire_struct!(Path { to, server_port, gossip_tcp, gossip_udp });
wire_enum!(PortError { 1 = Unreachable(reason), 2 = Refused(reason) });
wire_enum!(UdpProbe { 1 = Answered, 2 = OnlyHeard, 3 = Silent });
wire_struct!(CheckIn { survey, node, report, entries, dns });
wire_struct!(EntryDigests { services, checks });
wire_struct!(CachedService { name, index, digest });
wire_struct!(Survey { symptoms, reports });
wire_struct!(Group { servers, clients, client_count });
wire_enum!(Symptom {
    1 = Failed,
    2 = CutOff(reason),
    3 = ServicesDiffer,
    4 = ChecksDiffer,
    5 = DnsTokenRefused,
    6 = DnsHidesInstances,
    7 = DnsOutdated,
    8 = ClockAhead,
    9 = ClockBehind,
    10 = Silent,
    11 = OlderRelease,
    12 = Consul,
    13 = LeftOut,
    14 = NameNotInDns,
    15 = QueryTokenRefused,
});

/// It takes no bytes, so it must not be an item of a list.
impl Wire for () {
    fn put(&self, _: &mut Writer<'_>) {}

    fn take(_: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(())
    }
}
