// deletes.c - the deletes that wait for a place. They hold no data, so they matter only while the place can carry them out.
#include <stdlib.h>

#include "move/storage/loss/loss_int.h"

#define DELETES_PROBES 4U // ledgers of each kind that are tried before the place counts as unreadable

struct deletes {
    struct ox_seq seq;
    struct ox_storage *st;
    struct ox_ml_deletes_count *result, all;
    char *folders[2]; // of the logs' and the schemas' intents
    size_t folder, at;
    struct ox_meta_children children;
    struct ox_meta_del del;
    uint32_t place;
    struct ox_ledger_open open;
    struct ox_read read;
    ox_step_fn visit; // of each child
};

static struct deletes *deletes_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct deletes, seq);
}

static void deletes_done(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    ox_meta_children_fini(&d->children);
    ox_free(d->folders[0]);
    ox_free(d->folders[1]);
    ox_free(d);
}

static ox_step deletes_listed(struct ox_seq *s)
{
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    s->err = OX_OK;
    return ox_seq_goto(s, deletes_of(s)->visit, "deletes_visit", OX_STEP_NEXT);
}

static ox_step deletes_list(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    if (d->folder == OX_COUNT(d->folders))
        return OX_FINISH(s, OX_OK);
    ox_meta_children_fini(&d->children);
    d->at = 0;
    ox_seq_bind(s, &d->children.op, "storage.deletes.list");
    ox_meta_children(d->st->p.meta, &d->children, d->folders[d->folder++]);
    return OX_WAIT(s, deletes_listed);
}

static struct deletes *deletes_start(struct ox_storage *st, struct ox_op *op, const char *place, ox_step_fn first,
                                     ox_step_fn visit)
{
    struct deletes *d = ox_malloc(sizeof *d);
    *d = (struct deletes){.st = st, .visit = visit};
    d->folders[0] = ox_ml_intents_path(place);
    d->folders[1] = ox_schema_intents_path(place);
    ox_seq_start_op(&d->seq, st->p.loop, op, "storage.deletes", first, deletes_done);
    return d;
}

// ---- counting

static ox_step deletes_probe(struct ox_seq *s);

static ox_step deletes_alive(struct ox_seq *s)
{
    deletes_of(s)->result->count = deletes_of(s)->all.count;
    return OX_FINISH(s, OX_OK);
}

static ox_step deletes_probe_read(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    ox_ledger_release(d->open.ledger);
    if (s->err != OX_OK)
        return OX_GOTO(s, deletes_probe);
    ox_read_fini(&d->read);
    return OX_GOTO(s, deletes_alive);
}

// A bucket's ledger can open from what the broker has in memory, even if it is not closed.
static bool deletes_open_is_proof(const struct ox_ledger *ledger)
{
    struct ox_capacity capacity = {0};
    ox_place_capacity(ledger->place, &capacity);
    return ledger->info.state != OX_LEDGER_CLOSED && (capacity.writable || !ox_storage_uri_is_bucket(ledger->place->uri));
}

// A closed ledger opens without its bookies, so only an entry shows that they answer.
static ox_step deletes_probe_opened(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    if (s->err != OX_OK)
        return OX_GOTO(s, deletes_probe);
    if (deletes_open_is_proof(d->open.ledger)) {
        ox_ledger_release(d->open.ledger);
        return OX_GOTO(s, deletes_alive);
    }
    d->read = (struct ox_read){.bytes_max = 1};
    ox_seq_bind(s, &d->read.op, "storage.deletes.read");
    ox_ledger_read(d->open.ledger, &d->read);
    return OX_WAIT(s, deletes_probe_read);
}

static ox_step deletes_probe(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    struct ox_place *place = ox_router_place(d->st->p.router, d->place);
    if (!place || d->at == OX_MIN(d->children.count, DELETES_PROBES))
        return OX_GOTO(s, deletes_list);
    int64_t physical = strtoll(d->children.names[d->at++], NULL, 10);
    ox_seq_bind(s, &d->open.op, "storage.deletes.open");
    ox_ledger_open(place, &d->open, OX_MAX(physical, INT64_C(0)), OX_OPEN_READ_ONLY, NULL);
    return OX_WAIT(s, deletes_probe_opened);
}

// A place that an operator has closed was readable when it was last used.
static ox_step deletes_counted(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    const struct storage_place *p = storage_place_find(d->st, d->all.place);
    if (s->err != OX_OK || d->all.count == 0 || !p)
        return OX_FINISH(s, s->err);
    d->place = p->index;
    return p->opened && !ox_router_place(d->st->p.router, p->index) ? OX_GOTO(s, deletes_alive) : OX_GOTO(s, deletes_list);
}

static ox_step deletes_count(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    d->all.place = d->result->place;
    ox_seq_bind(s, &d->all.op, "storage.deletes.count");
    storage_deletes_count(d->st->factory, &d->all);
    return OX_WAIT(s, deletes_counted);
}

void loss_deletes_count(struct ox_storage *st, struct ox_ml_deletes_count *c)
{
    c->count = 0;
    deletes_start(st, &c->op, c->place, deletes_count, deletes_probe)->result = c;
}

// ---- forgetting

static ox_step deletes_remove(struct ox_seq *s)
{
    struct deletes *d = deletes_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    if (d->at == d->children.count)
        return OX_GOTO(s, deletes_list);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/%s", d->folders[d->folder - 1], d->children.names[d->at++]);
    ox_info(d->st->p.log, "storage.delete.forgotten", "path=%s", path);
    ox_seq_bind(s, &d->del.op, "storage.deletes.forget");
    ox_meta_del(d->st->p.meta, &d->del, path, OX_META_ANY);
    return OX_WAIT(s, deletes_remove);
}

void loss_deletes_forget(struct ox_storage *st, struct ox_op *op, const char *place)
{
    ox_ml_discards_forget(st->factory, place);
    deletes_start(st, op, place, deletes_list, deletes_remove);
}
