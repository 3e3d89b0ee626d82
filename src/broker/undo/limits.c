// limits.c - compares a log's limits with the stored ones, and records what lowered ones delete.
#include "broker/undo/limits.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "broker/deletion/limit.h"
#include "broker/model/internal_topic.h"
#include "broker/undo/undo_int.h"
#include "io/age.h"
#include "metastore/update.h"
#include "mledger/format/routine.h"
#include "mledger/kept.h"

#define AUTHORS_MAX 100U
#define AUTHOR_ATTEMPTS_MAX 8U

static const struct limit_type {
    const char *name; // stored
    const char *noun;
    struct ox_limits unstored;
    bool is_policy; // it follows the brokers' default unless a policy sets it
} types[OX_LIMIT_COUNT] = {
    [OX_LIMIT_RETENTION] = {"retention", "the retention", {0, 0}, true},
    [OX_LIMIT_TTL] = {"ttl", "the message TTL", {-1, -1}, true},
    [OX_LIMIT_QUOTA] = {"quota", "the backlog quota with eviction", {-1, -1}, true},
    [OX_LIMIT_EXPIRY] = {"expiry", "the subscription expiration time", {-1, -1}, true},
    [OX_LIMIT_THRESHOLD] = {"threshold", "compaction", {-1, -1}, true},
    [OX_LIMIT_CLEANUP] = {"cleanup", "compaction", {-1, -1}, false},
    [OX_LIMIT_DELETES] = {"deletes", "deletion", {0, -1}, false},
    [OX_LIMIT_INACTIVE] = {"inactive", "the deletion of inactive topics", {0, -1}, true},
    [OX_LIMIT_DEFAULT] = {"default", "the default retention", {0, 0}, false},
};

struct limit {
    struct ox_limits stored, present;
    struct ox_limits recorded; // the lowered values that `entry` stands for
    uint64_t since_ms;
    char entry[OX_UNDO_ID_BYTES]; // or empty
    bool is_unknown;              // the log has no stored values, and none have been reported
    bool is_assumed;              // `stored` is only the most that the log can have kept before it stored any values
    bool was_reported;            // while the authors were awaited
};

// What a topic has attached.
struct limits {
    struct limit *of; // by enum ox_limit. NULL while all are at their defaults, as in most idle topics
    uint16_t unknown; // until then, `is_unknown` of each as a bit
    bool is_dirty, is_storing;
    bool is_inherited;   // the log had entries but no stored values when it was loaded
    bool awaits_authors; // that load has yet to read the authors
};
static_assert(OX_LIMIT_COUNT <= 16);

// ---- values

static int64_t value_max(int64_t a, int64_t b)
{
    return a < 0 || b < 0 ? -1 : OX_MAX(a, b);
}

static bool limits_equal(struct ox_limits a, struct ox_limits b)
{
    return a.ms == b.ms && a.bytes == b.bytes;
}

struct ox_limits ox_limits_max(struct ox_limits a, struct ox_limits b)
{
    return (struct ox_limits){value_max(a.ms, b.ms), value_max(a.bytes, b.bytes)};
}

bool ox_limits_are_below(struct ox_limits a, struct ox_limits b)
{
    return !limits_equal(ox_limits_max(a, b), ox_limits_max(a, a));
}

static int64_t seconds_to_limit(int64_t seconds)
{
    return seconds <= 0 || seconds > INT64_MAX / 1000 ? -1 : seconds * 1000;
}

// The size stands for the mode. The default minute counts as 0, so that most logs store nothing.
static struct ox_limits inactivity_to_limits(const struct ox_policies *p)
{
    if (!p->inactive_delete)
        return OX_LIMITS_NONE;
    return (struct ox_limits){p->inactive_s > 60 ? seconds_to_limit((int64_t)p->inactive_s) : 0,
                              p->inactive_mode == OX_INACTIVE_NO_SUBSCRIPTIONS ? -1 : 0};
}

