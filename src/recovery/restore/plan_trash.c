// plan_trash.c - puts the logs that newer ones have replaced into the trash, and decides what becomes of the undo list.
//
// Suppose that the backup has the topic "t" with ledger 10. A user then deletes "t", and a producer creates it again and
// writes ledger 20. The deletion's entry is lost with the metadata, but the storage has both ledgers. Ledger 10 gets a
// holder in the trash, with the backup's nodes and a new entry. Both holders are then planned like any other.
#include <inttypes.h>
#include <string.h>

#include "base/encoding/json.h"
#include "base/text.h"
#include "broker/undo/undo.h"
#include "mledger/format/keeps.h"
#include "mledger/rename.h"
#include "recovery/restore/plan_int.h"

#define TRASH_WHO "a restore"

// One of the logs that have had a holder's name.
struct life {
    int64_t incarnation;       // 0: it has none
    const struct held *newest; // of the data ledgers that it has created outside the trash, or NULL
    const char *topic_id;      // the Kafka id that it has had under this name, or NULL
    bool is_in_backup, has_entries;
};

struct lives {
    struct holder *holder;
    struct ox_topic_name name;
    json_t *ended;        // shared by all holders; see lives_note_ended
    int64_t backup_until; // the newest ledger that the backup knows, or -1
    struct life *items;   // by incarnation
    size_t count, cap;
};

// ---- the logs of one name

// The last log that began before the ledger, for one that does not say. A renamed log that is that old has none.
static int64_t lives_identify(const struct lives *all, const struct held *l)
{
    if (l->link.incarnation > 0 || l->creator)
        return l->link.incarnation;
    size_t at = all->count;
    while (at > 0 && all->items[at - 1].incarnation > l->where.id)
        at--;
    return at > 0 ? all->items[at - 1].incarnation : -1;
}

static struct life *lives_find(const struct lives *all, int64_t incarnation)
{
    for (size_t i = 0; i < all->count; i++)
        if (all->items[i].incarnation == incarnation)
            return &all->items[i];
    return NULL;
}

static void lives_add(struct lives *all, struct life life)
{
    struct life *at = OX_APPEND(all->items, all->count, all->cap);
    for (; at > all->items && at[-1].incarnation > life.incarnation; at--)
        *at = at[-1];
    *at = life;
}

// False if the backup's record cannot be decoded.
static bool lives_read_backup(struct lives *all)
{
    const struct ox_buf *stored = all->holder->is_vacated ? NULL : nodes_find(&all->holder->stored, NULL);
    struct ox_record *record = ox_record_new();
    bool is_usable = !stored || ox_record_decode(record, *stored) == OX_OK;
    size_t count = is_usable ? ox_record_count(record) : 0;
    all->backup_until = count ? ox_record_get(record, count - 1).id : -1;
    if (count > 0)
        lives_add(all, (struct life){.incarnation = ox_record_incarnation(record), .is_in_backup = true});
    ox_record_free(record);
    return is_usable;
}

static bool held_was_made_in_trash(const struct held *l)
{
    return l->creator && ox_ml_is_trash(l->creator);
}

// What is left of a log that ended before the backup, or whose purge is recorded, is not brought back.
static void lives_collect(struct lives *all)
{
    const struct holder *h = all->holder;
    for (const struct held *l = h->ledgers; l < h->ledgers + h->count; l++) {
        if (l->kind == OX_ML_KIND_CURSOR || l->has_intent || l->was_deleted)
            continue;
        if (l->ours && l->link.incarnation > OX_MAX(all->backup_until, 0) && !lives_find(all, l->link.incarnation))
            lives_add(all, (struct life){.incarnation = l->link.incarnation});
        struct life *life = lives_find(all, lives_identify(all, l));
        if (!life)
            continue;
        life->has_entries |= held_may_have_entries(l);
        if (l->kind == OX_ML_KIND_DATA && !held_was_made_in_trash(l))
            life->newest = l;
        if (l->topic_id && (!l->creator || strcmp(l->creator, holder_log(h)) == 0))
            life->topic_id = l->topic_id;
    }
}

// The id in the name under which the log has come back after a deletion, or NULL. The caller frees it.
static char *life_dup_restored_id(const struct lives *all, const struct life *life)
{
    const char *name = life->newest ? life->newest->creator : NULL, *id = NULL;
    if (!name || strcmp(name, holder_log(all->holder)) == 0)
        return NULL;
    while ((name = strstr(name, OX_RESTORED_INFIX)))
        id = name += strlen(OX_RESTORED_INFIX);
    return id ? ox_strndup(id, strnlen(id, OX_UNDO_ID_BYTES - 1)) : NULL;
}

