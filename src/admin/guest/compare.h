// compare.h - the decisions of a guest's check. They only add to a report.
// docs/reference/configuration.md lists the rules.
#ifndef ADMIN_GUEST_COMPARE_H
#define ADMIN_GUEST_COMPARE_H

#include "admin/guest/report.h"
#include "admin/rest/program.h"
#include "move/ownership/guest.h"

// A Pulsar broker or a guest.
struct guest_side {
    const char *id;
    json_t *settings; // an object of strings, as GET /admin/v2/brokers/configuration/runtime has it
};

// Parses an answer to that request. Returns NULL if it is not a broker's configuration.
json_t *guest_settings_parse(struct ox_buf answer);

// This broker's settings in the same form. The caller releases them.
json_t *guest_settings_new(const struct ox_admin_settings *own);
// A checksum of those of a guest's settings that can block a take, without its own addresses and ports.
uint32_t guest_settings_digest(json_t *settings);

// Judges the load managers that the live Pulsar brokers have registered. Returns their manager.
enum ox_pulsar_manager guest_judge_registry(struct guest_report *r, const struct ox_pulsar_broker *brokers, size_t count);
// If the Pulsar broker uses OpenID Connect, adds the openID settings that the operator has given (an object of strings)
// to its settings, or with NULL reports that they are missing.
void guest_add_openid(struct guest_report *r, struct guest_side pulsar, const json_t *given);
// Reports what a Pulsar broker uses and Oxbow lacks.
void guest_judge_pulsar(struct guest_report *r, struct guest_side pulsar);
// Reports the settings in which a guest differs from a Pulsar broker, except for that of transactions.
void guest_compare(struct guest_report *r, struct guest_side pulsar, struct guest_side guest);
// Reports what keeps a guest from sharing a Pulsar broker's transactions. With `unused`, that blocks no take.
void guest_compare_transactions(struct guest_report *r, struct guest_side pulsar, struct guest_side guest, bool unused);
// Reports a guest that ignores the audience of a token that Pulsar has accepted.
void guest_compare_audience(struct guest_report *r, const char *token, struct guest_side guest);

#endif