struct ox_limits ox_limits_of_policies(const struct ox_policies *p, enum ox_limit limit)
{
    switch (limit) {
    case OX_LIMIT_RETENTION: return (struct ox_limits){p->retention_ms, p->retention_bytes};
    case OX_LIMIT_TTL: return (struct ox_limits){seconds_to_limit(p->ttl_s), -1};
    case OX_LIMIT_QUOTA:
        return (struct ox_limits){p->quota_s_policy == OX_QUOTA_EVICT ? seconds_to_limit(p->quota_s) : -1,
                                  p->quota_bytes_policy == OX_QUOTA_EVICT ? p->quota_bytes : -1};
    case OX_LIMIT_EXPIRY: return (struct ox_limits){seconds_to_limit(p->subscription_expiry_s), -1};
    case OX_LIMIT_THRESHOLD: return p->compaction_threshold > 0 ? OX_LIMITS_ON : OX_LIMITS_NONE;
    case OX_LIMIT_INACTIVE: return inactivity_to_limits(p);
    case OX_LIMIT_DEFAULT:
    case OX_LIMIT_CLEANUP:
    case OX_LIMIT_DELETES:
    case OX_LIMIT_COUNT: break;
    }
    return OX_LIMITS_NONE;
}

struct ox_limits ox_limits_in_force(const struct ox_topic *t, enum ox_limit limit)
{
    struct ox_limits values = ox_limits_of_policies(&t->policies, limit);
    if (limit == OX_LIMIT_RETENTION)
        ox_ml_retention(t->ml, &values.ms, &values.bytes);
    return limit == OX_LIMIT_INACTIVE && !t->shard->config.inactive_check_ns ? OX_LIMITS_NONE : values;
}

bool ox_limits_are_default(const struct ox_topic *t, enum ox_limit limit)
{
    if (limit == OX_LIMIT_RETENTION)
        return t->policies.retention_level == OX_LEVEL_BROKER;
    return limits_equal(ox_limits_in_force(t, limit), ox_limits_of_policies(&t->shard->config.policies, limit));
}

struct unit {
    int64_t size;
    const char *name;
};

// The last unit has the size 1.
static void value_describe(struct ox_str *text, int64_t value, const struct unit *unit)
{
    while (unit->size > 1 && (value == 0 || value % unit->size != 0))
        unit++;
    ox_str_addf(text, "%s%lld %s", text->len ? " and " : "", (long long)(value / unit->size), unit->name);
}

char *ox_limits_dup_text(enum ox_limit limit, struct ox_limits values)
{
    static const struct unit times[] = {{86400000, "d"}, {3600000, "h"}, {60000, "min"}, {1000, "s"}, {1, "ms"}};
    static const struct unit sizes[] = {{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}, {1, "bytes"}};
    if (limit == OX_LIMIT_THRESHOLD || limit == OX_LIMIT_CLEANUP)
        return ox_strdup(values.ms < 0 ? "off" : "on");
    if (values.ms < 0 && values.bytes < 0)
        return ox_strdup("unlimited");
    struct ox_str text = {0};
    if (values.ms >= 0)
        value_describe(&text, values.ms, times);
    if (values.bytes >= 0)
        value_describe(&text, values.bytes, sizes);
    return ox_str_take(&text);
}

// ---- the property

static struct ox_limits limits_decode(const json_t *object, struct ox_limits fallback)
{
    return (struct ox_limits){ox_json_int_or(object, "ms", fallback.ms), ox_json_int_or(object, "bytes", fallback.bytes)};
}

static json_t *limits_encode(struct ox_limits values)
{
    return json_pack("{s:I, s:I}", "ms", (json_int_t)values.ms, "bytes", (json_int_t)values.bytes);
}

static struct limit limit_decode(const json_t *all, const struct limit_type *type)
{
    const json_t *member = json_object_get(all, type->name);
    struct limit l = {.stored = limits_decode(member, type->unstored),
                      .recorded = {ox_json_int(member, "toMs"), ox_json_int(member, "toBytes")},
                      .since_ms = (uint64_t)ox_json_int(member, "since"),
                      .is_unknown = !json_is_object(all),
                      .is_assumed = ox_json_true(member, "assumed")};
    l.present = l.stored;
    if (ox_undo_id_is_valid(ox_json_text_or(member, "entry", "")))
        memcpy(l.entry, ox_json_text(member, "entry"), sizeof l.entry);
    return l;
}

static json_t *limit_encode(const struct limit *l)
{
    json_t *member = limits_encode(l->stored);
    json_object_set_new(member, "since", json_integer((json_int_t)l->since_ms));
    if (l->is_assumed)
        json_object_set_new(member, "assumed", json_true());
    if (l->entry[0])
        json_object_update_new(member, json_pack("{s:s, s:I, s:I}", "entry", l->entry, "toMs",
                                                 (json_int_t)l->recorded.ms, "toBytes", (json_int_t)l->recorded.bytes));
    return member;
}

