// guard.c - the checks of a bookie cluster: its generation and, for an embedded store, its files and its owner.
#include "recovery/safety/guard.h"

#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "ledger/bucket/bucket_place.h"
#include "recovery/safety/owner.h"

// One open.
struct check {
    struct ox_seq seq;
    struct guard *guard;
    char *name, *uri;
    const char *dir; // in uri; NULL unless it is an embedded store
    bool existing;
    struct ox_str *why;
    struct ox_place **ret;

    struct ox_op op;
    struct ox_dirlist list;
    struct owner_file file;
    struct ox_meta_get get;
    bool recorded; // the metadata has an identity under this name, which the caller compares
    struct ox_place *place;
    struct ox_ledger_list ledgers;
    struct generation_job job;
    struct ox_place_users users;
    enum ox_err refusal;
};

static ox_step check_files(struct ox_seq *s);
static ox_step check_name(struct ox_seq *s);
static ox_step check_generation(struct ox_seq *s);
static ox_step check_open(struct ox_seq *s);
static ox_step check_opened(struct ox_seq *s);
static ox_step check_ledgers(struct ox_seq *s);
static ox_step check_closed(struct ox_seq *s);

static struct check *check_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct check, seq);
}

static bool name_is_store(const char *name)
{
    return strcmp(name, "table.mdb") == 0 || ox_starts_with(name, "seg-0") || ox_starts_with(name, "pack-0") ||
           ox_starts_with(name, "spare-0");
}

static bool name_is_foreign(const char *name)
{
    return !name_is_store(name) && strcmp(name, "lock") != 0 && strcmp(name, "lost+found") != 0 &&
           !(ox_starts_with(name, OWNER_FILE_PREFIX) && strlen(name) > OX_IDENTITY_BYTES);
}

static const char *check_find(const struct check *c, bool (*matches)(const char *name))
{
    for (size_t i = 0; i < c->list.count; i++)
        if (matches(c->list.items[i].name))
            return c->list.items[i].name;
    return NULL;
}

static void check_read(struct check *c, const char *prefix, const char *name)
{
    struct ox_str path = {0};
    ox_str_adds(&path, prefix);
    ox_name_encode(&path, name);
    ox_seq_bind(&c->seq, &c->get.op, "guard.read");
    ox_meta_get(c->guard->meta, &c->get, path.data);
    ox_str_fini(&path);
}

static ox_step check_unreadable(struct ox_seq *s)
{
    ox_str_addf(check_of(s)->why, "its registration cannot be read from the metadata store: %s", ox_err_text(s->err));
    return OX_FINISH(s, s->err);
}

static enum ox_err check_not_ours(struct check *c)
{
    ox_str_addf(c->why, "%s holds a store that this broker's metadata does not know: %s", c->dir,
                c->guard->started ? "if it belongs to another broker, choose an empty directory; if it was registered "
                                    "after the backup that was restored, stop all brokers and run oxbowd "
                                    "--restore-metadata --register-storage NAME=URI"
                                  : "the metadata is missing, or the store belongs to another broker; restore the "
                                    "metadata, or move the store away to start empty");
    return OX_E_CONFLICT;
}

// A registered cluster that could not be opened at the start may be the first evidence against the metadata.
static void check_explain(struct check *c, bool ahead)
{
    const char *kind = c->dir ? "store" : "storage";
    ox_str_addf(c->why,
                "the %s is %s the metadata, so the %s comes from a backup. Use the current one, or restore both from "
                "the same backup; %s" GENERATION_REMEDY,
                kind, ahead ? "ahead of" : "behind", ahead ? "metadata" : kind,
                ahead && ox_storage_uri_is_bucket(c->uri) ? "for a second cluster, see docs/operate/staging.md; " : "");
    if (ahead && c->existing && c->guard->started)
        ox_meta_declare_stale(c->guard->meta, OWNER_AHEAD);
}

