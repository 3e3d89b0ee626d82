// mirrors.c - /admin/v2/mirrors.
#include "admin/http/connection.h"
#include "admin/kafka/job.h"
#include "admin/rest/audit.h"
#include "admin/rest/warning.h"
#include "gen/rest_routes.h"
#include "kafka/mirror/api/description.h"

#define PROPERTIES_MAX 1000u
#define PATTERNS_MAX 100u
#define NAMED_MAX 10u // topics in a warning
#define QUESTION(name) (&(const enum readiness_question){ASK_##name})
#define VERB(name) (&(const enum ox_mirror_verb){OX_MIRROR_##name}) // a route's argument

// ---- describing

#define ROWS_AT_ONCE 200 // topics and partitions in one slice of an answer

// Writes the members of a mirror up to the first of its topics, or else those after the last.
static void description_add_frame(struct mirror_job *job, bool opens)
{
    struct ox_mirror_view bare = job->describe.mirrors[job->written.mirror];
    bare.n_topics = 0;
    json_auto_t *members = ox_mirror_view_encode(&bare, job->describe.brief);
    bool is_first = true, is_after = false;
    admin_adds(job->r, !opens ? "]" : job->written.mirror ? ",{" : "{");
    OX_JSON_MEMBERS(members, name, value) {
        if (strcmp(name, "topics") == 0)
            is_after = true;
        else if (is_after != opens)
            admin_add_member(job->r, is_first, name, value);
        is_first = false;
    }
    admin_adds(job->r, opens ? ",\"topics\":[" : "}");
}

// `patterns` may be NULL. They tell which topics match, so that a client can show what a change of the filters will do.
static void description_add_topic(struct mirror_job *job, const struct ox_mirror_topic_view *topic, struct ox_patterns *patterns)
{
    json_auto_t *out = ox_mirror_topic_view_encode(topic);
    if (patterns)
        json_object_set_new(out, "matches", json_boolean(ox_patterns_test(patterns, topic->name).is_yes));
    admin_adds(job->r, job->written.topic++ ? "," : "");
    admin_add_json(job->r, out);
}

// True once all mirrors have been written.
static bool description_add_slice(struct mirror_job *job, struct ox_patterns *patterns)
{
    for (size_t rows = 0; job->written.mirror < job->describe.n_mirrors;) {
        const struct ox_mirror_view *mirror = &job->describe.mirrors[job->written.mirror];
        if (rows++ >= ROWS_AT_ONCE)
            return false;
        if (job->written.topic == 0)
            description_add_frame(job, true);
        if (job->written.topic < mirror->n_topics) {
            const struct ox_mirror_topic_view *topic = &mirror->topics[job->written.topic];
            rows += topic->partitions ? (size_t)topic->n_partitions : 0;
            description_add_topic(job, topic, patterns);
        }
        if (job->written.topic == mirror->n_topics) {
            description_add_frame(job, false);
            job->written.mirror++;
            job->written.topic = 0;
        }
    }
    return true;
}

// The description is a copy, so the mirrors may change between two slices.
static ox_step describe_write(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    const char *list = admin_query(job->r, "match");
    OX_CLEANUP(ox_patterns_fini)
    struct ox_patterns patterns = {};
    bool is_valid = !list || ox_patterns_init(&patterns, list);
    bool is_whole = is_valid && description_add_slice(job, list ? &patterns : NULL);
    if (!is_valid || ox_patterns_gave_up(&patterns))
        return mirror_job_fail(
            job, OX_E_INVALID,
            "match must be a list of regular expressions that do not take too many steps, separated by commas");
    if (!is_whole)
        return OX_SLEEP(s, 0, describe_write);
    admin_adds(job->r, job->name ? "" : "]");
    admin_added(job->r, HTTP_OK, "application/json");
    return OX_FINISH(s, OX_OK);
}

static ox_step describe_answer(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    admin_adds(job->r, job->name ? "" : "[");
    return describe_write(s);
}

static ox_step describe_start(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    job->describe.current = job->name && admin_query_true(job->r, "current");
    job->describe.brief = !job->name && !admin_query_true(job->r, "details");
    return mirror_job_describe(job, describe_answer);
}

