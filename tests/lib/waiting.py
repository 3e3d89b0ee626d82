"""Waiting for a condition, in place of a sleep of fixed length."""

import time
from collections.abc import Callable
from typing import Any


def wait_for(condition: Callable[[], Any], what: str, seconds: float = 10.0, pause: float = 0.01) -> Any:
    """Returns the first true value of condition(). Raises an AssertionError that names `what` if time runs out."""
    end = time.monotonic() + seconds
    while True:
        if value := condition():
            return value
        if time.monotonic() > end:
            raise AssertionError(f"{what}: not within {seconds} s")
        time.sleep(pause)
