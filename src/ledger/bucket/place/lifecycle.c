// lifecycle.c - finds rules that expire the place's objects, deleted objects that are kept, and a lost identity.
//
// The bucket's rules give the whole answer, but the credentials need not allow reading them. The server also says of
// each object that is put or read whether it expires. So an empty prefix then gets a test object of each kind, and in a
// prefix that is in use, some objects are read.
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "bucket/check.h"
#include "bucket/retry.h"
#include "ledger/bucket/format/key.h"
#include "ledger/bucket/place/parts.h"

#define WATCH_INTERVAL_NS (300 * OX_SEC)
#define BEGINNINGS BP_IDENTITY_KEY " claim/ a/ c/ d/ h/ j/ m/ n/"
#define DAY_MS (UINT64_C(24) * 3600 * 1000)
#define TOKEN_WARNING_DAYS 7
#define ARCHIVE_WHY                                                                                                   \
    "a lifecycle rule of the bucket archives objects under this prefix, which makes messages unreadable; remove the " \
    "rule"
#define SOFT_DELETE_WHY "the bucket has soft delete on, so deleted objects stay on the bill; turn it off"

// Any key directly in m/ would count as another cluster's mark.
static const struct probe_kind {
    const char *beginning;
    bool large;
} probe_kinds[] = {{BP_IDENTITY_KEY "-", false},
                   {"claim/", false},
                   {"a/", false},
                   {"c/", false},
                   {"d/", false},
                   {"h/", false},
                   {"j/", false},
                   {"m/start/", false},
                   {"n/", false},
                   {"s/", false},
                   {"c/", true},
                   {"j/", true}};

struct inspection {
    struct bp_job job;
    char *why; // NULL unless the prefix is empty
    struct ox_bucket_call call;
    size_t next; // index of a kind of probe, or of a sample
    char probe[BP_KEY_BYTES];
    struct ox_buf zeros;
    struct ox_str check_why;
    char samples[3][OX_BUCKET_KEY_BYTES_MAX + 1]; // the identity, the key that was known to expire, and a chunk
};

static char *expiring_key(const struct bp_place *p)
{
    return ox_bucket_retry_seen(p->bucket)->expiring;
}

static char *expiry_dup(const struct bp_place *p)
{
    if (!p->rules.expires && !*expiring_key(p))
        return NULL;
    return ox_asprintf(
        "a lifecycle rule of the bucket expires objects under this prefix, which destroys messages; remove "
        "the rule%s%s, or limit it to other prefixes",
        *p->rules.rule ? " with the ID " : "", p->rules.rule);
}

// ---- an empty prefix

static ox_step probe_put(struct ox_seq *s);

static ox_step probe_delete(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.delete");
    ox_bucket_delete(v->job.place->bucket, &v->call);
    return OX_THEN(s, probe_put);
}

// A server may tell of an expiry only when the object is read.
static ox_step probe_get(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    ox_buf_unref(&v->zeros);
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.read");
    ox_bucket_get(v->job.place->bucket, &v->call, 0, 1);
    return OX_THEN(s, probe_delete);
}

static ox_step probe_put(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    struct bp_place *p = v->job.place;
    OX_CLEANUP(ox_free_ptr)
    char *expiry = expiry_dup(p);
    if (expiry)
        return OX_FINISH(s, ox_bucket_explain(&v->call, OX_E_BUCKET_MISCONFIGURED, "%s", expiry));
    if (p->rules.rules_known || v->next == OX_COUNT(probe_kinds))
        return OX_FINISH(s, OX_OK);
    const struct probe_kind *kind = &probe_kinds[v->next++];
    size_t bytes = kind->large ? p->config.chunk_bytes : 1;
    OX_CLEANUP(ox_free_ptr)
    char *zeros = ox_malloc(bytes);
    v->zeros = ox_buf_copy(zeros, bytes);
    snprintf(v->probe, sizeof v->probe, "%s" BP_EXPIRY_PROBE "%016" PRIx64, kind->beginning, bp_random(p));
    v->call.key = v->probe;
    v->call.traffic = OX_BUCKET_BACKGROUND;
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.put");
    ox_bucket_put(p->bucket, &v->call, &v->zeros, 1);
    return OX_THEN(s, probe_get);
}

// ---- a prefix in use

// The warning ends only if no other call has seen an expiry in the meantime.
static ox_step sample_get(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND && s->err != OX_E_END_OF_FILE)
        return OX_FINISH(s, s->err);
    if (v->next == 1) {
        v->job.place->lacks_identity = s->err == OX_E_NOT_FOUND && !v->job.place->owes_identity;
        if (s->err == OX_E_NOT_FOUND)
            return OX_FINISH(s, OX_E_PLACE_CHANGED);
    }
    if (v->next > 0 && v->call.signs.expires)
        return OX_FINISH(s, OX_OK);
    while (v->next < OX_COUNT(v->samples) && !*v->samples[v->next])
        v->next++;
    if (v->next == OX_COUNT(v->samples)) {
        if (strcmp(expiring_key(v->job.place), v->samples[1]) == 0)
            *expiring_key(v->job.place) = 0;
        return OX_FINISH(s, OX_OK);
    }
    v->call.key = v->samples[v->next++];
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.get");
    ox_bucket_get(v->job.place->bucket, &v->call, 0, 1);
    return OX_WAIT(s, sample_get);
}

