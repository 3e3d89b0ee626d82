// coverage.c - decides, entry by entry, which messages the subscription that sent an update has acknowledged.
#include "broker/format/entry.h"
#include "replication/subscriptions/sync_int.h"
#include "wire/replicated_entry.h"

#define CLOCK_SKEW_MS_MAX 60000u // between a producer and its broker

struct origin origin_of(const struct sync *y, const struct ox_entry *entry)
{
    struct origin o = {.remote = y->remote_count, .pos = OX_POS_EARLIEST};
    struct ox_entry_view view;
    if (!ox_entry_parse(entry->data, &view))
        return o;
    struct ox_span from = view.meta.replicated_from;
    struct ox_source_position source;
    o.metadata = view.parts.metadata;
    o.publish_ms = view.meta.publish_time_ms;
    o.is_marker = view.meta.has_marker;
    o.is_snapshot = o.is_marker && view.meta.marker_type == OX_MARKER_SNAPSHOT;
    o.is_local = !from.data;
    if (!from.data) {
        o.pos = entry->pos;
        return o;
    }
    o.remote = sync_source_index(y, from);
    if (ox_message_source_position(o.metadata.data, o.metadata.len, &source)) {
        o.pos = source.own;
        o.previous = (struct ox_pos){o.pos.ledger, o.pos.entry - 1};
        o.is_chained = ox_message_predecessor(o.metadata, &o.previous);
        o.follows_gap = ox_message_follows_gap(o.metadata);
        o.load_id = ox_message_load_id(o.metadata);
        o.previous_load_id = ox_message_previous_load_id(o.metadata);
    }
    return o;
}

void coverage_forget_undone(const struct sync *y, struct ox_subscription *s)
{
    for (size_t i = 0; s->cursor && i < y->remote_count; i++) {
        struct ox_pos examined = sync_bookmark(s, "examined", y->remotes[i]);
        if (examined.ledger >= 0 && !ox_cursor_is_deleted(s->cursor, examined))
            sync_set_bookmark(s, "examined", y->remotes[i], OX_POS_EARLIEST);
    }
}

void coverage_init(struct coverage *c, const struct sync *y, const struct ox_marker *update,
                   const struct ox_subscription *s, int64_t request_load_id)
{
    const Markerpb__Update *u = update->update;
    struct ox_pos examined = sync_bookmark(s, "examined", update->from);
    *c = (struct coverage){
        .sync = y,
        .update = update,
        .examined = s->cursor->mark_delete,
        .unsent = y->gap(y->topic, update->from),
        .histories = ox_calloc(u->n_remotes + 1, sizeof *c->histories),
        .request_load_id = request_load_id,
        .lost = OX_POS_EARLIEST,
        .newest.there = OX_POS_EARLIEST,
        .rewound = ox_subscription_bookmark(s, OX_BOOKMARK_REWOUND),
        .copied = ox_subscription_bookmark(s, BOOKMARK_COPIED),
        .copied_ms = (uint64_t)ox_subscription_bookmark(s, BOOKMARK_COPIED_MS).ledger,
        .shares_start = u->is_founder && u->lineage == ox_subscription_bookmark(s, BOOKMARK_LINEAGE).ledger,
    };
    // An earlier update has acknowledged the entry at `examined`. If that no longer holds, a seek has gone back.
    if (ox_pos_cmp(examined, c->examined) > 0 && ox_cursor_is_deleted(s->cursor, examined))
        c->examined = examined;
    c->after = c->examined;
}

void coverage_fini(struct coverage *c)
{
    for (size_t i = 0; c->histories && i <= c->update->update->n_remotes; i++)
        ox_free(c->histories[i].ledgers);
    ox_free(c->histories);
    ox_free(c->runs);
}

