// model.c - the oracle. README.md states its rules.
#include "model.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define MARKER_START "mkr"
#define HISTORY_KEY_BYTES 48U

const char *item_topic(enum item_kind kind)
{
    static const char *const topics[] = {"messages", "keyed",           "records",           "table",
                                         "typed",    "__change_events", "__consumer_offsets"};
    return topics[kind];
}

struct item *model_add(struct model *m, enum item_kind kind)
{
    OX_ASSERT(m->count < ITEMS_MAX);
    struct item *item = &m->items[m->count];
    *item = (struct item){.kind = kind, .position = {-1, -1}};
    snprintf(item->marker, sizeof item->marker, MARKER_START "%03ux", (unsigned)(m->count++ % ITEMS_MAX));
    return item;
}

struct item *model_find(struct model *m, const void *bytes, size_t len)
{
    char marker[MARKER_BYTES] = {0};
    if (len < MARKER_BYTES - 1)
        return NULL;
    memcpy(marker, bytes, MARKER_BYTES - 1);
    size_t number = strtoul(marker + strlen(MARKER_START), NULL, 10);
    return number < m->count && strcmp(m->items[number].marker, marker) == 0 ? &m->items[number] : NULL;
}

bool item_is_due(const struct item *item)
{
    return item->acknowledged && !item->given_up && (item->copies.named || item->partner);
}

// A disaster may have taken a record before the commit. It is due all the same, until its loss is listed.
void item_commit(struct item *item)
{
    item->acknowledged = item->partner->acknowledged = true;
    item->audited = item->partner->audited = true;
}

void model_delete_topic(struct model *m, enum item_kind kind)
{
    m->was_deleted[kind] = true;
    for (struct item *item = m->items; item < m->items + m->count; item++)
        item->given_up |= item->kind == kind || (kind == ITEM_RECORD && item->kind == ITEM_OFFSET);
}

// NULL for a ledger that the metadata has never referenced.
static const char *model_history(const struct model *m, const struct holding *l, char key[HISTORY_KEY_BYTES])
{
    snprintf(key, HISTORY_KEY_BYTES, "%s:%" PRId64, l->site->name, l->stored->id);
    return json_string_value(json_object_get(m->history, key));
}

// The result of a compaction is referenced from when its cursor names it. Damage to the cursor does not undo that.
static bool model_is_unfinished(struct model *m, const struct holding *l, enum cause cause)
{
    const char *log = ox_kv_find(&l->stored->custom, "pulsar/managed-ledger");
    if (l->compacted_id < 0)
        return false;
    json_int_t in_use = l->newest_in_use;
    if (cause != CAUSE_RESTORE || !l->cursor_whole)
        in_use = OX_MAX(in_use, json_integer_value(json_object_get(m->history, log)));
    json_object_set_new(m->history, log, json_integer(in_use));
    return l->compacted_id > in_use;
}

// True if a ledger that the metadata does not reference still counts as a copy. One that the broker has dropped does
// not, because that step was checked at the time, and the delete may follow much later.
static bool model_is_spare(struct model *m, const struct holding *l, enum cause cause)
{
    char key[HISTORY_KEY_BYTES];
    const char *before = model_history(m, l, key), *now = l->named ? "named" : before;
    if (!l->named && before && strcmp(before, "named") == 0)
        now = cause == CAUSE_RESTORE ? "orphaned" : "dropped";
    if (now != before)
        json_object_set_new(m->history, key, json_string(now));
    return now ? strcmp(now, "orphaned") == 0 : l->copy;
}

static void copies_add(const struct model *m, struct copies *c, const struct holding *l)
{
    size_t site = (size_t)(l->site - m->sites);
    bool up = l->site->state == SITE_UP;
    c->named |= l->named;
    c->usable[site] |= l->named && up;
    c->whole |= l->named && up && l->whole && !l->site->outdated;
    c->adoptable |= !l->named && !l->copy && up && l->whole && !l->site->outdated && m->holdings.registered[site];
    c->reachable |= up;
    c->stored[site] |= l->named || !l->copy;
}

