// item.c - one location in the place: reads it and its alternatives, checks that the metadata still references it, and
// carries out the verdict.
#include <string.h>

#include "mledger/format/hosted_name.h"
#include "mledger/format/observed.h"
#include "mledger/nodes/named.h"
#include "mledger/pulsar.h"
#include "move/storage/loss/loss_int.h"
#include "wire/records/offsets.h"

static ox_step item_examine(struct ox_seq *s);

static struct loss_item *item_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct loss_item, seq);
}

static const char *item_place(const struct loss_item *i, size_t at)
{
    const struct ox_router *router = i->search->st->p.router;
    return i->locations[at].place < router->count ? ox_router_name(router, i->locations[at].place) : "(not registered)";
}

void loss_item_init(struct loss_item *i, struct loss_search *s, const char *log, const struct ox_ml_found *f, size_t subject)
{
    *i = (struct loss_item){.search = s, .log = log, .count = 1 + f->copy_count, .subject = subject, .wanted = true};
    i->cursor = f->cursor ? ox_strdup(f->cursor) : NULL;
    i->digest = f->digest ? ox_strdup(f->digest) : NULL;
    i->entries = f->entries;
    i->bytes = f->bytes;
    i->loss = (struct ox_ml_loss){.kind = f->kind, .cursor = i->cursor, .copy_count = f->copy_count, .open = f->open};
    i->locations = ox_calloc(i->count, sizeof *i->locations);
    i->locations[0] = f->where;
    for (size_t k = 0; k < f->copy_count; k++)
        i->locations[k + 1] = ox_router_locate(s->st->p.router, f->copies[k].place, f->where.id, f->copies[k].physical);
}

static void item_forget(struct loss_item *i)
{
    for (size_t k = 0; i->exams && k < i->count; k++)
        ox_gaps_fini(&i->exams[k].holes);
    ox_free(i->exams);
    ox_gaps_fini(&i->verdict.ranges);
    ox_gaps_fini(&i->salvage.offsets);
    i->exams = NULL;
    i->loss.ranges = (struct ox_gaps){0};
}

void loss_item_fini(struct loss_item *i)
{
    item_forget(i);
    ox_free(i->locations);
    ox_free(i->cursor);
    ox_free(i->digest);
}

void loss_item_reopen(struct loss_item *i)
{
    i->search->reserved--;
    i->search->checked--;
    i->entries = i->loss.entries;
    i->bytes = i->loss.bytes;
    i->loss.open = i->entries == 0;
}

// ---- the lists

static json_t *item_number(uint64_t value, bool known)
{
    return known ? json_integer((json_int_t)value) : json_null();
}

static bool item_is_mismatched(const struct loss_item *i)
{
    return i->search->mismatched || loss_place_went_back(i->search);
}

// True if the location in the place would count as unreadable only because it and the broker refuse each other.
static bool item_is_refused(const struct loss_item *i)
{
    const struct loss_exam *e = &i->exams[i->subject];
    bool kept_closed = i->search->mismatched || loss_is_refusal(i->search->opening.op.err);
    return e->refused || (e->proof.op.err == OX_E_PLACE_CLOSED && kept_closed) || loss_place_went_back(i->search);
}

static json_t *item_cause(const struct loss_item *i)
{
    const char *slash = strrchr(i->log, '/'), *why = i->exams[i->subject].proof.why;
    bool snapshots = slash && ox_ml_is_snapshots(slash + 1) && i->loss.kind != OX_ML_KIND_SCHEMA && i->subject == 0;
    const char *doubt = item_is_mismatched(i) ? "it may be intact, but its storage does not match the metadata: "
                                              : "it may be intact, but the bucket refuses this broker: ";
    const char *of_copy = i->verdict.at != i->subject ? i->exams[i->verdict.at].proof.why : "";
    return json_sprintf("%s%s%s%s%s", item_is_refused(i) ? doubt : "", why, *of_copy ? "; its copy is damaged: " : "",
                        of_copy, snapshots ? "; " OX_SNAPSHOTS_LOSS : "");
}

