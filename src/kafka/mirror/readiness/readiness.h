// verdict.h - what keeps a copy from taking its source's place. No I/O.
#ifndef KAFKA_MIRROR_READINESS_READINESS_H
#define KAFKA_MIRROR_READINESS_READINESS_H

#include "kafka/mirror/readiness/reports.h"

// Each is a bit. ASK_FORCED is a promotion with --force.
enum readiness_question { ASK_READY = 1, ASK_CAUGHT_UP = 2, ASK_PROMOTE = 4, ASK_FORCED = 8, ASK_FORWARD = 16 };

// The kinds of problem that an operator may accept by name.
#define ACCEPTABLE_PROBLEMS                                                                                        \
    "direct, directMember, directGroup, split, groups, behind, conflicting, hiddenGroups, groupType, shareGroup, " \
    "deliveringAtSource, unmirrored, notMirrored, hiddenTopics, schemas, retention, limits, noMarkers"

// A consumer that uses the source directly.
struct ox_mirror_member {
    char *group, *id, *client, *host; // as the source sends them, which may not be UTF-8
    struct ox_map topics;             // notes, of which only the names count; none while a classic group rebalances
    char *note; // NULL, or it stands for a whole group, and this continues "group 'NAME' " with the cause and the remedy
    bool opaque; // the topics of that group are not known
};

// All is borrowed. The maps are notes, of which only the names count. NULL stands for none, unless it says otherwise.
struct readiness_input {
    enum readiness_question question;
    const struct plan *plan;
    const struct ox_map *topics;                   // those that are judged; NULL for all
    bool whole;                                    // the question is also about topics that the mirror should have
    const struct source_offsets *first, *last;     // the source's ends, and with `whole` its listing. Never NULL
    bool watched;                                  // `last` was read after `before`, at the end of the watch
    const struct mirror_request *before, *after;   // as in struct reports. Never NULL, but they may be the same
    const struct ox_mirror_verification *proofs;   // for the rows of `before`
    const struct ox_map *left_behind, *unsearched; // stopped topics with (possible) later records; a text is the advice
    const struct ox_map *relayed;                  // the groups that a promotion takes over
    int64_t now_ms, quiet_ms;                      // for a promotion: see row_explain_direct_write
    const char *stricter;                          // likewise: how the limits here may be below the source's
    const struct ox_mirror_member *members;        // likewise
    size_t n_members;
    // Likewise, with texts. By group: an id that is named after it, and the topics in which it has offsets at the source.
    const struct ox_map *tied_ids, *tied_topics;
    bool serves_schemas;  // the registry's port is on, so the records need the source's SCHEMAS_TOPIC here
    const char *accepted; // kinds of problem, separated by commas, that become warnings
};

// The names of topics are borrowed from the evidence. A zeroed verdict is empty.
struct readiness {
    struct finding {
        const char *kind, *topic; // `topic` may be NULL
        char *message;
        unsigned refuses; // the questions for which it is a problem; 0: it is a warning
    } *findings;
    struct checked_topic {
        const char *name;
        enum ox_mirror_state state;     // that of its worst partition
        uint64_t missing, transactions; // unsigned, because the source's numbers may be anything
    } *topics;
    size_t n_findings, findings_cap, n_topics, topics_cap;
    size_t problems; // among the findings
    bool lagging;    // a topic lacks records
    bool unsettled;  // or an end is moving or not known, so that watching the source cannot lead to a yes
};

// Returns the warnings, and the problems that the question has. The answer is yes if there is no problem.
struct readiness readiness_check(const struct readiness_input *e);
// True if a list of kinds, which may be NULL, has this one.
bool problem_kinds_have(const char *kinds, const char *kind);
// Appends the kinds of the problems that may be accepted, separated by commas. True if there is no other problem.
bool readiness_name_acceptable(const struct readiness *v, struct ox_str *kinds);
// Frees and zeroes a verdict.
void readiness_fini(struct readiness *v);
// Appends a sentence to `why` if the row has a direct write within quiet_ms, and tells whether it has.
bool row_explain_direct_write(const struct oxk_mirror_record_row *row, int64_t now_ms, int64_t quiet_ms, struct ox_str *why);

#endif
