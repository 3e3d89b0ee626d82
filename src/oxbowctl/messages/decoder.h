// decoder.h - `consume --decode`: keys and values as JSON, with schemas from the schema registry.
#ifndef OXBOWCTL_MESSAGES_DECODER_H
#define OXBOWCTL_MESSAGES_DECODER_H

#include "oxbowctl/messages/schemas.h"
#include "wire/records/batch.h"

struct ctl_decoder;

// A decoder for the command's topic. NULL: the registry does not answer, and the cause was printed.
struct ctl_decoder *ctl_decoder_new(const struct ctl *ctl);
// Frees it. Returns `status`, or CTL_FAILED with a message if something could not be decoded.
int ctl_decoder_end(struct ctl_decoder *d, int status);
// Appends the JSON member "key" or "payload", and another with its schema's id or the cause of a failure. `headers` are
// in Kafka's encoding. It blocks while it fetches a schema. Without a decoder, it appends only the plain member.
void ctl_decoder_add_member(struct ctl_decoder *d, struct ox_str *line, enum ctl_field field, struct ox_span bytes,
                            struct ox_span headers);

#endif
