"""Follows docs/start/production.md on local servers, and compares each answer of its checklist with the guide's."""

import contextlib
import functools
import os
import re
import subprocess
from pathlib import Path

from binaries import BUILD
from certificates import Authority
from object_stores import ROOT
from ports import free_port
from postgres import program
from waiting import wait_for

GUIDE = (Path(__file__).resolve().parents[2] / "docs/start/production.md").read_text()
# A reader types these some seconds after a start or a failure.
AFTER_A_MOMENT = "oxbowctl brokers list", "oxbowctl status", "oxbowctl consume", "oxbowctl metadata snapshot"
DEADLINE = 120  # seconds


def blocks(language, names):
    text = re.sub("|".join(map(re.escape, names)), lambda name: str(names[name[0]]), GUIDE)
    return re.findall(rf"```{language}\n(.*?)```", text, re.S)


def environment():
    """It has no key of the bucket, which must come from the guide's file."""
    path = f"{BUILD}:{Path(program('psql')).parent}:{os.environ['PATH']}"
    return {name: value for name, value in os.environ.items() if "ACCESS_KEY" not in name} | {"PATH": path}


def shell(folder, script):
    command = ["bash", "-c", f"exec 2>&1\n{script}"]
    return subprocess.run(
        command, cwd=folder, env=environment(), capture_output=True, text=True, timeout=DEADLINE
    ).stdout


def write_files(folder, servers):
    authority = Authority(folder)
    authority.issue("broker")
    for server in servers:
        server.serve_tls(authority.issue(server.name))
    (folder / "pgpass").touch(0o600)
    (folder / "pgpass").write_text("*:*:oxbow:oxbow:PASSWORD\n")
    (folder / "credentials").write_text(
        f"[default]\naws_access_key_id={ROOT.key}\naws_secret_access_key={ROOT.secret}\n"
    )


def start_broker(running, data, settings):
    config, log = data.with_suffix(".conf"), data.with_suffix(".log")
    config.write_text(settings)
    with log.open("w") as file:
        command = ["oxbowd", "--config", config, "--data", data]
        process = running.enter_context(subprocess.Popen(command, stderr=file, env=environment()))
    running.callback(process.kill)
    wait_for(lambda: "oxbowd.ready" in log.read_text() or process.poll() is not None, "the start", DEADLINE)
    assert process.poll() is None, log.read_text()
    return process


def answers(folder, script, expected):
    printed = shell(folder, script)
    print(printed)
    return re.fullmatch(".*".join(map(re.escape, expected.split("..."))), printed, re.S)


def check(folder, login, block):
    for command, expected in re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", block, re.M):
        passes = functools.partial(answers, folder, login + command, expected)
        if command.startswith(AFTER_A_MOMENT):
            wait_for(passes, command, DEADLINE, 0.2)
        else:
            assert passes(), command


def test_the_guide_leads_to_a_cluster_that_passes_its_checklist(tmp_path, new_pair, bucket):
    primary, standby = new_pair(synchronous=True)
    write_files(tmp_path, (primary, standby))
    shared = {
        "/etc/oxbow": tmp_path,
        "0.0.0.0": "127.0.0.1",
        "broker1": "127.0.0.1",
        "db1,db2": f"{primary.address},{standby.address}",
        "s3://streams/oxbow?region=eu-west-1": bucket.uri(),
    }
    machines = [shared | {port: free_port() for port in ("6651", "8443", "9093")} for _ in range(3)]
    settings = [blocks("properties", names)[0] for names in machines]
    keys, login = blocks("sh", machines[0])
    login += f"DATABASE='{re.search('metadataStoreUrl=(.*)', settings[0])[1]}'\n"
    shell(tmp_path, keys)
    with contextlib.ExitStack() as running:
        brokers = [start_broker(running, tmp_path / f"broker-{n}", text) for n, text in enumerate(settings)]
        for block in blocks("console", machines[0]):
            if "oxbowctl consume" in block:
                brokers[2].kill()
                check(tmp_path, login, block)
                primary.kill()
                standby.promote()
            check(tmp_path, login, block)
