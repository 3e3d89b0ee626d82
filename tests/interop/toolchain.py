"""What a test does when a program that it needs is missing: it is skipped, except under CI=true, where it fails."""

import os
import shutil

import pytest


def missing(why):
    (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(why)


def need(*programs):
    for program in programs:
        if not shutil.which(program):
            missing(f"{program} is not installed (scripts/setup test-all)")
