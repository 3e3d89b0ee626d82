// input.h - turns a line or an -m of `produce` into a record, as the command's options say.
#ifndef OXBOWCTL_MESSAGES_INPUT_H
#define OXBOWCTL_MESSAGES_INPUT_H

#include "oxbowctl/messages/schemas.h"

struct ctl_input;

// Zero it before each use.
struct ctl_input_record {
    struct ox_str fields[CTL_FIELDS];
    bool has[CTL_FIELDS]; // false for null
    bool is_key_base64;   // the key is bytes, and stands here in base64
    struct ox_kv properties;
    int64_t partition; // -1 unless it is kept
    int64_t time_ms;   // 0 unless it is kept
};

// Checks the options and fetches the schemas. Returns the exit status, after printing the cause of a failure.
int ctl_input_new(const struct ctl *ctl, struct ctl_input **ret);
// Frees it. NULL is allowed.
void ctl_input_free(struct ctl_input *in);
// True if each line is JSON, so that white space has no meaning.
bool ctl_input_is_json(const struct ctl_input *in);
// Fills the record, or appends the cause of a failure to `why`. It warns once of plain data on a topic with a schema.
// It blocks while it asks the schema registry.
bool ctl_input_read(struct ctl_input *in, const char *text, size_t len, struct ctl_input_record *record,
                    struct ox_str *why) OX_CHECKED;
// Frees a record's members, also after a failure.
void ctl_input_record_fini(struct ctl_input_record *record);

#endif