static void check_note_mismatch(const struct check *c, bool ahead, uint64_t generation)
{
    c->guard->outdated |= ahead;
    if (c->guard->mismatched)
        generation_findings_set(c->guard->mismatched, c->name, ahead ? GENERATION_AHEAD : GENERATION_BEHIND, generation);
}

static ox_step check_list(struct ox_seq *s)
{
    struct check *c = check_of(s);
    ox_seq_bind(s, &c->op, "guard.list");
    ox_fs_list(c->guard->fs, &c->op, c->dir, &c->list);
    return OX_WAIT(s, check_files);
}

// Operators delete the directory of a released store, so it must hold nothing else. A store that is in use already is
// not refused for a stray file.
static ox_step check_files(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    const char *foreign = check_find(c, name_is_foreign);
    if (foreign && !c->existing && !c->guard->adopting && (c->guard->started || !check_find(c, name_is_store))) {
        ox_str_addf(c->why, "%s holds other files, such as ", c->dir);
        ox_name_encode(c->why, foreign);
        ox_str_adds(c->why, "; choose an empty directory");
        return OX_FINISH(s, OX_E_INVALID);
    }
    c->file = owner_file_find(&c->list);
    check_read(c, "/oxbow/places/", c->name);
    return OX_WAIT(s, check_name);
}

static ox_step check_name(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return check_unreadable(s);
    c->recorded = s->err == OX_OK;
    bool replaced = c->recorded && !ox_buf_equal(c->get.value, ox_buf_static(c->file.identity, strlen(c->file.identity)));
    if (c->recorded)
        ox_buf_unref(&c->get.value);
    if (c->recorded && !c->existing && !c->guard->started && !check_find(c, name_is_store) && !c->file.name) {
        ox_str_addf(c->why, "%s is missing or empty, but the metadata references it: is its disk mounted?", c->dir);
        return OX_FINISH(s, OX_E_NOT_FOUND);
    }
    if (!c->file.name || replaced) // the caller reports a changed identity
        return OX_GOTO(s, check_open);
    check_read(c, GENERATION_NODE_PREFIX, c->file.identity);
    return OX_WAIT(s, check_generation);
}

static ox_step check_generation(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return check_unreadable(s);
    if (s->err == OX_E_NOT_FOUND && !c->recorded && !c->existing && !c->guard->adopting)
        return OX_FINISH(s, check_not_ours(c));
    struct generation_range range = s->err == OX_OK ? generation_range_take(&c->get.value) : (struct generation_range){0};
    if (c->file.generation == range.previous || c->file.generation == range.current)
        return OX_GOTO(s, check_open);
    check_note_mismatch(c, c->file.generation > range.current, c->file.generation);
    if (c->guard->restoring)
        return OX_GOTO(s, check_open);
    check_explain(c, c->file.generation > range.current);
    return OX_FINISH(s, OX_E_CONFLICT);
}

static ox_step check_refuse(struct check *c, enum ox_err err)
{
    c->refusal = err;
    ox_seq_bind(&c->seq, &c->op, "guard.close");
    ox_place_close(c->place, &c->op);
    return OX_WAIT(&c->seq, check_closed);
}

static ox_step check_compared(struct ox_seq *s);

static ox_step check_run_job(struct check *c, enum generation_goal goal)
{
    c->job =
        (struct generation_job){.meta = c->guard->meta, .instance = c->guard->instance, .place = c->place, .goal = goal};
    ox_seq_bind(&c->seq, &c->job.op, "guard.generation");
    generation_job_start(&c->job);
    return OX_WAIT(&c->seq, check_compared);
}

// A cluster that was registered after a backup is unknown to the restore of that backup, and may be registered again.
static ox_step check_restored_read(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err == OX_OK && generation_range_take(&c->get.value).current >= c->job.mark.value)
        return check_run_job(c, GENERATION_RESET);
    check_explain(c, true);
    return check_refuse(c, OX_E_CONFLICT);
}