static ox_step sample_choose(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    const struct ox_bucket_object *largest = NULL;
    for (size_t i = 0; i < v->call.object_count; i++)
        if (!largest || v->call.objects[i].bytes > largest->bytes)
            largest = &v->call.objects[i];
    snprintf(v->samples[2], sizeof v->samples[2], "%s", largest ? largest->key : "");
    return OX_GOTO(s, sample_get);
}

// ---- both

static ox_step inspection_objects(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    struct bp_place *p = v->job.place;
    if (v->why)
        return OX_GOTO(s, probe_put);
    snprintf(v->samples[0], sizeof v->samples[0], BP_IDENTITY_KEY);
    snprintf(v->samples[1], sizeof v->samples[1], "%s", expiring_key(p));
    if (p->rules.rules_known || !p->bucket->shows_expiry)
        return OX_GOTO(s, sample_get);
    v->call.key = "c/";
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.list");
    ox_bucket_list(p->bucket, &v->call, NULL);
    return OX_THEN(s, sample_choose);
}

static ox_step inspection_versioning_read(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    v->job.place->never_versioned = v->call.signs.never_versioned;
    return OX_GOTO(s, inspection_objects);
}

// The request takes a permission that a broker need not have, so it is left out once a put has shown no version.
static bool place_may_have_versions(const struct bp_place *p)
{
    bool has_put = ox_bucket_retry_counts(p->bucket).put_bytes > 0;
    return p->bucket->shows_versioning && (!has_put || ox_bucket_retry_seen(p->bucket)->versioned);
}

static ox_step inspection_rules_read(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    struct bp_place *p = v->job.place;
    p->rules = v->call.signs;
    if (!place_may_have_versions(p)) {
        p->never_versioned = false;
        return OX_GOTO(s, inspection_objects);
    }
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.versioning");
    ox_bucket_get_versioning(p->bucket, &v->call);
    return OX_THEN(s, inspection_versioning_read);
}

static ox_step inspection_read_rules(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    if (!v->job.place->bucket->has_rules)
        return OX_GOTO(s, inspection_rules_read);
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.rules");
    ox_bucket_get_rules(v->job.place->bucket, &v->call, BEGINNINGS);
    return OX_THEN(s, inspection_rules_read);
}

static ox_step inspection_begin(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    v->call = (struct ox_bucket_call){.traffic = OX_BUCKET_READ, .key = BP_IDENTITY_KEY};
    if (!v->job.place->bucket->shows_soft_delete)
        return OX_GOTO(s, inspection_read_rules);
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.soft_delete");
    ox_bucket_get_soft_delete(v->job.place->bucket, &v->call);
    return OX_WAIT(s, inspection_read_rules);
}

// Where the bucket's settings cannot be read, only the answers to a put and a delete show what it keeps.
static ox_step inspection_try_deletion(struct ox_seq *s)
{
    struct inspection *v = bp_job_of(s);
    struct ox_bucket *bucket = v->job.place->bucket;
    if (bucket->has_rules || !bucket->is_external)
        return OX_GOTO(s, inspection_begin);
    ox_seq_bind(s, &v->call.op, "bucket.lifecycle.check");
    ox_bucket_check(bucket, &v->call.op, &v->check_why);
    return OX_THEN(s, inspection_begin);
}

static void inspection_fini(struct bp_job *job)
{
    struct inspection *v = CONTAINER_OF(job, struct inspection, job);
    if (v->why)
        snprintf(v->why, OX_BUCKET_PLACE_WHY_BYTES, "%s", v->call.why);
    ox_bucket_call_fini(&v->call);
    ox_str_fini(&v->check_why);
    ox_buf_unref(&v->zeros);
}

static struct inspection *inspection_start(struct bp_place *p, struct ox_op *op, ox_step_fn first)
{
    return bp_job_start(p, sizeof(struct inspection), op, "bucket.lifecycle", first, inspection_fini);
}

void bp_lifecycle_admit(struct bp_place *p, struct ox_op *op, char why[OX_BUCKET_PLACE_WHY_BYTES])
{
    inspection_start(p, op, inspection_begin)->why = why;
}

void ox_bucket_place_check_lifecycle(struct ox_place *place, struct ox_op *op)
{
    OX_ASSERT(ox_bucket_place_has_lifecycle(place));
    (void)inspection_start(bp_place_of(place), op, inspection_try_deletion);
}

// ---- warnings

