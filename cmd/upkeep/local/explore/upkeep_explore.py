"""A plugin for pytest. It runs the test that `upkeep local --explore` has chosen, and reports the result of each."""

from __future__ import annotations

import atexit
import json
import os
from collections.abc import Generator
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import pytest

# The file is opened before any test runs, because a test may fake the file system.
PHASES = Path(__file__).with_suffix(".jsonl").open("ab", buffering=0)
atexit.register(PHASES.close)


def record(phase: dict[str, Any]) -> None:
    PHASES.write(json.dumps(phase).encode() + b"\n")


def pytest_configure(config: pytest.Config) -> None:
    config.option.maxfail = 0


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    chosen = os.environ.get("UPKEEP_EXPLORE_TEST")
    skipped = os.environ.get("UPKEEP_EXPLORE_SKIP", "").split("\n")
    items[:] = [item for item in items if item.nodeid not in skipped and (not chosen or item.nodeid == chosen)]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Name the test before it runs, because it may end the process."""
    record({"ID": item.nodeid, "Name": "start"})


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    """Add a line for the setup, the call or the teardown of a test."""
    report = (yield).get_result()
    begin, end = (datetime.fromtimestamp(at, timezone.utc).isoformat() for at in (call.start, call.stop))
    phase = {"ID": item.nodeid, "Name": call.when, "Begin": begin, "End": end, "Failed": report.failed}
    crash = getattr(report.longrepr, "reprcrash", None)
    if report.failed and crash:
        phase["Assertion"] = f"{Path(crash.path).name}:{crash.lineno}: {crash.message}".splitlines()
    record(phase)
