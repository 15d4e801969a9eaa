import json

from upkeep_testing import Cluster


def test_status(etcd: Cluster) -> None:
    etcd.alarm("nospace")
    etcd.cut("follower")
    etcd.clock(2)
    etcd.hold()
    print(json.dumps(etcd.status(), separators=(",", ":")))
