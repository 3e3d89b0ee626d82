// message_headers.h - a message's metadata as the X-Pulsar-... response headers that Pulsar's admin clients read.
#ifndef ADMIN_TOPIC_MESSAGE_HEADERS_H
#define ADMIN_TOPIC_MESSAGE_HEADERS_H

#include "base/kv.h"
#include "base/pos.h"
#include "wire/message_meta.h"
#include "wire/pulsar_frame.h"

// Adds the headers of bounded size: id, times, sizes and flags.
void admin_message_headers(struct ox_kv *headers, struct ox_pos pos, const struct ox_message_meta *meta,
                           const struct ox_message_view *view);

// Adds the headers whose text the producer chose: properties, keys and names. A key that cannot stand in a header is
// sent in base64 and marked so. Control characters in the other values are escaped.
void admin_message_text_headers(struct ox_kv *headers, const struct ox_message_meta *meta, struct ox_buf metadata);

#endif