static const char *local_name(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash ? slash + 1 : name;
}

static struct item_home *item_add_home(struct item *item, const struct holding *l)
{
    size_t i = 0;
    while (i < item->home_count && (item->homes[i].ledger != l->logical || item->homes[i].kind != l->kind))
        i++;
    if (i == item->home_count)
        item->homes = ox_realloc(item->homes, ++item->home_count, sizeof *item->homes);
    item->homes[i] = (struct item_home){.ledger = l->logical, .kind = l->kind, .current = true};
    snprintf(item->homes[i].topic, sizeof item->homes[i].topic, "%s", local_name(l->owner));
    return &item->homes[i];
}

// Adds the number of each item's copies in an entry to `counts`.
static void model_count(struct model *m, struct ox_buf entry, unsigned counts[ITEMS_MAX])
{
    const uint8_t *at = entry.data, *end = at ? at + entry.len : NULL;
    while (at != end && (at = memmem(at, (size_t)(end - at), MARKER_START, strlen(MARKER_START)))) {
        struct item *item = model_find(m, at, (size_t)(end - at));
        if (item)
            counts[item - m->items]++;
        at++;
    }
}

// An entry that was given up is no copy. So giving up a readable one is a violation at once.
static void model_search(struct model *m, const struct holding *l, struct copies *found)
{
    unsigned counts[ITEMS_MAX] = {0};
    for (size_t i = 0; i < l->stored->count; i++)
        if (!ox_gaps_find(&l->given_up, (struct ox_pos){l->logical, (int64_t)i}))
            model_count(m, l->stored->entries[i], counts);
    for (size_t i = 0; i < m->count; i++) {
        if (counts[i] == 0)
            continue;
        copies_add(m, &found[i], l);
        item_add_home(&m->items[i], l);
    }
}

// The result of a compaction is no copy yet. A disaster may take its entries before the cursor references it.
static void model_note_unfinished(struct model *m, const struct holding *l)
{
    unsigned counts[ITEMS_MAX] = {0};
    for (size_t i = 0; i < l->stored->count; i++)
        model_count(m, l->stored->entries[i], counts);
    for (size_t i = 0; i < m->count; i++)
        if (counts[i] > 0 && m->items[i].home_count > 0)
            item_add_home(&m->items[i], l)->current = false;
}

static bool item_is_excused(const struct item *item, enum cause cause)
{
    if (cause == CAUSE_RESTORE)
        return exempt(EXEMPT_OLD_METADATA, true);
    return exempt(cause == CAUSE_DISASTER ? EXEMPT_STRUCK : EXEMPT_GRACE, item->struck);
}

static void item_audit(struct model *m, struct item *item, const struct copies *now, enum cause cause, const char *what)
{
    const struct copies *before = &item->copies;
    const char *fault = NULL;
    if (!item->audited && !now->named)
        fault = "it was acknowledged, but is in no ledger that the metadata references";
    else if (before->named && !now->named)
        fault = "the metadata no longer references an intact copy";
    else if (before->reachable && !now->reachable)
        fault = "the last intact copy in a running cluster was removed";
    else if ((before->usable[0] || before->usable[1]) && !now->usable[0] && !now->usable[1])
        fault = "the metadata references intact copies only in a cluster that is down";
    if (fault && !item_is_excused(item, cause))
        rig_violation(m->rig, "after %s: %s of %s: %s", what, item->marker, item_topic(item->kind), fault);
}