static void mirrors_describe(struct admin_request *r)
{
    mirror_job_start(r, describe_start);
}

// ---- changing

// These return what is wrong with the body, or NULL.
static const char *change_read_config(struct mirror_job *job)
{
    json_t *config = json_object_get(job->body, "config");
    if (!json_is_object(config) || json_object_size(config) > PROPERTIES_MAX)
        return "the body needs \"config\", an object of at most 1,000 properties";
    OX_JSON_MEMBERS(config, key, value) {
        if (!json_is_string(value) && !json_is_null(value))
            return "the value of each property must be a string, or null to remove it";
        // An empty algorithm turns the check of host names off, so null stands for its default.
        const char *removal = strcmp(key, "ssl.endpoint.identification.algorithm") == 0 ? "https" : "";
        ox_kv_add(&job->config, key, json_is_null(value) ? removal : json_string_value(value));
    }
    job->change.replaces_security = ox_json_true(job->body, "replaceSecurity");
    return NULL;
}

static const char *change_read_topics(struct mirror_job *job)
{
    struct ox_mirror_change *change = &job->change;
    json_t *topics = NULL;
    int all = 0, truncate = 0, quotas = 0;
    if (json_unpack(job->body, "{s?o, s?b, s?b, s?b !}", "topics", &topics, "allTopics", &all, "truncate", &truncate,
                    "copyQuotas", &quotas))
        return "the body must be an object with the list \"topics\" and the booleans \"allTopics\", \"truncate\" and "
               "\"copyQuotas\"";
    if (quotas && change->verb != OX_MIRROR_ADD)
        return "only add takes \"copyQuotas\"";
    if (change->verb == OX_MIRROR_ADD ? all : truncate && change->verb != OX_MIRROR_RECOVER)
        return all ? "to add all topics, set " OX_MIRROR_TOPICS_INCLUDE " to .*" : "only add and recover take \"truncate\"";
    change->truncate = truncate;
    change->copies_quotas = quotas;
    return mirror_job_read_topics(job, topics, all);
}

const char *mirror_job_read_patterns(struct mirror_job *job, const json_t *patterns)
{
    if (patterns && (!json_is_array(patterns) || json_array_size(patterns) > PATTERNS_MAX))
        return "\"transactionalIds\" must be a list of at most 100 patterns";
    OX_JSON_EACH(patterns, pattern) {
        if (!json_is_string(pattern))
            return "each of \"transactionalIds\" must be a string";
        ox_kv_add(&job->config, json_string_value(pattern), "");
    }
    return NULL;
}

static const char *change_read_forward(struct mirror_job *job)
{
    json_t *topics = NULL, *patterns = NULL;
    int all = 0, stop = 0, force = 0;
    if (json_unpack(job->body, "{s?o, s?b, s?o, s?b, s?b !}", "topics", &topics, "allTopics", &all, "transactionalIds",
                    &patterns, "stop", &stop, "force", &force))
        return "the body must be an object with the lists \"topics\" and \"transactionalIds\", and the booleans "
               "\"allTopics\", \"stop\" and \"force\"";
    job->change.force = force;
    const char *wrong = mirror_job_read_patterns(job, patterns);
    if (wrong || (stop && job->config.count))
        return wrong ? wrong : "\"transactionalIds\" does not go with \"stop\"";
    job->change.verb = stop ? OX_MIRROR_STOP_FORWARDING : OX_MIRROR_FORWARD;
    return mirror_job_read_topics(job, topics, all);
}

// The warning is dropped if the change fails.
static void change_warn_about_exclusion(const struct mirror_job *job)
{
    const struct mirror *mirror = registry_find(job->server->mirrors, job->name);
    const char *list = ox_kv_find(&job->config, OX_MIRROR_TOPICS_EXCLUDE);
    OX_CLEANUP(ox_patterns_fini)
    struct ox_patterns patterns;
    if (!ox_patterns_init(&patterns, list ? list : ox_kv_find(&job->config, "topics.exclude")) || !mirror)
        return;
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    size_t count = 0;
    PLAN_EACH(&mirror->plan, t)
        if (t->phase < PHASE_STOPPING && ox_patterns_test(&patterns, t->name).is_yes && ++count <= NAMED_MAX)
            ox_str_addf(&text, "%s%s", text.len ? ", " : "the exclusion starts a failover of ", t->name);
    if (count > NAMED_MAX)
        ox_str_addf(&text, " and %zu more", count - NAMED_MAX);
    if (count)
        admin_warn(job->r, text.data);
}

