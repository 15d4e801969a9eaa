"""The tests whose names contain "fails" fail on purpose."""

import urllib.request
from datetime import datetime, timedelta

import pytest

from upkeep_testing import Cluster, UpkeepError


def put(endpoints, value):
    urllib.request.urlopen(f"http://{endpoints[0]}/v3/kv/put", b'{"key": "YSZi", "value": "%s"}' % value).close()  # the key a&b


def test_fails_on_its_own(etcd):
    etcd.kill("leader")
    assert 1 == 2


def test_fails_by_expectation(etcd):
    put(etcd.client("a"), b"MQ==")
    etcd.expect("a&b")
    put(etcd.client("a"), b"Mg==")


@pytest.mark.like_etcd
def test_passes(etcd):
    def now():
        return datetime.strptime(etcd.status()["time"][:19], "%Y-%m-%dT%H:%M:%S")

    assert [m["state"] for m in etcd.status()["members"]] == ["serving"] * 3
    before = now()
    etcd.advance(timedelta(minutes=2))
    assert now() - before >= timedelta(minutes=2)
    etcd.defrag(1, by="1s")  # needs like_etcd
    with pytest.raises(UpkeepError, match="there is no member 7"):
        etcd.slow_disk(7, "1s")
    with pytest.raises(TypeError, match="a client is a name"):
        etcd.crash(object())
    assert "#1 has crashed" in etcd.crash(etcd.endpoints)
    assert "refused until heal" in etcd.disconnect(etcd.client("d"))
    assert etcd.client("a", keep="granted") == etcd.client("a")
    assert etcd.client("b") == etcd.client("b", keep="renewed")
    with pytest.raises(UpkeepError, match="exists with keep=granted"):
        etcd.client("a", keep="renewed")


def test_passes_without_a_cluster(monkeypatch):
    with pytest.raises(UpkeepError, match="has ended with status 1"):
        Cluster("--members=0")
    with pytest.raises(UpkeepError, match="no request has suffered it"), Cluster("--members=1") as etcd:
        etcd.fail("hang")
    monkeypatch.setenv("UPKEEP", "missing")
    with pytest.raises(UpkeepError, match="UPKEEP is missing"):
        Cluster()
