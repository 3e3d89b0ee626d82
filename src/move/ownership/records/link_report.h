// link_report.h - what a broker publishes about its links, and which brokers should serve according to those reports.
//
// The report is the member "links" of "oxbow" in the registration. It is {} while nothing is wrong.
//
//     {"number":1764460800000,"storage":"default","silent":["b2:8080"],"cut":["b2:8080"],"answers":{"b2:8080":17}}
//
// The reasons are in docs/design/0065-yielding.md.
#ifndef MOVE_OWNERSHIP_RECORDS_LINK_REPORT_H
#define MOVE_OWNERSHIP_RECORDS_LINK_REPORT_H

#include "base/encoding/json.h"

// Each pointer is borrowed from the registration, and NULL if it would be empty.
struct link_report {
    int64_t number;      // rises whenever `storage` or `silent` changes; 0 without either
    const char *storage; // the name of the active storage, if the broker cannot write to it
    json_t *silent;      // the ids of the brokers that do not answer its probes
    json_t *cut;         // those of them that have shown that they are alive
    json_t *answers;     // by broker: the number of the report after which this broker has reached the storage
};

// Reads the report of a registration.
struct link_report link_report_decode(const json_t *registration);
// The value of "links". The caller releases it.
json_t *link_report_encode(const struct link_report *report);

struct link_broker {
    const char *id;
    struct link_report report;
    uint64_t started_ms;
    bool draining;
    bool unfit; // result
};

// Marks the brokers that should own no bundles: those without the storage, and then as few of the others as it finds
// necessary, so that all the rest reach each other. If that would be more than half of the others, it marks none of
// them. The result does not depend on the order.
void link_brokers_judge(struct link_broker *brokers, size_t count);

#endif
