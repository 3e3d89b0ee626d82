// storage_names.c - finds a bucket's last list of storages, and reads it or adds a newer one.
#include "recovery/safety/storage_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "base/text.h"
#include "io/seq.h"
#include "ledger/side.h"

#define NAMES_PREFIX "storages-"

struct names {
    struct ox_seq seq;
    struct ox_router *router;
    uint32_t slot;
    struct ox_str *out; // NULL: call.data is to be stored
    struct ox_side_call call;
};

static struct names *names_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct names, seq);
}

static ox_step names_call(struct names *n, enum ox_side_verb verb, ox_step_fn then)
{
    struct ox_place *place = ox_router_place(n->router, n->slot);
    if (!place || !place->body->side)
        return OX_FINISH(&n->seq, place ? OX_OK : OX_E_PLACE_CLOSED);
    n->call.verb = verb;
    ox_seq_bind(&n->seq, &n->call.op, "storage_names.call");
    ox_place_side(place, &n->call);
    return OX_THEN(&n->seq, then);
}

static bool names_match_key(const struct ox_side_call *call)
{
    return strtoul(strrchr(call->name, '-') + 1, NULL, 16) == ox_crc32c(0, call->data.data, call->data.len);
}

static ox_step names_got(struct ox_seq *s)
{
    struct names *n = names_of(s);
    if (n->call.data.len > 0 && names_match_key(&n->call))
        ox_str_addf(n->out, " %.*s", (int)n->call.data.len, (const char *)n->call.data.data);
    else
        ox_str_adds(n->out, " " STORAGE_NAME_UNKNOWN);
    return OX_FINISH(s, OX_OK);
}

static ox_step names_listed(struct ox_seq *s)
{
    struct names *n = names_of(s);
    struct ox_side_call *call = &n->call;
    for (size_t i = 0; i < call->names.count; i++)
        if (ox_starts_with(call->names.pairs[i].key, NAMES_PREFIX) && strcmp(call->names.pairs[i].key, call->name) > 0)
            snprintf(call->name, sizeof call->name, "%s", call->names.pairs[i].key);
    if (n->out)
        return *call->name ? names_call(n, OX_SIDE_GET, names_got) : OX_FINISH(s, OX_OK);
    if (*call->name ? names_match_key(call) : !memchr(call->data.data, ' ', call->data.len))
        return OX_FINISH(s, OX_OK);
    unsigned long last = strtoul(ox_skip_prefix(call->name, NAMES_PREFIX), NULL, 16);
    snprintf(call->name, sizeof call->name, NAMES_PREFIX "%08lx-%08x", last + 1,
             ox_crc32c(0, call->data.data, call->data.len));
    return names_call(n, OX_SIDE_PUT, ox_seq_end);
}

static ox_step names_list(struct ox_seq *s)
{
    return names_call(names_of(s), OX_SIDE_LIST, names_listed);
}

static void names_done(struct ox_seq *s)
{
    struct names *n = names_of(s);
    ox_kv_fini(&n->call.names);
    ox_buf_unref(&n->call.data);
    ox_free(n);
}

static void names_start(struct ox_router *router, struct ox_op *op, uint32_t slot, struct ox_buf give_data, struct ox_str *out)
{
    struct names *n = ox_malloc(sizeof *n);
    *n = (struct names){.router = router, .slot = slot, .out = out, .call.data = give_data};
    ox_seq_start_op(&n->seq, router->loop, op, "oxbowd.storage_names", names_list, names_done);
}

void storage_names_store(struct ox_router *router, struct ox_op *op, uint32_t slot, const char *names)
{
    OX_ASSERT(*names);
    names_start(router, op, slot, ox_buf_copy(names, strlen(names)), NULL);
}

void storage_names_read(struct ox_router *router, struct ox_op *op, uint32_t slot, struct ox_str *out)
{
    names_start(router, op, slot, ox_buf_empty(), out);
}
