// obstacles.c - finds what would make each step of a migration fail: copying, forwarding, promotion and write-back.
//
// It runs each command's own checks on the data that assess.c has read, and adds the problems to the report.
#include "kafka/mirror/promote/obstacles.h"

#include "auth/auth.h"
#include "kafka/mirror/assess/assess_int.h"
#include "kafka/mirror/control/configs.h"
#include "kafka/mirror/readiness/readiness.h"
#include "kafka/topics/catalog.h"

// Problems of the readiness check that go away by themselves, once the copy has caught up and the clients have moved.
#define PASSING_KINDS "state, notMirrored, forwarded, activeAtSource, deliveringAtSource"
#define REWORDED_KINDS "acls, quotas, noCopy" // differences.c reports these in its own words
#define FETCH_VERSION_MIN 10
#define TOPICS_AT_ONCE 100
#define GROUP_READ_TEXT "the mirror's user needs the permission Read on the group at the source"

// Does nothing if `text` is NULL. A kind of problem that the operator has accepted is reported as a difference.
static void obstacle_add(struct assessment *a, enum move_step step, const char *kind, const char *subject, const char *text)
{
    bool is_accepted = problem_kinds_have(a->assess->accepted, kind);
    if (text)
        findings_add(is_accepted ? &a->report->differences : &a->report->obstacles[step], kind, subject, "%s", text);
}

// Returns why a topic cannot be copied, or NULL. The trial run of `add` skips the topics that are already in the
// mirror, so their permissions and ids are checked here.
static const char *topic_explain_uncopied(const struct assessment *a, const struct ox_mirror_item *item)
{
    const struct source_topic *t = source_metadata_find(&a->ends.metadata, item->name);
    const struct planned_topic *planned = plan_find(&a->mirror.plan, item->name);
    if (item->err)
        return item->why;
    if (t->unreadable || t->configs_error == OX_KAFKA_TOPIC_AUTHORIZATION_FAILED)
        return source_error_text(OX_KAFKA_TOPIC_AUTHORIZATION_FAILED);
    if (t->error)
        return source_error_text(t->error);
    return plan_is_replaced(planned, t->id) ? "the topic was re-created at the source" : NULL;
}

static void copying_check(struct assessment *a)
{
    if (!versions_have(a->versions.call.response, OX_KAFKA_API_FETCH, FETCH_VERSION_MIN))
        obstacle_add(a, STEP_COPY, "version", NULL, "the source lacks Fetch version 10 (mirroring needs Kafka 2.1 or later)");
    for (size_t i = 0; i < a->change.n_topics; i++)
        obstacle_add(a, STEP_COPY, "topic", a->change.topics[i].name, topic_explain_uncopied(a, &a->change.topics[i]));
    if (a->change.n_topics == 0)
        obstacle_add(
            a, STEP_COPY, "empty",
            NULL, "the mirror's user sees no selected topic that has yet to move. Unless all have moved, check the patterns and its rights");
    else if (!a->ends.metadata.permissions)
        findings_add(&a->report->unknowns[STEP_COPY], "rights", NULL,
                     "before Kafka 2.3, a source does not tell whether the mirror's user has Read on a topic");
}

static void forwarding_check(struct assessment *a)
{
    const char *too_old = forward_explain_versions(a->versions.call.response, false);
    const char *for_transactions = forward_explain_versions(a->versions.call.response, true);
    obstacle_add(a, STEP_FORWARD, "version", NULL, too_old);
    if (!too_old && for_transactions)
        findings_add(&a->report->unknowns[STEP_FORWARD], "transactions", NULL,
                     "%s, and this source cannot list them. Upgrade it if an application uses any", for_transactions);
    if (a->mirror.plan.logs_in && !ox_auth_authorizes(a->all->shard->auth))
        obstacle_add(a, STEP_FORWARD, "authorization", NULL, MIRROR_UNAUTHORIZED_TEXT);
    if (a->brokers.op.err) {
        forward_explain_broker(&a->change, &a->brokers);
        obstacle_add(a, STEP_FORWARD, "broker", NULL, a->change.why);
    }
    if (a->forwarding_limits.op.err)
        obstacle_add(a, STEP_FORWARD, "limits", NULL, a->forwarding_limits.why);
    ASSESSED_EACH(a, t)
        obstacle_add(a, STEP_FORWARD, "topic", t->name, source_topic_explain_unwritable(t));
    OX_MAP_EACH_OF(&a->denied_groups, const struct note, node, group)
        obstacle_add(a, STEP_FORWARD, "group", group->name, GROUP_READ_TEXT);
}

// ---- the promotion

static void notes_take(struct ox_map *notes, const char *name, char *give_text)
{
    if (give_text)
        notes_add(notes, name, give_text);
    ox_free(give_text);
}

// Stores the warnings about topic configs in the status, as a running mirror's coordinator would.
static void status_note_configs(struct assessment *a, const struct source_topic *t)
{
    struct ox_mirror_status *status = &a->mirror.status;
    const struct ox_patterns *excluded = &a->mirror.plan.filters.configs_exclude;
    notes_take(&status->topic_unknowns, t->name, configs_explain_unknown(t, excluded));
    notes_take(&status->topic_omissions, t->name, configs_explain_omitted(&a->ends.metadata, t, excluded));
    notes_take(&status->topic_warnings, t->name, configs_explain_size(a->all, t));
    notes_take(&status->topic_losses, t->name, configs_explain_loss(a->all, t, excluded));
}

static bool status_hides(const struct ox_mirror_status *status, const char *sentence)
{
    for (size_t i = 0; i < OX_MIRROR_HIDDEN_KINDS; i++)
        if (status->hidden[i] && strcmp(status->hidden[i], sentence) == 0)
            return true;
    return false;
}

