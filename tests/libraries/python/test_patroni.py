import unittest
from typing import Any

from helpers import ENDPOINTS, eventually
from patroni.dcs.etcd3 import Etcd3


def node(name: str) -> Any:
    return Etcd3({"scope": "db", "name": name, "hosts": ENDPOINTS, "ttl": 30, "loop_wait": 10, "retry_timeout": 10})


class Patroni(unittest.TestCase):
    def test_config(self) -> None:
        a, b = node("a"), node("b")

        def config() -> object:
            found = b.get_cluster(True).config
            return found and found.data

        for ttl in 20, 40:
            self.assertTrue(a.set_config_value(f'{{"ttl": {ttl}}}'))
            eventually(config, {"ttl": ttl})
