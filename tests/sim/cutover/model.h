// model.h - one topic name on one Kafka, and the search for an order of events that explains what its clients saw. No I/O.
#ifndef TESTS_SIM_CUTOVER_MODEL_H
#define TESTS_SIM_CUTOVER_MODEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MODEL_PARTITIONS_MAX 4
#define MODEL_IDS_MAX 63
#define MODEL_NEVER UINT64_MAX

#define EVENT_KINDS(X) \
    X(CREATE) X(DELETE) X(GROW) X(CONFIGURE) X(PRODUCE) X(COMMIT) X(LOOK) X(DESCRIBE) X(RESUME) X(READ)
#define X(name) EVENT_##name,
// LOOK is Metadata, DESCRIBE is DescribeConfigs, RESUME is OffsetFetch, and READ fetches the whole topic at the end.
enum event_kind { EVENT_KINDS(X) };
#undef X

enum outcome {
    OUTCOME_UNKNOWN, // it may take effect at any later time, or never
    OUTCOME_DONE,
    OUTCOME_ABSENT,  // the answer is that there is no such topic
    OUTCOME_PRESENT, // the answer is that the topic, or that many partitions, exist already
    OUTCOME_VOID,    // it has no effect, and tells nothing
};

// A request and its answer. It takes effect at one moment between its two times.
struct event {
    enum event_kind kind;
    enum outcome outcome;
    uint64_t began_ns, ended_ns;
    int serial;     // from 1; it is the config, the record or the offset that the event writes
    int id;         // the number of the topic id that it is about, from 1; 0: not known
    int partitions; // a count, or the index that PRODUCE writes to
    int seen;       // the serial of the config or offset that it reads; 0: none
    int64_t offset; // of PRODUCE
    bool kept;      // READ has found its record
    bool answered;  // its outcome is unknown only because another Kafka may have given the answer
    bool direct;    // it was sent to the source
};

// NULL if one Kafka could have given all these answers. Otherwise the first event that no order explains, within
// a bounded search. The events are sorted by their serials, without gaps, and those of unknown outcome may be changed.
const struct event *model_check(struct event *events, size_t count);

#endif
