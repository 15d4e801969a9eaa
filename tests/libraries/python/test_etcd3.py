import queue
import unittest
from typing import Any

import etcd3
from helpers import HOST, PORT


class Etcd3(unittest.TestCase):
    def test_watch(self) -> None:
        client = etcd3.client(HOST, PORT)
        responses: queue.Queue[Any] = queue.Queue()
        watcher = client.add_watch_prefix_callback("svc/", responses.put)

        def next_value() -> bytes:
            response = responses.get(timeout=3)
            if isinstance(response, Exception):
                raise response
            return bytes(response.events[0].value)

        client.put("svc/1", "a:80")
        self.assertEqual(next_value(), b"a:80")
        client.delete("svc/1")
        self.assertEqual(next_value(), b"")
        client.cancel_watch(watcher)

    def test_lock(self) -> None:
        lock = etcd3.client(HOST, PORT).lock("job", ttl=10)
        self.assertTrue(lock.acquire())
        lock.refresh()
        self.assertTrue(lock.is_acquired())
        self.assertTrue(lock.release())
