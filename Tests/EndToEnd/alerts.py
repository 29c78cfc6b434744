"""Writes tests for `promtool test rules`: no rule fires on the cluster whose metrics were fetched, and each one fires once
its figures are replaced by bad ones.

The folder has alerts.yaml, and of each node two looks at its metrics: mN.first and mN.later. What grows goes on to grow as
between them. mN.work has its /metrics/work.
"""

import json
import pathlib
import re
import sys

# An hour before, with which some rules compare, and time for an alert to be sure.
MINUTES = 85
ALL = f"x{MINUTES}"


def slow(name, labels=""):
    """A histogram in which everything takes between one and 2.5 seconds."""
    return {
        rf'{name}_bucket\{{{labels}.*le="(2.5|5|10|\+Inf)"': f"0+60{ALL}",
        rf"{name}_bucket\{{{labels}": f"0{ALL}",
    }


def failing(count):
    return {
        r'parley_http_requests_total.*/kv/.*method="put",status="503"': f"0+{count}{ALL}",
        r'parley_http_requests_total.*/kv/.*method="put",status="200"': f"0+100{ALL}",
    }


# By alert: the series that are replaced, and their values minute by minute in promtool's notation.
BAD = {
    "NodeDown": {"up": f"0{ALL}"},
    "NoQuorum": {"parley_voters_alive": f"1{ALL}"},
    "NoLeader": {"parley_raft_has_leader": f"0{ALL}"},
    "NamespaceFull": {"parley_namespaces_full": f"1{ALL}"},
    "PortUnavailable": {"parley_namespace_ports_unavailable": f"1{ALL}"},
    "NamespaceDegraded": {"parley_namespace_replicas_degraded": f"1{ALL}"},
    "NamespaceUnhealthy": {"parley_namespace_replicas_unhealthy": f"1{ALL}"},
    "NamespaceBackupFailed": {"parley_namespace_backups_failed": f"1{ALL}"},
    "OutOfService": {"parley_out_of_service": f"1{ALL}"},
    "StateDiverged": {"parley_state_diverged": f"1{ALL}"},
    "StateUnverified": {"parley_state_comparison_age_seconds": f"4000{ALL}"},
    "NoTolerance": {"parley_fault_tolerance": f"0{ALL}"},
    "MemberDead": {r'parley_members\{state="dead"': f"1{ALL}"},
    "LeaderChanges": {"parley_raft_leader_changes_total": f"0+1{ALL}"},
    "StaleNode": {"parley_read_lag_seconds": f"0.3{ALL}"},
    "SlowDisk": slow("parley_wal_fsync_seconds"),
    "VerySlowDisk": slow("parley_wal_fsync_seconds"),
    "SlowCommits": slow("parley_raft_commit_seconds"),
    "CommitsSlower": {
        "parley_raft_commit_seconds_count": f"0+60{ALL}",
        "parley_raft_commit_seconds_sum": f"0+0.6x{MINUTES - 20} 90+6x20",
    },
    "WritesUnanswered": failing(400),
    "RequestsPileUp": {"parley_requests_pending": f"1000+10{ALL}"},
    "ApplyBehind": {"parley_raft_commit_index": f"9000{ALL}", "parley_raft_applied_index": f"3000{ALL}"},
    "CopyBehind": {"parley_peer_lag_entries": f"300{ALL}", "parley_peer_behind": f"1{ALL}"},
    "SlowNetwork": {"parley_peer_rtt_seconds": f"0.001 0.2{ALL}"},
    "PeerFailures": {"parley_peer_requests_failed_total": f"0+1{ALL}"},
    "Errors": failing(2),
    "ManyErrors": failing(10),
    "SlowWrites": slow("parley_http_request_duration_seconds", 'route="/kv/.*method="put"'),
    "WatchersBehind": {"parley_watchers_behind": f"1{ALL}"},
    "ManyWatchers": {r"parley_watchers\{": f"20000{ALL}"},
    "ConnectionsFull": {"parley_http_connections_refused_total": f"0+1{ALL}"},
    "WritesRefused": {"parley_memory_short": f"1{ALL}"},
    "MemoryHigh": {"parley_memory_bytes": f"9{ALL}", "parley_memory_limit_bytes": f"10{ALL}"},
    "MemoryRunsOut": {
        "parley_memory_bytes": f"3000+20{ALL}",
        "parley_memory_limit_bytes": f"10000{ALL}",
        "parley_uptime_seconds": f"9999{ALL}",
    },
    "DescriptorsFull": {"process_open_fds": f"90{ALL}", "process_max_fds": f"100{ALL}"},
    "Overloaded": {"parley_overloaded": f"1{ALL}"},
    "StandsStill": {"parley_late_seconds_total": f"0+3{ALL}"},
    "StandsStillLong": {"parley_late_seconds_total": f"0+6{ALL}"},
    "NoBackup": {"parley_backup_age_seconds": f"9000{ALL}", "parley_backup_interval_seconds": f"600{ALL}"},
    "AuditRecordsLost": {"parley_audit_lost_total": f"0+1{ALL}"},
    "BackupLag": {"parley_backup_lag_seconds": f"0+60{ALL}", "parley_backup_incremental_interval_seconds": f"60{ALL}"},
    "StandbyBehind": {"parley_standby_lag_seconds": f"0+60{ALL}"},
    "CertificateEnds": {r'parley_tls_expiry_timestamp_seconds.*kind="authority"': f"900000{ALL}"},
    "TLSReloadFailed": {"parley_tls_reload_failed": f"1{ALL}"},
    "ClockWrong": {"parley_clock_wrong": f"1{ALL}"},
    "TasksFailed": {"parley_tasks_failed_total": f"0+1{ALL}"},
    "SubscriberBehind": {"parley_subscriber_oldest_message_timestamp_seconds": f"0{ALL}"},
    "SubscriberGap": {"parley_subscriber_gap": f"1{ALL}"},
    "FaultsActive": {"parley_faults_active": f"1{ALL}"},
}