// The topic and Kafka id of a log, to be freed. NULL if it is no partition with such an id.
static char *life_dup_topic_key(const struct lives *all, const struct life *life)
{
    if (all->name.partition < 0 || !life || !life->topic_id)
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&all->name);
    return ox_asprintf("%s %s", life->topic_id, base);
}

// The log that was last used under this name keeps it. After an undo, that is not the one that began last.
static const struct life *lives_find_present(const struct lives *all)
{
    const struct life *present = NULL;
    int64_t newest = -1;
    for (const struct life *life = all->items; life < all->items + all->count; life++) {
        OX_CLEANUP(ox_free_ptr)
        char *id = life_dup_restored_id(all, life);
        int64_t last = life->newest ? life->newest->where.id : life->incarnation;
        if (life->has_entries && !id && last > newest) {
            present = life;
            newest = last;
        }
    }
    return present;
}

// False for a holder that never goes into the trash. lives_fini must follow in any case.
static bool lives_init(struct lives *all, struct holder *h, json_t *ended)
{
    *all = (struct lives){.holder = h, .ended = ended};
    if (h->schema || h->count == 0 || holder_is_trash(h) || holder_is_internal(h) ||
        ox_topic_name_from_storage(&all->name, holder_log(h)) != OX_OK || !lives_read_backup(all))
        return false;
    lives_collect(all);
    return all->count > 0;
}

static void lives_fini(struct lives *all)
{
    ox_topic_name_fini(&all->name);
    ox_free(all->items);
}

// ---- the new entries

static json_t *entry_get(struct restore_plan *p, const struct evidence *e, const struct lives *all, const char *id)
{
    if (!json_object_get(p->undo_entries, id)) {
        char who[] = TRASH_WHO, what[] = "deleted after the backup, and its name was used again";
        OX_CLEANUP(ox_free_ptr)
        char *topic = ox_topic_name_base(&all->name);
        struct ox_undo_entry entry = {.kind = OX_UNDO_TOPIC,
                                      .topic = topic,
                                      .who = who,
                                      .what = what,
                                      .at_ms = e->now_ms,
                                      .until_ms = e->now_ms + RESTORE_GRACE_MS};
        json_object_set_new(p->undo_entries, id, ox_undo_entry_encode(&entry));
    }
    return json_object_get(p->undo_entries, id);
}

static void entry_set_state(json_t *node, enum ox_undo_state state)
{
    json_object_set_new(node, "state", json_string(ox_undo_state_name(state)));
    json_object_del(node, "broker");
}

// The same for all partitions of one topic, and for a repeated restore. Topics without a Kafka id are told apart by
// their order.
static void life_choose_id(const struct evidence *e, const struct lives *all, const struct life *life,
                           char ret[OX_UNDO_ID_BYTES])
{
    const char *topic_id = life->topic_id ? life->topic_id : "";
    size_t order = *topic_id || life->is_in_backup ? 0 : (size_t)(life - all->items) + !all->items->is_in_backup;
    OX_CLEANUP(ox_free_ptr)
    char *change = ox_asprintf("restore %" PRIu64 " %s %zu", e->storages->generation_ms, topic_id, order);
    ox_undo_id(ret, OX_UNDO_TOPIC, &all->name, NULL, change);
}

// The holder in the trash for an entry. If that has a log already, the id is changed.
static struct holder *trash_get_holder(struct evidence *e, const struct lives *all, char id[OX_UNDO_ID_BYTES])
{
    for (;;) {
        OX_CLEANUP(ox_free_ptr)
        char *log = ox_ml_trash_name_dup(holder_log(all->holder), id);
        struct holder *h = evidence_get(e, log, false);
        const struct ox_buf *record = nodes_find(&h->stored, NULL);
        if (h->count == 0 && (!record || record->len == 0))
            return h;
        ox_undo_id(id, OX_UNDO_TOPIC, NULL, NULL, log);
    }
}

