// load_failures.c - short lists of the latest failed loads, for the health check.
#include "broker/core/load_failures.h"

#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "mledger/loss.h"

#define FAILURES_MAX 32U // of each kind
#define FAILURE_LIFE_NS (300 * OX_SEC)

enum failure_kind { FAILURE_NAMESPACE, FAILURE_COORDINATOR, FAILURE_TOPIC, FAILURE_KINDS };

struct load_failure {
    char *name;        // NULL: the slot is free
    const char *why;   // static
    uint64_t until_ns; // 0 in a free slot
};

void load_failures_init(struct ox_shard *sh)
{
    sh->load_failures = ox_calloc(FAILURE_KINDS, FAILURES_MAX * sizeof(struct load_failure));
}

static struct load_failure *failures_of(const struct ox_shard *sh, enum failure_kind kind)
{
    return sh->load_failures + (size_t)kind * FAILURES_MAX;
}

void load_failures_fini(struct ox_shard *sh)
{
    struct load_failure *all = sh->load_failures;
    for (size_t i = 0; i < (size_t)FAILURE_KINDS * FAILURES_MAX; i++)
        ox_free(all[i].name);
    ox_free(all);
}

static void failure_clear(struct load_failure *f)
{
    ox_free(f->name);
    *f = (struct load_failure){0};
}

static void failure_forget(const struct ox_shard *sh, enum failure_kind kind, const char *name)
{
    struct load_failure *all = failures_of(sh, kind);
    for (struct load_failure *f = all; f < all + FAILURES_MAX; f++)
        if (f->name && strcmp(f->name, name) == 0)
            failure_clear(f);
}

static void failure_add(const struct ox_shard *sh, enum failure_kind kind, const char *name, const char *why)
{
    failure_forget(sh, kind, name);
    struct load_failure *all = failures_of(sh, kind);
    struct load_failure *oldest = all;
    for (struct load_failure *f = all; f < all + FAILURES_MAX; f++)
        oldest = f->until_ns < oldest->until_ns ? f : oldest;
    ox_free(oldest->name);
    *oldest = (struct load_failure){ox_strdup(name), why, ox_now_ns(sh->loop) + FAILURE_LIFE_NS};
}

// A lost metadata session and a full disk are not among these: the health check sees them directly, and their end too.
static bool failure_is_of_storage(enum ox_err err)
{
    return ox_ml_is_unreadable(err) || ox_err_class(err) == OX_CLASS_FATAL || err == OX_E_NOT_ENOUGH_BOOKIES;
}

// A topic joins its scope once the policies of its namespace have been read and accepted. A system topic joins without
// the topic policies, so it does not show that other topics can load.
void load_failures_note(const struct ox_topic *t, enum ox_err err, const char *why)
{
    failure_forget(t->shard, FAILURE_TOPIC, t->name.full);
    if ((t->scope && !t->is_system) || err == OX_E_NAMESPACE_NOT_FOUND)
        failure_forget(t->shard, FAILURE_NAMESPACE, t->name.ns);
    if (!t->scope && (failure_is_of_storage(err) || err == OX_E_UNSUPPORTED))
        failure_add(t->shard, FAILURE_NAMESPACE, t->name.ns, why ? why : ox_err_text(err));
    else if (failure_is_of_storage(err))
        failure_add(t->shard, FAILURE_TOPIC, t->name.full, ox_err_text(err));
}

// No client's input reaches a coordinator's load, so the errors that are otherwise a client's mistakes count here.
void load_failures_note_coordinator(struct ox_shard *sh, const char *partition, enum ox_err err, const char *why)
{
    if (failure_is_of_storage(err) || (ox_err_class(err) == OX_CLASS_CLIENT && err != OX_E_TOPIC_NOT_FOUND))
        failure_add(sh, FAILURE_COORDINATOR, partition, why ? why : ox_err_text(err));
    else
        failure_forget(sh, FAILURE_COORDINATOR, partition);
}

// Once another broker owns a topic, no load here would end its failure. That broker reports it if it fails there too.
static bool failure_is_current(const struct ox_shard *sh, enum failure_kind kind, const struct load_failure *f)
{
    if (f->until_ns <= ox_now_ns(sh->loop))
        return false;
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name topic = {0};
    if (kind == FAILURE_NAMESPACE || ox_topic_name_parse(&topic, f->name) != OX_OK)
        return true;
    return ox_owner_check(&sh->owners, &topic).state != OX_OWNER_REMOTE;
}

void load_failures_review(struct ox_shard *sh)
{
    for (enum failure_kind kind = 0; sh->state == OX_SHARD_RUNNING && kind < FAILURE_KINDS; kind++) {
        struct load_failure *all = failures_of(sh, kind);
        for (struct load_failure *f = all; f < all + FAILURES_MAX; f++)
            if (f->name && !failure_is_current(sh, kind, f))
                failure_clear(f);
    }
}

static void failure_describe(const struct ox_shard *sh, enum failure_kind kind, struct ox_str *text)
{
    static const char *const subjects[FAILURE_KINDS] = {"no topic of namespace", "the Kafka coordinator of", "topic"};
    static const char *const verbs[FAILURE_KINDS] = {"loads", "cannot start", "does not load"};
    const struct load_failure *all = failures_of(sh, kind);
    const struct load_failure *latest = NULL;
    for (const struct load_failure *f = all; f < all + FAILURES_MAX; f++)
        if (failure_is_current(sh, kind, f) && (!latest || f->until_ns >= latest->until_ns))
            latest = f;
    if (latest)
        ox_str_addf(text, "%s%s %s %s: %s", text->len ? "; " : "", subjects[kind], latest->name, verbs[kind], latest->why);
}

char *ox_load_failures_dup(const struct ox_shard *sh)
{
    struct ox_str text = {0};
    for (enum failure_kind kind = 0; sh->load_failures && kind < FAILURE_KINDS; kind++)
        failure_describe(sh, kind, &text);
    return text.len ? ox_str_take(&text) : NULL;
}
