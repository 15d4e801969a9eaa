import unittest
from concurrent.futures import ThreadPoolExecutor

from etcd3gw.client import Etcd3Client
from helpers import HOST, PORT


class Etcd3gw(unittest.TestCase):
    def test_watch(self) -> None:
        client = Etcd3Client(HOST, PORT, api_path="/v3/")
        events, cancel = client.watch_prefix("svc/")
        self.addCleanup(cancel)
        reader = ThreadPoolExecutor()
        client.put("svc/1", "a:80")
        self.assertEqual(reader.submit(events.__next__).result(3)["kv"]["value"], b"a:80")
        client.delete("svc/1")
        self.assertEqual(reader.submit(events.__next__).result(3)["type"], "DELETE")

    def test_lock(self) -> None:
        client = Etcd3Client(HOST, PORT, api_path="/v3/")
        a, b = client.lock("job"), client.lock("job")
        self.assertTrue(a.acquire())
        self.assertFalse(b.acquire())
        self.assertTrue(a.release())
