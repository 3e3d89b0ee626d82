"""Takes a running Pulsar cluster over and replaces its bookies, while Java, Python and Go clients run."""

import argparse
import shutil
import signal
import sys
import tempfile
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "peers", "cluster", "guest")]
from golang import GoError  # noqa: E402
from jvm import PeerError  # noqa: E402
from loads import LANGUAGES  # noqa: E402
from peers import Peers  # noqa: E402
from takeover import Takeover  # noqa: E402


def main() -> None:
    parser = argparse.ArgumentParser(prog="make demo-pulsar", description=__doc__)
    parser.add_argument("--rest", type=float, default=5, help="seconds between the stages (default: 5)")
    rest = parser.parse_args().rest
    languages = [name for name in LANGUAGES if name != "go" or shutil.which("go")]
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="oxbow-demo-") as folder, Peers(Path(folder)) as peers:
        with Takeover(peers, languages, rest) as takeover:
            takeover.run()


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
    except (AssertionError, GoError, PeerError) as error:
        sys.exit(f"make demo-pulsar: {error}")