// ---- the attachment

static struct limit limit_get(const struct limits *all, enum ox_limit limit)
{
    if (all->of)
        return all->of[limit];
    struct ox_limits values = types[limit].unstored;
    return (struct limit){.stored = values, .present = values, .is_unknown = all->unknown >> limit & 1U};
}

static bool limit_is_at_default(const struct limit *l, enum ox_limit limit)
{
    return limits_equal(l->stored, types[limit].unstored) && limits_equal(l->present, l->stored) && !l->entry[0] &&
           !l->since_ms && !l->is_assumed && !l->was_reported;
}

// Gives each limit its own state, which then stays.
static struct limit *limit_edit(struct limits *all, enum ox_limit limit)
{
    if (!all->of) {
        struct limit *of = ox_calloc(OX_LIMIT_COUNT, sizeof *of);
        for (enum ox_limit i = 0; i < OX_LIMIT_COUNT; i++)
            of[i] = limit_get(all, i);
        all->of = of;
    }
    return &all->of[limit];
}

static void limit_set(struct limits *all, enum ox_limit limit, const struct limit *l)
{
    if (all->of || !limit_is_at_default(l, limit))
        *limit_edit(all, limit) = *l;
    else
        all->unknown = (uint16_t)((all->unknown & ~(1U << limit)) | (unsigned)l->is_unknown << limit);
}

// The opening that adds the property to the record does not show it in ml->properties.
static struct limits *limits_get(struct ox_topic *t)
{
    struct limits *all = ox_topic_attachment(t, &limits_hooks);
    if (all)
        return all;
    const char *text = ox_kv_find(&t->ml->properties, OX_PROPERTY_LIMITS);
    json_auto_t *stored = text ? json_loads(text, 0, NULL) : NULL;
    all = ox_malloc(sizeof *all);
    for (enum ox_limit limit = 0; limit < OX_LIMIT_COUNT; limit++) {
        struct limit l = limit_decode(stored, &types[limit]);
        limit_set(all, limit, &l);
    }
    all->is_inherited = !json_is_object(stored) && t->ml->total_entries > 0 && t->state == OX_TOPIC_LOADING;
    all->awaits_authors = all->is_inherited;
    ox_topic_attach(t, &limits_hooks, all);
    return all;
}

struct storing {
    struct ox_seq seq;
    struct ox_topic *topic;
    struct ox_ml_property property;
};

static ox_step storing_write(struct ox_seq *s)
{
    struct storing *w = CONTAINER_OF(s, struct storing, seq);
    struct limits *all = limits_get(w->topic);
    if (!all->is_dirty)
        return OX_FINISH(s, OX_OK);
    all->is_dirty = false;
    json_auto_t *members = json_object();
    for (size_t i = 0; all->of && i < OX_LIMIT_COUNT; i++)
        if (all->of[i].entry[0] || all->of[i].is_assumed || !limits_equal(all->of[i].stored, types[i].unstored))
            json_object_set_new(members, types[i].name, limit_encode(&all->of[i]));
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_json_append(&text, members, 0);
    ox_seq_bind(s, &w->property.op, "undo.limits.property");
    ox_mledger_set_property(w->topic->ml, &w->property, OX_PROPERTY_LIMITS, text.data);
    return OX_THEN(s, storing_write);
}

// After a failure, the next report tries again.
static void storing_done(struct ox_seq *s, enum ox_err err)
{
    struct storing *w = CONTAINER_OF(s, struct storing, seq);
    struct limits *all = limits_get(w->topic);
    all->is_storing = false;
    all->is_dirty |= err != OX_OK;
    ox_topic_unpin(w->topic);
    ox_free(w);
}

static void limits_store(struct ox_topic *t)
{
    struct limits *all = limits_get(t);
    if (!all->is_dirty || all->is_storing || (t->state != OX_TOPIC_LOADING && t->state != OX_TOPIC_OPEN))
        return;
    struct storing *w = ox_malloc(sizeof *w);
    w->topic = t;
    all->is_storing = true;
    ox_topic_pin(t);
    ox_seq_start(&w->seq, t->shard->loop, "undo.limits", storing_write, storing_done);
}

// ---- following