static void trash_add_part(struct restore_plan *p, const struct lives *all, const struct life *life,
                           const struct holder *trash, const char *id)
{
    struct trashed t = {.holder = trash,
                        .topic_id = life->topic_id,
                        .is_in_backup = life->is_in_backup,
                        .partitions = all->name.partition + 1};
    memcpy(t.id, id, sizeof t.id);
    for (const struct held *l = trash->ledgers; l < trash->ledgers + trash->count; l++) {
        t.bytes += l->kind == OX_ML_KIND_CURSOR || l->copy || l->state == HELD_GONE ? 0 : l->bytes;
        t.partitions = OX_MAX(t.partitions, l->link.partitions);
    }
    *OX_APPEND(p->trashed, p->trashed_count, p->trashed_cap) = t;
}

// The ledgers are copied, so that `all` stays valid. lives_trash_others removes the originals.
static void life_trash(struct restore_plan *p, struct evidence *e, const struct lives *all, const struct life *life)
{
    struct holder *h = all->holder;
    OX_CLEANUP(ox_free_ptr)
    char *own = life_dup_restored_id(all, life);
    OX_CLEANUP(ox_free_ptr)
    char *key = life_dup_topic_key(all, life);
    const char *restored = own || !key ? own : ox_json_text(all->ended, key);
    char id[OX_UNDO_ID_BYTES];
    if (restored && ox_undo_id_is_valid(restored))
        memcpy(id, restored, sizeof id);
    else
        life_choose_id(e, all, life, id);
    struct holder *trash = trash_get_holder(e, all, id);
    trash->is_unstored = true;
    nodes_fini(&trash->stored);
    for (size_t i = 0; life->is_in_backup && i < h->stored.count; i++)
        nodes_set(&trash->stored, h->stored.items[i].cursor, ox_buf_ref(h->stored.items[i].value));
    h->is_vacated |= life->is_in_backup;
    for (size_t i = 0; i < h->count; i++)
        if (lives_identify(all, &h->ledgers[i]) == life->incarnation)
            holder_insert(trash, h->ledgers[i]);
    json_t *entry = entry_get(p, e, all, id);
    if (restored)
        entry_set_state(entry, OX_UNDO_UNDOING);
    trash_add_part(p, all, life, trash, id);
}

// Moves all logs with entries into the trash, except `present`, which may be NULL.
static void lives_trash_others(struct restore_plan *p, struct evidence *e, const struct lives *all, const struct life *present)
{
    struct holder *h = all->holder;
    for (const struct life *life = all->items; life < all->items + all->count; life++)
        if (life->has_entries && life != present)
            life_trash(p, e, all, life);
    size_t kept = 0;
    for (size_t i = 0; i < h->count; i++) {
        const struct life *life = lives_find(all, lives_identify(all, &h->ledgers[i]));
        if (!life || !life->has_entries || life == present)
            h->ledgers[kept++] = h->ledgers[i];
    }
    h->count = kept;
}

// ---- partitions that the new topic has not used

// Notes the key of each topic that has lost a partition to one with another Kafka id. The value is the id in the name
// under which it has come back, if a ledger shows that.
static void lives_note_ended(const struct lives *all)
{
    const struct life *present = lives_find_present(all);
    for (const struct life *life = all->items; life < all->items + all->count; life++) {
        OX_CLEANUP(ox_free_ptr)
        char *key = life_dup_topic_key(all, life);
        OX_CLEANUP(ox_free_ptr)
        char *restored = life_dup_restored_id(all, life);
        bool has_ended = key && present && present->topic_id && strcmp(life->topic_id, present->topic_id) != 0;
        if (has_ended && !ox_json_text(all->ended, key))
            json_object_set_new_nocheck(all->ended, key, ox_json_string(restored));
    }
}

// A broker with a stale id may have written a ledger for the new topic. That cannot be so in a log that the backup has,
// or whose deletion is recorded.
static bool life_has_ended(const struct lives *all, const struct life *life)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = life_dup_topic_key(all, life);
    return key && json_object_get(all->ended, key) && (life->is_in_backup || all->holder->user_has_deleted);
}

static void trash_replaced_logs(struct restore_plan *p, struct evidence *e)
{
    json_auto_t *ended = json_object();
    struct lives *names = NULL;
    size_t count = 0, cap = 0;
    OX_MAP_EACH_OF(&e->holders, struct holder, by_path, h) {
        struct lives *all = OX_APPEND(names, count, cap);
        if (lives_init(all, h, ended))
            lives_note_ended(all);
        else
            lives_fini(&names[--count]);
    }
    for (struct lives *all = names; all != NULL && all < names + count; all++) {
        const struct life *present = lives_find_present(all);
        lives_trash_others(p, e, all, life_has_ended(all, present) ? NULL : present);
        lives_fini(all);
    }
    ox_free(names);
}

// ---- the backup's entries

