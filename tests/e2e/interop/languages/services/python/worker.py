"""A worker of a job queue. One of the workers leads, and each job is claimed by one worker at a time.

It uses etcd's JSON API and only the standard library.
"""

import base64
import http.client
import itertools
import json
import threading
import time

TTL = 5  # seconds after which the others take over from a worker that has crashed
PATIENCE = 30  # seconds for which a request is repeated


def key(text):
    return base64.b64encode(text.encode()).decode()


def below(prefix):
    return {"key": key(prefix + "/"), "range_end": key(prefix + "0")}


class Worker:
    def __init__(self, endpoints):
        self.endpoints = endpoints
        self._closed = threading.Event()
        self.lease = self._call("lease/grant", TTL=TTL)["ID"]
        self._call("lease/keepalive", ID=self.lease)
        self._call("kv/put", key=key(f"election/{self.lease}"), lease=self.lease)
        threading.Thread(target=self._renew, daemon=True).start()

    def close(self):
        """Stop renewing the lease."""
        self._closed.set()

    @property
    def leads(self):
        """Whether this worker has the oldest key in the election."""
        return self._names("election")[:1] == [self.lease]

    @property
    def jobs(self):
        """The jobs that are not finished, oldest first."""
        return self._names("jobs")

    def submit(self, job):
        """Add a job, unless it was added before. The condition makes it safe to repeat the request."""
        record = key(f"submitted/{job}")
        self._call(
            "kv/txn",
            compare=[{"key": record, "target": "CREATE", "create_revision": 0}],
            success=[{"request_put": {"key": record}}, {"request_put": {"key": key(f"jobs/{job}")}}],
        )

    def claim(self):
        """Return a job that no other worker has claimed, or None."""
        for job in self.jobs:
            claim = key(f"claims/{job}")
            result = self._call(
                "kv/txn",
                compare=[{"key": claim, "target": "CREATE", "create_revision": 0}],
                success=[{"request_put": {"key": claim, "lease": self.lease}}],
                failure=[{"request_range": {"key": claim}}],
            )
            # If the answer to an earlier attempt was lost, the claim already belongs to this worker.
            if result.get("succeeded") or result["responses"][0]["response_range"]["kvs"][0]["lease"] == self.lease:
                return job
        return None

    def finish(self, job):
        """Remove a job, unless this worker has lost its claim."""
        claim = key(f"claims/{job}")
        self._call(
            "kv/txn",
            compare=[{"key": claim, "target": "LEASE", "lease": self.lease}],
            success=[{"request_delete_range": {"key": claim}}, {"request_delete_range": {"key": key(f"jobs/{job}")}}],
        )

    def _names(self, prefix):
        pairs = self._call("kv/range", **below(prefix), sort_target="CREATE", sort_order="ASCEND").get("kvs", [])
        return [base64.b64decode(pair["key"]).decode().split("/", 1)[1] for pair in pairs]

    def _renew(self):
        while not self._closed.wait(TTL / 3):
            try:
                self._call("lease/keepalive", ID=self.lease)
            except ConnectionError:
                return

    def _call(self, method, **request):
        """Send a request to one member after another, until one of them answers."""
        deadline = time.monotonic() + PATIENCE
        for attempt, endpoint in enumerate(itertools.cycle(self.endpoints)):
            connection = http.client.HTTPConnection(endpoint, timeout=PATIENCE)
            try:
                connection.request("POST", "/v3/" + method, json.dumps(request))
                response = connection.getresponse()
                answer = json.load(response)
                if response.status == 200:
                    return answer
                if response.status < 500:
                    raise RuntimeError(f"{method}: {answer['message']}")
            except (OSError, http.client.HTTPException) as err:
                answer = err
            finally:
                connection.close()
            if self._closed.wait(0.1 if attempt >= len(self.endpoints) else 0) or time.monotonic() > deadline:
                raise ConnectionError(f"{method}: {answer}")