// Adds a finding of the readiness check to the report: as an obstacle to each step that it blocks, as something that
// the mirror's user cannot see, or else as a difference.
static void report_add_finding(struct assessment *a, const struct finding *f)
{
    bool is_unseen = status_hides(&a->mirror.status, f->message);
    if (!is_unseen && problem_kinds_have(PASSING_KINDS ", " REWORDED_KINDS, f->kind))
        return;
    if (f->refuses & ASK_FORWARD)
        obstacle_add(a, STEP_FORWARD, f->kind, f->topic, f->message);
    if (f->refuses)
        obstacle_add(a, STEP_PROMOTE, f->kind, f->topic, f->message);
    if (is_unseen || !f->refuses)
        findings_add(is_unseen ? &a->report->unseen : &a->report->differences, f->kind, f->topic, "%s", f->message);
}

static void promotion_check(struct assessment *a)
{
    a->mirror.status.asked_source = true;
    struct oxk_mirror_record no_rows = {.rows = &(struct oxk_mirror_record_row){0}};
    const struct mirror_request rows = {.reply = &no_rows, .status = a->mirror.status};
    OX_CLEANUP(readiness_fini)
    struct readiness v = readiness_check(&(struct readiness_input){
        ASK_PROMOTE, &a->mirror.plan, .whole = true, .first = &a->ends, .last = &a->ends, .before = &rows, .after = &rows,
        .quiet_ms = -1, .stricter = a->limits.op.err ? a->limits.why : NULL, .serves_schemas = a->all->schemas.are_served});
    for (size_t i = 0; i < v.n_findings; i++)
        report_add_finding(a, &v.findings[i]);
    // The readiness check reports missing permissions only if it has checked a topic.
    for (size_t i = 0; v.n_topics == 0 && i < OX_MIRROR_HIDDEN_KINDS; i++)
        if (rows.status.hidden[i])
            findings_add(&a->report->unseen, "permissions", NULL, "%s", rows.status.hidden[i]);
    if (!a->limits.op.err && *a->limits.why)
        findings_add(&a->report->unknowns[STEP_PROMOTE], "limits", NULL, "%s", a->limits.why);
}

// ---- the write-back

// A write-back needs the permission to send WriteTxnMarkers. A promotion tests that with a real request, but an
// assessment must not write, so it reads the authorized operations. ClusterAction always suffices; Alter may not.
static void markers_check(struct assessment *a)
{
    int32_t rights = OX_MAX(a->cluster_operations, 0);
    if (!versions_have(a->versions.call.response, OX_KAFKA_API_WRITE_TXN_MARKERS, 1))
        obstacle_add(a, STEP_WRITE_BACK, FILLERS_KIND, NULL, FILLERS_UNOFFERED_TEXT ". " FILLERS_REMEDY);
    else if (rights && !(rights & (1 << OX_ACL_CLUSTER_ACTION | 1 << OX_ACL_ALTER)))
        obstacle_add(a, STEP_WRITE_BACK, FILLERS_KIND, NULL, FILLERS_DENIED_TEXT ". " FILLERS_REMEDY);
    else if (!(rights & 1 << OX_ACL_CLUSTER_ACTION))
        findings_add(
            &a->report->unknowns[STEP_WRITE_BACK], FILLERS_KIND,
            NULL, FILLERS_DENIED_TEXT ". Only a write shows whether its rights suffice: forward one topic, and run `promote --write-back --dry-run`");
}

static void topic_check_write_back(struct assessment *a, const struct source_topic *t)
{
    const struct ox_kafka_topic *copy = ox_kafka_topic_find(a->all->server, t->name);
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv fresh = {0};
    OX_CLEANUP(notes_fini)
    struct ox_map found = {0};
    mirror_translate_configs(t, &a->mirror.plan.filters.configs_exclude, &fresh);
    obstacles_of_topic(t, copy && copy->mirror.read_only ? &copy->configs : &fresh, true, &found);
    OX_MAP_EACH_OF(&found, const struct note, node, obstacle)
        obstacle_add(a, STEP_WRITE_BACK, "topic", t->name, obstacle->name);
    if (t->configs_error)
        findings_add(&a->report->unknowns[STEP_WRITE_BACK], "topic", t->name, "the source does not tell the topic's configs");
}

static void write_back_check_groups(struct assessment *a)
{
    OX_MAP_EACH_OF(&a->mirror.status.groups.denied_shares, const struct note, node, group)
        obstacle_add(a, STEP_WRITE_BACK, "group", group->name, GROUP_READ_TEXT);
    OX_MAP_EACH_OF(&a->denied_groups, const struct note, node, group)
        obstacle_add(a, STEP_WRITE_BACK, "group", group->name, GROUP_READ_TEXT);
}

void assessment_begin_checks(struct assessment *a)
{
    markers_check(a);
    a->unchecked = ox_map_first(&a->ends.metadata.topics);
}

bool assessment_check_topics(struct assessment *a)
{
    for (int count = 0; a->unchecked && count < TOPICS_AT_ONCE; count++, a->unchecked = ox_map_next(a->unchecked)) {
        const struct source_topic *t = CONTAINER_OF(a->unchecked, struct source_topic, node);
        if (t->error || !notes_last(&a->topics, t->name))
            continue;
        status_note_configs(a, t);
        topic_check_write_back(a, t);
    }
    return !a->unchecked;
}

void assessment_find_obstacles(struct assessment *a)
{
    copying_check(a);
    forwarding_check(a);
    promotion_check(a);
    write_back_check_groups(a);
}
