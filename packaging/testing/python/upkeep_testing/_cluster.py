from __future__ import annotations

import contextlib
import http.client
import json
import os
import shutil
import subprocess
import unittest
import urllib.parse
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, Literal

from ._verbs import Verbs


class UpkeepError(Exception):
    """The cluster has not started, or has refused a command."""


class UnsupportedError(UpkeepError, unittest.SkipTest):
    """The command is not possible with this cluster, for example on processes of etcd. pytest and unittest skip the test."""


def _program() -> str:
    """Return the path of upkeep."""
    named = os.environ.get("UPKEEP")
    if named:
        found = shutil.which(named)
        if not found:
            raise UpkeepError(f"UPKEEP is {named}, which is not a program")
        return found
    found = shutil.which("upkeep", path=Path(__file__).parent / "bin") or shutil.which("upkeep")
    if not found:
        raise UpkeepError("upkeep was not found; install the wheel for this platform, add upkeep to PATH, or set UPKEEP to its path")
    return found


class Cluster(Verbs):
    """A cluster of three members whose clock runs like real time. It ends with close, or with this process.

    flags are further flags of `upkeep local`, such as "--members=5". With like="etcd", the members behave like etcd where it is harder on
    clients. If the environment variable UPKEEP_ETCD names a program, the members are processes of it, and run in real time.
    """

    def __init__(self, *flags: str, like: Literal["etcd"] | None = None) -> None:
        if like:
            flags = (f"--like={like}", *flags)
        self._flags = flags
        self._launch()

    def _launch(self) -> None:
        command = [_program(), "local", "--virtual", "--json", "--end-with-parent", *self._flags]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._process.stdout
        with self._process.stdout as output:
            line = output.readline()
        if not line:
            self.close(check=False)
            raise UpkeepError(f"{command[0]} has ended with status {self._process.returncode}; the reason is on standard error")
        addresses = json.loads(line)
        self._control = urllib.parse.urlsplit(addresses["control"])
        self.shared_endpoints: list[str] = addresses["endpoints"]
        """The addresses of the members themselves. They stay the same after reset."""
        self.tls: dict[str, str] | None = addresses.get("tls")
        """With --tls, the paths of the files "ca", "cert" and "key"."""

    @property
    def _closed(self) -> bool:
        assert self._process.stdin
        return self._process.stdin.closed

    def _renew(self) -> None:
        """Give the next test an empty cluster, even if the last one has closed it."""
        try:
            self.reset()
        except UpkeepError:
            self.close(check=False)
            self._launch()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, raised: object, *_: object) -> None:
        self.close(check=raised is None)

    def close(self, *, check: bool = True) -> None:
        """End the cluster, and delete its data. With check, raise UpkeepError if an expect or a fail was not met."""
        assert self._process.stdin
        try:
            if check and not self._closed:
                self._send("check/after-cleanup")
        finally:
            self._process.stdin.close()
            if os.name == "posix":
                self._process.terminate()  # a forked process may keep the input open
            self._process.wait()

    @property
    def endpoints(self) -> list[str]:
        """Addresses for one more client, as host:port. Each use returns new ones, so that crash can tell the clients apart."""
        return self.client()

    def client(self, name: str | None = None, *, keep: Literal["streamed", "renewed", "granted"] | None = None) -> list[str]:
        """Return the endpoints of the client with this name. They are closed by reset.

        keep says which leases survive advance: those with an open stream of renewals, those that were renewed at least once, or all.
        The default is "renewed" for a new client. An existing client retains its setting.
        """
        if keep is None:
            with contextlib.suppress(UpkeepError):  # the client may exist with another setting
                return self._send("client", name=name, keep="renewed").split(",")
        return self._send("client", name=name, keep=keep).split(",")

    def crash(self, client: object = None, *, owner: str | None = None) -> str:
        """End the connections of a client and the renewal of its leases.

        client is a name, a list of endpoints, or an object with the attribute endpoints. owner is a key, a lock or an election.
        """
        return self._send("crash", client=_client_name(client), owner=owner)

    def isolate(self, client: object = None, *, owner: str | None = None) -> str:
        """Let the connections of a client hang until heal. The arguments are those of crash."""
        return self._send("isolate", client=_client_name(client), owner=owner)

    def disconnect(self, client: object = None, *, owner: str | None = None) -> str:
        """End the connections of a client, and refuse new ones until heal. The arguments are those of crash."""
        return self._send("disconnect", client=_client_name(client), owner=owner)

    def status(self) -> dict[str, Any]:
        """Return the time of the cluster and the state of each member."""
        return {"time": datetime.now(timezone.utc).isoformat(), "speed": 1, **self._request("GET", "/status")}  # processes have no clock

    def _send(self, verb: str, /, **arguments: object) -> str:
        query = {
            name: f"{value.total_seconds():f}s" if isinstance(value, timedelta) else value
            for name, value in arguments.items()
            if value is not None
        }
        return str(self._request("POST", f"/{verb}?{urllib.parse.urlencode(query)}")["message"])

    def _request(self, method: str, path: str) -> dict[str, Any]:
        __tracebackhide__ = True  # pytest shows the line of the test instead
        if self._closed:  # another process may have its port
            raise UpkeepError("the cluster is closed")
        connection = http.client.HTTPConnection(self._control.netloc)  # unlike urllib, it uses no proxy
        try:
            connection.request(method, self._control.path + path)
            response = connection.getresponse()
            answer: dict[str, Any] = json.load(response)
        except (OSError, http.client.HTTPException) as err:
            raise UpkeepError(f"the cluster does not answer: {err}") from None
        finally:
            connection.close()
        if response.status == http.client.NOT_IMPLEMENTED:
            raise UnsupportedError(answer["error"])
        if "error" in answer:
            raise UpkeepError(answer["error"])
        return answer


def _client_name(client: object) -> str | None:
    """Return the name or an endpoint of a client."""
    found = getattr(client, "endpoints", client)
    if isinstance(found, (list, tuple)) and found:
        found = found[0]
    if found is None or isinstance(found, str):
        return found
    raise TypeError(f"a client is a name, a list of endpoints, or an object with the attribute endpoints, not {type(client).__name__}")
