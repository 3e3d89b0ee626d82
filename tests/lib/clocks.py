"""A server whose time of day is wrong."""

import os
import subprocess
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[1] / "interop/shifted_clock.c"


def shifted_clock(folder: Path, seconds: int) -> dict[str, str]:
    """The environment that shifts one process's clock. It compiles a library into the folder."""
    library = folder / "shifted_clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, SOURCE], check=True)
    sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
    return {"LD_PRELOAD": str(library), "CLOCK_SHIFT_SECONDS": str(seconds), "ASAN_OPTIONS": sanitizer}
