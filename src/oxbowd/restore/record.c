// record.c - makes a topic's record agree with the ledgers that the clusters hold for it.
#include <inttypes.h>

#include "mledger/format/compacted_record.h"
#include "mledger/format/gaps.h"
#include "mledger/format/observed.h"
#include "oxbowd/restore/restore_int.h"

#define STATE_LOG_WITHOUT_SNAPSHOT "-1:-1" // the position of the snapshot, as kafka/state stores it

struct draft {
    struct restore *restore;
    const struct holder *holder;
    struct ox_record *record;
    struct ox_gaps gaps;
    struct record_outcome outcome;
    bool end_lost;
    const struct held *chosen; // of outcome.compacted_id; NULL if its storage could not be searched
    int64_t listed_until;      // up to this id, the backup lists every data ledger after the horizon of `chosen`; or -1
};

static void draft_lose(struct draft *d, struct loss loss)
{
    loss.holder = d->holder;
    losses_add(&d->restore->losses, loss);
}

static const char *draft_place_name(const struct draft *d, uint32_t place)
{
    return ox_router_name(d->restore->factory->router, place);
}

// True if the cluster's generation shows that it comes from a backup.
static bool draft_went_back(const struct draft *d, uint32_t place)
{
    return generation_verdicts_get(&d->restore->request->mismatched, draft_place_name(d, place)) == GENERATION_BEHIND;
}

// A backup from before the first registration has no stamps, but its ledgers may have come back under other ids.
static void draft_stamp(struct draft *d, int64_t id, const struct held *l)
{
    struct ox_location where = {l->where.place, id, l->where.physical};
    if (d->restore->factory->settings.stamps || where.physical != id)
        ox_record_stamp(d->record, where, draft_place_name(d, where.place));
}

static void draft_add_gap(struct draft *d, struct ox_gap gap)
{
    ox_gaps_add(&d->gaps, gap);
    if (d->gaps.count > OX_GAPS_MAX)
        ox_gaps_remove(&d->gaps, 0);
}

static void draft_drop(struct draft *d, const struct ox_record_ledger *l, enum loss_kind kind)
{
    draft_lose(d, (struct loss){.kind = kind, .ledger = l->id, .recorded = l->entries});
    draft_add_gap(d, (struct ox_gap){l->id, 0, l->entries ? l->entries - 1 : OX_GAP_UNCOUNTED});
    d->end_lost = l->entries == 0;
    ox_record_drop(d->record, l->id);
}

// The end of a closed ledger in its log. Its storage may hold more entries, which a later ledger has taken over.
static struct ledger_end draft_find_end(const struct draft *d, int64_t id, const struct held *held)
{
    for (const struct held *l = held + 1; l < d->holder->ledgers + d->holder->count; l++) {
        if (l->follows.id < 0 || l->where.id <= id || l->entries == 0 || l->gone || l->has_intent)
            continue;
        if (l->follows.id < id) // the log has abandoned this ledger
            return (struct ledger_end){id, 0, 0};
        if (l->follows.id == id && l->follows.entries < held->entries)
            return l->follows;
    }
    return (struct ledger_end){id, held->entries, (int64_t)held->bytes};
}

static bool draft_is_empty(const struct draft *d, const struct held *held)
{
    return held->closed && draft_find_end(d, held->where.id, held).entries == 0;
}

static void draft_seal(struct draft *d, int64_t id, const struct held *held)
{
    struct ledger_end end = draft_find_end(d, id, held);
    ox_record_seal(d->record, id, end.entries, (uint64_t)end.bytes, ox_wall_ms(d->restore->factory->loop));
    if (end.entries < held->entries)
        ox_record_set_ledger_property(d->record, id, OX_STAMP_TRUNCATED, "true");
}

static void draft_check_length(struct draft *d, const struct ox_record_ledger *l, const struct held *held)
{
    struct ox_pos last = {l->id, l->entries - 1};
    if (held->closed && held->entries < l->entries && !ox_gaps_find(&d->gaps, last)) {
        draft_lose(
            d, (struct loss){.kind = LOSS_LEDGER_SHORT, .ledger = l->id, .recorded = l->entries, .held = held->entries});
        draft_add_gap(d, (struct ox_gap){l->id, held->entries, last.entry});
    }
    if (l->entries > 0 || !held->closed)
        return;
    // Only a finished ledger is copied. The original may have grown after the backup of its cluster.
    if ((!held->copy && draft_went_back(d, held->where.place)) ||
        held->entries < ox_record_entries_min(d->record, &d->gaps, l->id)) {
        draft_lose(d, (struct loss){
                          .kind = LOSS_LEDGER_WENT_BACK, .ledger = l->id, .held = held->entries, .place = held->where.place});
        draft_add_gap(d, (struct ox_gap){l->id, held->entries, OX_GAP_UNCOUNTED});
        d->end_lost = true;
    }
    if (draft_is_empty(d, held))
        return;
    d->outcome.extended |= !draft_went_back(d, held->where.place);
    draft_seal(d, l->id, held);
}

