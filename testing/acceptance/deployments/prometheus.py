"""Prometheus evaluates the alerts and the dashboard's queries."""

import contextlib
import json
import pathlib
import re
import shutil
import tempfile
import urllib.parse
from collections.abc import Iterator

from lib import monitored, tools
from lib.checks import same
from lib.monitored import MONITORING, eventually
from processes import background

# For each alert: a metric, values of it that are fine, and values that must raise this alert.
CASES = {
    "AgentDown": ("up", "1+0", "0+0"),
    "NoLeader": ("consul_server_isLeader", "1+0", "0+0"),
    "ServerUnhealthy": ("consul_autopilot_healthy", "1+0", "0+0"),
    "NoFailureTolerance": ("consul_autopilot_failure_tolerance", "1+0", "0+0"),
    "FrequentElections": ("quorate_raft_leader_changes", "50+0.2", "0+1"),
    "DiskFull": ("quorate_log_disk_full", "0+0", "1+0"),
    "ServerStalled": ("quorate_raft_stalled", "0+0", "1+0"),
    "SlowDisk": ("quorate_log_sync_sum", "0+900", "0+1100"),
    "ClientMemoryHigh": ("quorate_clients_held_bytes", "400000000+0", "450000000+0"),
    "FileDescriptorsLow": ("process_open_fds", "700+0", "900+0"),
    "CertificateExpiring": ("quorate_certificate_expiry_seconds", "1300000-60", "1200000-60"),
    "CertificateNearlyExpired": ("quorate_certificate_expiry_seconds", "1300000-60", "40000-60"),
    "ReloadRefused": ("quorate_config_last_reload_refused", "0+0", "1+0"),
    "BackupsFailing": ("quorate_backups_failing", "0+0", "1+0"),
    "MembersFlapping": ("consul_serf_member_flap", "50+0.2", "0+1"),
    "DatacenterUnreachable": ("quorate_federation_link_up", "1+0", "0+0"),
    "ReplicationLagging": ("quorate_federation_replication_lag_seconds", "5+0", "0+60"),
    "DatabaseNotWritable": ("quorate_failover_clusters_without_writes", "0+0", "1+0"),
    "DatabaseWouldNotFailOver": ("quorate_failover_clusters_without_failover", "0+0", "1+0"),
    "DatabaseUnfenced": ("quorate_failover_unfenced", "0+0", "1+0"),
    "DatabaseNotRecovered": ("quorate_failover_unrecovered", "0+0", "1+0"),
    "DatabaseTransactionsLost": ("quorate_failover_transactions_lost", "3+0", "0+1"),
    "DatabaseHookFailed": ("quorate_failover_hooks_failed", "3+0", "0+1"),
    "DatabaseRebuildFailed": ("quorate_failover_rebuilds_failed", "3+0", "0+1"),
    "DatabaseRecoveryFailed": ("quorate_failover_recoveries_failed", "3+0", "0+1"),
    "AuditEventsLost": ("quorate_audit_events_lost", "3+0", "0+1"),
    "RequestPanicked": ("quorate_requests_panicked", "3+0", "0+1"),
    "RequestsLimited": ("consul_rpc_rate_limit_exceeded", "3+0", "0+1"),
}
HEALTHY = {metric: fine for metric, fine, _ in CASES.values()}
HEALTHY |= {"consul_consul_members_servers": "3+0", "quorate_log_sync_count": "0+10", "process_max_fds": "1000+0"}
ISSUED = "quorate_certificate_expiry_seconds issued"
# By metric. A second word tells apart the series of one metric.
LABELS = {"consul_rpc_rate_limit_exceeded": ', mode="enforcing"', ISSUED: ', certificate="issued"'}
# Job, instance and values of agents that must neither raise an alert nor hide one.
BYSTANDERS = [
    ("quorate-west", "leader", HEALTHY),
    ("quorate", "client", {"up": "1+0", "consul_agent_tls_cert_expiry": "80000-60", ISSUED: "80000-60"}),
    ("quorate", "former-leader", {"consul_server_isLeader": "0+0", "quorate_failover_clusters_without_writes": "1+0"}),
    ("other", "other", {"up": "0+0"}),
]


