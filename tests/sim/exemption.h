// exemption.h - the cases in which an oracle does not apply a rule, and how often each has occurred.
//
// An exemption must follow from something that the test did, such as a fault that it injected. What the broker logs or
// reports about itself may narrow an exemption, but never grants one.
#ifndef TESTS_SIM_EXEMPTION_H
#define TESTS_SIM_EXEMPTION_H

#include <stdbool.h>

// One bit for each oracle. A mode of oxsim uses one or two.
enum oracle {
    ORACLE_WORKLOAD = 1U << 0U,
    ORACLE_WORLD = 1U << 1U,
    ORACLE_RIG = 1U << 2U,
    ORACLE_CUTOVER = 1U << 3U,
    ORACLE_DISASTER = 1U << 4U,
    ORACLE_GUEST = 1U << 5U,
    ORACLE_METADATA = 1U << 6U,
    ORACLE_MIRROR = 1U << 7U,
    ORACLE_REPLICATION = 1U << 8U,
    ORACLE_SHARES = 1U << 9U,
    ORACLE_FAILOVER = 1U << 10U,
};

// The oracle, the name, and what one use is.
#define EXEMPTIONS(X)                                                                                          \
    X(WORKLOAD, FORGOTTEN, "a message is gone because its topic was deleted")                                  \
    X(WORKLOAD, SPARED, "a subscription missed a message while it did not exist")                              \
    X(WORKLOAD, EARLY_TRIM, "a message has a second position after a resend window of half a second")          \
    X(WORKLOAD, EARLY_TRIM_ORDER, "the order of a delivery to a group is not checked for the same reason")     \
    X(WORKLOAD, EARLY_TRIM_READ, "the last read stops early because consumed messages are trimmed at once")    \
    X(WORLD, KEPT_COPY, "a cleanup keeps a finished copy, because its topic was deleted and has no record")    \
    X(WORLD, UNSWEPT, "a deleted topic has left a ledger after a fault during a start")                        \
    X(WORLD, RESEND_TRIMMED, "the end of a log was trimmed while it was read for resends")                     \
    X(WORLD, CURSOR_CLAMPED, "a cursor was moved to the log's start after a trim or a deletion")               \
    X(WORLD, OLD_CURSOR, "restored metadata names a cursor ledger that was deleted since")                     \
    X(WORLD, DISK_FAULT, "a storage command reports damage in a seed with disk faults")                        \
    X(WORLD, UNREACHABLE, "verify cannot reach a ledger's storage before the faults have ended")               \
    X(RIG, LONE_BROKER, "a check finds a second owner that had no peer when it lost its session")              \
    X(RIG, READ_ONLY_OWNER, "a check finds a second owner that has lost its session, and only reads")          \
    X(RIG, CUT_TOGETHER, "clients wait for brokers that have lost the store, and reach only each other")       \
    X(RIG, LOSS_LOGGED, "a broker logs a loss after the test has destroyed data")                              \
    X(CUTOVER, LATE_COMMIT, "a group's offset is that of an earlier commit of unknown outcome")                \
    X(CUTOVER, SPLIT_TRANSACTION, "an unacknowledged commit is partial after the loss of the source")          \
    X(CUTOVER, TXN_SOURCE_LOST, "a transaction fails after the loss of the source")                            \
    X(CUTOVER, TXN_TIMED_OUT, "a transaction fails after its timeout")                                         \
    X(CUTOVER, TXN_DEMOTED, "a transactional producer is fenced by a demotion")                                \
    X(CUTOVER, TXN_FENCED, "a transaction fails after an InitProducerId of unknown outcome")                   \
    X(DISASTER, STRUCK, "a disaster took the last copy of an item")                                            \
    X(DISASTER, GRACE, "a broker removed the last copy of an item just after a disaster had struck another")   \
    X(DISASTER, OLD_METADATA, "older metadata lacks an item")                                                  \
    X(DISASTER, STRUCK_ANSWER, "an answer is wrong about what a disaster struck during the verb")              \
    X(DISASTER, CONSENT, "the operator accepted a list of losses that covers an item")                         \
    X(DISASTER, CONSENT_BUCKET, "a restore listed the bucket of an item as impossible to open")                \
    X(DISASTER, OUT_OF_REACH, "a restore did not list an item that no running, registered site holds")         \
    X(DISASTER, REPLACED_KEY, "a listed compacted ledger has lost a key whose original precedes a gap")        \
    X(DISASTER, FORMER_OFFSETS, "a group's offset is lost with all records of a topic that was created again") \
    X(DISASTER, LISTED, "a restore lists a deleted topic, or a loss after a disaster or a forgotten site")     \
    X(DISASTER, UNLINKED, "a restore lists a missing ledger after a kill just after a rollover")               \
    X(DISASTER, STRAY_CHUNK, "a restore finds two ledgers with one id after an upload that nobody recorded")   \
    X(DISASTER, LOST_MARKER, "the operator accepted a loss that may cover an earlier commit's marker")         \
    X(DISASTER, HANGING, "a transaction stays open after the accepted loss of its state or of a site")         \
    X(DISASTER, REDELIVERY, "an acknowledged message came again after a disaster at its cursor")               \
    X(FAILOVER, ROWS_LISTED, "a restore lists rows after their broker ended and commits were lost")            \
    X(FAILOVER, ROW_LOST, "a record that such a broker acknowledged in its last moments is missing")           \
    X(FAILOVER, ROW_PRODUCER, "a producer must start again after such a loss")                                 \
    X(FAILOVER, ROW_TRANSACTIONS, "a topic's transactions are not read beyond such a loss")                    \
    X(GUEST, SEIZED, "a check finds a guest serving a bundle that Pulsar seized less than 3 s ago")            \
    X(GUEST, FINISHED, "a check finds two brokers serving a bundle after the finish")                          \
    X(METADATA, EPHEMERAL, "a store lacks an ephemeral node at a commit under faults")                         \
    X(METADATA, COUNTER, "a store lacks an ephemeral sequential node at a commit without faults")              \
    X(METADATA, BALANCED, "the balancer moved a bundle during a move without faults")                          \
    X(MIRROR, OVERLAID, "a record gave way to an older one of its key after a restore")                        \
    X(MIRROR, DIVERGED, "a copy differs or has failed after a restore, damage or a failover")                  \
    X(MIRROR, OVERTAKEN, "a copy differs or has failed after compaction has overtaken it")                     \
    X(REPLICATION, ERASED, "a cluster lacks a message that a restore erased there or in its source")           \
    X(REPLICATION, ERASED_ORDER, "a message that a restore erased has returned after a later one")             \
    X(REPLICATION, RESTORED_TWICE, "a message that a restore erased in its source is stored twice")            \
    X(REPLICATION, RESTORED_LOADS, "a restored source repeats a message from more than eight loads ago")       \
    X(REPLICATION, RESTORED_POSITION, "a position has not passed a message from before a restore of storage")  \
    X(REPLICATION, GAP_POSITION, "the same, for a restore that lists the rows of a killed broker")             \
    X(REPLICATION, EXPIRED, "a delivery skips a message in the cluster whose backlog has expired")             \
    X(REPLICATION, EXPIRED_POSITION, "a position has not followed after a backlog expired")                    \
    X(SHARES, LOCK_MOVED, "a record has a second holder after its partition has closed or moved")              \
    X(SHARES, LOST_FETCH, "a fetch without an answer may have used up a delivery")

enum exemption {
#define X(oracle, name, text) EXEMPT_##name,
    EXEMPTIONS(X)
#undef X
        EXEMPTION_COUNT
};

// Returns `applies`, and counts a use if it is true. Ask last, so that only a broken rule counts:
// `if (is_missing && !exempt(EXEMPT_FORGOTTEN, topic_was_deleted))`.
bool exempt(enum exemption which, bool applies);
// Starts counting from zero. Processes that are forked afterwards add to the same counts.
void exemptions_start(void);
// Stops or resumes counting in this process, such as for the second run of a seed.
void exemptions_pause(bool paused);
// Prints the count of every exemption of these oracles, which are bits of `enum oracle`.
void exemptions_print(unsigned oracles);

#endif
