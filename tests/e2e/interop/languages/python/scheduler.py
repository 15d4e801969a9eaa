"""A scheduler that runs on several machines, of which one at a time leads.

It uses etcd's JSON API and only the standard library.
"""

import base64
import json
import urllib.error
import urllib.request


def encode(text):
    return base64.b64encode(text.encode()).decode()


def decode(text):
    return base64.b64decode(text).decode()


class Store:
    """A client that tries one endpoint after another."""

    def __init__(self, endpoints):
        self.urls = ["http://" + endpoint for endpoint in endpoints]

    def open(self, path, body):
        for url in self.urls:
            request = urllib.request.Request(url + path, json.dumps(body).encode())
            try:
                return urllib.request.urlopen(request, timeout=10)
            except urllib.error.HTTPError as err:
                if err.code != 503:
                    raise
                failure = err
            except OSError as err:  # the member is down
                failure = err
        raise failure

    def call(self, path, body):
        with self.open(path, body) as response:
            return json.load(response)


class Scheduler:
    TTL = 60  # seconds after which another instance may lead

    def __init__(self, store, name):
        self.store, self.name = store, name

    def lead(self):
        """Try to become the leader, and report whether this instance leads."""
        key = encode("scheduler/leader")
        lease = self.store.call("/v3/lease/grant", {"TTL": self.TTL})["ID"]
        result = self.store.call("/v3/kv/txn", {
            "compare": [{"key": key, "target": "CREATE", "create_revision": 0}],
            "success": [{"request_put": {"key": key, "value": encode(self.name), "lease": lease}}],
            "failure": [{"request_range": {"key": key}}],
        })
        if result.get("succeeded"):
            return True
        self.store.call("/v3/lease/revoke", {"ID": lease})
        return decode(result["responses"][0]["response_range"]["kvs"][0]["value"]) == self.name


def follow(store, key, revision):
    """Yield each value of a key, beginning after a revision.

    If the history since that revision has been compacted, continue with the current value.
    """
    while True:
        watch = {"create_request": {"key": encode(key), "start_revision": revision + 1}}
        with store.open("/v3/watch", watch) as stream:
            for line in stream:
                result = json.loads(line)["result"]
                if result.get("canceled"):
                    break
                for event in result.get("events", []):
                    revision = int(event["kv"]["mod_revision"])
                    yield decode(event["kv"].get("value", ""))
        current = store.call("/v3/kv/range", {"key": encode(key)})
        revision = int(current["header"]["revision"])
        for kv in current.get("kvs", []):
            yield decode(kv.get("value", ""))
