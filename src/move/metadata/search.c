// search.c - follows committed moves from store to store, and removes each target's reservation.
#include "io/seq.h"
#include "move/metadata/metadata.h"
#include "move/metadata/record.h"

struct search {
    struct ox_seq seq;
    struct ox_mover_search *call;
    struct ox_meta *store;
    struct move_view view;
    struct ox_op step;
};

static ox_step search_read(struct ox_seq *s);

static struct search *search_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct search, seq);
}

static ox_step search_answer(struct ox_seq *s)
{
    struct search *j = search_of(s);
    json_decref(j->call->move);
    j->call->move = move_state_of(j->view.record) == MOVE_MOVED ? json_incref(j->view.record) : NULL;
    j->call->next = ox_json_text(j->call->move, "target");
    return OX_FINISH(s, OX_OK);
}

// Loads the original versions of the copied nodes again, because the session may have been opened before the copy
// ended.
static ox_step search_conclude(struct ox_seq *s)
{
    struct search *j = search_of(s);
    if (j->view.claim)
        ox_str_addf(j->call->why,
                    "holds an unfinished copy of the metadata at %s; start a broker with that metadataStoreUrl, and "
                    "run oxbowctl metadata status",
                    ox_json_text_or(j->view.claim, "source", "another store"));
    else if (j->view.is_claimed)
        ox_str_adds(
            j->call->why,
            "holds an unfinished copy; run --copy-metadata-to again, or --copy-settings-to or --restore-metadata "
            "--from-bucket if that began it");
    if (j->view.is_claimed)
        return OX_FINISH(s, OX_E_CONFLICT);
    if (!j->view.record)
        return OX_GOTO(s, search_answer);
    ox_seq_bind(s, &j->step, "search.imports");
    ox_meta_load_imports(j->store, &j->step);
    return OX_THEN(s, search_answer);
}

// NOT_FOUND and BAD_VERSION are no errors here: another broker may have removed the reservation first.
static ox_step search_released(struct ox_seq *s)
{
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND && s->err != OX_E_BAD_VERSION)
        return OX_FINISH(s, s->err);
    OX_CRASHPOINT(s->loop, "metadata_move.released");
    return OX_GOTO(s, search_read);
}

// Removes the reservation of the committed move, if this store has that move's record. The coordinator writes the
// record into the target last, so it proves that the copy is complete.
static ox_step search_release(struct ox_seq *s)
{
    struct search *j = search_of(s);
    const json_t *committed = j->call->move, *found = j->view.record;
    if (!committed)
        return OX_GOTO(s, search_conclude);
    json_int_t id = ox_json_int(committed, "id");
    bool same_move = ox_json_int(found, "id") == id && move_state_of(found) == MOVE_COMPLETED;
    if (!ox_json_text_is(found, "instance", ox_json_text(committed, "instance")) ||
        (!same_move && ox_json_int(found, "id") <= id)) {
        ox_str_adds(j->call->why, "does not hold the metadata that was moved there; restore its backup if it has one");
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    if (!same_move || ox_json_int(j->view.claim, "id") != id)
        return OX_GOTO(s, search_conclude);
    struct move_write *w = move_write_new(MOVE_FENCE_PATH, j->view.fence);
    move_write_add(w, (struct ox_meta_step){OX_META_DELETE, .expected = j->view.claim_version}, MOVE_CLAIM_PATH);
    ox_seq_bind(s, &j->step, "search.release");
    move_write_send(w, j->store, &j->step);
    return OX_WAIT(s, search_released);
}

static ox_step search_read(struct ox_seq *s)
{
    struct search *j = search_of(s);
    ox_seq_bind(s, &j->step, "search.read");
    move_view_read(j->store, &j->step, &j->view);
    return OX_THEN(s, search_release);
}

static void search_free(struct ox_seq *s)
{
    move_view_fini(&search_of(s)->view);
    ox_free(search_of(s));
}

void ox_mover_search(struct ox_mover_search *search, struct ox_meta *store)
{
    struct search *j = ox_malloc(sizeof *j);
    *j = (struct search){.call = search, .store = store};
    ox_seq_start_op(&j->seq, store->loop, &search->op, "metadata_move.search", search_read, search_free);
}

void ox_mover_search_fini(struct ox_mover_search *search)
{
    json_decref(search->move);
    search->move = NULL;
    search->next = NULL;
}
