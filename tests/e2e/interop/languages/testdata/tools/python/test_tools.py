import urllib.request

import pytest
from upkeep_testing import Cluster, UpkeepError


def test_commands_for_tools() -> None:
    with Cluster("--like=etcd", "--members=1") as etcd:

        def call(method: str) -> str:
            with urllib.request.urlopen(f"http://{etcd.client('a')[0]}/v3/maintenance/{method}", b"{}") as response:
                return str(response.read())

        etcd.restart(1, flags="--max-txn-ops=9 --quota-backend-bytes=7654321")
        assert "7654321" in call("status")
        etcd.fail("blocked", by="100ms", only="defragment")
        call("defragment")
        assert "[fault: blocked]" in etcd.timeline()
        with pytest.raises(UpkeepError, match="not a complete snapshot"):
            etcd.restore(__file__)