// A log that is merely drained can still lose its next backlog. Compaction keeps the last value of each key, so an empty
// log counts as compacted from its beginning.
static bool log_is_unused(const struct ox_mledger *ml, enum ox_limit limit)
{
    if (ml->total_entries > 0 || ml->compacted || ml->ledger_count == 0)
        return false;
    return limit == OX_LIMIT_THRESHOLD || ox_ml_first(ml).ledger == ox_ml_incarnation(ml);
}

// The present values become the stored ones, or as much of them as is higher.
static void limit_advance(struct limit *l, const struct ox_mledger *ml, enum ox_limit limit)
{
    if (l->entry[0] && !ox_ml_has_keep(ml, l->entry)) {
        l->stored = l->recorded;
        l->entry[0] = '\0';
        l->is_assumed = false;
    }
    bool is_unused = !l->entry[0] && log_is_unused(ml, limit);
    l->stored = l->is_unknown || is_unused ? l->present : ox_limits_max(l->stored, l->present);
    l->is_unknown = false;
    if (!ox_limits_are_below(l->present, l->stored)) {
        l->entry[0] = '\0';
        l->is_assumed = false;
    }
    if (l->entry[0])
        l->recorded = ox_limits_max(l->recorded, l->present);
}

static bool topic_has_limits(const struct ox_topic *t)
{
    return t->ml && !t->ml->unread && !t->is_system && !t->shard->owners.guest && !ox_topic_name_is_internal(&t->name);
}

// The release that wrote such a log may have had any default, so the first deletion by a default gets an entry. There is
// no grace period while a broker of that release is live, but its defaults then still apply.
static void limit_assume(struct ox_topic *t, struct limit *l, struct ox_limits chosen)
{
    struct limits *all = limits_get(t);
    if (!l->is_unknown || !all->is_inherited || !ox_limits_are_below(l->present, chosen) ||
        !ox_undo_grace_ms(t->shard, &t->name))
        return;
    l->stored = ox_limits_max(chosen, l->present);
    l->is_unknown = false;
    l->is_assumed = all->is_dirty = true;
}

bool ox_limits_follow(struct ox_topic *t, enum ox_limit limit, struct ox_limits present, struct ox_limits *ret_stored)
{
    OX_ASSERT(limit < OX_LIMIT_COUNT);
    bool is_default = types[limit].is_policy && t->ml && ox_limits_are_default(t, limit);
    return ox_limits_follow_chosen(t, limit, present, is_default ? OX_LIMITS_NONE : present, ret_stored);
}

bool ox_limits_follow_chosen(struct ox_topic *t, enum ox_limit limit, struct ox_limits present, struct ox_limits chosen,
                             struct ox_limits *ret_stored)
{
    OX_ASSERT(limit < OX_LIMIT_COUNT);
    if (ret_stored)
        *ret_stored = present;
    if (!topic_has_limits(t))
        return false;
    struct limits *all = limits_get(t);
    struct limit before = limit_get(all, limit), after = before, *l = &after;
    l->present = ox_limits_max(present, present); // one form for "no limit"
    limit_assume(t, l, chosen);
    if (all->awaits_authors) { // until then, any limit may be a lowered one
        l->was_reported = true;
        limit_set(all, limit, l);
        if (ret_stored)
            *ret_stored = OX_LIMITS_NONE;
        return ox_limits_are_below(l->present, OX_LIMITS_NONE);
    }
    limit_advance(l, t->ml, limit);
    bool has_moved = !limits_equal(before.stored, l->stored);
    if (has_moved && !ox_limits_are_below(l->present, l->stored)) // or else the author of a mixed change would be lost
        l->since_ms = ox_age_stamp_ms(t->shard->loop);
    all->is_dirty |= has_moved || before.is_assumed != l->is_assumed || before.entry[0] != l->entry[0] ||
                     !limits_equal(before.recorded, l->recorded);
    limit_set(all, limit, l);
    limits_store(t);
    if (ret_stored)
        *ret_stored = l->stored;
    return ox_limits_are_below(l->present, l->stored);
}

struct ox_limits ox_limits_stored(struct ox_topic *t, enum ox_limit limit)
{
    OX_ASSERT(limit < OX_LIMIT_COUNT);
    return topic_has_limits(t) ? limit_get(limits_get(t), limit).stored : types[limit].unstored;
}

