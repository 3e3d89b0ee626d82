// site.c - sets one cluster up through REST, and attaches consumers to it.
#include <stdio.h>

#include "client/http/call.h"
#include "mesh.h"

#define ALL_CLUSTERS "[\"east\",\"west\",\"north\"]"

static const char *const site_names[MESH_SITES] = {"east", "west", "north"};

static void site_log(void *ctx, const char *line, unsigned len)
{
    const struct site *s = ctx;
    if (s->mesh->verbose)
        fprintf(stderr, "%s %.*s", s->name, (int)len, line);
}

static json_t *site_call(struct site *s, const char *method, const char *path, const char *body)
{
    struct ox_http_call call = {0};
    char url[128];
    snprintf(url, sizeof url, "http://%s:8080/admin/v2/%s", s->name, path);
    mesh_op(s->mesh, &call.op);
    ox_http_call(ox_sim_net(s->mesh->clients), &call, method, url, body);
    enum ox_err err = ox_sim_wait(s->mesh->sim, &call.op);
    json_t *answer = NULL;
    if (err != OX_OK || (call.status >= 300 && call.status != 409)) // another cluster may have created it
        world_violation(s->world, "%s %s: %s %u %s", method, url, ox_err_name(err), call.status, ox_str_get(&call.body));
    else
        answer = json_loads(ox_str_get(&call.body), 0, NULL);
    ox_http_call_fini(&call);
    return answer;
}

json_t *site_get(struct site *s, const char *path)
{
    return site_call(s, "GET", path, NULL);
}

void site_tell(struct site *s, const char *method, const char *path, const char *body)
{
    json_decref(site_call(s, method, path, body));
}

static void site_register(struct site *s, const char *other)
{
    char path[32], body[128];
    snprintf(path, sizeof path, "clusters/%s", other);
    snprintf(body, sizeof body, "{\"serviceUrl\":\"http://%s:8080\",\"brokerServiceUrl\":\"pulsar://%s:6650\"}", other, other);
    site_tell(s, "PUT", path, body);
}

static void site_set_up(struct site *s)
{
    for (uint32_t i = 1; i < MESH_SITES; i++)
        site_register(s, site_names[(s->index + i) % MESH_SITES]);
    site_tell(s, "PUT", "tenants/geo", "{\"allowedClusters\":" ALL_CLUSTERS "}");
    site_tell(s, "PUT", "namespaces/geo/ns", "{\"replication_clusters\":" ALL_CLUSTERS "}");
    site_tell(s, "POST", "namespaces/geo/ns/deduplication", s->deduplicates ? "true" : "false");
    site_tell(s, "PUT", MESH_TOPIC_PATH "/subscription/auditor", NULL);
    if (s->world->plan.retention) // this cluster keeps nothing for a subscription that does not exist yet
        site_tell(s, "PUT", MESH_TOPIC_PATH "/subscription/failover?replicated=true", NULL);
}

static bool site_is_running(void *ctx)
{
    return ((const struct site *)ctx)->world->now->broker.running;
}

void site_launch(struct mesh *m, uint32_t index)
{
    struct site *s = &m->sites[index];
    *s = (struct site){.mesh = m, .index = index, .name = site_names[index], .deduplicates = mesh_roll(m, 3) > 0};
    s->auditor = (struct auditor){.enabled = mesh_roll(m, 2), .progress.last = OX_MESSAGE_ID_NONE};
    s->log = (struct ox_log){.level = m->verbose ? OX_LOG_DEBUG : OX_LOG_INFO, .write = site_log, .ctx = s};
    s->world = world_new_cluster(m->sim, m->clients, s->name, m->variant, &s->log);
    struct ox_client_config config = {
        .net = ox_sim_net(m->clients), .service_url = s->name, .timeout_ns = 5 * OX_SEC, .patient = true};
    OX_ASSERT(ox_client_new(&config, &s->client) == OX_OK);
    OX_ASSERT(ox_sim_run(m->sim, site_is_running, s, 60 * OX_SEC));
    site_set_up(s);
}

// ---- consumers

static bool attachment_is_closed(const struct attachment *a)
{
    return !a->open.consumer && !ox_op_pending(&a->open.call.op) && !ox_op_pending(&a->close);
}

void attachment_open(struct attachment *a, struct site *s, struct ox_client_consumer_config config)
{
    if (!attachment_is_closed(a))
        return;
    config.topic = MESH_TOPIC;
    config.earliest = true;
    config.owner = s;
    mesh_op(s->mesh, &a->open.call.op);
    ox_client_consumer_open(s->client, &a->open, &config);
}

struct ox_client_consumer *attachment_find(const struct attachment *a)
{
    return ox_op_pending(&a->open.call.op) ? NULL : a->open.consumer;
}

bool attachment_close(struct attachment *a, struct mesh *m)
{
    if (attachment_find(a)) {
        ox_client_consumer_close(a->open.consumer, mesh_op(m, &a->close));
        a->open.consumer = NULL;
    }
    return attachment_is_closed(a);
}
