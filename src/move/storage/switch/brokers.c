// brokers.c - the epoch barrier: which live brokers have said that they make new ledgers in the directive's target.
#include "move/storage/switch/control_int.h"

static ox_step brokers_live(struct ox_seq *s);
static ox_step brokers_live_read(struct ox_seq *s);
static ox_step brokers_acks_read(struct ox_seq *s);

static struct storage_brokers *brokers_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct storage_brokers, seq);
}

void storage_brokers_ask(struct ox_storage *st, struct storage_brokers *b)
{
    b->st = st;
    b->acked = json_array();
    b->missing = json_array();
    b->epoch = st->directive.epoch;
    ox_seq_start_op(&b->seq, st->p.loop, &b->op, "storage.brokers", brokers_live, NULL);
}

void storage_brokers_fini(struct storage_brokers *b)
{
    json_decref(b->acked);
    json_decref(b->missing);
    b->acked = b->missing = NULL;
}

void storage_brokers_note(struct ox_storage *st, const struct storage_brokers *b)
{
    struct storage_control *control = st->control;
    json_decref(control->acked);
    json_decref(control->missing);
    control->acked = json_incref(b->acked);
    control->missing = json_incref(b->missing);
    control->lag.value = (int64_t)json_array_size(b->missing);
}

static ox_step brokers_live(struct ox_seq *s)
{
    struct storage_brokers *b = brokers_of(s);
    ox_seq_bind(s, &b->children.op, "storage.brokers.live");
    ox_meta_children(b->st->p.meta, &b->children, STORAGE_LIVE_BROKERS);
    return OX_WAIT(s, brokers_live_read);
}

static void brokers_add_acked(struct storage_brokers *b, const char *name)
{
    ptrdiff_t at = ox_json_index(b->missing, name);
    if (at >= 0)
        json_array_remove(b->missing, (size_t)at);
    if (ox_json_index(b->acked, name) < 0)
        json_array_append_new(b->acked, json_string(name));
}

// All other live brokers are missing at first. This one follows its own epoch, even if its node is not written yet.
static ox_step brokers_live_read(struct ox_seq *s)
{
    struct storage_brokers *b = brokers_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; s->err == OX_OK && i < b->children.count; i++)
        json_array_append_new(b->missing, json_string(b->children.names[i]));
    if (s->err == OX_OK)
        ox_meta_names_free(b->children.names, b->children.count);
    brokers_add_acked(b, b->st->p.config.broker);
    storage_list(b->st, s, &b->children, storage_path(b->st, "acks/%lld", (long long)b->epoch));
    return OX_WAIT(s, brokers_acks_read);
}

static ox_step brokers_acks_read(struct ox_seq *s)
{
    struct storage_brokers *b = brokers_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    for (size_t i = 0; i < b->children.count; i++)
        brokers_add_acked(b, b->children.names[i]);
    ox_meta_names_free(b->children.names, b->children.count);
    return OX_FINISH(s, OX_OK);
}