// The backup's entry of a log in the trash, or NULL.
static json_t *trash_find_entry(const struct evidence *e, const struct holder *h, char ret_id[OX_UNDO_ID_BYTES])
{
    holder_trash_id(h, ret_id);
    return json_object_get(e->undo_entries, ret_id);
}

// True if the log has left the trash after the backup. A load creates a ledger, but so does a storage move in the trash.
static bool trash_has_come_back(const struct holder *h)
{
    const struct ox_buf *stored = nodes_find(&h->stored, NULL);
    struct ox_record *record = ox_record_new();
    size_t count = stored && ox_record_decode(record, *stored) == OX_OK ? ox_record_count(record) : 0;
    int64_t last = count ? ox_record_get(record, count - 1).id : INT64_MAX;
    ox_record_free(record);
    for (const struct held *l = h->ledgers; l != NULL && l < h->ledgers + h->count; l++) {
        bool was_used = held_may_have_entries(l) || l->link.loaded;
        if (l->where.id > last && l->kind == OX_ML_KIND_DATA && was_used && !l->has_intent && !held_was_made_in_trash(l))
            return true;
    }
    return h->user_has_deleted;
}

static json_t *entry_edit(struct restore_plan *p, const char *id, const json_t *stored)
{
    if (!json_object_get(p->undo_entries, id))
        json_object_set_new(p->undo_entries, id, json_deep_copy(stored));
    return json_object_get(p->undo_entries, id);
}

// The leader finishes a purge or an undo that has begun, so the restore only has to say that it has.
static void trash_follow_entries(struct restore_plan *p, struct evidence *e)
{
    const char *purging = ox_undo_state_name(OX_UNDO_PURGING);
    char id[OX_UNDO_ID_BYTES];
    OX_MAP_EACH_OF(&e->holders, struct holder, by_path, h) {
        const json_t *stored = holder_is_trash(h) ? trash_find_entry(e, h, id) : NULL;
        if (stored && h->is_purged && !ox_json_text_is(stored, "state", purging))
            entry_set_state(entry_edit(p, id, stored), OX_UNDO_PURGING);
    }
    OX_MAP_EACH_OF(&e->holders, struct holder, by_path, h) {
        const json_t *stored = holder_is_trash(h) ? trash_find_entry(e, h, id) : NULL;
        const json_t *entry = stored && json_object_get(p->undo_entries, id) ? json_object_get(p->undo_entries, id) : stored;
        h->is_purged |= ox_json_text_is(entry, "state", purging);
        if (ox_json_text_is(entry, "state", ox_undo_state_name(OX_UNDO_KEPT)) && trash_has_come_back(h))
            entry_set_state(entry_edit(p, id, stored), OX_UNDO_UNDOING);
    }
}

static void trash_prolong_entries(struct restore_plan *p, const struct evidence *e)
{
    json_int_t until_ms = (json_int_t)e->now_ms + (json_int_t)RESTORE_GRACE_MS;
    OX_JSON_MEMBERS(e->undo_entries, id, stored) {
        const json_t *entry = json_object_get(p->undo_entries, id) ? json_object_get(p->undo_entries, id) : stored;
        if (ox_json_int(entry, "until") < until_ms && !ox_json_text_is(entry, "state", ox_undo_state_name(OX_UNDO_PURGING)))
            json_object_set_new(entry_edit(p, id, stored), "until", json_integer(until_ms));
    }
}

// As in broker/undo, a keep outlasts its entry.
void trash_prolong_keeps(struct draft *d)
{
    OX_CLEANUP(ox_keeps_fini)
    struct ox_keeps keeps = {0};
    if (d->evidence->settings == SETTINGS_CURRENT || ox_record_keeps(d->record, &keeps) != OX_OK || keeps.count == 0)
        return;
    for (size_t i = 0; i < keeps.count; i++) {
        struct ox_keep keep = keeps.items[i];
        keep.until_ms = d->evidence->now_ms + 2 * RESTORE_GRACE_MS;
        if (json_object_get(d->evidence->undo_entries, keep.id))
            ox_keeps_add(&keeps, keep);
    }
    ox_record_set_keeps(d->record, &keeps);
}

void trash_plan(struct restore_plan *p, struct evidence *e)
{
    p->undo_entries = json_object();
    trash_follow_entries(p, e);
    if (e->settings == SETTINGS_CURRENT)
        return;
    trash_prolong_entries(p, e);
    if (e->has_trash)
        trash_replaced_logs(p, e);
}
