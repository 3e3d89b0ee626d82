"""Divides the cases of a parametrized test between `make test-all` and `make soak`."""

import pytest


def soak_except(values, *kept):
    """The values of one parameter. All but those in `kept` get the mark `soak`."""
    assert kept and all(value in values for value in kept)
    return [value if value in kept else pytest.param(value, marks=pytest.mark.soak) for value in values]
