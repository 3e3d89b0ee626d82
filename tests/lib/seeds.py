"""The seeds of the long pytest cases that generate their input. Such a case has the marks `soak` and `explore`."""

import os


def first_seed(fixed: int) -> int:
    """`fixed`, so that `make soak` has the same result on every run, unless OX_SEED is set, as in `make explore`."""
    seed = int(os.environ.get("OX_SEED", fixed))
    print(f"OX_SEED={seed}")
    return seed
