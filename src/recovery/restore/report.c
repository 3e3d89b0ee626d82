// report.c - puts a plan into words, and remembers which losses the operator has seen.
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/encoding/digest.h"
#include "base/encoding/json.h"
#include "base/text.h"
#include "broker/core/restore_hold.h"
#include "mledger/pulsar.h"
#include "mledger/rename.h"
#include "recovery/restore/restore_int.h"
#include "recovery/safety/storage_names.h"
#include "recovery/snapshots/exposure.h"

static void line_add_holder(struct ox_str *line, const char *path)
{
    OX_CLEANUP(ox_free_ptr)
    char *log = ox_starts_with(path, LOGS_ROOT) ? ox_ml_live_name_dup(path + strlen(LOGS_ROOT)) : NULL;
    OX_CLEANUP(ox_free_ptr)
    char *topic = log ? ox_ml_topic_dup(log) : NULL;
    bool is_trash = log && ox_ml_is_trash(path + strlen(LOGS_ROOT));
    ox_str_addf(line, "%s%s: ", topic ? topic : path, is_trash ? " (deleted)" : "");
}

static void line_add_dropped(struct ox_str *line, const struct loss *l, const char *cause)
{
    if (l->count > 0)
        ox_str_addf(line, "ledger %" PRId64 " (%" PRId64 " entries) %s", l->ledger, l->count, cause);
    else
        ox_str_addf(line, "ledger %" PRId64 " (open at the backup) %s", l->ledger, cause);
}

static void line_add_entries(struct ox_str *line, const struct loss *l)
{
    ox_str_addf(line, "ledger %" PRId64 " has lost %" PRId64 " of its %" PRId64 " entries, from entry %" PRId64 " on",
                l->ledger, l->last - l->first + 1, l->count, l->first);
}

// The Kafka offsets are negative if they are not known.
static void line_add_ledger(struct ox_str *line, int64_t id, int64_t entries, struct ox_range offsets)
{
    ox_str_addf(line, "ledger %" PRId64 " (%" PRId64 " entries", id, entries);
    if (offsets.first >= 0 && offsets.last >= 0)
        ox_str_addf(line, ", Kafka offsets %" PRId64 " to %" PRId64, offsets.first, offsets.last);
    ox_str_adds(line, ")");
}

static const char *const bucket_causes[] = {
    [LOSS_JOURNAL_OBJECT] = "this journal object is missing, or its footer is damaged",
    [LOSS_JOURNAL_ROWS] =
        "its broker ended during fast writes, and the database may lack their last rows or has a damaged "
        "one; the last seconds of acknowledged messages may be lost, also in topics that neither the "
        "database nor the bucket knows. If the database that it wrote to is intact, first start a broker on that, "
        "which saves them",
    [LOSS_JOURNAL_FORKED] = "its writer went on after a broker with other metadata had taken over; messages of one of "
                            "them may be missing, or hidden behind the same Kafka offsets",
    [LOSS_JOURNAL_OLDER] = "the bucket is older than the metadata; --accept-loss takes the entries of missing chunks "
                           "from this journal",
    [LOSS_NODE_UNDECODABLE] = "its node cannot be decoded, and is left as it is",
    [LOSS_NODE_CONTESTED] = "two ledgers have had this id, and only one is restored",
    [LOSS_NODE_UNNAMED] = "its topic is unknown, because it was deleted after the backup or its beginning is lost",
    [LOSS_NODE_INCOMPLETE] = "some of its entries are missing; it was deleted after the backup, or objects are lost",
};

static void line_add_bucket_loss(struct ox_str *line, const struct loss *l, const char *storage)
{
    OX_ASSERT((size_t)l->kind < OX_COUNT(bucket_causes) && bucket_causes[l->kind]);
    if (l->kind == LOSS_JOURNAL_OBJECT)
        ox_str_addf(line, "j/%016" PRIx64 "/%010" PRIu32, l->journal, l->object);
    else if (l->journal != 0)
        ox_str_addf(line, "journal %016" PRIx64, l->journal);
    else
        ox_str_addf(line, "ledger %" PRId64, l->ledger);
    ox_str_addf(line, " in storage %s: %s", storage, bucket_causes[l->kind]);
}

// The part of a place that holds its generation.
static const char *report_part(const struct ox_place *place)
{
    if (ox_place_has_bookies(place))
        return "its ZooKeeper";
    return place->caps.remote ? "its bucket" : "its directory";
}