// A restore that was interrupted, or is still running, has not advanced the generation.
static ox_step check_overtaken(struct check *c)
{
    ox_str_adds(c->why, OX_PLACE_OVERTAKEN ". Use that copy, or stop all brokers and run oxbowd --restore-metadata "
                                           "with this one");
    if (c->existing && c->guard->started)
        ox_meta_declare_stale(c->guard->meta, OX_PLACE_OVERTAKEN);
    return check_refuse(c, OX_E_CONFLICT);
}

// A copy of a stopped cluster's database looks like that database under a new address. Only a broker that has run in
// the cluster may tell the bucket of a new address.
static ox_step check_roll_called(struct ox_seq *s)
{
    struct check *c = check_of(s);
    const struct guard *g = c->guard;
    bool is_copy = c->users.address && !c->users.same_address && g->newcomer && !g->restoring && !g->started;
    if (is_copy)
        ox_str_addf(c->why,
                    "it belongs to the database at %s. A copy of that needs a bucket of its own: see "
                    "docs/operate/staging.md. "
                    "If only the address has changed, first start a broker that has run in this cluster, or run oxbowd "
                    "--restore-metadata",
                    c->users.address);
    ox_place_users_fini(&c->users);
    if (s->err == OX_OK)
        return is_copy ? check_refuse(c, OX_E_CONFLICT) : OX_FINISH(s, OX_OK);
    if (s->err == OX_E_LOCKED)
        ox_str_adds(c->why, c->users.why);
    else
        ox_str_addf(c->why, "the heartbeats of its brokers cannot be checked: %s", ox_err_text(s->err));
    return check_refuse(c, s->err);
}

// The generation of a physical copy matches for as long as the original is idle.
static ox_step check_roll_call(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (!c->place->body->users || c->job.goal != GENERATION_CHECK || c->guard->read_only)
        return OX_FINISH(s, OX_OK);
    c->users.roll_call = true;
    ox_seq_bind(s, &c->users.op, "guard.users");
    ox_place_users(c->place, &c->users);
    return OX_WAIT(s, check_roll_called);
}

static ox_step check_compared(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err != OX_OK) {
        ox_str_addf(c->why, "its generation cannot be compared with the metadata: %s", ox_err_text(s->err));
        return check_refuse(c, s->err);
    }
    if (c->guard->adopting && !c->existing && c->job.mark.value == 0) {
        ox_str_adds(c->why, "this cluster has never used it, so there is nothing to recover; check the address");
        return check_refuse(c, OX_E_CONFLICT);
    }
    bool ahead = c->job.state == GENERATION_AHEAD;
    c->guard->outdated |= c->job.mark.overtaken;
    c->guard->unmarked |= c->job.mark.value == 0;
    if (c->job.state != GENERATION_MATCHES)
        check_note_mismatch(c, ahead, c->job.mark.value);
    if (c->job.state == GENERATION_MATCHES && c->job.mark.overtaken && !c->guard->restoring)
        return check_overtaken(c);
    if (c->job.state == GENERATION_MATCHES || c->job.goal == GENERATION_RESET || c->guard->restoring)
        return OX_GOTO(s, check_roll_call);
    if (ahead && c->guard->started && !c->existing && ox_storage_uri_is_bucket(c->uri)) {
        ox_str_adds(c->why, OX_BUCKET_PLACE_USED_WHY); // without a rebuild, the sweep would delete its ledgers
        return check_refuse(c, OX_E_CONFLICT);
    }
    if (ahead && c->guard->started && !c->existing) {
        check_read(c, GENERATION_RESTORED_PATH, "");
        return OX_WAIT(s, check_restored_read);
    }
    check_explain(c, ahead);
    return check_refuse(c, ahead ? OX_E_CONFLICT : OX_E_CORRUPT);
}