void model_audit(struct model *m, enum cause cause, const char *what)
{
    OX_CLEANUP(ox_free_ptr)
    struct copies *found = ox_calloc(ITEMS_MAX, sizeof *found);
    m->rig->expects_losses |= cause != CAUSE_BROKER;
    m->history = m->history ? m->history : json_object();
    size_t bucket = m->sites[0].bucket ? 0 : 1;
    bool loses_rows = cause == CAUSE_RESTORE && m->holdings.stored[bucket].needs_rows;
    m->lost_rows |= loses_rows;
    for (size_t i = 0; i < SITES; i++)
        if (m->holdings.registered[i])
            m->registered_ms[i] = ox_wall_ms(ox_sim_loop(m->rig->outside));
    holdings_fini(&m->holdings);
    holdings_read(&m->holdings, m->sites);
    for (size_t i = 0; i < SITES; i++) {
        m->registered_since_backup[i] |= m->holdings.registered[i];
        m->may_lose |= cause == CAUSE_RESTORE && m->registered_since_backup[i] && !m->holdings.registered[i];
    }
    for (struct item *item = m->items; item < m->items + m->count; item++)
        for (size_t i = 0; i < item->home_count; i++)
            item->homes[i].current = false;
    for (size_t i = 0; i < m->holdings.count; i++) {
        struct holding *l = &m->holdings.ledgers[i];
        bool is_unfinished = model_is_unfinished(m, l, cause);
        if (l->named && is_unfinished)
            model_note_unfinished(m, l);
        l->named &= !is_unfinished;
        bool spare = model_is_spare(m, l, cause);
        if (l->named || spare)
            model_search(m, l, found);
    }
    for (size_t i = 0; i < m->count; i++) {
        struct item *item = &m->items[i];
        if (item->acknowledged && !item->given_up)
            item_audit(m, item, &found[i], cause, what);
        item->lost_row = !found[i].stored[bucket] && (item->lost_row || (loses_rows && item->copies.stored[bucket]));
        item->copies = found[i];
        item->audited = item->acknowledged;
    }
}

// Unreferenced ledgers count too, because a broker may be about to rely on a copy that it has just written and read back.
static void model_count_site(struct model *m, const struct stored_ledgers *stored, unsigned counts[ITEMS_MAX])
{
    for (size_t i = 0; i < stored->count; i++)
        for (size_t k = 0; k < stored->items[i].count; k++)
            model_count(m, stored->items[i].entries[k], counts);
}

void model_strike(struct model *m, const struct site *site, bool total)
{
    size_t index = (size_t)(site - m->sites);
    unsigned before[ITEMS_MAX] = {0}, after[ITEMS_MAX] = {0};
    struct stored_ledgers left = {0};
    model_count_site(m, &m->holdings.stored[index], before);
    if (!total)
        site->ops->scan(&m->sites[index], &left);
    model_count_site(m, &left, after);
    stored_fini(&left);
    for (size_t i = 0; i < m->count; i++)
        m->items[i].struck |= after[i] < before[i];
    m->struck = site;
    m->may_lose = true;
    model_audit(m, CAUSE_DISASTER, "a disaster");
}

void model_end_strike(struct model *m)
{
    m->struck = NULL;
    for (size_t i = 0; i < m->count; i++)
        m->items[i].struck = false;
}

static bool site_is_in_reach(const struct model *m, size_t site)
{
    return m->sites[site].state == SITE_UP && m->holdings.registered[site];
}

static bool item_is_in_reach(const struct model *m, const struct item *item, size_t site)
{
    return item->copies.stored[site] && site_is_in_reach(m, site);
}

// NULL if the row gives up no entries of a topic.
static const char *row_topic(const json_t *row)
{
    const char *topic = json_string_value(json_object_get(row, "topic"));
    return topic && !json_object_get(row, "cursor") ? local_name(topic) : NULL;
}

static bool home_is_listed(const struct item_home *home, const json_t *row)
{
    const json_t *ledger = json_object_get(row, "ledger");
    if (strcmp(row_topic(row), home->topic) != 0)
        return false;
    return ledger ? json_integer_value(ledger) == home->ledger : home->kind == LEDGER_COMPACTED;
}

// A former home, such as a ledger that was trimmed after a compaction, is no reason to give the present one up.
static bool item_is_listed(const struct item *item, const json_t *row)
{
    for (size_t i = 0; row_topic(row) && i < item->home_count; i++)
        if ((item->homes[i].current || !item->copies.adoptable) && home_is_listed(&item->homes[i], row))
            return true;
    return false;
}