static void draft_check_ledger(struct draft *d, struct ox_record_ledger l)
{
    struct reference ref = {OX_ML_KIND_DATA, l.id, l.place, l.physical, l.entries, {0}};
    bool has_copies = ox_copies_parse(&ref.copies, l.copies) == OX_OK && ref.copies.count > 0;
    struct source source = source_choose(d->restore, d->holder, &ref);
    if (source.lost) {
        draft_drop(d, &l, LOSS_LEDGER_MISSING);
    } else if (source.ledger) {
        if (source.changed)
            draft_stamp(d, l.id, source.ledger);
        if (has_copies || ref.copies.count > 0)
            ox_record_set_copies(d->record, l.id, &ref.copies);
        draft_check_length(d, &l, source.ledger);
    }
    ox_copies_fini(&ref.copies);
}

// Only the last ledger of a record may be open.
static void draft_end_open_ledger(struct draft *d)
{
    size_t count = ox_record_count(d->record);
    struct ox_record_ledger l = count ? ox_record_get(d->record, count - 1) : (struct ox_record_ledger){.entries = 1};
    const struct held *held = NULL;
    if (l.entries > 0)
        return;
    if (source_look_up(d->restore, d->holder, l.place, l.physical, &held) && held && held->closed)
        ox_record_drop(d->record, l.id); // it is empty
    else
        draft_drop(d, &l, LOSS_LEDGER_UNRECOVERED);
}

// Two histories of a topic, as from two copies of the metadata, have given the same offsets to different records.
static void draft_check_overlap(struct draft *d, const struct held *next)
{
    size_t count = ox_record_count(d->record);
    const struct held *held = NULL;
    if (count == 0 || next->first_offset < 0)
        return;
    struct ox_record_ledger last = ox_record_get(d->record, count - 1);
    if (!source_look_up(d->restore, d->holder, last.place, last.physical, &held) || !held || held->entries != last.entries)
        return;
    if (next->first_offset < held->end_offset && !ox_gaps_find(&d->gaps, (struct ox_pos){last.id, last.entries - 1}))
        draft_lose(d, (struct loss){.kind = LOSS_NEWER_OVERLAPS,
                                    .ledger = next->where.id,
                                    .held = next->first_offset,
                                    .recorded = held->end_offset});
}

static void draft_adopt(struct draft *d, const struct held *l)
{
    if (l->gone || !l->closed) {
        draft_lose(d, (struct loss){.kind = l->gone ? LOSS_NEWER_MISSING : LOSS_NEWER_UNRECOVERED, .ledger = l->where.id});
        draft_end_open_ledger(d);
        draft_add_gap(d, (struct ox_gap){l->where.id, 0, OX_GAP_UNCOUNTED});
        d->end_lost = true;
        return;
    }
    draft_end_open_ledger(d);
    draft_check_overlap(d, l);
    ox_record_append_open(d->record, l->where.id);
    draft_seal(d, l->where.id, l);
    draft_stamp(d, l->where.id, l);
    d->outcome.adopted++;
    d->outcome.extended = true;
    d->end_lost = false;
}

// A state log that began after the backup may have been trimmed. A gap makes its replay use the snapshots in it.
static void draft_note_unknown_start(struct draft *d)
{
    if (!holder_is_state_log(d->holder) || ox_record_count(d->record) == 0)
        return;
    draft_add_gap(d, (struct ox_gap){ox_record_get(d->record, 0).id - 1, 0, 0});
    ox_record_set_property(d->record, OX_PROPERTY_STATE_LOG, STATE_LOG_WITHOUT_SNAPSHOT);
}

static bool held_may_have_messages(const struct held *l)
{
    return l->kind == OX_ML_KIND_DATA && l->ours && !l->has_intent && (!l->closed || l->entries > 0);
}

