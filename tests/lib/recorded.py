"""Data directories that older releases have written. ../interop/README.md says how each was made."""

import tarfile
from pathlib import Path

from oxbowd import Broker

RELEASED = Path(__file__).resolve().parents[1] / "interop/released"


def with_recorded_data(broker: Broker, name: str) -> Broker:
    """Gives a broker that has never started the data directory of an archive, such as "0.4.0/offsets"."""
    with tarfile.open(RELEASED / f"{name}.tar.xz") as archive:
        archive.extractall(broker.folder)
    return broker
