"""With --etcd=PROGRAM, the tests run against three processes of etcd, in real time. Tests that need other faults are skipped."""

import json
import subprocess
import time
import urllib.request

import pytest


def pytest_addoption(parser):
    parser.addoption("--etcd", metavar="PROGRAM", help="run the tests against etcd, for comparison")


class RealCluster:
    def __init__(self, addresses):
        self.endpoints, self.control = addresses["endpoints"], addresses["control"]
        self.killed = False

    def post(self, url, body=b""):
        urllib.request.urlopen(url, body).close()

    def reset(self):
        if self.killed:
            self.post(self.control + "/start/leader")
        self.killed = False
        self.post(f"http://{self.endpoints[0]}/v3/kv/deleterange", b'{"key": "AA==", "range_end": "AA=="}')

    def kill(self, member):
        self.post(f"{self.control}/kill/{member}")
        self.killed = True

    def crash(self, worker):
        worker.close()

    def advance(self, by):
        time.sleep(int(by.removesuffix("s")))

    def __getattr__(self, command):
        pytest.skip(f"{command} needs the virtual cluster")


@pytest.fixture(scope="session")
def real_cluster(pytestconfig):
    members = [f"--etcd={number}={pytestconfig.getoption('etcd')}" for number in (1, 2, 3)]
    with subprocess.Popen(["upkeep", "local", "--json", *members], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield RealCluster(json.loads(process.stdout.readline()))
        process.stdin.close()
        process.wait()


@pytest.fixture
def etcd(request):
    if not request.config.getoption("etcd"):
        return request.getfixturevalue("etcd")  # the fixture of the plugin
    cluster = request.getfixturevalue("real_cluster")
    cluster.reset()
    return cluster