static json_t *item_ranges_json(const struct ox_gaps *ranges)
{
    json_t *list = json_array();
    for (size_t k = 0; k < ranges->count; k++)
        json_array_append_new(list,
                              json_pack("[I, I]", (json_int_t)ranges->items[k].first, (json_int_t)ranges->items[k].last));
    return list;
}

static json_t *item_loss_json(const struct loss_item *i, bool given_up)
{
    const struct ox_gaps *ranges = &i->verdict.ranges;
    const struct loss_exam *e = &i->exams[i->subject];
    int64_t entries = ranges->count ? 0 : e->entries;
    uint64_t bytes = i->bytes ? i->bytes : e->bytes;
    json_t *list = ranges->count ? item_ranges_json(ranges) : NULL;
    json_t *offsets = i->salvage.has_offsets ? item_ranges_json(&i->salvage.offsets) : NULL;
    for (size_t k = 0; k < ranges->count; k++)
        entries += ranges->items[k].last - ranges->items[k].first + 1;
    return json_pack("{s:o, s:s, s:o*, s:I, s:o, s:o, s:o*, s:o*, s:o, s:b}", "topic", json_string_nocheck(i->log),
                     "kind", i->kind, "cursor", i->cursor ? json_string_nocheck(i->cursor) : NULL, "ledger",
                     (json_int_t)i->locations[0].id, "entries", item_number((uint64_t)entries, entries >= 0), "bytes",
                     item_number(bytes, bytes > 0 && !list), "ranges", list, "offsets", offsets, "cause", item_cause(i),
                     "givenUp", given_up);
}

static void item_leave(struct loss_item *i, const char *what, const char *cause)
{
    OX_CLEANUP(ox_free_ptr)
    char *reason = ox_asprintf("%s: %s", what, cause);
    loss_search_leave(i->search, i->log, i->locations[0].id, reason);
}

static void item_list_loss(struct loss_item *i, bool given_up)
{
    struct loss_search *s = i->search;
    if (s->lost_count++ < DATA_ITEMS_MAX)
        json_array_append_new(s->lost, item_loss_json(i, given_up));
    if (!given_up && s->why.len == 0)
        ox_str_addf(&s->why, "%s would lose data: %s; `oxbowctl storage give-up %s` lists all such ledgers", i->log,
                    i->exams[0].proof.why, item_place(i, i->subject));
}

static void item_list_promotion(struct loss_item *i)
{
    if (i->search->promoted_count++ < DATA_ITEMS_MAX)
        json_array_append_new(i->search->promoted,
                              json_pack("{s:o, s:s, s:I, s:s, s:o*}", "topic", json_string_nocheck(i->log), "kind", i->kind,
                                        "ledger", (json_int_t)i->locations[0].id, "to", item_place(i, i->verdict.at),
                                        "superseded", i->loss.superseded ? json_true() : NULL));
}

void loss_item_conclude(struct loss_item *i, enum ox_err outcome)
{
    i->due = false;
    if (outcome == OX_E_NOT_FOUND)
        return;
    if (outcome == OX_E_LIMIT)
        item_leave(i, "it was not given up", "its topic has too many gaps; give up whole ledgers instead");
    else if (outcome == OX_E_EXISTS)
        item_leave(i, "it was not given up", "its storage answers again; run the command again");
    else if (outcome == OX_E_NOT_ALLOWED)
        item_leave(i, "it was not given up",
                   "it is open and its recovery failed; run the command again, or give up whole ledgers");
    else if (outcome == OX_E_LOCKED)
        item_leave(
            i, "it was not given up",
            "a ledger that may hold the lost records does not answer; bring its storage back, or give that up first");
    else if (outcome == OX_E_INVALID)
        item_leave(i, "it was not given up", "its topic's owner does not understand the request; upgrade that broker first");
    else if (outcome == OX_E_NOT_ENOUGH_BOOKIES || ox_ml_is_unreadable(outcome))
        item_leave(i, "it was not given up, because its topic cannot write (add bookies or switch first)",
                   ox_err_text(outcome));
    else if (outcome != OX_OK)
        item_leave(i, "it may not have been given up, so run the command again", ox_err_text(outcome));
    if (!i->loss.superseded)
        item_list_loss(i, outcome == OX_OK);
    else if (outcome == OX_OK)
        item_list_promotion(i);
    bool was_replaced = i->verdict.action == LOSS_LEDGER && i->verdict.at > 0 && !i->promotes_next;
    if (outcome == OX_OK && was_replaced) {
        i->verdict.action = LOSS_SPARE;
        i->wanted = true;
    }
}