void ox_limits_adopt(struct ox_topic *t, enum ox_limit limit)
{
    OX_ASSERT(limit < OX_LIMIT_COUNT && t->ml);
    struct limit *l = limit_edit(limits_get(t), limit);
    l->is_unknown = true;
    (void)ox_limits_follow_chosen(t, limit, l->present, l->present, NULL);
}

// Values that were lowered further get an entry of their own, and with it a whole grace period.
bool ox_limits_have_entry(const struct ox_topic *t, enum ox_limit limit)
{
    const struct limits *all = ox_topic_attachment(t, &limits_hooks);
    const struct limit *l = all && all->of ? &all->of[limit] : NULL;
    return l && l->entry[0] && !ox_limits_are_below(l->present, l->recorded);
}

// ---- recording

struct loss {
    struct ox_seq seq;
    struct ox_topic *topic;
    enum ox_limit limit;
    struct limit seen; // at the start
    bool is_default;
    struct ox_undo_record *request;
    struct ox_undo_record record; // it owns `who`, `what`, `part` and `data`
    struct ox_meta_get authors;
};

static struct loss *loss_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct loss, seq);
}

// If nothing is kept, the lowered values become the stored ones at once.
static ox_step loss_recorded(struct ox_seq *s)
{
    struct loss *o = loss_of(s);
    struct limits *all = limits_get(o->topic);
    struct limit *l = limit_edit(all, o->limit);
    bool is_gone = s->err == OX_E_NOT_FOUND && o->record.entry;
    if (s->err && !is_gone)
        return OX_FINISH(s, s->err);
    memcpy(o->request->id, o->record.id, sizeof o->record.id);
    o->request->until_ms = o->record.until_ms;
    if (o->record.id[0] && strcmp(l->entry, o->record.id) == 0 && !ox_limits_are_below(o->seen.present, l->recorded))
        return OX_FINISH(s, OX_OK);
    if (!o->record.id[0] && o->record.entry && !is_gone) // the metadata store is full, but the keep holds
        return OX_FINISH(s, OX_OK);
    memcpy(l->entry, o->record.id, sizeof l->entry);
    l->recorded = o->seen.present;
    if (!l->entry[0])
        l->stored = l->recorded;
    all->is_dirty = true;
    limits_store(o->topic);
    return OX_FINISH(s, OX_OK);
}

static ox_step loss_record(struct loss *o)
{
    ox_seq_bind(&o->seq, &o->record.op, "undo.limits.record");
    ox_undo_record(o->topic->shard, &o->record);
    return OX_WAIT(&o->seq, loss_recorded);
}

// The latest change of a topic's limit, unless it is older than `since_ms`.
static const json_t *authors_find(const json_t *authors, const struct ox_topic *t, enum ox_limit limit, uint64_t since_ms)
{
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&t->name);
    for (size_t i = json_array_size(authors); i-- > 0;) {
        const json_t *note = json_array_get(authors, i);
        bool applies = ox_json_text_is(note, "scope", base) || ox_json_text_is(note, "scope", t->name.ns);
        if (applies && ((uint64_t)ox_json_int(note, "limits") >> limit & 1U))
            return (uint64_t)ox_json_int(note, "at") >= since_ms ? note : NULL;
    }
    return NULL;
}

