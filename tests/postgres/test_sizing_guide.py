"""Runs "Several brokers on one machine" of docs/operate/sizing.md on local servers and free ports."""

import os
import re
import subprocess
from pathlib import Path

from binaries import BUILD
from object_stores import ROOT
from ports import free_port

GUIDE = (Path(__file__).resolve().parents[2] / "docs/operate/sizing.md").read_text()
# Stands in for systemd, which tests/packaging/first_hour.py runs. Like it, this starts the instances at the same time.
SYSTEM = """
trap 'kill $(jobs -p); wait; tail -n 20 *.log >&2' EXIT
sudo() { "$@"; }
systemctl() {
    [ "$1" = enable ] || return 0
    shift 2
    for name in "${@#oxbowd@}"; do oxbowd --config "oxbowd-$name.conf" --data "$name" >"$name.log" 2>&1 & done
    for name in "${@#oxbowd@}"; do timeout 60 sh -c "until grep -qs oxbowd.ready $name.log; do sleep 0.05; done"; done
}
"""


def test_two_brokers_on_one_machine_share_a_topic(tmp_path, url, bucket):
    names = {
        "postgresql://oxbow@db1/oxbow?passfile=/etc/oxbow/pgpass": url,
        "s3://streams/oxbow?region=eu-west-1": bucket.uri(),
        "/etc/oxbow": tmp_path,
        "-g oxbow": f"-g {os.getgid()}",
    } | {port: free_port() for port in ("6650", "6651", "8080", "8180", "9092", "9093")}
    section = GUIDE.partition("## Several brokers on one machine")[2]
    section = re.sub("|".join(map(re.escape, names)), lambda name: str(names[name[0]]), section)
    settings, commands = re.findall(r"```\w+\n(.*?)```", section, re.S)
    (tmp_path / "shared.conf").write_text(settings)
    (tmp_path / "credentials").write_text(
        f"[default]\naws_access_key_id={ROOT.key}\naws_secret_access_key={ROOT.secret}\n"
    )
    env = os.environ | {"PATH": f"{BUILD}:{os.environ['PATH']}"}
    command = ["bash", "-eo", "pipefail", "-c", SYSTEM + commands]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=240)
    assert (done.returncode, done.stdout) == (0, "hello\n"), done.stderr
    assert re.findall(r":(\d+) (produce|consume) ", commands) == [
        (str(names["8080"]), "produce"),
        (str(names["8180"]), "consume"),
    ]