// ---- acting

static ox_step item_change(struct loss_item *i, enum loss_change_kind what, ox_step_fn then)
{
    size_t copy = i->verdict.at;
    i->change = (struct loss_change){.st = i->search->st,
                                     .what = what,
                                     .log = i->log,
                                     .kind = i->loss.kind,
                                     .primary = i->locations[0],
                                     .copy = i->locations[copy],
                                     .loses = i->verdict.action != LOSS_PROMOTE && i->verdict.action != LOSS_SPARE,
                                     .recheck = &i->recheck,
                                     .digest = i->digest ? i->digest : i->exams[copy].proof.scan.digest};
    ox_seq_bind(&i->seq, &i->change.op, "storage.loss.change");
    loss_change_start(&i->change);
    return ox_seq_goto(&i->seq, then, "item_changed", OX_STEP_WAIT);
}

static ox_step item_lost(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    if (s->err == OX_OK)
        ox_error(i->search->st->p.log, "storage.given_up", "log=%s kind=%s ledger=%lld cause=" OX_LOG_Q, i->log,
                 i->kind, (long long)i->locations[0].id, i->exams[i->subject].proof.why);
    loss_item_conclude(i, s->err);
    return OX_FINISH(s, OX_OK);
}

// Nothing is given up that the operator has not accepted, or that the answer has no room to list. A loss that may not be
// given up is only reported.
static bool item_may_lose(struct loss_item *i)
{
    struct loss_search *search = i->search;
    json_t *row = item_loss_json(i, false);
    bool fits = search->reserved++ < DATA_ITEMS_MAX, accepted = loss_listed_covers(search->listed, row);
    json_decref(row);
    if (search->how.accept_loss && fits && accepted)
        return true;
    if (search->how.accept_loss)
        item_leave(i, "it was not given up", "this loss was not listed first; run the command again");
    if (fits)
        item_list_loss(i, false);
    search->lost_count += !fits;
    return false;
}

static ox_step item_lose(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    if (i->verdict.action == LOSS_COPY || i->loss.kind == OX_ML_KIND_SCHEMA)
        return item_change(i, i->verdict.action == LOSS_COPY ? LOSS_CHANGE_DROP : LOSS_CHANGE_LOSE_SCHEMA, item_lost);
    i->due = true;
    i->loss.where = i->locations[0];
    i->loss.entries = i->exams[0].entries;
    i->loss.ranges = i->verdict.ranges;
    if (i->loss.ranges.count > OX_GAPS_MAX)
        loss_item_conclude(i, OX_E_LIMIT);
    return OX_FINISH(s, OX_OK);
}

static ox_step item_dropped(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        item_leave(i, "its copy could not be removed from the metadata", ox_err_text(s->err));
    return OX_FINISH(s, OX_OK);
}

// The copy has no entry that the log still needs. It is kept in case its cluster returns, unless that is being released.
static ox_step item_drop_spare(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    return i->search->drop_spares ? item_change(i, LOSS_CHANGE_DROP, item_dropped) : OX_FINISH(s, OX_OK);
}