def look(path):
    lines = (line.rsplit(" ", 1) for line in path.read_text().splitlines() if not line.startswith("#"))
    return {series: float(value) for series, value in lines}


def told(folder, node, wanted):
    """A node's series with their values to be."""
    first, later = look(folder / f"m{node}.first"), look(folder / f"m{node}.later")
    looks_a_minute = 60 / (later["parley_uptime_seconds"] - first["parley_uptime_seconds"])
    series = {f'up{{job="parley",instance="n{node}"}}': f"1{ALL}"}
    for name, value in (later | look(folder / f"m{node}.work")).items():
        if name.split("{")[0] not in wanted:
            continue
        grows = re.search(r"_(total|bucket|sum|count)$", name.split("{")[0])
        step = (value - first.get(name, 0)) * looks_a_minute if grows else 0
        if "oldest_message_timestamp" in name:
            # A subscriber that keeps up. In promtool, time starts at 0.
            value, step = 0, 60
        labels = name.rstrip("}") + "," if "{" in name else name + "{"
        series[f'{labels}job="parley",instance="n{node}"}}'] = f"{value:.6f}+{step:.6f}{ALL}"
    return series


def test(name, series, expression, samples):
    return {
        "name": name,
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{"expr": expression, "eval_time": f"{MINUTES - 2}m", "exp_samples": samples}],
    }


folder = pathlib.Path(sys.argv[1])
rules = (folder / "alerts.yaml").read_text()
# By alert: the series that its expression names.
alerts = {}
for rule in rules.split("- alert: Parley")[1:]:
    expression = rule.split("annotations:")[0]
    alerts[rule.split()[0]] = set(re.findall(r"\b(?:parley|process)_[a-z_]+|\bup\b", expression))
assert set(alerts) == set(BAD), f"rules and their tests differ: {set(alerts) ^ set(BAD)}"

wanted = set().union(*alerts.values())
nodes = [told(folder, path.name[1:-6], wanted) for path in sorted(folder.glob("m*.first"))]
healthy = {name: values for node in nodes for name, values in node.items()}
tests = [test("all is well", healthy, "sum by (alertname) (ALERTS)", [])]
for alert, bad in BAD.items():
    series = {name: values for name, values in nodes[0].items() if name.split("{")[0] in alerts[alert]}
    replaced = set()
    for name in series:
        for pattern, values in bad.items():
            if re.match(pattern, name):
                series[name] = values
                replaced.add(pattern)
                break
    assert replaced == set(bad), f"{alert}: there is no series {set(bad) - replaced}"
    firing = f'sum by (alertname) (ALERTS{{alertname="Parley{alert}",alertstate="firing"}}) > bool 0'
    tests.append(test(alert, series, firing, [{"labels": f'{{alertname="Parley{alert}"}}', "value": 1}]))
json.dump({"rule_files": ["alerts.yaml"], "evaluation_interval": "1m", "tests": tests}, sys.stdout)
