"""Compares the numbered records that a reader has seen with those that were acknowledged."""

import collections
import math
from dataclasses import dataclass


@dataclass(frozen=True)
class Tally:
    acknowledged: int
    lost: int
    duplicated: int
    reordered: int
    forbidden: int  # records that were never sent, did not commit, or should have been compacted away

    def is_clean(self):
        return self.acknowledged > 0 and not (self.lost or self.duplicated or self.reordered or self.forbidden)


def tally(acknowledged, seen, lane, uncertain=()):
    """Order is promised among the numbers of one `lane(number)`. An uncertain record may be present or absent."""
    first, highest, reordered = dict.fromkeys(seen), {}, 0
    for number in first:
        reordered += number < highest.get(lane(number), number)
        highest[lane(number)] = max(number, highest.get(lane(number), number))
    wanted = set(acknowledged)
    forbidden = first.keys() - wanted - set(uncertain)
    return Tally(len(wanted), len(wanted - first.keys()), len(seen) - len(first), reordered, len(forbidden))


def tally_compacted(acknowledged, seen, key, has_tail):
    """Only the last record of each `key(number)` may be left, except in the tail that awaits the next compaction.

    The tail begins after the last record that is gone. If none is gone, compaction never ran, and there is no tail.
    """
    latest = {key(number): number for number in sorted(acknowledged)}.values()
    horizon = max(set(acknowledged) - set(seen), default=math.inf) if has_tail else math.inf
    return tally(latest, seen, lambda _: 0, [number for number in acknowledged if number > horizon])


def tally_counts(keys, counts):
    """`counts` has (key, count) pairs. A key's counts must rise to the number of its occurrences, and may skip some."""
    wanted, last, reordered = collections.Counter(keys), collections.Counter(), 0
    for key, count in counts:
        reordered += count <= last[key]
        last[key] = count
    return Tally(len(keys), (wanted - last).total(), (last - wanted).total(), reordered, len(last.keys() - wanted))