// The former primary is a copy now. It may have what a damaged primary lacks, so it stays until that loss is recorded.
static ox_step item_promoted(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    if (s->err == OX_E_EXISTS && i->change.loses)
        return item_lost(s);
    if (s->err != OX_OK) {
        item_leave(i, "its copy could not be made primary, so run the command again", ox_err_text(s->err));
        return OX_FINISH(s, OX_OK);
    }
    item_list_promotion(i);
    struct ox_location former = i->locations[0];
    i->locations[0] = i->locations[i->verdict.at];
    i->locations[i->verdict.at] = former;
    return i->verdict.action == LOSS_LEDGER ? OX_GOTO(s, item_lose) : OX_GOTO(s, item_drop_spare);
}

// A release needs every primary elsewhere to be readable, so dropping this copy would lose entries and release nothing.
static void item_keep_copy(struct loss_item *i)
{
    OX_CLEANUP(ox_free_ptr)
    char *what =
        ox_asprintf("its copy is kept, because the primary is unreadable too; run `give-up %s --whole-ledgers` "
                    "and then `give-up %s`",
                    item_place(i, i->subject), item_place(i, 0));
    item_leave(i, what, i->exams[0].proof.why);
}

static ox_step item_act(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    struct loss_search *search = i->search;
    enum loss_action action = i->verdict.action;
    search->spares += action == LOSS_SPARE;
    if (action == LOSS_SPARE)
        return OX_GOTO(s, item_drop_spare);
    if (action == LOSS_UNDECIDED) {
        item_leave(i, "it has a copy that may be intact; bring that cluster back, or give it up first",
                   i->exams[i->verdict.at].proof.why);
        return OX_FINISH(s, OX_OK);
    }
    if (action != LOSS_PROMOTE && item_is_refused(i) && !loss_search_takes_refused(search)) {
        item_leave(i,
                   item_is_mismatched(i)
                       ? "it may be intact, because its storage answers but is refused; remove the cause, or run "
                         "`give-up --whole-ledgers` if that is not possible"
                       : "it may be intact, because the bucket refuses this broker; restore the access, or run "
                         "`give-up --whole-ledgers` if that is gone for good",
                   search->opening.op.err != OX_OK ? ox_str_get(&search->opening.why) : i->exams[i->subject].proof.why);
        return OX_FINISH(s, OX_OK);
    }
    if (i->loss.superseded && !search->how.accept_loss)
        item_list_promotion(i);
    if (i->loss.superseded)
        return search->how.accept_loss ? OX_GOTO(s, item_lose) : OX_FINISH(s, OX_OK);
    if (action == LOSS_COPY && search->release && search->how.accept_loss) {
        item_keep_copy(i);
        return OX_FINISH(s, OX_OK);
    }
    if (action == LOSS_COPY)
        i->kind = "copy";
    bool promotes = action != LOSS_COPY && i->verdict.at > 0;
    if (promotes && !search->how.accept_loss)
        item_list_promotion(i);
    // A damaged copy replaces the primary only if its holes are accepted, because a release deletes the former primary.
    if (action == LOSS_PROMOTE ? !search->how.accept_loss : !item_may_lose(i))
        return OX_FINISH(s, OX_OK);
    i->promotes_next = promotes && action == LOSS_LEDGER && !i->exams[i->verdict.at].complete && !i->promotes_next;
    return promotes && !i->promotes_next ? item_change(i, LOSS_CHANGE_PROMOTE, item_promoted) : OX_GOTO(s, item_lose);
}

// ---- a compacted ledger that no location has whole

static ox_step item_supersede(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    i->loss.superseded = true;
    ox_gaps_fini(&i->verdict.ranges);
    return OX_GOTO(s, item_act);
}

static ox_step item_planned(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    if (s->err == OX_E_NOT_FOUND || s->err == OX_E_CANCELED || s->err == OX_E_SHUTDOWN)
        return OX_FINISH(s, s->err == OX_E_SHUTDOWN ? s->err : OX_OK);
    if (s->err != OX_OK)
        item_leave(i, "its readable entries cannot be copied; run the command again, or give up whole ledgers",
                   ox_err_text(s->err));
    else if (i->salvage.way == OX_SALVAGE_LATER)
        item_leave(i, "it is kept", "the compacted ledger in use cannot be read either, and must be given up first");
    else
        return i->salvage.way == OX_SALVAGE_SUBSTITUTE ? OX_GOTO(s, item_supersede) : OX_GOTO(s, item_act);
    return OX_FINISH(s, OX_OK);
}

