import unittest
from typing import Any

import etcd3gw
from helpers import HOST, PORT, eventually
from tooz import coordination

# tooz passes api_path, which etcd3gw 2.0 accepts only in the class.
etcd3gw.client = etcd3gw.Etcd3Client


class Tooz(unittest.TestCase):
    def start(self, name: bytes) -> Any:
        coordinator = coordination.get_coordinator(f"etcd3+http://{HOST}:{PORT}?api_version=v3&timeout=3", name)
        coordinator.start(start_heart=True)
        return coordinator

    def test_group(self) -> None:
        a = self.start(b"a")
        a.create_group(b"workers").get()
        a.join_group(b"workers").get()
        eventually(lambda: a.get_members(b"workers").get(), {b"a"})
        a.leave_group(b"workers").get()

    def test_lock(self) -> None:
        a, b = self.start(b"a").get_lock(b"job"), self.start(b"b").get_lock(b"job")
        self.assertTrue(a.acquire(blocking=False))
        self.assertFalse(b.acquire(blocking=False))
        self.assertTrue(a.release())
        self.assertTrue(b.acquire(blocking=False))
