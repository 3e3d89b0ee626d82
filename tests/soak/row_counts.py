"""The evidence that a run on PostgreSQL has used fast writes."""

import collections
import contextlib
import http.client
import math
import re
import threading
import time

from rest import request

ENTRIES = re.compile(r'^oxbow_fast_writes_entries_total{.*\bby="(\w+)".*} (\S+)$', re.M)
RESCUE = " bucket.journal.rescued "
PAUSE_SECONDS = 1


class RowCounts:
    """Samples the brokers' counters until the run ends, because a restart resets them."""

    def __init__(self, bed):
        self.bed = bed
        self.counts = {broker: collections.Counter() for broker in bed.brokers}
        self.last_row = -math.inf  # when a sample last showed new rows, by time.monotonic

    def start(self):
        for broker in self.counts:
            threading.Thread(target=self.follow, args=(broker,), daemon=True).start()

    def follow(self, broker):
        before = collections.Counter()
        while not self.bed.ending:
            with contextlib.suppress(OSError, http.client.HTTPException):
                if found := ENTRIES.findall(request("GET", f"http://{broker.address}/metrics", timeout=5).text):
                    now = collections.Counter({by: int(float(count)) for by, count in found})
                    new, before = now - before if now >= before else now, now
                    self.counts[broker] += new
                    if new["row"]:
                        self.last_row = time.monotonic()
            time.sleep(PAUSE_SECONDS)

    def entries(self, by):
        """How many entries a "row" or an "object" has acknowledged."""
        return sum(count[by] for count in self.counts.values())

    def are_rising(self):
        return time.monotonic() - self.last_row < 2 * PAUSE_SECONDS

    def rescues(self):
        return sum(broker.log().count(RESCUE) for broker in self.counts if hasattr(broker, "process"))
