// assess.c - reads what the checks need, stage by stage.
#include "kafka/mirror/assess/assess_int.h"
#include "kafka/mirror/relay/relay.h"
#include "kafka/mirror/sync/group_configs.h"
#include "kafka/mirror/sync/unmirrored.h"

#define ASSESSMENTS_MAX 4u // on one broker, because each holds the configs of all its topics
#define BROKERS_MAX 1000u  // as for the sync of groups

static struct assessment *assessment_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct assessment, seq);
}

static ox_step assessment_fail(struct assessment *a, enum ox_err err, const char *why)
{
    EXPLAIN(a->assess, "%s", why);
    return OX_FINISH(&a->seq, err);
}

static ox_step assessment_end(struct assessment *a)
{
    if (a->is_abandoned)
        return assessment_fail(a, OX_E_CANCELED, "the assessment has ended, because its client has closed the connection");
    return OX_FINISH(&a->seq, a->all->running ? OX_OK : OX_E_SHUTDOWN);
}

// A misspelt property is often the cause.
static ox_step assessment_lack_source(struct assessment *a, const char *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_str_adds(&text, why);
    advice_add_spelling(&a->mirror.plan.config, &text);
    findings_add(&a->report->obstacles[STEP_COPY], "source", NULL, "%s", ox_str_get(&text));
    return assessment_end(a);
}

// ---- the steps, last to first

static ox_step assessment_judge(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    struct source_facts *facts = &a->report->source;
    if (!a->all->running || a->is_abandoned)
        return assessment_end(a);
    if (!assessment_check_topics(a))
        return OX_SLEEP(s, 0, assessment_judge);
    facts->cluster_id = ox_strdup(a->listing.listing->cluster_id);
    facts->product = product_guess(a);
    facts->release = product_release(a->versions.call.response);
    assessment_find_obstacles(a);
    assessment_find_differences(a);
    return assessment_end(a);
}

static ox_step assessment_check(struct ox_seq *s)
{
    assessment_begin_checks(assessment_of(s));
    return assessment_judge(s);
}

static ox_step assessment_count(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    a->stage = ASSESS_SIZES;
    ox_seq_bind(s, &a->op, "mirror.assess.inventory");
    inventory_start(a, &a->op);
    return OX_WAIT(s, assessment_check);
}

static ox_step assessment_read_cluster(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    if (!a->all->running || a->is_abandoned)
        return assessment_end(a);
    ox_seq_bind(s, &a->op, "mirror.assess.cluster");
    cluster_read_start(a, &a->op);
    return OX_WAIT(s, assessment_count);
}

static ox_step assessment_ask_brokers(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    if (!a->all->running || a->is_abandoned)
        return assessment_end(a);
    ox_seq_bind(s, &a->brokers.op, "mirror.assess.brokers");
    relays_ask_members(a->all, &a->brokers);
    return OX_WAIT(s, assessment_read_cluster);
}

// `forward` compares some of the limits that `promote` does.
static ox_step assessment_compare_for_forwarding(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    if (!s->err)
        return OX_GOTO(s, assessment_ask_brokers);
    a->forwarding_limits = (struct limits_check){.mirror = a->mirror.name, .topics = &a->topics};
    ox_seq_bind(s, &a->forwarding_limits.op, "mirror.assess.forwarding_limits");
    limits_check_start(a->all, &a->forwarding_limits, a->trial.source);
    return OX_WAIT(s, assessment_ask_brokers);
}

static ox_step assessment_compare_limits(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    a->stage = ASSESS_LIMITS;
    OX_MAP_EACH_OF(&a->groups, const struct note, node, group)
        homes_add_group(&a->mirror.plan.homes, group->name)->promoting = true;
    a->limits = (struct limits_check){
        .mirror = a->mirror.name, .topics = &a->topics, .plan = &a->mirror.plan, .findings = json_object()};
    ox_seq_bind(s, &a->limits.op, "mirror.assess.limits");
    limits_check_start(a->all, &a->limits, a->trial.source);
    return OX_WAIT(s, assessment_compare_for_forwarding);
}