static bool place_is_bucket(const struct ox_place *place)
{
    return place && place->body->mark == bp_mark;
}

static bool place_is_watched(const struct bp_place *p)
{
    return !p->closing && (p->bucket->shows_expiry || p->bucket->is_external);
}

bool ox_bucket_place_has_lifecycle(struct ox_place *place)
{
    return place_is_bucket(place) && place_is_watched(bp_place_of(place));
}

char *ox_bucket_place_expiry_dup(struct ox_place *place)
{
    return ox_bucket_place_has_lifecycle(place) ? expiry_dup(bp_place_of(place)) : NULL;
}

bool ox_bucket_place_hides_rules(struct ox_place *place)
{
    return place_is_bucket(place) && bp_place_of(place)->bucket->is_external && !bp_place_of(place)->rules.rules_known;
}

// Once the token has expired, the refusals say so.
static char *token_warning_dup(uint64_t end_ms, uint64_t now_ms)
{
    if (end_ms <= now_ms || end_ms >= now_ms + TOKEN_WARNING_DAYS * DAY_MS)
        return NULL;
    return ox_asprintf("the SAS token expires within %" PRIu64 " day(s); replace it", (end_ms - now_ms) / DAY_MS + 1);
}

char *ox_bucket_place_warning_dup(struct ox_place *place)
{
    if (!place_is_bucket(place) || bp_place_of(place)->closing)
        return NULL;
    const struct bp_place *p = bp_place_of(place);
    const char *versions = p->rules.rules_known
                               ? "the bucket keeps old versions, so deleted objects stay on the bill; add a lifecycle "
                                 "rule that expires all noncurrent versions"
                               : "the bucket keeps old versions, and the broker cannot read its lifecycle rules; "
                                 "deleted objects stay on the bill unless one expires noncurrent versions";
    const struct ox_bucket_seen *seen = ox_bucket_retry_seen(p->bucket);
    OX_CLEANUP(ox_free_ptr)
    char *expiry = expiry_dup(p);
    OX_CLEANUP(ox_free_ptr)
    char *token = token_warning_dup(seen->token_end_ms, ox_wall_ms(place->loop));
    const char *findings[] = {
        expiry,
        p->rules.archives ? ARCHIVE_WHY : NULL,
        token,
        p->lacks_identity ? OX_BUCKET_PLACE_NO_IDENTITY_WHY : NULL,
        seen->versioned && !p->never_versioned && !p->rules.prunes_versions ? versions : NULL,
        seen->deletion == OX_DELETION_SOFT ? SOFT_DELETE_WHY : NULL,
        p->bucket->warning,
        p->trouble == OX_E_BUCKET_DENIED ? p->trouble_why : NULL, // ox_capacity.why has only its beginning
        seen->refusals[OX_BUCKET_PUT],
        seen->refusals[OX_BUCKET_GET],
        seen->refusals[OX_BUCKET_DELETE],
        seen->refusals[OX_BUCKET_LIST],
    };
    struct ox_str text = {0};
    for (size_t i = 0; i < OX_COUNT(findings); i++)
        if (findings[i] && !strstr(ox_str_get(&text), findings[i]))
            ox_str_addf(&text, "%s%s", text.len ? "; " : "", findings[i]);
    return text.data;
}

struct watch {
    struct bp_job job;
    struct ox_op inspection;
    bool has_warned; // that the rules are hidden
};

static ox_step watch_inspection(struct ox_seq *s);

static ox_step watch_report(struct ox_seq *s)
{
    struct watch *w = bp_job_of(s);
    struct bp_place *p = w->job.place;
    if (bp_stopping(p))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (s->err == OX_OK && !w->has_warned && ox_bucket_place_hides_rules(&p->place)) {
        w->has_warned = true;
        ox_warn(s->loop->log, "bucket.rules.hidden", "place=%s hint=" OX_LOG_Q, p->place.name,
                OX_BUCKET_PLACE_HIDDEN_RULES_WHY);
    }
    OX_CLEANUP(ox_free_ptr)
    char *warning = ox_bucket_place_warning_dup(&p->place);
    if (warning)
        ox_warn(s->loop->log, "bucket.place.warning", "place=%s why=" OX_LOG_Q, p->place.name, warning);
    return OX_PARK(s, &p->sleepers, WATCH_INTERVAL_NS, watch_inspection);
}

static ox_step watch_inspection(struct ox_seq *s)
{
    struct watch *w = bp_job_of(s);
    if (bp_stopping(w->job.place))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    ox_seq_bind(s, &w->inspection, "bucket.lifecycle.inspection");
    (void)inspection_start(w->job.place, &w->inspection, inspection_begin);
    return OX_WAIT(s, watch_report);
}

void bp_lifecycle_watch(struct bp_place *p)
{
    if (place_is_watched(p))
        (void)bp_job_start(p, sizeof(struct watch), NULL, "bucket.lifecycle.watch", watch_inspection, NULL);
}
