import json
import os
import subprocess
import unittest
import urllib.request

from scheduler import Scheduler, Store, encode, follow

COMMAND = os.environ.get("CLUSTER", "upkeep local --virtual --json").split()


class Cluster:
    """A cluster for tests. It ends with this process at the latest."""

    def __init__(self):
        self.process = subprocess.Popen(COMMAND, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        addresses = json.loads(self.process.stdout.readline())
        self.endpoints, self.control = addresses["endpoints"], addresses["control"]
        self.virtual = "time" in self.status()

    def status(self):
        with urllib.request.urlopen(self.control + "/status") as response:
            return json.load(response)

    def post(self, command):
        request = urllib.request.Request(self.control + command, method="POST")
        with urllib.request.urlopen(request) as response:
            return json.load(response)["message"]

    def fail_over(self):
        """Kill the leader of the cluster. In virtual time, the next leader is elected at once."""
        self.post("/kill/leader")
        self.post("/advance?until=leader")

    def close(self):
        self.process.stdin.close()
        self.process.stdout.close()
        self.process.wait()


class SchedulerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)

    def setUp(self):
        if self.cluster.virtual:
            self.cluster.post("/reset")
        self.store = Store(self.cluster.endpoints)

    def test_another_instance_leads_after_a_crash(self):
        if not self.cluster.virtual:
            self.skipTest("needs virtual time")
        a, b = Scheduler(self.store, "a"), Scheduler(self.store, "b")
        self.assertTrue(a.lead())
        self.assertFalse(b.lead())
        self.cluster.post("/advance?by=2m")  # a does not renew its lease
        self.assertTrue(b.lead())
        self.assertFalse(a.lead())

    def test_the_leader_keeps_leading_during_a_failover(self):
        a, b = Scheduler(self.store, "c"), Scheduler(self.store, "d")
        self.assertTrue(a.lead())
        self.cluster.fail_over()
        self.assertFalse(b.lead())
        self.assertTrue(a.lead())
        self.cluster.post("/start/leader")

    def test_a_watch_continues_after_a_compaction(self):
        def put(value):
            body = {"key": encode("interval"), "value": encode(value)}
            return int(self.store.call("/v3/kv/put", body)["header"]["revision"])

        first = put("10s")
        put("20s")
        self.store.call("/v3/kv/compaction", {"revision": put("30s")})
        values = follow(self.store, "interval", first)
        self.assertEqual(next(values), "30s")  # 20s is no longer in the history
        put("40s")
        self.assertEqual(next(values), "40s")
        values.close()


if __name__ == "__main__":
    unittest.main()
