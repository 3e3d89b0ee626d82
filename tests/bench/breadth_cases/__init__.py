"""The scenes and cases of breadth.py. They need only the standard library, so that a structure test can read them."""

import sys
from pathlib import Path

sys.path[:0] = [
    str(Path(__file__).resolve().parents[2] / folder)
    for folder in ("lib", "interop", "kafka", "peers", "guest", "../tools")
]
