"""Holds a lock for TestHolders, which describes the arguments and the output."""

import itertools
import sys
import threading
import time

import etcd3

TTL = 6
kind, key, endpoints = sys.argv[1:]
clients = [etcd3.client(*endpoint.split(":"), timeout=1) for endpoint in endpoints.split(",")]


def renew(lease: int) -> None:
    """Renews a lease until it is lost. After an error, it tries the next member."""
    members = itertools.cycle(clients)
    client, deadline = next(members), time.monotonic() + TTL
    while (begin := time.monotonic()) < deadline:
        try:
            (answer,) = client.refresh_lease(lease)
            if answer.TTL <= 0:
                break
            deadline = begin + TTL
            time.sleep(1)
        except Exception:  # noqa: BLE001 (the library raises its own errors, and those of gRPC)
            if kind == "broken":
                return  # the thread ends, and tells nobody
            client = next(members)
            time.sleep(0.1)
    print("lost", flush=True)


patient = etcd3.client(*endpoints.split(",")[0].split(":"))
granted = patient.lease(TTL)
patient.put(key, "", lease=granted)
granted.refresh()
threading.Thread(target=renew, args=(granted.id,), daemon=True).start()
print("held", flush=True)
sys.stdin.read()