static void line_add_storage_loss(struct ox_str *line, const struct loss *l, const struct ox_router *router)
{
    const char *cluster = ox_router_name(router, l->place);
    switch ((int)l->kind) {
    case LOSS_CLUSTERS_CLOSED:
        ox_str_addf(line, "%s, so the ledgers written there after the backup stay unknown", l->clusters);
        break;
    case LOSS_CLUSTER_UNKNOWN:
        ox_str_addf(line,
                    "storage %s is not in the backup, so the ledgers written there stay unknown; to recover them, "
                    "add --register-storage %s=URI with its address, such as embedded:DIR or s3://BUCKET/PREFIX",
                    l->clusters, strcmp(l->clusters, STORAGE_NAME_UNKNOWN) == 0 ? "NAME" : l->clusters);
        break;
    case LOSS_CLUSTER_UNMOVED:
        ox_str_addf(line,
                    "storage %s is no newer than the metadata; if %s was restored too, what was written there "
                    "after the backup is lost",
                    cluster, report_part(ox_router_place(router, l->place)));
        break;
    case LOSS_CLUSTER_MISSED:
        ox_str_adds(
            line, "if a broker has run on this backup, the messages that it took can collide with the added storage's");
        break;
    case LOSS_ENDS_UNKNOWN:
        ox_str_adds(
            line,
            "any topic may therefore lack messages; Kafka offsets jump ahead, and open transactions cannot commit");
        break;
    default: line_add_bucket_loss(line, l, cluster); break;
    }
}

static void line_add_loss(struct ox_str *line, const struct loss *l, const struct ox_router *router)
{
    const char *cluster = ox_router_name(router, l->place);
    switch ((int)l->kind) {
    case LOSS_RECORD_UNUSABLE:
        ox_str_adds(line, "its metadata cannot be decoded or has too many gaps, and is left as it is");
        break;
    case LOSS_LEDGER_MISSING:
        line_add_dropped(line, l, "is not in its storage: it was deleted after the backup, or is lost");
        break;
    case LOSS_LEDGER_UNRECOVERED: line_add_dropped(line, l, "cannot be recovered, and newer ledgers follow it"); break;
    case LOSS_ENTRIES: line_add_entries(line, l); break;
    case LOSS_LEDGER_WENT_BACK:
        ox_str_addf(line,
                    "ledger %" PRId64 " has %" PRId64 " entries in storage %s, which comes from a backup; any "
                    "later ones are lost",
                    l->ledger, l->count, cluster);
        break;
    case LOSS_LEDGER_SHORT:
        ox_str_addf(line, "ledger %" PRId64 " was open, and may have lost its last entries with the rows of fast writes",
                    l->ledger);
        break;
    case LOSS_LEDGER_TAIL:
        ox_str_addf(line, "ledger %" PRId64 " is open and its last entry is damaged; its damaged entries are lost", l->ledger);
        break;
    case LOSS_LEDGER_BYPASSED:
        ox_str_addf(line,
                    "ledger %" PRId64 " (%" PRId64 " entries) is in storage %s, but the topic has continued "
                    "without it; brokers may delete it",
                    l->ledger, l->count, cluster);
        break;
    case LOSS_LEDGER_REPLACED:
        line_add_ledger(line, l->ledger, l->count, (struct ox_range){l->first, l->last});
        ox_str_adds(line, " is still stored, but is dropped because a newer topic has this name. No recorded deletion "
                          "names it; accept this if the topic was deleted and created again");
        break;
    case LOSS_NEWER_MISSING:
    case LOSS_NEWER_UNRECOVERED:
        ox_str_addf(line, "ledger %" PRId64 ", written after the backup, %s", l->ledger,
                    l->kind == LOSS_NEWER_MISSING ? "is not in its storage" : "cannot be recovered");
        break;
    case LOSS_NEWER_OVERLAPS:
        ox_str_addf(line,
                    "ledger %" PRId64 " begins at Kafka offset %" PRId64 ", but the offsets below %" PRId64 " are in "
                    "use; Kafka clients miss some of the records that share an offset",
                    l->ledger, l->first, l->last + 1);
        break;
    case LOSS_HORIZON:
        ox_str_addf(line, "ledger %" PRId64 " is in no known storage; only its compacted messages are left", l->ledger);
        break;
    case LOSS_COMPACTED: ox_str_adds(line, "its compacted ledger is not in its storage"); break;
    case LOSS_COMPACTED_ENTRIES:
        ox_str_adds(line, "compacted ");
        line_add_entries(line, l);
        ox_str_adds(line, "; after the start, run `oxbowctl storage give-up`, which keeps the others");
        break;
    case LOSS_COMPACTION_USED:
    case LOSS_COMPACTION_UNUSED:
        ox_str_addf(line, "compacted ledger %" PRId64 " may be unfinished, so keys may be lost; %s", l->ledger,
                    l->kind == LOSS_COMPACTION_USED ? "it replaces the older one" : "the older one is used instead");
        break;
    case LOSS_SCHEMA_UNDECODABLE:
        ox_str_adds(line, "its list of versions cannot be decoded, and is left as it is");
        break;
    case LOSS_SCHEMA_MISSING:
        ox_str_addf(line,
                    "version %" PRId64 " (ledger %" PRId64 ") is not in its storage: it was deleted after the "
                    "backup, or is lost",
                    l->version, l->ledger);
        break;
    case LOSS_SCHEMA_NEWER:
        ox_str_addf(line, "%" PRId64 " schema versions were registered after the backup; upload them again, in order",
                    l->count);
        break;
    default: line_add_storage_loss(line, l, router); break;
    }
}

