import os
import time
from collections.abc import Callable

ENDPOINTS = os.environ["ETCDCTL_ENDPOINTS"].split(",")
HOST, _, PORT = ENDPOINTS[0].partition(":")


def eventually(read: Callable[[], object], want: object) -> None:
    """Waits until read returns the wanted value."""
    end = time.monotonic() + 3
    while (got := read()) != want:
        assert time.monotonic() < end, f"got {got}, want {want}"
        time.sleep(0.05)