// The time of the note tells a change from an earlier one with the same values.
static ox_step loss_authors_read(struct ox_seq *s)
{
    struct loss *o = loss_of(s);
    if (s->err && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    json_auto_t *authors = s->err ? NULL : ox_json_parse_take(&o->authors.value);
    const json_t *note = authors_find(authors, o->topic, o->limit, o->seen.since_ms);
    const struct limit *l = &o->seen;
    OX_CLEANUP(ox_free_ptr)
    char *change = ox_asprintf("%s %lld %lld %lld %lld %lld", types[o->limit].name, (long long)l->stored.ms,
                               (long long)l->stored.bytes, (long long)l->present.ms, (long long)l->present.bytes,
                               ox_json_int(note, "at"));
    o->record.change = change;
    const char *who = ox_json_text_or(note, "who", o->is_default ? "the brokers' defaults" : NULL);
    if (who && !o->record.who)
        o->record.who = ox_strdup(who);
    return loss_record(o);
}

static ox_step loss_start(struct ox_seq *s)
{
    struct loss *o = loss_of(s);
    if (o->record.entry || !ox_undo_grace_ms(o->topic->shard, &o->topic->name))
        return loss_record(o);
    ox_seq_bind(s, &o->authors.op, "undo.limits.authors");
    ox_meta_get(o->topic->shard->meta, &o->authors, OX_UNDO_AUTHORS_PATH);
    return OX_WAIT(s, loss_authors_read);
}

static void loss_done(struct ox_seq *s)
{
    struct loss *o = loss_of(s);
    ox_free((char *)o->record.who);
    ox_free((char *)o->record.what);
    ox_free((char *)o->record.part);
    json_decref((json_t *)o->record.data);
    ox_free(o);
}

static char *limit_dup_change(enum ox_limit limit, const struct limit *l)
{
    OX_CLEANUP(ox_free_ptr)
    char *from = ox_limits_dup_text(limit, l->stored);
    OX_CLEANUP(ox_free_ptr)
    char *to = ox_limits_dup_text(limit, l->present);
    if (l->is_assumed)
        return ox_asprintf("%s is %s, and its value before the upgrade is not known", types[limit].noun, to);
    return ox_asprintf("%s changed from %s to %s", types[limit].noun, from, to);
}

void ox_limits_record(struct ox_topic *t, enum ox_limit limit, struct ox_undo_record *r, bool is_default)
{
    OX_ASSERT(limit < OX_LIMIT_COUNT && t->ml);
    struct loss *o = ox_malloc(sizeof *o);
    *o = (struct loss){
        .topic = t, .limit = limit, .seen = limit_get(limits_get(t), limit), .is_default = is_default, .request = r};
    json_t *data = r->data ? json_deep_copy(r->data) : json_object();
    json_object_set_new(data, "limits", json_pack("{s:o}", types[limit].name, limits_encode(o->seen.stored)));
    o->record = (struct ox_undo_record){.kind = r->kind,
                                        .topic = &t->name,
                                        .who = r->who ? ox_strdup(r->who) : NULL,
                                        .what = r->what ? ox_strdup(r->what) : limit_dup_change(limit, &o->seen),
                                        .entry = ox_limits_have_entry(t, limit) ? o->seen.entry : NULL,
                                        .part = r->part ? ox_strdup(r->part) : NULL,
                                        .data = data,
                                        .bytes = r->bytes,
                                        .records = r->records,
                                        .keep = t,
                                        .keep_from = r->keep_from};
    r->id[0] = '\0';
    ox_seq_start_op(&o->seq, t->shard->loop, &r->op, "undo.limits.loss", loss_start, loss_done);
}

bool ox_limits_of_part(const json_t *data, enum ox_limit limit, struct ox_limits *ret_old)
{
    const json_t *old = json_object_get(json_object_get(data, "limits"), types[limit].name);
    if (json_is_object(old))
        *ret_old = limits_decode(old, OX_LIMITS_NONE);
    return json_is_object(old);
}

bool ox_limits_of_entry(const struct ox_undo_entry *entry, enum ox_limit limit, struct ox_limits *ret_old)
{
    bool is_found = false;
    OX_JSON_MEMBERS(entry->parts, name, part) {
        struct ox_limits values;
        if (!ox_limits_of_part(json_object_get(part, "data"), limit, &values))
            continue;
        *ret_old = is_found ? ox_limits_max(*ret_old, values) : values;
        is_found = true;
    }
    return is_found;
}

// ---- authors

// One write of the authors. A broker has one under way, because several would only defeat each other.
struct authors {
    struct ox_meta_update update;
    struct ox_undo *undo;
    json_t *notes;
    struct ox_list waiters; // of struct ox_op
    struct authors *next;   // collects the notes that arrive meanwhile, or NULL
};

static enum ox_err authors_add(struct ox_meta_update *u)
{
    json_auto_t *stored = ox_json_parse(u->value);
    json_auto_t *authors = json_is_array(stored) ? json_incref(stored) : json_array();
    json_array_extend(authors, CONTAINER_OF(u, struct authors, update)->notes);
    while (json_array_size(authors) > AUTHORS_MAX)
        json_array_remove(authors, 0);
    return ox_meta_update_put(u, ox_json_encode(authors, 0));
}

static void authors_write(struct ox_undo *undo, struct authors *a)
{
    undo->authors = a;
    if (a)
        ox_meta_update(undo->shard->meta, &a->update, OX_UNDO_AUTHORS_PATH, authors_add);
}

static void authors_written(struct ox_op *op)
{
    struct authors *a = CONTAINER_OF(op, struct authors, update.op);
    ox_op_finish_all(&a->waiters, OX_OK);
    authors_write(a->undo, a->next);
    json_decref(a->notes);
    ox_free(a);
}

static struct authors *authors_new(struct ox_undo *undo)
{
    struct authors *a = ox_malloc(sizeof *a);
    *a = (struct authors){.update.attempts_max = AUTHOR_ATTEMPTS_MAX, .undo = undo, .notes = json_array()};
    ox_list_init(&a->waiters);
    ox_op_init(&a->update.op, undo->shard->loop, authors_written, "undo.limits.author");
    return a;
}

void ox_limits_note_author(struct ox_shard *sh, struct ox_op *op, const char *scope, unsigned limits, const char *who)
{
    if (!limits || !who || sh->owners.guest || (!sh->config.undo_grace_ms && !sh->config.undo_bucket_grace_ms)) {
        ox_op_complete(op, OX_OK);
        return;
    }
    struct authors *running = sh->undo->authors;
    struct authors *a = running && running->next ? running->next : authors_new(sh->undo);
    json_array_append_new(a->notes,
                          json_pack("{s:o, s:I, s:o, s:I}", "scope", ox_json_string(scope), "limits", (json_int_t)limits,
                                    "who", ox_json_string(who), "at", (json_int_t)ox_age_stamp_ms(sh->loop)));
    ox_op_begin(op);
    ox_list_push_back(&a->waiters, &op->link);
    if (running)
        running->next = a;
    else
        authors_write(sh->undo, a);
}

// ---- hooks

struct loading {
    struct ox_meta_get authors;
    struct ox_topic *topic;
    struct ox_op *op;
};

// Nothing tells the value before a change, so it counts as unlimited. A failed read must not fail the load, because the
// opening has added the property, and the next load would not ask again.
static void loading_authors_read(struct ox_op *op)
{
    struct loading *g = CONTAINER_OF(op, struct loading, authors.op);
    struct limits *all = limits_get(g->topic);
    json_auto_t *authors = op->err ? NULL : ox_json_parse_take(&g->authors.value);
    bool is_in_doubt = op->err && op->err != OX_E_NOT_FOUND;
    all->awaits_authors = false;
    for (enum ox_limit limit = 0; limit < OX_LIMIT_COUNT; limit++) {
        struct limit *l = limit_edit(all, limit);
        if (authors_find(authors, g->topic, limit, 0) || (is_in_doubt && limit == OX_LIMIT_RETENTION)) {
            l->stored = OX_LIMITS_NONE;
            l->is_unknown = false;
            l->is_assumed = all->is_dirty = true;
        }
        if (l->was_reported)
            (void)ox_limits_follow_chosen(g->topic, limit, l->present, l->present, NULL);
    }
    limits_store(g->topic);
    ox_op_finish(g->op, OX_OK);
    ox_free(g);
}

static void limits_load(struct ox_topic *t, struct ox_op *op)
{
    if (!topic_has_limits(t) || !limits_get(t)->awaits_authors)
        return;
    struct loading *g = ox_malloc(sizeof *g);
    *g = (struct loading){.topic = t, .op = op};
    ox_op_begin(op);
    ox_op_init(&g->authors.op, t->shard->loop, loading_authors_read, "undo.limits.load");
    ox_meta_get(t->shard->meta, &g->authors, OX_UNDO_AUTHORS_PATH);
}

static int64_t limits_keeps_from(const struct ox_topic *t, const struct ox_keep_question *question)
{
    const struct limits *all = ox_topic_attachment(t, &limits_hooks);
    if (!all || !all->of || question->reason != OX_KEEP_UNDO || question->kind != OX_DELETION_THRESHOLD)
        return OX_KEEP_NOTHING;
    const struct limit *l = &all->of[OX_LIMIT_THRESHOLD];
    return ox_limits_are_below(l->present, l->stored) && ox_undo_grace_ms(t->shard, &t->name) ? OX_KEEP_ALL : OX_KEEP_NOTHING;
}

static void limits_freed(struct ox_topic *t)
{
    struct limits *all = ox_topic_attachment(t, &limits_hooks);
    if (all)
        ox_free(all->of);
    ox_free(all);
}

const struct ox_topic_hooks limits_hooks = {
    .rank = OX_RANK_LIMITS, .load = limits_load, .freed = limits_freed, .keeps_from = limits_keeps_from};
