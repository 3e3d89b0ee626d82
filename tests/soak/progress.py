"""Keeps the results of a run's finished suites, so that an interrupted run can be resumed on the same commit."""

import hashlib
import json
import subprocess
import sys


def clean_commit():
    """The commit of the working folder, or None if it is no checkout or has changes."""
    command = 'changes=$(git status --porcelain) && test -z "$changes" && git rev-parse --verify HEAD'
    return subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=False).stdout.strip() or None


class Progress:
    """`finished` has the outcome and its reason by the name of the suite. A failure stays one when the run resumes."""

    def __init__(self, logs, names, resume):
        selection = hashlib.sha256(" ".join(names).encode()).hexdigest()[:12]
        self.path, self.commit = logs / f"progress-{selection}.json", clean_commit()
        self.finished = self.load() if resume else {}
        self.save()

    def load(self):
        try:
            saved = json.loads(self.path.read_text())
        except (OSError, ValueError) as error:
            sys.exit(f"soak: there is no run of these suites to resume: {error}")
        if not self.commit or saved["commit"] != self.commit:
            sys.exit("soak: a run can be resumed only if all of it is on one commit, without local changes")
        print(f"Resuming the run on {self.commit[:8]}: {len(saved['finished'])} suites have finished.", flush=True)
        return saved["finished"]

    def add(self, name, result):
        self.finished[name] = result
        if self.commit and clean_commit() != self.commit:
            print("The checkout has changed, so this run cannot be resumed.", flush=True)
            self.commit = None
        self.save()

    def save(self):
        partial = self.path.with_suffix(".partial")
        partial.write_text(json.dumps({"commit": self.commit, "finished": self.finished}))
        partial.replace(self.path)