// A salvage reads from every location, so no copy has to become primary. An unfinished ledger has never been in use.
static ox_step item_plan(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    i->verdict.at = 0;
    if (i->loss.open)
        return OX_GOTO(s, item_supersede);
    i->salvage = (struct ox_ml_salvage){.log = i->log,
                                        .ledger = i->locations[0].id,
                                        .holes = &i->verdict.ranges,
                                        .count_offsets = ox_kentry_count_offsets,
                                        .go_on = loss_search_goes_on,
                                        .ctx = i->search};
    ox_seq_bind(s, &i->salvage.op, "storage.loss.plan");
    ox_ml_salvage_plan(i->search->st->factory, &i->salvage);
    return OX_WAIT(s, item_planned);
}

// ---- what the metadata says now: the ledger may have been trimmed, moved or given up since the walk

// True if all the ranges have been given up before.
static bool item_is_known(const struct loss_item *i, const struct ox_record *record)
{
    OX_CLEANUP(ox_gaps_fini)
    struct ox_gaps known = {0};
    (void)!ox_gaps_parse(&known, ox_record_find_property(record, OX_PROPERTY_LOST));
    for (size_t k = 0; k < i->verdict.ranges.count; k++) {
        const struct ox_gap *range = &i->verdict.ranges.items[k];
        const struct ox_gap *gap = ox_gaps_find(&known, (struct ox_pos){range->ledger, range->first});
        if (!gap || gap->last < range->last)
            return false;
    }
    return i->verdict.ranges.count > 0 && i->verdict.at == 0;
}

static bool item_is_current(struct loss_item *i, struct ox_buf node)
{
    struct ox_location where = i->locations[i->subject];
    bool named = ml_node_names(i->search->st->factory, node, i->cursor != NULL, item_place(i, i->subject),
                               where.physical) != ML_NOT_NAMED;
    struct ox_record *record = ox_record_new();
    if (!i->cursor && ox_record_decode(record, node) == OX_OK) {
        // Only its cursor references a compacted ledger that Pulsar wrote.
        named |= i->loss.kind == OX_ML_KIND_COMPACTED && !ox_record_find_property(record, OX_PROPERTY_COMPACTED);
        named &= !item_is_known(i, record);
        if (ox_record_find_property(record, OX_PROPERTY_STATE_LOG) || ox_record_find_property(record, OX_PROPERTY_HOST))
            i->kind = "state";
    }
    ox_record_free(record);
    return named;
}

static ox_step item_node_read(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    bool current = item_is_current(i, i->node.value);
    ox_buf_unref(&i->node.value);
    if (current && i->loss.kind == OX_ML_KIND_COMPACTED && i->verdict.action == LOSS_LEDGER)
        return OX_GOTO(s, item_plan);
    return current ? OX_GOTO(s, item_act) : OX_FINISH(s, OX_OK);
}

static ox_step item_locator_read(struct ox_seq *s)
{
    return s->err == OX_OK && item_of(s)->named.named ? OX_GOTO(s, item_act) : OX_FINISH(s, s->err);
}

static bool item_is_policy_log(const char *log)
{
    static const char name[] = "/persistent/__change_events";
    const char *at = strstr(log, name);
    return at && (at[sizeof name - 1] == 0 || strncmp(at + sizeof name - 1, "-partition-", strlen("-partition-")) == 0);
}