static void draft_adopt_newer(struct draft *d, int64_t newest)
{
    for (size_t i = 0; i < d->holder->count; i++) {
        const struct held *l = &d->holder->ledgers[i];
        if (!held_may_have_messages(l) || l->where.id <= newest || draft_is_empty(d, l))
            continue;
        newest = l->where.id;
        const char *place = draft_place_name(d, l->where.place);
        struct reference ref = {.kind = OX_ML_KIND_DATA, .id = newest, .place = place, .physical = l->where.physical};
        struct source source = source_choose(d->restore, d->holder, &ref);
        draft_adopt(d, source.ledger ? source.ledger : l);
        if (ref.copies.count > 0)
            ox_record_set_copies(d->record, newest, &ref.copies);
        ox_copies_fini(&ref.copies);
    }
}

// Lists the ledgers that fit nowhere in the record, because the topic went on without them while their cluster was
// away. Brokers take those for orphans. Older ledgers in a cluster that comes from a backup have been trimmed since.
static void draft_report_bypassed(struct draft *d, int64_t newest)
{
    size_t count = ox_record_count(d->record);
    int64_t first = count ? ox_record_get(d->record, 0).id : INT64_MAX, reported = -1;
    for (size_t i = 0; i < d->holder->count; i++) {
        const struct held *l = &d->holder->ledgers[i];
        const char *place = draft_place_name(d, l->where.place);
        bool named = false;
        if (!held_may_have_messages(l) || l->gone || l->where.id > newest || l->where.id == reported ||
            ox_record_at(d->record, l->where.id) < count || (l->where.id < first && draft_went_back(d, l->where.place)) ||
            ox_record_names(d->record, draft_place_name(d, 0), place, l->where.physical, &named) != OX_OK || named ||
            draft_is_empty(d, l))
            continue;
        reported = l->where.id;
        draft_lose(d, (struct loss){
                          .kind = LOSS_LEDGER_BYPASSED, .ledger = l->where.id, .held = l->entries, .place = l->where.place});
    }
}

// The log may have gone on in a cluster that cannot be searched. A gap after its end makes its offsets jump.
static void draft_doubt_end(struct draft *d)
{
    size_t count = ox_record_count(d->record);
    struct ox_record_ledger last = count ? ox_record_get(d->record, count - 1) : (struct ox_record_ledger){.id = -1};
    int64_t newest = ox_gaps_newest(&d->gaps);
    if (d->chosen && d->chosen->horizon.ledger > OX_MAX(last.id, newest)) { // the log is trimmed up to its known end
        draft_add_gap(d, (struct ox_gap){d->chosen->horizon.ledger, d->chosen->horizon.entry + 1, OX_GAP_UNCOUNTED});
        d->end_lost = true;
    }
    if (d->end_lost || OX_MAX(last.id, newest) < 0)
        return;
    d->end_lost = true;
    if (last.entries > 0 && last.id >= newest)
        draft_add_gap(d, (struct ox_gap){last.id, last.entries, OX_GAP_UNCOUNTED});
    else
        draft_add_gap(d, (struct ox_gap){OX_MAX(last.id + 1, newest), 0, OX_GAP_UNCOUNTED});
}

// ---- compacted ledgers

static void draft_put_compacted(struct draft *d, struct ox_compacted *c, const struct held *l)
{
    ox_free(c->place);
    c->place = ox_strdup(draft_place_name(d, l->where.place));
    c->physical = l->where.physical;
    ox_record_put_compacted(d->record, c);
}

// A ledger that was created and trimmed after the backup leaves no gap. Only Kafka offsets can show that there was none.
static bool draft_log_is_continuous(const struct draft *d, const struct held *older, const struct held *newer)
{
    int64_t end = older->kafka_end, known = OX_MAX(d->listed_until, older->horizon.ledger);
    for (size_t i = 0; i < ox_record_count(d->record); i++) {
        struct ox_record_ledger l = ox_record_get(d->record, i);
        const struct held *held = NULL;
        if (l.id < older->horizon.ledger || l.id > newer->horizon.ledger)
            continue;
        bool found = source_look_up(d->restore, d->holder, l.place, l.physical, &held) && held;
        if (l.id > known && (!found || end < 0 || held->first_offset != end))
            return false;
        end = found ? held->end_offset : -1;
    }
    return true;
}