// Hands a line to the caller, and empties it.
static void report_say(const struct report *r, struct ox_str *line)
{
    if (r->request->say)
        r->request->say(r->request->ctx, ox_str_get(line));
    ox_str_fini(line);
}

// A line about a whole ledger includes any later line about some of its entries.
static bool report_is_new(struct report *r, const struct loss *l, const char *line, json_t *earlier)
{
    char ledger[32];
    snprintf(ledger, sizeof ledger, "%" PRId64, l->ledger);
    if (json_object_get(earlier, line) || json_object_get(earlier, ledger))
        return false;
    json_object_set_nocheck(r->shown, line, json_true());
    if (l->ledger > 0 && l->kind != LOSS_ENTRIES && l->kind != LOSS_COMPACTED_ENTRIES && l->kind != LOSS_NEWER_OVERLAPS)
        json_object_set_nocheck(r->shown, ledger, json_true());
    return true;
}

static void report_name_list(struct report *r)
{
    char text[OX_DIGEST_TEXT_BYTES];
    struct ox_digest digest;
    ox_digest_init(&digest);
    OX_JSON_MEMBERS(r->shown, key, value)
        ox_digest_add(&digest, key, strlen(key) + 1);
    ox_digest_text(&digest, text);
    ox_digest_fini(&digest);
    memcpy(r->list_id, text + sizeof text - sizeof r->list_id, sizeof r->list_id);
}

// A line for each loss that is no part of a plan: the credentials that a snapshot lacks, and lost changes of rights.
static struct ox_str report_list_further_losses(const struct restore_request *q)
{
    struct ox_str lines = {0};
    ox_str_adds(&lines, ox_str_get(&q->omitted));
    LOST_CHANGES_EACH(&q->changes->all_lost, lost) {
        bool may_revoke = !lost->path || exposure_may_revoke(exposure_of(lost->path, q->changes->storage_root),
                                                             lost->verb == VERB_CREATED);
        if (q->enforces_rights && may_revoke)
            exposure_add_line(&lines, "%s was changed after the backup, so a revoked right may be in force again",
                              lost->path ? lost->path : "an unnamed node");
    }
    return lines;
}

size_t report_losses(struct report *r, const struct evidence *e, const struct restore_plan *p)
{
    json_auto_t *earlier = r->shown;
    size_t count = 0;
    r->shown = earlier ? json_copy(earlier) : json_object();
    OX_CLEANUP(ox_str_fini)
    struct ox_str further = report_list_further_losses(r->request);
    for (struct ox_word loss = {.at = further.data}; ox_word_next(&loss, "\n");) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str line = {0};
        ox_str_addf(&line, "lost: %.*s", (int)loss.len, loss.at);
        if (!report_is_new(r, &(struct loss){0}, line.data, r->shown))
            continue;
        report_say(r, &line);
        count++;
    }
    for (size_t i = 0; i < p->losses.count; i++) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str line = {0};
        ox_str_adds(&line, "lost: ");
        if (p->losses.items[i].holder)
            line_add_holder(&line, p->losses.items[i].holder);
        line_add_loss(&line, &p->losses.items[i], e->factory->router);
        if (!report_is_new(r, &p->losses.items[i], ox_str_get(&line), earlier))
            continue;
        report_say(r, &line);
        count++;
    }
    r->count += count;
    report_name_list(r);
    return count;
}

