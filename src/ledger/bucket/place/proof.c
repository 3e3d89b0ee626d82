// proof.c - finds a lost identity from the objects that remain.
//
// The keys of journal objects, notes, chunks and start tokens contain random 64-bit numbers, which the metadata has
// recorded under the identity of their storage. So j/00c4.../0000000007 proves the identity X if the node
// /oxbow/buckets/X/journals/00c4... exists. A mark proves nothing, because all storages of a cluster have the same.
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/format/key.h"
#include "ledger/bucket/place/parts.h"

#define MIXED_WHY \
    "the prefix has no object `identity`, and has objects of another storage or cluster; restore the bucket"

struct proof {
    struct bp_job job;
    char *identity, *why;
    struct ox_meta_children storages;
    struct ox_bucket_call list;
    size_t object, storage; // the next of each
    char *node;             // that the object in hand has below its storage's root
    struct ox_meta_get get;
};

static ox_step proof_next_object(struct ox_seq *s);
static ox_step proof_next_storage(struct ox_seq *s);

static ox_step proof_fail(struct proof *f, enum ox_err err, const char *why)
{
    snprintf(f->why, OX_BUCKET_PLACE_WHY_BYTES, "%s", why);
    return OX_FINISH(&f->job.seq, err);
}

// NULL if the key proves nothing.
static char *key_node_dup(const char *text)
{
    struct bp_key key = bp_key_parse(text);
    const char *token = ox_skip_prefix(text, BP_MARKS_PREFIX "start/");
    if (key.kind == BP_KEY_CHUNK)
        return ox_asprintf("ledgers/%015" PRId64 "/%04" PRId64 "/%016" PRIx64, key.ledger.id / BP_GROUP_IDS,
                           key.ledger.id % BP_GROUP_IDS, key.ledger.nonce);
    if (key.journal != 0)
        return ox_asprintf("journals/%016" PRIx64, key.journal);
    return token != text ? ox_asprintf("starts/%s", token) : NULL;
}

static ox_step proof_node_read(struct ox_seq *s)
{
    struct proof *f = bp_job_of(s);
    ox_buf_unref(&f->get.value);
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, proof_next_storage) : OX_FINISH(s, s->err);
    if (*f->identity)
        return proof_fail(f, OX_E_CONFLICT, MIXED_WHY);
    snprintf(f->identity, OX_IDENTITY_BYTES, "%s", f->storages.names[f->storage - 1]);
    return OX_GOTO(s, proof_next_storage);
}

static ox_step proof_next_storage(struct ox_seq *s)
{
    struct proof *f = bp_job_of(s);
    while (f->storage < f->storages.count) {
        const char *name = f->storages.names[f->storage++];
        if (strcmp(name, f->identity) == 0 || strcmp(name, "claims") == 0)
            continue;
        ox_seq_bind(s, &f->get.op, "bucket.proof.node");
        ox_meta_getf(f->job.place->meta, &f->get, BP_ROOT "/%s/%s", name, f->node);
        return OX_WAIT(s, proof_node_read);
    }
    return OX_GOTO(s, proof_next_object);
}

static ox_step proof_listed(struct ox_seq *s)
{
    struct proof *f = bp_job_of(s);
    f->object = 0;
    return s->err == OX_OK ? OX_GOTO(s, proof_next_object) : proof_fail(f, s->err, f->list.why);
}

static ox_step proof_list(struct ox_seq *s)
{
    struct proof *f = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &f->list.op, "bucket.proof.list");
    ox_bucket_list(f->job.place->bucket, &f->list, f->list.next);
    return OX_WAIT(s, proof_listed);
}

static ox_step proof_next_object(struct ox_seq *s)
{
    struct proof *f = bp_job_of(s);
    while (f->object < f->list.object_count) {
        const char *key = f->list.objects[f->object++].key;
        if (bp_mark_value(f->job.place, key) < 0)
            return proof_fail(f, OX_E_CONFLICT, MIXED_WHY);
        OX_CLEANUP(ox_free_ptr)
        char *previous = f->node;
        f->node = key_node_dup(key);
        f->storage = 0;
        if (f->node && (!previous || strcmp(previous, f->node) != 0))
            return OX_GOTO(s, proof_next_storage);
    }
    if (f->list.next)
        return OX_GOTO(s, proof_list);
    if (*f->identity)
        return OX_FINISH(s, OX_OK);
    return proof_fail(
        f, OX_E_NOT_FOUND, "the prefix has no object `identity`, and no other that this metadata knows; check the URI, or restore the bucket");
}

static ox_step proof_begin(struct ox_seq *s)
{
    struct proof *f = bp_job_of(s);
    ox_seq_bind(s, &f->storages.op, "bucket.proof.storages");
    ox_meta_children(f->job.place->meta, &f->storages, BP_ROOT);
    return OX_WAIT(s, proof_list);
}

static void proof_fini(struct bp_job *job)
{
    struct proof *f = CONTAINER_OF(job, struct proof, job);
    ox_meta_children_fini(&f->storages);
    ox_bucket_call_fini(&f->list);
    ox_free(f->node);
}

void bp_identity_prove(struct bp_place *p, struct ox_op *op, char ret[OX_IDENTITY_BYTES], char why[OX_BUCKET_PLACE_WHY_BYTES])
{
    struct proof *f = bp_job_start(p, sizeof *f, op, "bucket.proof", proof_begin, proof_fini);
    f->identity = ret;
    f->why = why;
    f->list.key = "";
    *ret = 0;
}
