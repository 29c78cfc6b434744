"""A real Prometheus with the alert rules that the nodes serve.

It sees only the quiet phase, because some rules look back for an hour and would report the earlier faults.
"""

import json
import math
import time
from contextlib import closing
from urllib.parse import urlencode

from fixture.client import LOOPBACK, Client
from workloads.processes import running

from .report import say

PORT = 9090
INTERVAL = "5s"


class Prometheus:
    def __init__(self, cluster, cleanup):
        self._targets = {f"{LOOPBACK}:{port}" for port in cluster.ports()}
        self._began = time.monotonic()
        rules = cluster.directory / "alerts.yaml"
        rules.write_bytes(cluster.client().get("/alerts.yaml").body)
        job = {
            "job_name": "parley",
            "scheme": "https",
            "tls_config": {"ca_file": str(cluster.ca)},
            "static_configs": [{"targets": sorted(self._targets)}],
        }
        settings = {
            "global": {"scrape_interval": INTERVAL, "evaluation_interval": INTERVAL},
            "rule_files": [str(rules)],
            "scrape_configs": [job],
        }
        settings_file = cluster.directory / "prometheus.json"
        settings_file.write_text(json.dumps(settings))
        command = [
            "prometheus",
            f"--config.file={settings_file}",
            f"--storage.tsdb.path={cluster.directory}/prometheus",
            f"--web.listen-address={LOOPBACK}:{PORT}",
        ]
        cleanup.enter_context(running(command, cluster.directory / "prometheus.log"))

    def problems(self):
        always_up = {labels["instance"] for labels in self._series("min_over_time(up[{span}]) == 1")}
        yield from (f"{target} was not always scraped" for target in self._targets - always_up)
        rules = [rule for group in self._get("rules")["groups"] for rule in group["rules"]]
        if {rule["health"] for rule in rules} != {"ok"}:
            yield "not all rules were evaluated"
        pending = set()
        for labels in self._series("max_over_time(ALERTS[{span}])"):
            if labels["alertstate"] == "firing":
                yield f"{labels['alertname']} has fired: {labels}"
            else:
                pending.add(labels["alertname"])
        # Most rules wait for up to ten minutes, which a short run does not reach.
        say(f"{len(rules)} alert rules; pending at some time: {', '.join(sorted(pending)) or 'none'}")

    def _series(self, query):
        span = f"{math.ceil(time.monotonic() - self._began)}s"
        result = self._get("query?" + urlencode({"query": query.format(span=span)}))["result"]
        return [series["metric"] for series in result]

    def _get(self, path):
        with closing(Client(PORT, None, None)) as client:
            return client.get(f"/api/v1/{path}").json()["data"]
