"""The tests whose names contain "fails" fail on purpose. They run in this order."""

import json
import time
import unittest
import urllib.request
from typing import Any

import pytest
from upkeep_testing import Cluster

needs_subtests = pytest.mark.skipif(pytest.version_tuple < (9,), reason="subtests need pytest 9")


def post(etcd: Cluster, path: str, **body: object) -> Any:
    with urllib.request.urlopen(f"http://{etcd.client('a')[0]}/v3/{path}", json.dumps(body).encode()) as response:
        return json.load(response)


def put(etcd: Cluster, value: str, lease: int = 0) -> None:
    post(etcd, "kv/put", key="aw==", value=value, lease=lease)  # the key k


@needs_subtests
def test_fails_after_a_subtest(etcd: Cluster, subtests: Any) -> None:
    put(etcd, "MQ==")
    etcd.expect("k")
    with subtests.test("unrelated"):
        pass
    put(etcd, "Mg==")


class TestWithUnittest(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def cluster(self, etcd: Cluster) -> None:
        self.etcd = etcd

    def test_fails_after_a_subtest_of_unittest(self) -> None:
        put(self.etcd, "MQ==")
        self.etcd.expect("k")
        with self.subTest("unrelated"):
            pass
        put(self.etcd, "Mg==")


@needs_subtests
def test_passes_with_a_fault_in_a_later_subtest(etcd: Cluster, subtests: Any) -> None:
    etcd.fail("lost-answer")
    with subtests.test("unrelated"):
        pass
    with subtests.test("put"), pytest.raises(OSError):
        put(etcd, "MQ==")


@pytest.mark.xfail(strict=True)
def test_is_expected_to_miss_a_fault(etcd: Cluster) -> None:
    etcd.fail("hang")


def test_fails_by_closing(etcd: Cluster) -> None:
    etcd.fail("hang")
    etcd.close()


def test_passes_and_closes(etcd: Cluster) -> None:
    etcd.clock(0)
    etcd.close()


def test_passes_by_polling(etcd: Cluster) -> None:
    assert etcd.status()["speed"] == 1
    put(etcd, "MQ==", post(etcd, "lease/grant", TTL=3)["ID"])
    while "kvs" in post(etcd, "kv/range", key="aw=="):
        time.sleep(0.1)