// For a newer ledger that may be unfinished or damaged. The older one is of use only with the log after its horizon.
// A finished compaction may have let that log be trimmed, so it is rejected only on evidence that nothing is lost.
static bool draft_prefers_newer(const struct draft *d, const struct held *older, const struct held *newer, bool is_finished)
{
    struct ox_pos after = {newer->horizon.ledger, newer->horizon.entry + 1};
    if (!older || older->unreadable)
        return true;
    if (newer->unreadable)
        return false;
    bool trimmed = ox_record_at(d->record, after.ledger) == ox_record_count(d->record);
    if (trimmed || ox_gaps_between(&d->gaps, older->horizon, after))
        return true;
    return is_finished && !draft_log_is_continuous(d, older, newer);
}

// Takes the closed compacted ledgers, oldest first. An older one may still exist only because its delete is late.
// False if it rejects the ledger in favour of an older one.
static bool draft_choose(struct draft *d, int64_t id, const struct held *l, bool is_finished)
{
    if (l->horizon.ledger < 0)
        return true;
    if (d->outcome.compacted_id >= 0 && (!is_finished || l->unreadable || l->damaged)) {
        bool used = draft_prefers_newer(d, d->chosen, l, is_finished);
        draft_lose(d, (struct loss){.kind = used ? LOSS_COMPACTION_USED : LOSS_COMPACTION_UNUSED, .ledger = id});
        if (!used)
            return false;
    }
    d->outcome.compacted_id = id;
    d->outcome.compacted = d->chosen = l;
    return true;
}

static void draft_check_compacted(struct draft *d, struct ox_compacted *c)
{
    struct reference ref = {OX_ML_KIND_COMPACTED, c->id, c->place, c->physical, c->open ? 0 : c->entries, c->copies};
    struct source source = source_choose(d->restore, d->holder, &ref);
    c->copies = ref.copies;
    if (source.ledger)
        draft_put_compacted(d, c, source.ledger);
    else if (source.lost)
        ox_record_drop_compacted(d->record, c->id);
    if (source.lost || c->open)
        return;
    // Only a broker records a digest, and it trims a log only from the start.
    bool listed = c->digest && d->chosen && ox_record_at(d->record, d->chosen->horizon.ledger) < ox_record_count(d->record);
    d->listed_until = listed ? INT64_MAX : -1;
    if (d->outcome.compacted_id < 0) { // the backup's cursor can stay
        d->outcome.compacted_id = c->id;
        d->chosen = source.ledger;
    } else if (source.ledger &&
               !draft_choose(d, c->id, source.ledger, source.ledger->closed && source.ledger->entries >= c->entries)) {
        d->outcome.compacted = d->chosen->horizon.ledger >= 0 ? d->chosen : NULL; // the cursor may name either
    }
}

// Only the start of a trimmed ledger may have come back. Without a gap, the cursor would move back to its end, and
// readers would skip the compacted ledger's later entries.
static void draft_check_reach(struct draft *d, size_t at, struct ox_pos horizon)
{
    struct ox_record_ledger l = ox_record_get(d->record, at);
    if (l.entries == 0 || horizon.entry < l.entries)
        return;
    draft_lose(d, (struct loss){.kind = LOSS_LEDGER_SHORT, .ledger = l.id, .recorded = horizon.entry + 1, .held = l.entries});
    draft_add_gap(d, (struct ox_gap){l.id, l.entries, OX_GAP_UNCOUNTED});
    d->end_lost |= at + 1 == ox_record_count(d->record);
}

// A horizon in an unknown ledger shows that the log went on elsewhere. The gap keeps its offsets from being used again.
static void draft_check_horizon(struct draft *d, struct ox_pos horizon)
{
    size_t count = ox_record_count(d->record), at = ox_record_at(d->record, horizon.ledger);
    if (count == 0 || horizon.ledger < ox_record_get(d->record, 0).id || ox_gaps_find(&d->gaps, horizon))
        return;
    if (at < count) {
        draft_check_reach(d, at, horizon);
        return;
    }
    draft_lose(d, (struct loss){.kind = LOSS_HORIZON, .ledger = horizon.ledger});
    if (horizon.ledger > ox_record_get(d->record, count - 1).id) {
        draft_end_open_ledger(d);
        d->end_lost = true;
    }
    draft_add_gap(d, (struct ox_gap){horizon.ledger, 0, OX_GAP_UNCOUNTED});
}