static ox_step assessment_read_quotas(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    ox_seq_bind(s, &a->sync.op, "mirror.assess.quotas");
    ox_kafka_sync_quotas(a->all->server, &a->sync, a->listing.listing->cluster_id);
    return OX_WAIT(s, assessment_compare_limits);
}

static ox_step assessment_read_acls(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    ox_seq_bind(s, &a->sync.op, "mirror.assess.acls");
    ox_kafka_sync_acls(a->all->server, &a->sync);
    return OX_WAIT(s, assessment_read_quotas);
}

static ox_step assessment_probe(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    a->stage = ASSESS_RIGHTS;
    ox_seq_bind(s, &a->sync.op, "mirror.assess.visibility");
    ox_kafka_probe_visibility(a->all->server, &a->sync, &a->mirror.plan);
    return OX_WAIT(s, assessment_read_acls);
}

static ox_step assessment_take_groups(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    if (a->read.brokers)
        return OX_SLEEP(s, OX_FOREVER, assessment_take_groups);
    for (size_t i = 0; i < a->read.offsets.count; i++)
        notes_add(&a->groups, a->read.offsets.items[i].group, "");
    unmirrored_check_changelogs(&a->read, &a->read.offsets, a->listing.listing);
    group_offsets_fini(&a->read.offsets);
    ox_seq_bind(s, &a->op, "mirror.assess.group_configs");
    group_configs_copy(&a->read, &a->op);
    return OX_WAIT(s, assessment_probe);
}

// A topic that `add` refuses joins the plan too, so that one report has its obstacles to all steps.
static void assessment_prepare_sync(struct assessment *a)
{
    struct plan *plan = &a->mirror.plan;
    a->sync = (struct ox_mirror_sync){.mirror = a->mirror.name,
                                      .filters = &plan->filters,
                                      .source = a->trial.source,
                                      .dry_run = true,
                                      .rights = &a->rights,
                                      .status = &a->mirror.status};
    a->sync.copies = ox_calloc(ox_map_count(&a->topics), sizeof *a->sync.copies);
    ASSESSED_EACH(a, t) {
        struct ox_mirror_sync_topic *copy = &a->sync.copies[a->sync.n_copies++];
        *copy = (struct ox_mirror_sync_topic){.name = t->name, .id = t->id, .n_partitions = t->n_partitions};
        ox_map_put_str(&a->sync.topics, &copy->node, copy->name);
        if (!plan_find(plan, t->name))
            plan_add(plan, t->name)->partitions = t->n_partitions;
    }
}

static ox_step assessment_read_groups(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    const struct oxk_metadata_response *listing = a->listing.listing;
    if (s->err)
        return assessment_lack_source(a, *a->change.why ? a->change.why : ox_err_text(s->err));
    a->stage = ASSESS_GROUPS;
    assessment_prepare_sync(a);
    a->read =
        (struct group_read){.server = a->all->server, .sync = &a->sync, .report = &a->mirror.status.groups, .waiter = s};
    for (size_t i = 0; i < listing->n_brokers; i++)
        group_read_broker(&a->read, listing->brokers[i].node_id);
    return OX_GOTO(s, assessment_take_groups);
}

// The offsets have come from every leader, so a broker that cannot be reached shows here.
static ox_step assessment_try_adding(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    if (s->err || *a->ends.why)
        return assessment_lack_source(a, a->ends.why);
    a->change = (struct ox_mirror_change){.verb = OX_MIRROR_ADD, .mirror = a->mirror.name};
    a->change.topics = ox_calloc(ox_map_count(&a->topics), sizeof *a->change.topics);
    OX_MAP_EACH_OF(&a->topics, const struct note, node, topic)
        a->change.topics[a->change.n_topics++].name = topic->name;
    ox_seq_bind(s, &a->op, "mirror.assess.add");
    change_try_add(&a->mirror, &a->change, &a->op);
    return OX_WAIT(s, assessment_read_groups);
}