// NULL if the cluster took no part in the update's snapshot.
static struct history *coverage_find_history(const struct coverage *c, const char *cluster)
{
    const Markerpb__Update *u = c->update->update;
    for (size_t i = 0; i < u->n_remotes; i++)
        if (strcmp(u->remotes[i]->cluster, cluster) == 0)
            return &c->histories[i];
    return strcmp(c->update->from, cluster) == 0 ? &c->histories[u->n_remotes] : NULL;
}

// True if `pos` is at or before a start or gap that an update reports, which means that the sender's subscription may
// have missed that message. It is always false for a bound of -1:-1. For any other bound it is true if the message's
// source position is unknown, so that such a message stays in the backlog.
static bool bound_includes(const Markerpb__Position *bound, struct ox_pos pos)
{
    return bound->ledger >= 0 && ox_pos_cmp(pos, ox_marker_pos(bound)) <= 0;
}

// True if a message may be older than the original subscription, of which this one is a copy. The caller does not ask
// about the sender's own messages, because the start that the original reports for those is exact.
//
// For other clusters, that start can be too high. Suppose that our messages 1 to 5 were published after the original
// began, but expired before they were replicated. The original sees 6 first, and reports 5 as its start although it has
// missed all five. The original is older than its copy, so a message that is newer than the copy cannot precede it.
//
// A message counts as older than the copy if it is earlier in the log than the update that created the copy. A third
// cluster's message may have arrived late, so it also counts if it was published at or before `copied_ms`. That
// compares the producer's clock with this broker's, without a margin.
static bool coverage_may_precede_founder(const struct coverage *c, const struct origin *o, struct ox_pos here)
{
    return ox_pos_cmp(here, c->copied) <= 0 || (!o->is_local && o->publish_ms <= c->copied_ms);
}

// True if the update acknowledges the message at `here`, which was published in `cluster`.
//
// A message stays in the backlog if:
// - a seek here has gone back over it;
// - it is at or before the gap that the update reports for `cluster`;
// - it is at or before the start that the update reports for `cluster`. This rule does not apply if the sender has this
//   subscription's original, and the message is either the sender's own or passes coverage_may_precede_founder. For
//   example, if this copy was created at 7:3 and the start is 7:5, our message 7:2 can be acknowledged, but 7:4 stays;
// - it was not meant for the sender's cluster;
// - it is ours, and our replicator to the sender may have dropped it (`unsent`).
//
// An update from Pulsar reports no start or gap (n_missed is 0). The last rule then covers the messages of third
// clusters too, as a precaution: the outage that made our replicator drop messages may have hit theirs as well.
static bool coverage_includes(const struct coverage *c, const struct origin *o, const char *cluster, struct ox_pos here)
{
    const Markerpb__Update *u = c->update->update;
    if (ox_pos_cmp(here, c->rewound) <= 0)
        return false;
    bool is_from_sender = strcmp(cluster, c->update->from) == 0;
    bool shares_start = c->shares_start && (is_from_sender || coverage_may_precede_founder(c, o, here));
    for (size_t i = 0; i < u->n_missed; i++) {
        const Markerpb__Missed *m = u->missed[i];
        if (strcmp(m->cluster, cluster) == 0 &&
            (bound_includes(m->gap, o->pos) || (!shares_start && bound_includes(m->start, o->pos))))
            return false;
    }
    if (is_from_sender)
        return true;
    bool is_unsent = (o->is_local || !u->n_missed) && ox_pos_cmp(here, c->unsent) <= 0;
    return !is_unsent && ox_message_is_for(o->metadata, c->update->from);
}

