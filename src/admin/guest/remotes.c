// remotes.c - connects to each cluster to which a namespace replicates, as a replicator would.
#include "admin/guest/remotes.h"

#include "base/mem.h"
#include "replication/replication.h"

struct trial {
    struct ox_seq seq;
    struct ox_shard *shard;
    struct guest_remotes *remotes;
    const char *ns;
    const char *cluster; // being tried
    size_t next;         // in remotes->clusters
    struct ox_meta_get policies;
    struct ox_replication_probe probe;
};

static ox_step trial_next(struct ox_seq *s);

static struct trial *trial_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct trial, seq);
}

// A cluster that is down is no obstacle, because its backlog is kept. `failure` is empty if it has answered.
static void trial_advise(struct trial *t, const char *failure)
{
    struct guest_report *r = t->remotes->report;
    OX_CLEANUP(ox_free_ptr)
    char *cluster = guest_dup_shown(t->cluster);
    struct guest_finding finding = {.subject = cluster, .advisory = true};
    finding.remedy = "make sure that every guest can reach that cluster";
    if (*failure && guest_report_is_new(r, "remote failure\n%s\n%s", cluster, failure))
        guest_report_add(r, finding, "messages for this cluster would stay in the backlog: %s", failure);
    finding.remedy = "let them reach every guest, and put Oxbow's URLs into their record of this cluster before you "
                     "stop Pulsar's brokers";
    if (guest_report_is_new(r, "remote\n%s", cluster))
        guest_report_add(r, finding, "the brokers of %s will replicate to the guests, which this check cannot try", cluster);
    finding.subject = "geo-replication";
    finding.remedy = "use persistent topics for messages that other clusters need";
    if (guest_report_is_new(r, "%s", finding.subject))
        guest_report_add(r, finding, "Oxbow does not replicate non-persistent topics");
}

static ox_step trial_probed(struct ox_seq *s)
{
    struct trial *t = trial_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *why = guest_dup_shown(ox_str_get(&t->probe.why));
    ox_str_fini(&t->probe.why);
    if (s->err == OX_E_UNSUPPORTED || s->err == OX_E_ACCESS || s->err == OX_E_TLS) {
        OX_CLEANUP(ox_free_ptr)
        char *reason = ox_asprintf("its geo-replication would stop: %s", why);
        json_array_insert_new(t->remotes->refusals, 0,
                              json_pack("{s:s, s:o}", "subject", t->ns, "reason", ox_json_string(reason)));
    } else {
        if (s->err == OX_E_TIMEOUT) // one that answers is asked for each namespace, because permissions differ
            ox_kv_set(&t->remotes->silent, t->cluster, "");
        trial_advise(t, why);
    }
    return OX_GOTO(s, trial_next);
}

static ox_step trial_next(struct ox_seq *s)
{
    struct trial *t = trial_of(s);
    if (t->next == t->remotes->clusters.count)
        return OX_FINISH(s, OX_OK);
    t->cluster = t->remotes->clusters.pairs[t->next++].key;
    if (ox_kv_find(&t->remotes->silent, t->cluster))
        return OX_GOTO(s, trial_next);
    OX_CLEANUP(ox_free_ptr)
    char *topic = ox_asprintf("persistent://%s/__change_events", t->ns);
    ox_seq_bind(s, &t->probe.op, "guest.remotes.probe");
    ox_replication_probe(t->shard, &t->probe, t->cluster, topic);
    return OX_WAIT(s, trial_probed);
}

static ox_step trial_policies_read(struct ox_seq *s)
{
    struct trial *t = trial_of(s);
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err); // the inspection has judged that
    json_auto_t *policies = ox_json_parse_take(&t->policies.value);
    OX_JSON_EACH(json_object_get(policies, "replication_clusters"), name)
        if (json_is_string(name))
            ox_kv_set(&t->remotes->clusters, json_string_value(name), "");
    (void)ox_kv_remove(&t->remotes->clusters, t->shard->config.cluster);
    return OX_GOTO(s, trial_next);
}

static ox_step trial_start(struct ox_seq *s)
{
    struct trial *t = trial_of(s);
    ox_seq_bind(s, &t->policies.op, "guest.remotes.policies");
    ox_meta_getf(t->shard->meta, &t->policies, "/admin/policies/%s", t->ns);
    return OX_WAIT(s, trial_policies_read);
}

static void trial_free(struct ox_seq *s)
{
    ox_free(trial_of(s));
}

void guest_remotes_check(struct ox_shard *sh, struct guest_remotes *remotes, const char *ns)
{
    struct trial *t = ox_malloc(sizeof *t);
    *t = (struct trial){.shard = sh, .remotes = remotes, .ns = ns};
    ox_seq_start_op(&t->seq, sh->loop, &remotes->op, "guest.remotes", trial_start, trial_free);
}

void guest_remotes_fini(struct guest_remotes *remotes)
{
    ox_kv_fini(&remotes->clusters);
    ox_kv_fini(&remotes->silent);
}