static void assessment_choose_topics(struct assessment *a)
{
    const struct oxk_metadata_response *listing = a->listing.listing;
    PLAN_EACH(&a->mirror.plan, t)
        if (t->phase < PHASE_STOPPING)
            notes_add(&a->topics, t->name, "");
    for (size_t i = 0; i < listing->n_topics; i++)
        if (listing->topics[i].name && plan_selects(&a->mirror.plan, listing->topics[i].name))
            notes_add(&a->topics, listing->topics[i].name, "");
}

static ox_step assessment_read_topics(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    if (s->err)
        return assessment_lack_source(a, a->versions.why);
    a->stage = ASSESS_TOPICS;
    a->report->source.round_trip_ms = (int64_t)((ox_now_ns(s->loop) - a->asked_ns) / OX_MS);
    assessment_choose_topics(a);
    a->ends.metadata = (struct source_metadata){.all = true, .configs = true, .permissions = true, .defaults = true};
    OX_MAP_EACH_OF(&a->topics, const struct note, node, topic)
        source_metadata_want(&a->ends.metadata, topic->name);
    source_metadata_want(&a->ends.metadata, SCHEMAS_TOPIC);
    ox_seq_bind(s, &a->ends.op, "mirror.assess.topics");
    source_offsets_start(&a->ends, ox_source_ref(a->trial.source));
    return OX_WAIT(s, assessment_try_adding);
}

static ox_step assessment_ask_versions(struct ox_seq *s)
{
    static const struct oxk_api_versions_request request = {.client_software_name = "oxbow", .client_software_version = "1"};
    struct assessment *a = assessment_of(s);
    const struct oxk_metadata_response *listing = a->listing.listing;
    if (s->err)
        return assessment_lack_source(a, a->listing.why);
    if (change_check_cluster(a->all, &a->change, listing->cluster_id))
        return assessment_lack_source(a, a->change.why);
    if (listing->n_brokers == 0 || listing->n_brokers > BROKERS_MAX)
        return assessment_lack_source(a, "the source lists no broker, or more than 1,000");
    a->asked_ns = ox_now_ns(s->loop);
    a->versions = (struct ox_source_call){.key = OX_KAFKA_API_API_VERSIONS, .version_max = 3, .node = OX_SOURCE_ANY};
    ox_seq_bind(s, &a->versions.op, "mirror.assess.versions");
    ox_source_call(a->trial.source, &a->versions, &request);
    return OX_WAIT(s, assessment_read_topics);
}

static enum ox_err assessment_plan(struct assessment *a, const struct mirror *existing)
{
    struct plan *plan = &a->mirror.plan;
    if (existing)
        plan_copy(plan, &existing->plan);
    a->change =
        (struct ox_mirror_change){.verb = existing ? OX_MIRROR_CONFIGURE : OX_MIRROR_CREATE, .config = a->assess->config};
    enum ox_err err = change_edit_config(&a->change, plan);
    if (err)
        return err;
    if (!plan->filters.topics_include.any && ox_map_count(&plan->topics) == 0) {
        ox_kv_set(&plan->config, OX_MIRROR_TOPICS_INCLUDE, ".*");
        ox_patterns_fini(&plan->filters.topics_include);
        ox_patterns_init(&plan->filters.topics_include, ".*");
    }
    OX_MAP_EACH_OF(&plan->topics, struct planned_topic, node, t)
        if (ox_patterns_test(&plan->filters.topics_exclude, t->name).is_yes)
            plan_remove(plan, t);
    return OX_OK;
}