// Notices that the sender was restored from a backup and has lost messages that it had already sent here. Its consumers
// may never have got them, so the update acknowledges no message of any cluster up to the last of them. This needs
// predecessors, so it does not work for Pulsar. It is for senders without load ids; history.c judges the others.
//
// Suppose that the sender's newest message here is entry 30 of its ledger 7. Each of these shows a restore:
//   bypasses    an entry with a higher source position names a predecessor below 7:30, such as 7:22
//   replaces    the position 7:30 arrives again with another publish time
//   ends_early  the update's snapshot request has a source position below 7:30
// A plain resend also repeats earlier positions. The last case is therefore certain only if the request was published
// at least CLOCK_SKEW_MS_MAX after that message. Otherwise the result is provisional: the messages stay in the backlog
// for now, and the next update examines them again.
static void coverage_check_fork(struct coverage *c, const struct origin *o, struct ox_pos here, bool is_request)
{
    int order = ox_pos_cmp(o->pos, c->newest.there);
    bool bypasses = order > 0 && ox_pos_cmp(o->previous, c->newest.there) < 0;
    bool replaces = order == 0 && o->publish_ms != c->newest.publish_ms;
    bool ends_early = order < 0 && is_request;
    c->is_provisional |= ends_early && o->publish_ms < c->newest.publish_ms + CLOCK_SKEW_MS_MAX;
    if (bypasses || replaces || ends_early)
        c->lost = c->newest.here;
    if (!o->is_marker && (order > 0 || replaces))
        c->newest = (struct coverage_message){here, o->pos, o->publish_ms};
}

bool coverage_add(struct coverage *c, const struct ox_entry *entry, bool is_request)
{
    const struct sync *y = c->sync;
    struct origin o = origin_of(y, entry);
    const char *remote = o.remote < y->remote_count ? y->remotes[o.remote] : NULL;
    const char *cluster = o.is_local ? y->topic->shard->config.cluster : remote;
    struct history *history = remote ? coverage_find_history(c, remote) : NULL;
    if (remote && !o.is_marker && !history)
        return false;
    if (history && o.is_chained && !c->is_judged)
        history_add(history, &o, entry->pos);
    if (remote && o.is_chained && !c->is_judged && !c->request_load_id && strcmp(remote, c->update->from) == 0)
        coverage_check_fork(c, &o, entry->pos, is_request);
    bool is_in_doubt = history && c->is_judged && ox_pos_cmp(entry->pos, history->doubt) <= 0;
    if (o.is_marker || (cluster && !is_in_doubt && coverage_includes(c, &o, cluster, entry->pos))) {
        if (!c->count || !ox_pos_equal(c->runs[c->count - 1].last, c->examined))
            *OX_APPEND(c->runs, c->count, c->cap) = (struct coverage_run){.after = c->examined};
        c->runs[c->count - 1].last = entry->pos;
    }
    c->examined = entry->pos;
    return true;
}

// A snapshot vouches only for the messages that their source still had when it took part.
bool coverage_judge(struct coverage *c)
{
    const Markerpb__Update *u = c->update->update;
    bool has_doubt = false;
    for (size_t i = 0; !c->is_judged && i <= u->n_remotes; i++) {
        int64_t load_id = i < u->n_remotes ? u->remotes[i]->load_id : c->request_load_id;
        c->is_provisional |= !history_judge(&c->histories[i], load_id);
        has_doubt |= c->histories[i].doubt.ledger >= 0;
    }
    c->is_judged = true;
    if (has_doubt) {
        c->examined = c->after;
        c->count = 0;
    }
    return has_doubt;
}

void coverage_acknowledge(const struct coverage *c, struct ox_subscription *s)
{
    const struct ox_mledger *ml = s->topic->ml;
    for (size_t i = 0; i < c->count; i++) {
        struct ox_pos after = ox_pos_max(c->runs[i].after, c->lost), last = c->runs[i].last;
        if (ox_pos_cmp(after, s->cursor->mark_delete) <= 0)
            ox_cursor_mark_delete(s->cursor, NULL, last);
        else
            for (struct ox_pos at = ox_ml_next(ml, after); ox_pos_cmp(at, last) <= 0; at = ox_ml_next(ml, at))
                ox_cursor_delete(s->cursor, NULL, &at, 1);
    }
    bool keeps = ox_pos_cmp(s->cursor->mark_delete, c->examined) < 0;
    if (!c->is_provisional)
        sync_set_bookmark(s, "examined", c->update->from, keeps ? c->examined : OX_POS_EARLIEST);
}
