// copy_reads.c - the latest read that any broker has served from a retained copy.
#include <stdio.h>

#include "move/storage/switch/watch_int.h"

#define NEWS_SHOWN_MS (UINT64_C(24) * 3600 * 1000)

static struct storage_copy_reads news_own(const struct ox_storage *st)
{
    const struct ox_copy_reads *reads = &st->p.router->copy_reads;
    struct storage_copy_reads own = {.count = reads->total.value, .last_ms = reads->last_ms};
    (void)snprintf(own.broker, sizeof own.broker, "%s", st->p.config.broker);
    (void)snprintf(own.last, sizeof own.last, "%s", reads->last);
    return own;
}

static ox_step news_told(struct ox_seq *s)
{
    struct storage_copy_news *n = &look_watch(s)->st->control->copy_news;
    if (s->err == OX_OK)
        n->told = n->telling;
    return OX_FINISH(s, OX_OK);
}

static ox_step news_heard(struct ox_seq *s)
{
    struct storage_watch *w = look_watch(s);
    struct storage_copy_reads *heard = &w->st->control->copy_news.heard;
    if (s->err == OX_OK && storage_copy_reads_read(w->get.value, heard) != OX_OK)
        heard->count = 0;
    ox_buf_unref(&w->get.value);
    return OX_FINISH(s, OX_OK);
}

// Stores this broker's reads if there are new ones, and otherwise reads what the others have stored. It is only a note,
// so a failure waits for the next round.
ox_step look_copy_reads(struct ox_seq *s)
{
    struct ox_storage *st = look_watch(s)->st;
    struct storage_copy_news *n = &st->control->copy_news;
    struct storage_copy_reads own = news_own(st);
    if (own.count == n->told)
        return look_read(s, storage_path(st, "status"), news_heard);
    OX_CLEANUP(ox_free_ptr)
    char *path = storage_path(st, "status");
    struct ox_buf value = storage_copy_reads_text(&own);
    n->telling = own.count;
    ox_seq_bind(s, &n->put.op, "storage.copy_reads.put");
    ox_meta_put(st->p.meta, &n->put, path, value, OX_META_ANY, 0);
    ox_buf_unref(&value);
    return OX_WAIT(s, news_told);
}

json_t *storage_copy_news_json(const struct ox_storage *st)
{
    struct storage_copy_reads own = news_own(st);
    const struct storage_copy_reads *heard = &st->control->copy_news.heard;
    const struct storage_copy_reads *latest = heard->count > 0 && heard->last_ms > own.last_ms ? heard : &own;
    bool shown = latest->count > 0 && latest->last_ms + NEWS_SHOWN_MS > ox_wall_ms(st->p.loop);
    return shown ? storage_copy_reads_json(latest) : NULL;
}
