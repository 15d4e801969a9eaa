"""An etcd-compatible cluster for tests, with a clock and faults that the test controls."""

from ._cluster import Cluster, UnsupportedError, UpkeepError

__all__ = ["Cluster", "UnsupportedError", "UpkeepError"]