static void draft_adopt_compacted(struct draft *d, const struct held *l)
{
    const char *place = draft_place_name(d, l->where.place);
    struct reference ref = {.kind = OX_ML_KIND_COMPACTED, .id = l->where.id, .place = place, .physical = l->where.physical};
    struct source source = source_choose(d->restore, d->holder, &ref);
    bool finished = l->finished || (source.ledger && source.ledger->finished); // a chosen copy is never shorter
    l = source.ledger ? source.ledger : l;
    struct ox_compacted c = {.id = ref.id, .entries = l->entries, .bytes = l->bytes, .copies = ref.copies};
    c.begun_ms = ox_wall_ms(d->restore->factory->loop);
    draft_check_horizon(d, l->horizon);
    c.open = !draft_choose(d, c.id, l, finished); // so that neither a load nor another restore trusts it
    draft_put_compacted(d, &c, l);
    ox_compacted_fini(&c);
}

static enum ox_err draft_compacted(struct draft *d, int64_t newest_in_backup)
{
    struct ox_compacted_list list = {0};
    if (ox_record_compacted(d->record, &list) != OX_OK)
        return OX_E_CORRUPT;
    int64_t newest = -1;
    for (size_t i = 0; i < list.count; i++) {
        draft_check_compacted(d, &list.items[i]);
        newest = list.items[i].open ? newest : OX_MAX(newest, list.items[i].id);
    }
    bool had_one = newest >= 0;
    d->listed_until = newest_in_backup;
    for (size_t i = 0; i < d->holder->count; i++) {
        const struct held *l = &d->holder->ledgers[i];
        if (l->kind != OX_ML_KIND_COMPACTED || !l->ours || l->gone || !l->closed || l->has_intent || l->where.id <= newest)
            continue;
        newest = l->where.id;
        draft_adopt_compacted(d, l);
    }
    d->outcome.compacted_lost = had_one && d->outcome.compacted_id < 0;
    if (d->outcome.compacted_lost) {
        draft_lose(d, (struct loss){.kind = LOSS_COMPACTED});
        ox_gaps_add(&d->gaps, (struct ox_gap){0, OX_GAP_UNCOUNTED, OX_GAP_UNCOUNTED});
    }
    ox_compacted_list_fini(&list);
    return OX_OK;
}

// ---- the whole record

// Message indexes must not be used again, and nobody knows how many the lost end had.
static void draft_store_gaps(struct draft *d)
{
    const char *index = ox_record_find_property(d->record, OX_PROPERTY_INDEX);
    int64_t last = 0;
    OX_CLEANUP(ox_free_ptr)
    char *gaps = ox_gaps_text(&d->gaps);
    if (d->end_lost && index && ox_parse_i64(index, -1, INT64_MAX / 2, &last) == OX_OK) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_asprintf("%" PRId64, last + OX_GAP_MESSAGES);
        ox_record_set_property(d->record, OX_PROPERTY_INDEX, text);
    }
    if (gaps)
        ox_record_set_property(d->record, OX_PROPERTY_LOST, gaps);
}

enum ox_err record_reconcile(struct restore *r, const struct holder *h, struct ox_record *record, struct record_outcome *ret)
{
    struct draft d = {.restore = r, .holder = h, .record = record, .outcome.compacted_id = -1};
    struct ox_pos end;
    if (ox_gaps_parse(&d.gaps, ox_record_find_property(record, OX_PROPERTY_LOST)) != OX_OK)
        return OX_E_CORRUPT;
    int64_t newest = ox_gaps_newest(&d.gaps);
    for (size_t i = 0, count; i < (count = ox_record_count(record)); i += count == ox_record_count(record)) {
        newest = OX_MAX(newest, ox_record_get(record, i).id);
        draft_check_ledger(&d, ox_record_get(record, i));
    }
    r->highest_id = OX_MAX(r->highest_id, newest);
    bool terminated = ox_record_terminated(record, &end);
    draft_report_bypassed(&d, terminated ? INT64_MAX : newest);
    if (!terminated)
        draft_adopt_newer(&d, newest);
    if (newest < 0)
        draft_note_unknown_start(&d);
    enum ox_err err = draft_compacted(&d, newest);
    if (restore_ends_unknown(r) && !terminated && !holder_is_internal(h))
        draft_doubt_end(&d);
    draft_store_gaps(&d);
    ox_gaps_fini(&d.gaps);
    *ret = d.outcome;
    return err;
}