static ox_step change_answer(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    if (job->change.warning)
        admin_warn(job->r, job->change.warning);
    admin_empty(job->r, HTTP_NO_CONTENT);
    return OX_FINISH(s, OX_OK);
}

static ox_step change_start(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    enum ox_mirror_verb verb = *(const enum ox_mirror_verb *)job->r->route->arg;
    const char *wrong = NULL;
    job->change = (struct ox_mirror_change){.verb = verb, .mirror = job->name, .config = &job->config, .all_or_none = true};
    if (verb == OX_MIRROR_CREATE || verb == OX_MIRROR_CONFIGURE)
        wrong = change_read_config(job);
    else if (verb == OX_MIRROR_DELETE)
        job->change.force = admin_query_true(job->r, "force");
    else
        wrong = verb == OX_MIRROR_FORWARD ? change_read_forward(job) : change_read_topics(job);
    if (wrong)
        return mirror_job_fail(job, OX_E_INVALID, wrong);
    if (verb == OX_MIRROR_CONFIGURE)
        change_warn_about_exclusion(job);
    job->change.values = admin_values(job->r);
    ox_seq_bind(s, &job->change.op, "admin.mirror.change");
    ox_mirror_change(job->server->mirrors, &job->change);
    return OX_THEN(s, change_answer);
}

static void mirrors_change(struct admin_request *r)
{
    mirror_job_start(r, change_start);
}

// ---- assessing

#define CLIENT_CHECK_NS OX_SEC

// Only a few assessments run at a time. No event tells of a client's end, because its connection is not read meanwhile.
static void assess_check_client(struct ox_timer *timer)
{
    struct mirror_job *job = CONTAINER_OF(timer, struct mirror_job, client_check);
    const struct http_connection *c = job->r->connection;
    if (!c || ox_stream_peer_ended(c->stream))
        ox_mirror_assess_abandon(job->server->mirrors, &job->assess);
    else
        ox_timer_start(timer, CLIENT_CHECK_NS);
}

static ox_step assess_answer(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    ox_timer_stop(&job->client_check);
    if (s->err)
        return mirror_job_fail(job, s->err, job->assess.why);
    return mirror_job_answer(job, assessment_report_encode(&job->assess.report));
}

// Returns what is wrong with the request, or NULL.
static const char *assess_read(struct mirror_job *job)
{
    json_t *config = NULL;
    if (job->body && json_unpack(job->body, "{s?o !}", "config", &config))
        return "the body must be an object with no other member than \"config\"";
    const char *wrong = config ? change_read_config(job) : NULL;
    if (!wrong && !job->name && job->config.count == 0)
        return "the body needs \"config\", with " OX_MIRROR_BOOTSTRAP;
    job->assess = (struct ox_mirror_assess){.mirror = job->name, .config = &job->config, .id = admin_query(job->r, "id")};
    return wrong ? wrong : mirror_job_read_accepted(job, &job->assess.accepted);
}

static ox_step assess_start(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    const char *wrong = assess_read(job);
    if (wrong)
        return mirror_job_fail(job, OX_E_INVALID, wrong);
    ox_seq_bind(s, &job->assess.op, "admin.mirror.assess");
    ox_mirror_assess(job->server->mirrors, &job->assess);
    ox_timer_init(&job->client_check, s->loop, assess_check_client);
    ox_timer_start(&job->client_check, CLIENT_CHECK_NS);
    return OX_WAIT(s, assess_answer);
}

static void mirrors_assess(struct admin_request *r)
{
    mirror_job_start(r, assess_start);
}

static ox_step assessments_answer(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    return mirror_job_answer(job, ox_mirror_assessments_encode(job->server->mirrors));
}

static void mirrors_list_assessments(struct admin_request *r)
{
    mirror_job_start(r, assessments_answer);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_MIRRORS};
const struct admin_route_table admin_mirrors = {routes, OX_COUNT(routes)};
