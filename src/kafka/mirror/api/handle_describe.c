// handle_describe.c - ListMirrors and DescribeMirrors.
#include "kafka/mirror/api/handlers.h"
#include "kafka/security/permit.h"

// What ALTER on the cluster allows on every mirror.
#define MIRROR_CHANGES (1 << OX_ACL_CREATE | 1 << OX_ACL_DELETE | 1 << OX_ACL_ALTER)

struct describing {
    struct ox_kafka_each each;
    struct ox_mirror_describe describe; // first the list, then each mirror
    size_t at;                          // in the response's mirrors
};

static ox_step list_answer(struct ox_seq *s)
{
    struct describing *d = ox_kafka_each_state(s);
    struct ox_kafka_request *r = d->each.r;
    struct oxk_list_mirrors_response *response = r->response;
    response->error_code = kafka_mirror_error(s->err);
    for (size_t i = 0; i < d->describe.n_mirrors; i++) {
        const struct ox_mirror_view *mirror = &d->describe.mirrors[i];
        *OX_KAFKA_APPEND(&r->arena, response, mirrors) = (struct oxk_list_mirrors_response_mirror){
            .mirror_name = ox_kafka_strdup(r, mirror->name),
            .source_bootstrap = ox_kafka_strdup(r, mirror->bootstrap),
            .topic_count = mirror->active_topics,
            .source_cluster_id = ox_kafka_strdup(r, mirror->source_cluster_id),
        };
    }
    ox_mirror_describe_fini(&d->describe);
    return OX_FINISH(s, OX_OK);
}

static void describe_topic(struct ox_kafka_request *r, const struct ox_mirror_topic_view *topic,
                           struct oxk_describe_mirrors_response_topic *out)
{
    out->topic_name = ox_kafka_strdup(r, topic->name);
    for (const struct ox_mirror_partition_view *p = topic->partitions; p < topic->partitions + topic->n_partitions; p++)
        *OX_KAFKA_APPEND(&r->arena, out, partitions) = (struct oxk_describe_mirrors_response_partition){
            .partition_index = p->row.partition,
            .source_offset = p->row.source_end,
            .destination_offset = p->row.end,
            .lag = p->lag.records,
            .state = ox_mirror_state_name((int)p->state),
            .paused = topic->paused,
            .lag_ms = p->lag.ms,
            .error_message = ox_kafka_strdup(r, p->error),
        };
}

static ox_step describe_next(struct ox_seq *s);

static ox_step describe_answer(struct ox_seq *s)
{
    struct describing *d = ox_kafka_each_state(s);
    struct ox_kafka_request *r = d->each.r;
    const struct oxk_describe_mirrors_request *request = r->body;
    struct oxk_describe_mirrors_response *response = r->response;
    struct oxk_describe_mirrors_response_mirror *out = &response->mirrors[d->at++];
    const struct ox_mirror_view *mirror = d->describe.mirrors;
    out->error_code = kafka_mirror_error(s->err);
    if (mirror)
        out->source_cluster_id = ox_kafka_strdup(r, mirror->source_cluster_id);
    if (mirror && request->include_authorized_operations)
        out->authorized_operations =
            1 << OX_ACL_DESCRIBE | (ox_kafka_may(r, OX_ACL_ALTER, OX_ACL_CLUSTER, NULL) ? MIRROR_CHANGES : 0);
    for (size_t i = 0; mirror && i < mirror->n_topics; i++)
        describe_topic(r, &mirror->topics[i], OX_KAFKA_APPEND(&r->arena, out, topics));
    ox_mirror_describe_fini(&d->describe);
    return OX_GOTO(s, describe_next);
}

static ox_step describe_next(struct ox_seq *s)
{
    struct describing *d = ox_kafka_each_state(s);
    const struct oxk_describe_mirrors_response *response = d->each.r->response;
    if (d->at == response->n_mirrors)
        return OX_FINISH(s, OX_OK);
    d->describe = (struct ox_mirror_describe){.mirror = response->mirrors[d->at].mirror_name};
    ox_seq_bind(s, &d->describe.op, "kafka.mirror.describe");
    ox_mirror_describe(d->each.r->server->mirrors, &d->describe);
    return OX_WAIT(s, describe_answer);
}

// The response has no error code of its own, and an empty list would claim that there are no mirrors.
static ox_step describe_select(struct ox_seq *s)
{
    struct describing *d = ox_kafka_each_state(s);
    struct ox_kafka_request *r = d->each.r;
    const struct oxk_describe_mirrors_request *request = r->body;
    struct oxk_describe_mirrors_response *response = r->response;
    OX_CLEANUP(notes_fini)
    struct ox_map seen = {0};
    size_t named = request->n_mirror_names;
    r->disconnect = s->err && !named;
    for (size_t i = 0; i < (named ? named : d->describe.n_mirrors); i++) {
        const char *name = named ? request->mirror_names[i] : ox_kafka_strdup(r, d->describe.mirrors[i].name);
        if (!notes_last(&seen, name))
            OX_KAFKA_APPEND(&r->arena, response, mirrors)->mirror_name = name;
        notes_add(&seen, name, "");
    }
    ox_mirror_describe_fini(&d->describe);
    return OX_GOTO(s, describe_next);
}

static ox_step list_start(struct ox_seq *s)
{
    struct describing *d = ox_kafka_each_state(s);
    d->describe.brief = true;
    ox_seq_bind(s, &d->describe.op, "kafka.mirror.list");
    ox_mirror_describe(d->each.r->server->mirrors, &d->describe);
    return d->each.r->api->key == OX_KAFKA_API_LIST_MIRRORS ? OX_WAIT(s, list_answer) : OX_WAIT(s, describe_select);
}

void kafka_handle_list_mirrors(struct ox_kafka_request *r)
{
    ox_kafka_each(r, sizeof(struct describing), 1, list_start);
}

void kafka_handle_describe_mirrors(struct ox_kafka_request *r)
{
    const struct oxk_describe_mirrors_request *request = r->body;
    struct oxk_describe_mirrors_response *response = r->response;
    int16_t refusal = ox_kafka_permit(r, OX_ACL_CLUSTER, NULL);
    OX_KAFKA_ARRAY(&r->arena, response, mirrors, refusal ? request->n_mirror_names : 0);
    for (size_t i = 0; i < response->n_mirrors; i++) {
        response->mirrors[i].mirror_name = request->mirror_names[i];
        response->mirrors[i].error_code = refusal;
    }
    ox_kafka_each(r, sizeof(struct describing), refusal ? 0 : 1, list_start);
}