static const char *const drop_causes[] = {
    [DROP_DELETED] = "a recorded deletion names it",
    [DROP_UNLINKED] = "a later ledger shows that these entries were truncated or never acknowledged",
    [DROP_TRIMMED] = "a trim or a compaction has removed it",
};

void report_drops(struct report *r, const struct restore_plan *p)
{
    if (!r->drops)
        r->drops = json_object();
    for (size_t i = 0; i < p->drop_count; i++) {
        const struct drop *drop = &p->drops[i];
        const struct held *l = drop->ledger;
        OX_CLEANUP(ox_str_fini)
        struct ox_str line = {0};
        ox_str_adds(&line, "drop: ");
        line_add_holder(&line, drop->holder->path);
        line_add_ledger(&line, l->where.id, l->entries, (struct ox_range){l->first_offset, l->end_offset - 1});
        if (drop->first > 0)
            ox_str_addf(&line, ", from entry %" PRId64 " on", drop->first);
        ox_str_addf(&line, ": %s", drop_causes[drop->reason]);
        if (json_object_get(r->drops, ox_str_get(&line)))
            continue;
        json_object_set_nocheck(r->drops, ox_str_get(&line), json_true());
        report_say(r, &line);
    }
}

void report_fini(struct report *r)
{
    json_decref(r->drops);
    json_decref(r->shown);
}

// The backup has the log of a first partition, and none of the topic's own name.
static bool backup_has_partitions(const struct evidence *e, const struct holder *h)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s-partition-0", h->path);
    const struct holder *partition = CONTAINER_OR_NULL(ox_map_find_str(&e->holders, path), struct holder, by_path);
    return !h->schema && !nodes_find(&h->stored, NULL) && partition && nodes_find(&partition->stored, NULL);
}

// Partitions that were never used have no logs, but a record may show that their count was deleted.
static bool report_has_lost_count(const struct report *r, const struct change *c)
{
    if (c->origin == ORIGIN_BACKUP || !c->gained)
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *count = ox_asprintf("/admin/partitioned-topics/%s", holder_log(c->holder));
    LOST_CHANGES_EACH(&r->request->changes->all_lost, lost)
        if (lost_change_is_at(lost, count) && lost->verb == VERB_DELETED)
            return true;
    return false;
}

// The partitioned topic "t" was deleted, and created again without partitions. A restore deletes no node, so both
// return, and clients that ask for "t" are sent to the partitions. True if it has printed such a topic.
static bool report_hidden(const struct report *r, const struct evidence *e, const struct restore_plan *p)
{
    bool has_hidden = false;
    for (size_t i = 0; i < p->change_count; i++) {
        const struct change *c = &p->changes[i];
        if (!backup_has_partitions(e, c->holder) && !report_has_lost_count(r, c))
            continue;
        struct ox_str line = {0};
        ox_str_adds(&line, "hidden: ");
        line_add_holder(&line, c->holder->path);
        ox_str_adds(
            &line, "clients may get the backup's partitioned topic of this name instead. If that one had been deleted, "
                   "run `oxbowctl topics delete-partitioned-topic TOPIC --force` before clients connect. That deletes "
                   "the partitions' messages and the schema of both topics, so save the schema and upload it again");
        report_say(r, &line);
        has_hidden = true;
    }
    return has_hidden;
}

static void report_warnings(const struct report *r, const struct restore_plan *p)
{
    struct ox_str line = {0};
    if (r->request->from_bucket) {
        ox_str_adds(&line,
                    "replaces: the storages that this restore opens then belong to the new metadata store. If the "
                    "former store still exists, brokers no longer start on it");
        report_say(r, &line);
    } else if (r->request->is_elsewhere) {
        ox_str_adds(&line, "replaces: this data directory has not run on this metadata store. If that is a copy, the "
                           "restore takes the storages from the original cluster, whose brokers no longer start. For a "
                           "second cluster, use --copy-settings-to. To undo this, start no broker here, and run "
                           "--restore-metadata on the original");
        report_say(r, &line);
    }
    for (size_t i = 0; i < p->unrecovered_count && !r->request->automatic; i++) {
        ox_str_adds(&line, "redeliver: ");
        line_add_holder(&line, p->unrecovered[i].holder->path);
        ox_str_addf(&line, "%s has no position in a storage, and gets again what it has acknowledged since the backup",
                    p->unrecovered[i].name);
        report_say(r, &line);
    }
}

