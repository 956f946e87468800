#!/usr/bin/env python3
"""The packaged alert rules and dashboard: promtool's checks, and their queries in a Prometheus that scrapes a node."""

import http.client
import json
import pathlib
import re
import subprocess
import sys
import unittest
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Member, eventually, free_ports  # noqa: E402

RULES = nodes.ROOT / "packaging/prometheus/alerts.yml"
CASES = nodes.ROOT / "packaging/prometheus/alerts_test.yml"
DASHBOARD = nodes.ROOT / "packaging/grafana/dashboard.json"
SELECTOR = r"\b\w+\{[^}]*\}"


class Rules(unittest.TestCase):
    def test_promtool_accepts_the_rules(self):
        suite.run([suite.need("promtool"), "check", "rules", "--lint-fatal", RULES])

    def test_the_cases_pass_and_cover_every_alert(self):
        suite.run([suite.need("promtool"), "test", "rules", CASES])
        self.assertEqual(set(re.findall(r"alert: (\w+)", RULES.read_text())),
                         set(re.findall(r'alertname(?:="|: )(\w+)', CASES.read_text())))


class ScrapedNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        node = cls.enterClassContext(Member(settings={"reactors": 2}))
        s3 = node.s3()
        s3.create_bucket("bucket")
        s3.put("bucket", "key", payload.make(1, 100_000))
        s3.drop()
        # A volume has series only after its first use.
        node.answer("volume", "create", "disk", "1GiB")
        with iscsi.Initiator(node.endpoint("iscsi"), "iqn.2026-12.io.cairn:default", 0) as disk:
            disk.write(0, payload.make(2, 4096))

        config = node.folder / "prometheus.yml"
        config.write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": [str(RULES)],
            "scrape_configs": [{"job_name": "cairn", "authorization": {"credentials": node.ready["admin_token"]},
                                "static_configs": [{"targets": [node.endpoint("admin")]}]}]}))
        cls.address = f"127.0.0.1:{free_ports(1)}"
        cls.prometheus = cls.enterClassContext(subprocess.Popen(
            [suite.need("prometheus"), f"--config.file={config}", f"--storage.tsdb.path={node.folder}/tsdb",
             f"--web.listen-address={cls.address}", "--log.level=error"]))
        cls.addClassCleanup(cls.prometheus.terminate)
        eventually(cls.has_scraped_twice, "Prometheus scrapes the node")

    @classmethod
    def has_scraped_twice(cls):
        assert cls.prometheus.poll() is None, "Prometheus has ended"
        try:
            return cls.query("count_over_time(node_ready[1m]) >= 2")
        except ConnectionError:
            return False

    @classmethod
    def get(cls, path):
        connection = http.client.HTTPConnection(cls.address, timeout=60)
        try:
            connection.request("GET", f"/api/v1/{path}")
            response = connection.getresponse()
            body = response.read()
        finally:
            connection.close()
        if response.status == 503:
            raise ConnectionError("Prometheus is starting")
        assert response.status == 200, body
        return json.loads(body)["data"]

    @classmethod
    def query(cls, expression):
        return cls.get(f"query?query={urllib.parse.quote(expression)}")["result"]

    def labels_of(self, expression):
        """The labels of an expression's series. Each metric in it must have a selector that finds a series."""
        labels = set()
        for selector in re.findall(SELECTOR, expression):
            series = self.query(selector)
            self.assertTrue(series, f"the node has no {selector}")
            labels.update(name for one in series for name in one["metric"])
        for grouping in re.findall(r"\b(?:by|on|group_left) \(([^)]*)\)", expression):
            self.assertLessEqual(set(grouping.split(", ")), labels)
        rest = re.sub(rf"{SELECTOR}|\b(?:by|on|group_left) \([^)]*\)|\w+ ?(?=by \(|\()", " ", expression)
        self.assertLessEqual(set(re.findall(r"\b[a-z_]\w*", rest)), {"and", "or", "bool"}, "a metric without a job")
        return labels

    def rules(self):
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]

    def test_the_rules_name_only_metrics_and_labels_of_the_node(self):
        self.assertEqual(len(self.rules()), RULES.read_text().count("- alert:"))
        for rule in self.rules():
            with self.subTest(rule["name"]):
                named = set(re.findall(r"\$labels\.(\w+)", str(rule["annotations"])))
                self.assertLessEqual(named, self.labels_of(rule["query"]))

    def test_a_healthy_node_raises_no_alert(self):
        eventually(lambda: all(rule["health"] != "unknown" for rule in self.rules()), "every rule is evaluated")
        self.assertEqual({rule["name"] for rule in self.rules() if rule["health"] != "ok" or rule["alerts"]}, set())

    def test_every_query_of_the_dashboard_has_data(self):
        text = DASHBOARD.read_text()
        for variable, value in (("$job", "cairn"), ("$instance", ".*"), ("$__rate_interval", "1m")):
            text = text.replace(variable, value)
        dashboard = json.loads(text)
        targets = [target for panel in dashboard["panels"] if panel["type"] != "row" for target in panel["targets"]]
        self.assertTrue(targets)
        for target in targets:
            with self.subTest(target["expr"]):
                self.labels_of(target["expr"])
                series = self.query(target["expr"])
                self.assertTrue(series)
                legend = set(re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", "")))
                self.assertLessEqual(legend, set(series[0]["metric"]))
        for variable in dashboard["templating"]["list"]:
            if variable["type"] == "query":
                selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
                self.assertTrue(self.query(f'count by ({label}) ({selector})')[0]["metric"], variable["name"])


if __name__ == "__main__":
    suite.main()