@contextlib.contextmanager
def scraping(configuration: str, directory: pathlib.Path) -> Iterator[None]:
    """Runs Prometheus with the alerts, at shorter intervals."""
    shutil.copy(MONITORING / "alerts.yml", directory)
    (directory / "prometheus.yml").write_text(configuration.replace("10s", "2s"))
    files = (f"--config.file={directory}/prometheus.yml", f"--storage.tsdb.path={tempfile.mkdtemp(dir=directory)}")
    with background("prometheus", "--web.listen-address=127.0.0.1:9090", *files):
        yield


def query(expression: str) -> list[dict]:
    """The labels of each series in the result."""
    url = f"http://127.0.0.1:9090/api/v1/query?query={urllib.parse.quote(expression)}"
    answer = json.loads(tools.run("curl", "-sS", "--noproxy", "*", "--fail-with-body", url))
    return [series["metric"] for series in answer["data"]["result"]]


def expect_alerts(*names: str) -> None:
    """Waits until exactly these are pending or firing. Those that a busy machine rightly raises don't count."""
    active = 'ALERTS{alertname!~"Quorate(SlowDisk|FrequentElections|MembersFlapping)"}'
    eventually(lambda: same({labels["alertname"].removeprefix("Quorate") for labels in query(active)}, set(names)))


def rule_test(values: dict[str, str], expression: str) -> dict:
    """A test for promtool: after half an hour of these values, the expression is 1."""
    series = [
        {"series": f'{metric.split()[0]}{{job="{job}", instance="{instance}"{LABELS.get(metric, "")}}}', "values": f"{steps}x30"}
        for job, instance, metrics in [("quorate", "leader", values), *BYSTANDERS]
        for metric, steps in metrics.items()
    ]
    check = {"expr": expression, "eval_time": "30m", "exp_samples": [{"labels": "{}", "value": 1}]}
    return {"interval": "1m", "input_series": series, "promql_expr_test": [check]}


def each_alert_fires_on_its_fault_and_none_without(directory: pathlib.Path) -> None:
    tools.run("promtool", "check", "config", MONITORING / "prometheus.yml")
    same({f"Quorate{name}" for name in CASES}, set(monitored.alerts()))
    single_server = HEALTHY | {"consul_consul_members_servers": "1+0", "consul_autopilot_failure_tolerance": "0+0"}
    tests = [rule_test(values, "absent(ALERTS)") for values in (HEALTHY, single_server)]
    for name, (metric, _, bad) in CASES.items():
        tests.append(rule_test(HEALTHY | {metric: bad}, f'count(ALERTS{{alertname="Quorate{name}", alertstate="firing"}})'))
    (directory / "rules.json").write_text(json.dumps({"rule_files": [str(MONITORING / "alerts.yml")], "tests": tests}))
    tools.run("promtool", "test", "rules", directory / "rules.json")


def each_panel_gets_series_with_the_labels_of_its_legend(directory: pathlib.Path) -> None:
    def has_data(target: dict) -> bool:
        found = query(target["expr"].replace("$job", "quorate").replace("$__rate_interval", "1m"))
        legend = set(re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", "")))
        return any(legend <= set(labels) for labels in found)

    with monitored.server(directory) as server:
        configuration = re.sub("targets: .*", f'targets: ["{server.address}"]', (MONITORING / "prometheus.yml").read_text())
        with scraping(configuration, directory):
            eventually(lambda: same(len(query("count_over_time(quorate_log_bytes[1m]) > 2")), 1))
            eventually(lambda: same([target for target in monitored.panel_targets() if not has_data(target)], []))


TESTS = [each_alert_fires_on_its_fault_and_none_without, each_panel_gets_series_with_the_labels_of_its_legend]