// An interrupted restore has stored its gaps, so the next plan no longer finds those losses.
static void report_lost_earlier(const struct report *r, const struct restore_plan *p)
{
    for (size_t i = 0; i < p->lost_earlier_count && !r->request->automatic; i++) {
        struct ox_str line = {0};
        ox_str_adds(&line, "lost earlier: ");
        line_add_holder(&line, p->lost_earlier[i]);
        ox_str_adds(&line, "an earlier restore or a give-up has accepted a loss in this topic");
        report_say(r, &line);
    }
}

static void report_subscribed(const struct report *r, const struct change *c)
{
    for (size_t i = 0; i < c->writes.count; i++) {
        if (!c->writes.items[i].cursor)
            continue;
        struct ox_str line = {0};
        ox_str_adds(&line, "subscribe: ");
        line_add_holder(&line, c->holder->path);
        ox_str_addf(&line, "%s exists on another partition, and starts here at the earliest message",
                    c->writes.items[i].cursor);
        report_say(r, &line);
    }
}

static void report_former(const struct report *r, const struct restore_plan *p)
{
    struct ox_str line = {0};
    for (size_t i = 0; i < p->former_count; i++) {
        ox_str_adds(&line, "former: ");
        line_add_holder(&line, p->former[i]);
        ox_str_adds(&line, "its messages and configs may be those of a topic that was deleted");
        report_say(r, &line);
    }
    if (p->former_count == 0)
        return;
    ox_str_adds(&line, "Check these before clients connect. Delete such a topic again. If other partitions have a new "
                       "topic's messages, check its configs instead, and run `oxbowctl topics delete-records TOPIC "
                       "--partition N --all`, or `clear-backlog` on that partition for Pulsar's subscriptions.");
    report_say(r, &line);
}

// An entry that the plan changes or adds.
static void report_entry(const struct report *r, const struct evidence *e, const char *id, const json_t *entry)
{
    const json_t *stored = json_object_get(e->undo_entries, id);
    const char *topic = ox_json_text(entry, "topic"), *state = ox_json_text(entry, "state");
    struct ox_str line = {0};
    if (ox_json_text_is(stored, "state", state))
        return;
    if (strcmp(state, ox_undo_state_name(OX_UNDO_PURGING)) == 0)
        ox_str_addf(&line, "drop: %s (deleted): its purge is recorded", topic);
    else if (strcmp(state, ox_undo_state_name(OX_UNDO_UNDOING)) == 0)
        ox_str_addf(&line,
                    "undo: %s: its deletion was undone after the backup. The brokers repeat that, so start them before "
                    "clients connect",
                    topic);
    else
        ox_str_addf(&line,
                    "trash: %s: a newer topic has this name. The older one is kept for a week; bring it back with "
                    "`oxbowctl undo apply %s`",
                    topic, id);
    report_say(r, &line);
}

static void report_unknown(const struct report *r, const struct evidence *e)
{
    struct ox_str line = {0};
    if (e->settings == SETTINGS_UNKNOWN) {
        ox_str_adds(&line, "unknown: no record shows whether settings or rights were changed after the backup. A right "
                           "that was revoked since is in force again");
        report_say(r, &line);
    }
    for (uint32_t i = 0; i < e->factory->router->count; i++) {
        if (!evidence_doubts_end(e, i))
            continue;
        ox_str_addf(&line, "unknown: storage %s does not show where its newest messages end%s",
                    ox_router_name(e->factory->router, i),
                    evidence_skips_offsets(e) ? ", so Kafka offsets jump ahead"
                                              : ". If it has lost some, new records get their Kafka offsets");
        if (evidence_skips_offsets(e) && !e->ends_unknown && json_object_size(e->mirrored) > 0)
            ox_str_adds(&line, ", except in topics that are mirrored or written back");
        report_say(r, &line);
    }
}

static const char *extent_text(enum loss_extent extent, bool has_lost_earlier)
{
    switch (extent) {
    case EXTENT_LISTED: return "has these losses:";
    case EXTENT_UNKNOWN:
        return has_lost_earlier ? "finds no further loss, but some facts are unknown."
                                : "finds no loss, but some facts are unknown.";
    case EXTENT_DROPS: return "drops only the entries below.";
    case EXTENT_NO_MESSAGE: return has_lost_earlier ? "loses no further message." : "loses no message.";
    case EXTENT_NOTHING: return has_lost_earlier ? "loses nothing more." : "loses nothing.";
    }
    OX_UNREACHABLE("extent");
}