// A record's marker lies between that record and the one of the next transaction.
static bool item_may_lack_marker(const struct model *m, const struct item *item, const json_t *row)
{
    const json_t *ledger = json_object_get(row, "ledger");
    if (!item->may_commit || item->home_count == 0 || strcmp(row_topic(row), item->homes->topic) != 0)
        return false;
    for (const struct item *next = item + 1; ledger && next < m->items + m->count; next++)
        if (next->partner && next->kind == item->kind && next->home_count > 0 &&
            next->homes->ledger < json_integer_value(ledger))
            return false;
    return !ledger || json_integer_value(ledger) >= item->homes->ledger;
}

// Whatever is lost, such a transaction must commit whole or not at all.
static bool item_is_undecided(const struct item *item)
{
    return item->partner && !item->may_commit;
}

void model_doubt_transactions(struct model *m)
{
    m->may_hang = true;
    for (struct item *item = m->items; item < m->items + m->count; item++)
        item->given_up = item->given_up || exempt(EXEMPT_LOST_MARKER, item->may_commit);
}

// True if the listed compacted ledger has lost the item, and its log has a gap after the original. An entry there may
// have replaced the key, so readers of the compacted topic need not get it.
static bool item_may_be_replaced(const struct model *m, const struct item *item, const json_t *row)
{
    bool is_lost = false;
    for (size_t i = 0; i < item->home_count; i++)
        is_lost |=
            item->homes[i].kind == LEDGER_COMPACTED && !item->homes[i].current && home_is_listed(&item->homes[i], row);
    for (size_t i = 0; is_lost && item->kind == ITEM_KEYED_MESSAGE && i < m->holdings.count; i++) {
        const struct holding *l = &m->holdings.ledgers[i];
        if (strcmp(local_name(l->owner), row_topic(row)) == 0 &&
            ox_gaps_from(&l->given_up, (struct ox_pos){item->position[0], item->position[1]}))
            return true;
    }
    return false;
}

static void model_give_up_row(struct model *m, const json_t *row, bool whole_ledgers)
{
    if (ox_starts_with(row_topic(row), "__transaction_state"))
        model_doubt_transactions(m);
    for (struct item *item = m->items; item < m->items + m->count; item++) {
        if (item->given_up || item_is_undecided(item))
            continue;
        bool stays = whole_ledgers ? item->copies.whole : item_is_in_reach(m, item, 0) || item_is_in_reach(m, item, 1);
        item->given_up = exempt(EXEMPT_CONSENT, !stays && item_is_listed(item, row)) ||
                         exempt(EXEMPT_REPLACED_KEY, item_may_be_replaced(m, item, row)) ||
                         exempt(EXEMPT_LOST_MARKER, item_may_lack_marker(m, item, row));
    }
}

void model_give_up(struct model *m, const json_t *lost, bool whole_ledgers)
{
    for (size_t n = 0; n < json_array_size(lost); n++)
        if (row_topic(json_array_get(lost, n)))
            model_give_up_row(m, json_array_get(lost, n), whole_ledgers);
}

static bool item_has_named_home(const struct model *m, const struct item *item)
{
    for (size_t i = 0; i < m->holdings.count; i++) {
        const struct holding *l = &m->holdings.ledgers[i];
        if (l->named && l->logical == item->homes->ledger && strcmp(local_name(l->owner), item->homes->topic) == 0)
            return true;
    }
    return false;
}

void model_give_up_rows(struct model *m)
{
    for (struct item *item = m->items; item < m->items + m->count; item++)
        if (item->lost_row && !item->given_up && !item_is_undecided(item))
            item->given_up = exempt(EXEMPT_CONSENT, !item_has_named_home(m, item));
}

void model_doubt_cursor(struct model *m, const struct site *site)
{
    bool hit = !site;
    char key[HISTORY_KEY_BYTES];
    for (size_t i = 0; site && i < m->holdings.count; i++) {
        const struct holding *l = &m->holdings.ledgers[i];
        hit |= l->kind == LEDGER_CURSOR && l->site == site && (l->named || !model_history(m, l, key));
    }
    for (struct item *item = m->items; hit && item < m->items + m->count; item++)
        item->ack = item->ack == ACK_CONFIRMED ? ACK_STRUCK : item->ack;
}

