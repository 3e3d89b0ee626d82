// handle_quotas.c - client quotas. The broker has none, and says so.
#include "kafka/admin/handlers.h"

void kafka_handle_describe_client_quotas(struct ox_kafka_request *r)
{
    struct oxk_describe_client_quotas_response *response = r->response;
    response->error_message = NULL;
    ox_kafka_reply(r);
}

void kafka_handle_alter_client_quotas(struct ox_kafka_request *r)
{
    const struct oxk_alter_client_quotas_request *request = r->body;
    struct oxk_alter_client_quotas_response *response = r->response;
    int16_t refusal = ox_kafka_permit(r, OX_ACL_CLUSTER, NULL);
    for (size_t i = 0; i < request->n_entries; i++) {
        const struct oxk_alter_client_quotas_request_entry *wanted = &request->entries[i];
        struct oxk_alter_client_quotas_response_entry *result = OX_KAFKA_APPEND(&r->arena, response, entries);
        result->error_code = (int16_t)(refusal ? refusal : OX_KAFKA_INVALID_REQUEST);
        result->error_message = refusal ? NULL : "Oxbow does not support client quotas.";
        OX_KAFKA_ARRAY(&r->arena, result, entity, wanted->n_entity);
        for (size_t j = 0; j < wanted->n_entity; j++) {
            result->entity[j].entity_type = wanted->entity[j].entity_type;
            result->entity[j].entity_name = wanted->entity[j].entity_name;
        }
    }
    ox_kafka_reply(r);
}
