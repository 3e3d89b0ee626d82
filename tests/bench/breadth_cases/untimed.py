"""The entries of spec/ that no case times, as patterns. tests/structure/breadth.py checks that none is missing."""

from . import entries

# By the benchmark that times them.
ELSEWHERE = {
    "metadata.py": ["POST metadata/move", "oxbowctl metadata move"],
    "moves.py": ["POST bookie-clusters/(pause|resume)", "oxbowctl storage (pause|resume)"],
    "schema_registry.py": ["oxbowctl registry take-over"],
    "transfers.py": ["OXBOW_TRANSFER"],
}
# By the reason why they have no size.
SIZELESS = {
    "It is always refused, because Oxbow lacks the feature.": [
        "POST *entryFilters",
        "oxbowctl * set-entry-filters*",
        "GET ({namespace}/scanOffloadedLedgers|broker-stats/broker-resource-availability/*)",
    ],
    "It only shows or removes one stored value of a feature that Oxbow lacks.": [
        "* clusters/{cluster}/(peers|migrate)",
        "* (resourcegroups/{group}|{topic}/shadowTopics)",
        "(DELETE {namespace}/resourcegroup|POST {namespace}/migration)",
    ],
    "It has one small record for each broker or bookie.": [
        "* (bookies/*|clusters/{cluster}/failureDomains*)",
        "oxbowctl (bookies *|clusters *-failure-domain*)",
        "DescribeQuorum",
    ],
    "It changes one record, which says how a move or a change goes on.": [
        "(POST bookie-clusters/(abort|read-mode)|DELETE metadata/(move|unfinished/{id}))",
        "oxbowctl (storage (abort|set-read-mode)|metadata (abort|dismiss))",
    ],
    "It concerns one connection, or one token.": ["(PONG|AUTH_RESPONSE)", "oxbowctl tokens *"],
    "It is a fixed redirect.": ["GET /"],
}
# These have a size, and nothing times them yet.
GAPS = {
    "It needs two brokers, and two clusters of bookies.": ["POST bookie-clusters/internal/promote-cursor"],
    "It needs two brokers, and a storage that has lost ledgers.": ["POST bookie-clusters/internal/give-up"],
}
PATTERNS = [pattern for table in (ELSEWHERE, SIZELESS, GAPS) for patterns in table.values() for pattern in patterns]
UNTIMED = {entry for pattern in PATTERNS for entry in entries.matching(pattern)}