bool model_lists_site(const struct site *site, const json_t *lost)
{
    for (size_t n = 0; n < json_array_size(lost); n++) {
        const char *name = json_string_value(json_object_get(json_array_get(lost, n), "storage"));
        if (name && strcmp(name, site->name) == 0)
            return true;
    }
    return false;
}

// The operator has accepted that the ledgers of a site which the backup lacks stay unknown.
static void model_drop_unknown(struct model *m)
{
    char key[HISTORY_KEY_BYTES];
    for (size_t i = 0; i < m->holdings.count; i++) {
        const struct holding *l = &m->holdings.ledgers[i];
        if (!m->holdings.registered[l->site - m->sites] && model_history(m, l, key))
            json_object_set_new(m->history, key, json_string("dropped"));
    }
}

static bool model_expects_records(const struct model *m)
{
    for (const struct item *item = m->items; item < m->items + m->count; item++)
        if (item->kind == ITEM_RECORD && item->acknowledged && !item->given_up)
            return true;
    return false;
}

// Offsets belong to a topic's id. If a topic was created again, and a restore reaches none of its records, the former
// topic can come back, and must not get those offsets.
static void model_give_up_offsets(struct model *m)
{
    for (struct item *item = m->items; item < m->items + m->count; item++)
        item->given_up = item->given_up || exempt(EXEMPT_FORMER_OFFSETS, item->kind == ITEM_OFFSET);
}

void model_check_orphans(struct model *m, const json_t *lost)
{
    bool had_new_topic = m->was_deleted[ITEM_RECORD] && model_expects_records(m);
    if (lost)
        model_drop_unknown(m);
    for (struct item *item = m->items; item < m->items + m->count; item++) {
        if (!item->acknowledged || item->given_up || item->copies.named)
            continue;
        bool visible = false, in_reach = false;
        for (size_t i = 0; i < SITES; i++) {
            bool here = item_is_in_reach(m, item, i) || (item->lost_row && m->sites[i].bucket && site_is_in_reach(m, i));
            in_reach |= here;
            visible |= here && !model_lists_site(&m->sites[i], lost);
        }
        if (visible)
            rig_violation(m->rig, "%s, but does not reference %s of %s",
                          lost ? "the metadata is restored" : "a broker serves", item->marker, item_topic(item->kind));
        item->given_up = exempt(in_reach ? EXEMPT_CONSENT_BUCKET : EXEMPT_OUT_OF_REACH, lost != NULL);
    }
    if (had_new_topic && !model_expects_records(m))
        model_give_up_offsets(m);
}

void model_check_safe(struct model *m, const struct site *site, const char *what)
{
    size_t index = (size_t)(site - m->sites);
    for (const struct item *item = m->items; item < m->items + m->count; item++)
        if (item->acknowledged && !item->given_up && item->copies.stored[index] && !item->copies.usable[1 - index] &&
            !exempt(EXEMPT_STRUCK_ANSWER, item->struck))
            rig_violation(m->rig, "%s, but %s of %s can be read nowhere else", what, item->marker, item_topic(item->kind));
    for (size_t i = 0; i < m->holdings.count; i++) {
        const struct holding *l = &m->holdings.ledgers[i];
        if (l->site == site && l->named && l->kind == LEDGER_CURSOR)
            rig_violation(m->rig, "%s, but a cursor is in its ledger %" PRId64, what, l->stored->id);
    }
}

void model_check_equal(struct model *m, const struct site *site)
{
    for (size_t i = 0; i < m->holdings.count; i++) {
        const struct holding *l = &m->holdings.ledgers[i];
        if (l->site == site && l->verified && !(l->whole && site->state == SITE_UP) &&
            !exempt(EXEMPT_STRUCK_ANSWER, m->struck == site))
            rig_violation(m->rig, "verify %s finds no fault, but ledger %" PRId64 " is unreadable", site->name,
                          l->stored->id);
    }
}

void model_fini(struct model *m)
{
    for (size_t i = 0; i < m->count; i++)
        ox_free(m->items[i].homes);
    holdings_fini(&m->holdings);
    json_decref(m->history);
}