static void report_extent(const struct report *r, const struct evidence *e, const struct restore_plan *p)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str further = report_list_further_losses(r->request);
    enum loss_extent extent = restore_plan_judge(p, e, further.len > 0);
    const char *text = extent_text(extent, p->lost_earlier_count > 0);
    const char *advice = e->settings == SETTINGS_OUTDATED ? " Repeat the lost changes afterwards." : "";
    if (report_hidden(r, e, p) && extent != EXTENT_LISTED)
        text = "may leave messages hidden. Follow the advice above.";
    struct ox_str line = {0};
    ox_str_addf(&line, "The plan updates %zu %s, and %s%s", p->change_count,
                p->change_count == 1 ? "topic or schema" : "topics and schemas", text,
                extent == EXTENT_LISTED ? "" : advice);
    report_say(r, &line);
}

void report_plan(const struct report *r, const struct evidence *e, const struct restore_plan *p)
{
    struct ox_str line = {0};
    report_warnings(r, p);
    report_lost_earlier(r, p);
    for (size_t i = 0; i < p->change_count; i++) {
        const struct change *c = &p->changes[i];
        bool loses_configs = c->origin == ORIGIN_NEW_KAFKA_TOPIC && nodes_find(&c->holder->stored, NULL); // even if empty
        if (!(loses_configs || (c->needs_hold && c->gained)) || r->request->automatic)
            continue;
        ox_str_adds(&line, "recover: ");
        line_add_holder(&line, c->holder->path);
        ox_str_adds(&line, c->origin != ORIGIN_BACKUP
                               ? "created after the backup; its messages come back, but not its settings"
                               : "the messages that were written after the backup");
        report_say(r, &line);
    }
    for (size_t i = 0; i < p->subscribed_count && !r->request->automatic; i++)
        report_subscribed(r, &p->subscribed[i]);
    OX_JSON_MEMBERS(p->undo_entries, id, entry)
        report_entry(r, e, id, entry);
    report_former(r, p);
    const struct ox_str *lost = &r->request->changes->lost;
    for (size_t at = 0, len; at < lost->len; at += len + 1) {
        len = strcspn(lost->data + at, "\n");
        ox_str_addf(&line, "lost change: %.*s", (int)len, lost->data + at);
        report_say(r, &line);
    }
    report_unknown(r, e);
    report_extent(r, e, p);
}

static void report_holds(const struct report *r, const struct restore_plan *p)
{
    size_t held = 0, gained = 0;
    for (size_t i = 0; i < p->change_count; i++) {
        held += p->changes[i].needs_hold;
        gained += p->changes[i].needs_hold && p->changes[i].gained;
    }
    if (held == 0)
        return;
    struct ox_str line = {0};
    if (gained > 0)
        ox_str_addf(&line, "Up to %zu %s gained messages. ", gained, gained == 1 ? "topic has" : "topics have");
    ox_str_addf(&line,
                "The subscription " RESTORE_SUBSCRIPTION " holds %zu %s, whose settings may be outdated: check the "
                "retention and subscriptions, then delete it.",
                held, held == 1 ? "topic" : "topics");
    report_say(r, &line);
}

void report_outcome(const struct report *r, const struct evidence *e, const struct restore_plan *p)
{
    struct ox_str line = {0};
    if (r->request->dry_run) {
        ox_str_adds(&line, "This was a dry run, so nothing was changed.");
        report_say(r, &line);
        return;
    }
    ox_str_addf(&line, "Restored the metadata, with %zu %s written after the backup.", p->adopted,
                p->adopted == 1 ? "ledger that was" : "ledgers that were");
    report_say(r, &line);
    if (r->request->automatic)
        return;
    report_holds(r, p);
    if (json_object_size(e->undo_entries) > 0) {
        ox_str_adds(&line, "The deletions in `oxbowctl undo list` can be undone for a week from now. Repeat each undo "
                           "and purge that followed the backup.");
        report_say(r, &line);
    }
    ox_str_adds(&line, "Settings that were changed after the backup are not restored. Neither are ledgers in "
                       "storages other than these:");
    for (uint32_t i = 0; i < e->factory->router->count; i++)
        if (e->storages[i].listed)
            ox_str_addf(&line, " %s", ox_router_name(e->factory->router, i));
    report_say(r, &line);
    OX_CLEANUP(ox_free_ptr)
    char *closed = ox_router_closed_dup(e->factory->router);
    if (closed) {
        ox_str_adds(&line,
                    "A storage that did not open may still be ahead of the metadata, which stops brokers. Run this "
                    "command again when it opens. To start without a damaged embedded store, rename its directory.");
        report_say(r, &line);
    }
}
