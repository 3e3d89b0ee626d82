// handlers.h - the APIs of KIP-1279. Any broker serves each of them.
#ifndef KAFKA_MIRROR_API_HANDLERS_H
#define KAFKA_MIRROR_API_HANDLERS_H

#include "kafka/mirror/control/describe.h"
#include "kafka/server/each.h"

extern const struct ox_kafka_service ox_kafka_mirror_service;

// Kafka's code for an error of kafka/mirror. Only codes that stock clients know are used.
enum ox_kafka_error kafka_mirror_error(enum ox_err err);

// handle_change.c
void kafka_handle_create_mirror(struct ox_kafka_request *r);
void kafka_handle_delete_mirror(struct ox_kafka_request *r);
void kafka_handle_add_topics_to_mirror(struct ox_kafka_request *r);
void kafka_handle_remove_topics_from_mirror(struct ox_kafka_request *r);
void kafka_handle_pause_mirror_topics(struct ox_kafka_request *r);
void kafka_handle_resume_mirror_topics(struct ox_kafka_request *r);
void kafka_handle_recover_mirror_topics(struct ox_kafka_request *r);

// handle_describe.c
void kafka_handle_list_mirrors(struct ox_kafka_request *r);
void kafka_handle_describe_mirrors(struct ox_kafka_request *r);

// handle_states.c
void kafka_handle_last_mirrored_offsets(struct ox_kafka_request *r);
void kafka_handle_read_mirror_states(struct ox_kafka_request *r);
void kafka_handle_write_mirror_states(struct ox_kafka_request *r);
void kafka_handle_read_share_group_state(struct ox_kafka_request *r);

#endif