static ox_step assessment_connect(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    const struct mirror *existing = registry_find(a->all, a->mirror.name);
    if (!a->all->running || a->is_abandoned)
        return assessment_end(a);
    if (!existing && a->assess->config->count == 0)
        return assessment_fail(a, OX_E_NOT_FOUND, "no mirror has this name");
    if (existing && !existing->plan.cluster_id)
        return assessment_fail(a, OX_E_INVALID, "this broker cannot use the mirror's properties: see its log");
    enum ox_err err = assessment_plan(a, existing);
    if (err)
        return assessment_fail(a, err, a->change.why);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (ox_source_new(a->all->server, &a->mirror.plan.config, a->mirror.plan.cluster_id, &a->trial.source, &why))
        return assessment_lack_source(a, ox_str_get(&why));
    a->mirror.source = a->trial.source;
    a->listing.all = true;
    ox_seq_bind(s, &a->listing.op, "mirror.assess.listing");
    source_metadata_start(&a->listing, a->trial.source);
    return OX_WAIT(s, assessment_ask_versions);
}

static ox_step assessment_start(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    if (a->all->assessments.count > ASSESSMENTS_MAX)
        return assessment_fail(a, OX_E_BUSY, "four assessments are running on this broker: wait until one has ended");
    ox_seq_bind(s, &a->op, "mirror.assess.plans");
    registry_sync(a->all, &a->op);
    return OX_THEN(s, assessment_connect);
}

static void assessment_done(struct ox_seq *s)
{
    struct assessment *a = assessment_of(s);
    ox_list_remove(&a->all->assessments, &a->trial.link);
    OX_MAP_EACH(&a->sync.topics, n)
        ox_map_remove(&a->sync.topics, n);
    ox_free(a->sync.copies);
    ox_free(a->change.topics);
    json_decref(a->brokers.result);
    json_decref(a->limits.findings);
    rights_fini(&a->rights);
    settings_fini(a);
    ox_arena_fini(&a->arena);
    notes_fini(&a->transactional_ids);
    notes_fini(&a->topics);
    notes_fini(&a->groups);
    notes_fini(&a->scram_users);
    notes_fini(&a->denied_groups);
    source_metadata_fini(&a->listing);
    source_metadata_fini(&a->ends.metadata);
    ox_kafka_call_fini(&a->versions.call);
    status_fini(&a->mirror.status);
    plan_fini(&a->mirror.plan);
    ox_free(a->mirror.name);
    ox_source_unref(a->trial.source);
    ox_kafka_release(a->all->server);
    ox_free(a);
}

void ox_mirror_assess(struct ox_mirrors *m, struct ox_mirror_assess *assess)
{
    struct assessment *a = ox_malloc(sizeof *a);
    a->all = a->mirror.all = m;
    a->assess = assess;
    ox_arena_init(&a->arena, SIZE_MAX);
    a->report = &assess->report;
    a->mirror.name = ox_strdup(assess->mirror ? assess->mirror : "(assessment)"); // no mirror can have that name
    ox_kafka_hold(m->server);
    ox_list_push_back(&m->assessments, &a->trial.link);
    ox_seq_start_op(&a->seq, m->loop, &assess->op, "mirror.assess", assessment_start, assessment_done);
}

void ox_mirror_assess_abandon(struct ox_mirrors *m, const struct ox_mirror_assess *assess)
{
    OX_LIST_EACH_OF(&m->assessments, struct assessment, trial.link, a) {
        if (a->assess == assess) {
            a->is_abandoned = true;
            ox_source_close(a->trial.source);
        }
    }
}

json_t *ox_mirror_assessments_encode(struct ox_mirrors *m)
{
    static const char *const doings[ASSESS_STAGES] = {"connecting",
                                                      "reading the topics",
                                                      "reading the groups",
                                                      "reading the ACLs and quotas",
                                                      "comparing the settings",
                                                      "reading the sizes"};
    json_t *out = json_array();
    OX_LIST_EACH_OF(&m->assessments, const struct assessment, trial.link, a)
        json_array_append_new(out, json_pack("{s:o, s:i, s:i, s:s}", "id", ox_json_string(a->assess->id), "stage",
                                             a->stage + 1, "stages", ASSESS_STAGES, "doing", doings[a->stage]));
    return out;
}
