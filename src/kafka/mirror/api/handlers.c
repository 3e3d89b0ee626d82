// handlers.c - mirroring as a service of the Kafka server, and the error codes of its APIs.
#include "kafka/mirror/api/handlers.h"

static const struct ox_kafka_handler handlers[] = {
    {OX_KAFKA_API_CREATE_MIRROR, .handle = kafka_handle_create_mirror},
    {OX_KAFKA_API_DELETE_MIRROR, .handle = kafka_handle_delete_mirror},
    {OX_KAFKA_API_ADD_TOPICS_TO_MIRROR, .handle = kafka_handle_add_topics_to_mirror},
    {OX_KAFKA_API_REMOVE_TOPICS_FROM_MIRROR, .handle = kafka_handle_remove_topics_from_mirror},
    {OX_KAFKA_API_PAUSE_MIRROR_TOPICS, .handle = kafka_handle_pause_mirror_topics},
    {OX_KAFKA_API_RESUME_MIRROR_TOPICS, .handle = kafka_handle_resume_mirror_topics},
    {OX_KAFKA_API_RECOVER_MIRROR_TOPICS, .handle = kafka_handle_recover_mirror_topics},
    {OX_KAFKA_API_LIST_MIRRORS, .handle = kafka_handle_list_mirrors},
    {OX_KAFKA_API_DESCRIBE_MIRRORS, .handle = kafka_handle_describe_mirrors},
    {OX_KAFKA_API_LAST_MIRRORED_OFFSETS, .handle = kafka_handle_last_mirrored_offsets},
    {OX_KAFKA_API_READ_MIRROR_STATES, .handle = kafka_handle_read_mirror_states},
    {OX_KAFKA_API_WRITE_MIRROR_STATES, .handle = kafka_handle_write_mirror_states},
    {OX_KAFKA_API_READ_SHARE_GROUP_STATE, .handle = kafka_handle_read_share_group_state},
};

const struct ox_kafka_service ox_kafka_mirror_service = {
    .handlers = handlers,
    .n_handlers = OX_COUNT(handlers),
    .init = ox_mirrors_init,
    .start = ox_mirrors_start,
    .ready = ox_mirrors_ready,
    .stop = ox_mirrors_stop,
    .fini = ox_mirrors_fini,
};

enum ox_kafka_error kafka_mirror_error(enum ox_err err)
{
    static const enum ox_kafka_error codes[OX_ERR_COUNT] = {
        [OX_E_NOT_FOUND] = OX_KAFKA_RESOURCE_NOT_FOUND,
        [OX_E_TOPIC_NOT_FOUND] = OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
        [OX_E_INVALID_TOPIC_NAME] = OX_KAFKA_INVALID_REQUEST,
        [OX_E_INVALID] = OX_KAFKA_INVALID_REQUEST,
        [OX_E_EXISTS] = OX_KAFKA_TOPIC_ALREADY_EXISTS,
        [OX_E_IDENTITY_MISMATCH] = OX_KAFKA_INCONSISTENT_TOPIC_ID,
        [OX_E_BUSY] = OX_KAFKA_POLICY_VIOLATION,
        [OX_E_CONFLICT] = OX_KAFKA_POLICY_VIOLATION,
        [OX_E_NOT_ALLOWED] = OX_KAFKA_POLICY_VIOLATION,
        [OX_E_NOT_EMPTY] = OX_KAFKA_POLICY_VIOLATION,
        [OX_E_FENCED] = OX_KAFKA_FENCED_LEADER_EPOCH,
        [OX_E_BAD_VERSION] = OX_KAFKA_FENCED_STATE_EPOCH,
        // The source cannot be used with the mirror's properties.
        [OX_E_ACCESS] = OX_KAFKA_INVALID_CONFIG,
        [OX_E_UNSUPPORTED] = OX_KAFKA_INVALID_CONFIG,
        [OX_E_MALFORMED] = OX_KAFKA_INVALID_CONFIG,
        [OX_E_CONNECTION_REFUSED] = OX_KAFKA_BROKER_NOT_AVAILABLE,
        [OX_E_DISCONNECTED] = OX_KAFKA_BROKER_NOT_AVAILABLE,
        [OX_E_TIMEOUT] = OX_KAFKA_REQUEST_TIMED_OUT,
    };
    if (!err || codes[err])
        return codes[err];
    bool retriable = ox_err_class(err) == OX_CLASS_RETRY || ox_err_class(err) == OX_CLASS_REFRESH;
    return retriable ? OX_KAFKA_COORDINATOR_NOT_AVAILABLE : OX_KAFKA_UNKNOWN_SERVER_ERROR;
}
