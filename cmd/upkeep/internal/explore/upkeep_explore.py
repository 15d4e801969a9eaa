"""A plugin for pytest. It runs the test that `upkeep local --explore` has chosen, and reports the result of each."""

from __future__ import annotations

import json
import os
from collections.abc import Generator
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import pytest


def pytest_configure(config: pytest.Config) -> None:
    config.option.maxfail = 0


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    chosen = os.environ.get("UPKEEP_EXPLORE_TEST")
    if chosen:
        items[:] = [item for item in items if item.nodeid == chosen]


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    """Add a line for the setup, the call or the teardown of a test."""
    report = (yield).get_result()
    begin, end = (datetime.fromtimestamp(at, timezone.utc).isoformat() for at in (call.start, call.stop))
    phase = {"ID": item.nodeid, "Begin": begin, "End": end, "Failed": report.failed}
    crash = getattr(report.longrepr, "reprcrash", None)
    if report.failed and crash:
        phase["Assertion"] = f"{Path(crash.path).name}:{crash.lineno}: {crash.message}".splitlines()
    with Path(__file__).with_suffix(".jsonl").open("a") as phases:
        phases.write(json.dumps(phase) + "\n")