static ox_step check_open(struct ox_seq *s)
{
    struct check *c = check_of(s);
    ox_seq_bind(s, &c->op, "guard.open");
    c->guard->inner->open(c->guard->inner, &c->op, c->name, c->uri, c->existing, c->why, &c->place);
    return OX_WAIT(s, check_opened);
}

// A new bucket gets its mark before any ledger, because a restore of an older backup knows it only by that.
static enum generation_goal check_goal(const struct check *c)
{
    return c->guard->started && !c->existing && ox_storage_uri_is_bucket(c->uri) ? GENERATION_ADVANCE : GENERATION_CHECK;
}

// A store that has no owner file and is not on record is adopted only if it holds no ledger.
static ox_step check_opened(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err == OX_OK && !c->dir)
        return c->guard->instance ? check_run_job(c, check_goal(c)) : OX_FINISH(s, OX_OK);
    if (s->err != OX_OK || c->file.name || c->recorded || c->existing || c->guard->adopting)
        return OX_FINISH(s, s->err);
    c->ledgers = (struct ox_ledger_list){.after = -1, .max = 1};
    ox_seq_bind(s, &c->ledgers.op, "guard.ledgers");
    ox_ledger_list(c->place, &c->ledgers);
    return OX_WAIT(s, check_ledgers);
}

static ox_step check_ledgers(struct ox_seq *s)
{
    struct check *c = check_of(s);
    enum ox_err err = s->err == OX_OK && c->ledgers.count > 0 ? check_not_ours(c) : s->err;
    ox_ledger_list_fini(&c->ledgers);
    return err == OX_OK ? OX_FINISH(s, OX_OK) : check_refuse(c, err);
}

static ox_step check_closed(struct ox_seq *s)
{
    return OX_FINISH(s, check_of(s)->refusal);
}

// A bucket that the metadata references must not get a new identity, even if it seems to be empty.
static ox_step check_bucket_named(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return check_unreadable(s);
    c->existing = s->err == OX_OK;
    ox_buf_unref(&c->get.value);
    return OX_GOTO(s, check_open);
}

static ox_step check_begin(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (c->dir)
        return check_list(s);
    if (!ox_storage_uri_is_bucket(c->uri) || c->existing || c->guard->started)
        return check_open(s);
    check_read(c, "/oxbow/places/", c->name);
    return OX_WAIT(s, check_bucket_named);
}

static void check_done(struct ox_seq *s)
{
    struct check *c = check_of(s);
    if (s->err == OX_OK)
        *c->ret = c->place;
    ox_dirlist_fini(&c->list);
    ox_free(c->name);
    ox_free(c->uri);
    ox_free(c);
}

static void guard_open(struct ox_place_opener *opener, struct ox_op *op, const char *name, const char *uri,
                       bool existing, struct ox_str *why, struct ox_place **ret)
{
    struct guard *g = CONTAINER_OF(opener, struct guard, opener);
    struct check *c = ox_malloc(sizeof *c);
    *c = (struct check){.guard = g, .existing = existing, .why = why, .ret = ret};
    c->name = ox_strdup(name);
    c->uri = ox_strdup(uri);
    c->dir = owner_dir(c->uri);
    ox_seq_start_op(&c->seq, g->fs->loop, op, "oxbowd.guard", check_begin, check_done);
}

static char *guard_canonical(struct ox_place_opener *opener, const char *uri, const char **why)
{
    struct ox_place_opener *inner = CONTAINER_OF(opener, struct guard, opener)->inner;
    return inner->canonical(inner, uri, why);
}

static void guard_check(struct ox_place_opener *opener, struct ox_op *op, const char *uri, struct ox_str *why)
{
    struct ox_place_opener *inner = CONTAINER_OF(opener, struct guard, opener)->inner;
    inner->check(inner, op, uri, why);
}

void guard_init(struct guard *g)
{
    g->opener = (struct ox_place_opener){.open = guard_open, .canonical = guard_canonical, .check = guard_check};
}