static ox_step item_judge(struct ox_seq *s)
{
    static const char *const kinds[] = {
        [OX_ML_KIND_DATA] = "data", [OX_ML_KIND_CURSOR] = "cursor", [OX_ML_KIND_COMPACTED] = "compacted", [OX_ML_KIND_SCHEMA] = "schema"};
    struct loss_item *i = item_of(s);
    struct loss_search *search = i->search;
    search->checked++;
    i->verdict = loss_judge(i->exams, i->count, i->subject, search->how.whole_ledgers);
    i->kind = !i->cursor && item_is_policy_log(i->log) ? "policy" : kinds[i->loss.kind];
    if (i->verdict.action == LOSS_NEEDED) {
        if (search->why.len == 0)
            ox_str_addf(&search->why, "ledger %lld of %s can still be read there", (long long)i->locations[0].id, i->log);
        search->needed++;
        return OX_FINISH(s, OX_OK);
    }
    if (i->loss.kind == OX_ML_KIND_SCHEMA) {
        i->named = (struct ox_ml_named){.log = i->log, .where = i->locations[i->subject]};
        ox_seq_bind(s, &i->named.op, "storage.loss.locator");
        storage_named(search->st->factory, &i->named);
        return OX_WAIT(s, item_locator_read);
    }
    struct ox_str path = {0};
    ox_str_addf(&path, "/managed-ledgers/%s%s", i->log, i->cursor ? "/" : "");
    ox_name_encode(&path, i->cursor ? i->cursor : "");
    ox_seq_bind(s, &i->node.op, "storage.loss.node");
    ox_meta_get(search->st->p.meta, &i->node, ox_str_get(&path));
    ox_str_fini(&path);
    return OX_WAIT(s, item_node_read);
}

// ---- reading

// The subject comes first. A copy is then compared with its primary, and a primary with its copies, the newest first.
static size_t item_location(const struct loss_item *i, size_t n)
{
    return n == 0 ? i->subject : i->subject > 0 ? 0 : i->count - n;
}

static ox_step item_examined(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    const struct loss_exam *e = &i->exams[item_location(i, i->examined++)];
    if (s->err == OX_E_CANCELED || s->err == OX_E_SHUTDOWN)
        return OX_FINISH(s, s->err == OX_E_CANCELED ? OX_OK : s->err);
    if (s->err != OX_OK) {
        item_leave(i, "it could not be checked", ox_err_text(s->err));
        return OX_FINISH(s, OX_OK);
    }
    bool enough = e->proof.verdict == DATA_INTACT || i->examined == (i->subject > 0 ? 2 : i->count);
    return enough ? OX_GOTO(s, item_judge) : OX_GOTO(s, item_examine);
}

static ox_step item_examine(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    size_t at = item_location(i, i->examined);
    i->exams[at].proof = (struct data_proof){.st = i->search->st,
                                             .log = i->log,
                                             .kind = i->loss.kind,
                                             .cursor = i->cursor,
                                             .where = i->locations[at],
                                             .entries = i->entries,
                                             .digest = i->digest,
                                             .go_on = loss_search_goes_on,
                                             .ctx = i->search};
    ox_seq_bind(s, &i->exams[at].op, "storage.loss.exam");
    loss_exam_start(&i->exams[at]);
    return OX_WAIT(s, item_examined);
}

static void item_done(struct ox_seq *s)
{
    struct loss_item *i = item_of(s);
    if (!i->due)
        item_forget(i);
}

void loss_item_start(struct loss_item *i)
{
    if (i->verdict.action == LOSS_SPARE) { // the round before has recorded the loss of a former primary
        ox_seq_start_op(&i->seq, i->search->st->p.loop, &i->op, "storage.loss.item", item_drop_spare, item_done);
        return;
    }
    item_forget(i);
    i->due = false;
    i->examined = 0;
    i->exams = ox_calloc(i->count, sizeof *i->exams);
    i->recheck = (struct loss_recheck){.search = i->search, .exam = &i->exams[i->subject]};
    for (size_t k = 0; k < i->count; k++)
        i->exams[k].proof.verdict = DATA_INTERRUPTED; // until it is read
    ox_seq_start_op(&i->seq, i->search->st->p.loop, &i->op, "storage.loss.item", item_examine, item_done);
}
