// handle_access.c - ACLs and client quotas. The broker has neither, and says so.
#include "kafka/admin/handlers.h"

#define NO_AUTHORIZER "Authorization is not enabled on this broker."

void kafka_handle_describe_acls(struct ox_kafka_request *r)
{
    struct oxk_describe_acls_response *response = r->response;
    response->error_code = OX_KAFKA_SECURITY_DISABLED;
    response->error_message = NO_AUTHORIZER;
    ox_kafka_reply(r);
}

void kafka_handle_create_acls(struct ox_kafka_request *r)
{
    const struct oxk_create_acls_request *request = r->body;
    struct oxk_create_acls_response *response = r->response;
    OX_KAFKA_ARRAY(&r->arena, response, results, request->n_creations);
    for (size_t i = 0; i < request->n_creations; i++)
        response->results[i] = (struct oxk_create_acls_response_result){OX_KAFKA_SECURITY_DISABLED, NO_AUTHORIZER};
    ox_kafka_reply(r);
}

void kafka_handle_delete_acls(struct ox_kafka_request *r)
{
    const struct oxk_delete_acls_request *request = r->body;
    struct oxk_delete_acls_response *response = r->response;
    OX_KAFKA_ARRAY(&r->arena, response, filter_results, request->n_filters);
    for (size_t i = 0; i < request->n_filters; i++) {
        response->filter_results[i].error_code = OX_KAFKA_SECURITY_DISABLED;
        response->filter_results[i].error_message = NO_AUTHORIZER;
    }
    ox_kafka_reply(r);
}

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
    for (size_t i = 0; i < request->n_entries; i++) {
        const struct oxk_alter_client_quotas_request_entry *wanted = &request->entries[i];
        struct oxk_alter_client_quotas_response_entry *result = OX_KAFKA_APPEND(&r->arena, response, entries);
        result->error_code = OX_KAFKA_INVALID_REQUEST;
        result->error_message = "Oxbow does not support client quotas.";
        OX_KAFKA_ARRAY(&r->arena, result, entity, wanted->n_entity);
        for (size_t j = 0; j < wanted->n_entity; j++) {
            result->entity[j].entity_type = wanted->entity[j].entity_type;
            result->entity[j].entity_name = wanted->entity[j].entity_name;
        }
    }
    ox_kafka_reply(r);
}
