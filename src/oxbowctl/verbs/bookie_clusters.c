// bookie_clusters.c - oxbowctl bookie-clusters: the verbs that are more than one request.
#include "oxbowctl/verbs/bookie_clusters.h"
#include "base/text.h"
#include "bucket/scheme.h"

#include <string.h>

#include "base/mem.h"

int ctl_clusters_ask(struct ctl *ctl, const char *path, const char *what, json_t **ret)
{
    OX_CLEANUP(ox_free_ptr)
    char *whole = ox_asprintf("/admin/v2/bookie-clusters%s", path);
    return ctl_get(ctl, whole, what, ret);
}

// The entry of the storage NAME in the broker's list, or NULL. The caller releases it.
static int register_ask_entry(struct ctl *ctl, json_t **ret)
{
    json_auto_t *list = NULL;
    const char *name = ctl_text(ctl, "NAME");
    int status = ctl_clusters_ask(ctl, "", name, &list);
    OX_JSON_EACH(list, entry) {
        if (ox_json_text_is(entry, "name", name) && ox_json_text(entry, "metadataServiceUri"))
            *ret = json_incref((json_t *)entry);
    }
    return status;
}

static void register_show_again(const json_t *before, const json_t *after)
{
    const char *name = ctl_text_of(before, "name"), *uri = ctl_text_of(after, "metadataServiceUri");
    const char *reason = ox_json_text(after, "reason");
    if (!ox_json_text_is(before, "metadataServiceUri", uri))
        ctl_print_line("%s: now registered at %s; a broker that has it open at another address uses that one until "
                       "you restart it",
                       name, uri);
    else if (!ox_json_text_is(before, "state", "OPEN") && ox_json_text_is(after, "state", "OPEN"))
        ctl_print_line("%s: already registered at this address, and open again", name);
    else
        ctl_print_line("%s: already registered at this address%s%s", name, reason ? "; " : "", reason ? reason : "");
}

static void register_show_new(const char *name, const char *uri)
{
    ctl_print_line("%s: registered; 'oxbowctl storage precheck' tells whether it can take over", name);
    if (ox_starts_with(uri, "embedded:"))
        ctl_print_line("Make sure that your backups include %s, which will hold messages.",
                       ox_skip_prefix(uri, "embedded:"));
    ctl_print_line("Take a new backup now: a restore searches only the storages that its backup knows.");
}

// The response has no body, so the list shows what has changed.
int ctl_clusters_register(struct ctl *ctl)
{
    json_auto_t *before = NULL, *after = NULL, *answer = NULL;
    if (ctl->json || ctl->print_request)
        return ctl_row_ask_and_show(ctl);
    int status = register_ask_entry(ctl, &before);
    if (status == CTL_DONE)
        status = ctl_row_ask(ctl, &answer);
    if (status == CTL_DONE && before)
        status = register_ask_entry(ctl, &after);
    if (status == CTL_DONE && after)
        register_show_again(before, after);
    else if (status == CTL_DONE)
        register_show_new(ctl_text(ctl, "NAME"), ctl_text(ctl, "--metadata-service-uri"));
    return status;
}

static const char *unregistered_advice(const char *uri)
{
    if (uri && ox_bucket_scheme_find(uri))
        return "the objects under this prefix can be deleted";
    return uri && strncmp(uri, "zk", 2) == 0 ? "its bookies can be stopped, unless other systems use them"
                                             : "it can be deleted";
}

int ctl_clusters_unregister(struct ctl *ctl)
{
    json_auto_t *entry = NULL, *answer = NULL;
    const char *name = ctl_text(ctl, "NAME");
    struct ox_str path = {0};
    ctl_path_add(&path, name);
    int status = CTL_DONE;
    if (!ctl->print_request) // where it was is not known any more afterwards
        status = ctl_clusters_ask(ctl, ox_str_get(&path), name, &entry);
    if (status == CTL_DONE)
        status = ctl_flag(ctl, "--accept-loss") ? ctl_clusters_accept_loss(ctl, true, &answer) : ctl_row_ask(ctl, &answer);
    const char *uri = ox_json_text(entry, "metadataServiceUri");
    if (answer && !ctl->json)
        ctl_print_line("%s: unregistered; the broker no longer uses %s: %s", name, uri ? uri : "its storage",
                       unregistered_advice(uri));
    ox_str_fini(&path);
    return status;
}

// Gives an order; with --wait, watches it until a stage is over.
static int order_run(struct ctl *ctl, const char *until)
{
    json_auto_t *answer = NULL;
    int status = ctl_row_ask(ctl, &answer);
    if (!answer)
        return status;
    ctl_print(ctl, answer, ctl_show_order);
    fflush(stdout);
    if (ctl_flag(ctl, "--wait"))
        status = ctl_progress_run(ctl, until, ox_json_text(answer, "switchId"));
    else if (!ctl->json)
        printf("'oxbowctl storage watch' shows the progress\n");
    return status;
}

int ctl_clusters_switch(struct ctl *ctl)
{
    return order_run(ctl, "METADATA_MOVED");
}

int ctl_clusters_move_data(struct ctl *ctl)
{
    return order_run(ctl, "DATA_MOVED");
}

int ctl_clusters_watch(struct ctl *ctl)
{
    return ctl_progress_run(ctl, NULL, NULL);
}

// ---- the verbs that read the stored data, and so may take hours

static void reading_waiting(const struct ctl *ctl)
{
    const struct ctl_ask ask = {.method = "GET", .path = "/admin/v2/bookie-clusters/status", .timeout_ms = 1000};
    struct ctl plain = *ctl;
    struct ctl_answer answer;
    plain.waiting = NULL;
    json_auto_t *status = ctl_rest_send(&plain, &ask, &answer) ? ctl_answer_json(&answer) : NULL;
    const json_t *cleanup = json_object_get(status, "cleanup"), *reading = json_object_get(status, "reading");
    const double mib = 1024 * 1024;
    double done = ox_json_number(cleanup, "done"), total = ox_json_number(cleanup, "total");
    if (ox_json_number(cleanup, "bytesTotal") >= mib)
        fprintf(stderr, "cleanup: %.0f of %.0f copies, %.0f of %.0f MiB\n", done, total,
                ox_json_number(cleanup, "bytes") / mib, ox_json_number(cleanup, "bytesTotal") / mib);
    else if (cleanup)
        fprintf(stderr, "cleanup: %.0f of %.0f copies\n", done, total);
    else if (reading)
        fprintf(stderr, "read %.0f ledgers, %.0f MiB\n", ox_json_number(reading, "ledgers"),
                ox_json_number(reading, "bytes") / mib);
    ctl_answer_fini(&answer);
}

int ctl_clusters_read(struct ctl *ctl)
{
    ctl->waiting = ctl->json ? NULL : reading_waiting;
    return ctl_row_ask_and_show(ctl);
}

// ---- cleanup

// With -o json, standard output holds nothing but the final answer.
static void cleanup_print_copies(const struct ctl *ctl, const json_t *answer, const char *list, const char *count)
{
    const json_t *items = json_object_get(answer, list);
    OX_JSON_EACH(items, item) {
        (ctl->json ? ctl_warn : ctl_print_line)("  %s, ledger %lld, copy in %s: %s", ox_json_text(item, "topic"),
                                                ox_json_int(item, "ledger"), ox_json_text(item, "place"),
                                                ox_json_text(item, "reason"));
    }
    json_int_t more = ox_json_int(answer, count) - (int64_t)json_array_size(items);
    if (more > 0)
        (ctl->json ? ctl_warn : ctl_print_line)("  and %lld more", more);
    fflush(stdout);
}

static void cleanup_print_losses(const struct ctl *ctl, const json_t *answer)
{
    if (ox_json_int(answer, "lostCount") == 0)
        return;
    (ctl->json ? ctl_warn
               : ctl_print_line)("--accept-loss gives up these ledgers, whose copies may be all that is left of them:");
    cleanup_print_copies(ctl, answer, "lost", "lostCount");
}

// Lists the losses with a dry run, and limits the order to them: a cluster that fails in between must not add to them.
static int cleanup_list_losses(struct ctl *ctl, struct ctl_request *request)
{
    json_auto_t *listing = NULL;
    json_object_set_new(request->body, "dryRun", json_true());
    int status = ctl_request_send(ctl, request, &listing);
    if (status != CTL_DONE)
        return status;
    int64_t count = ox_json_int(listing, "lostCount");
    cleanup_print_losses(ctl, listing);
    json_object_set_new(request->body, "dryRun", json_false());
    json_object_set_new(request->body, "acceptLoss", json_boolean(count > 0));
    (void)ctl_clusters_limit_loss(request->body, listing); // those that do not fit are refused and reported
    return CTL_DONE;
}

static int cleanup_show_failures(const struct ctl *ctl, const json_t *answer)
{
    if (!ctl->json)
        ctl_print_line("could not be deleted:");
    cleanup_print_copies(ctl, answer, "failed", "failedCount");
    ctl_fail("cleanup: %lld copies are due but could not be deleted. Remove the causes listed above, and run "
             "the command again",
             ox_json_int(answer, "failedCount"));
    return CTL_FAILED;
}

static int cleanup_show(const struct ctl *ctl, const json_t *answer)
{
    json_int_t refused = ox_json_int(answer, "refusedCount");
    int status = ctl_row_show(ctl, answer);
    if (!ctl->json && ox_json_true(answer, "dryRun"))
        cleanup_print_losses(ctl, answer);
    if (ox_json_int(answer, "failedCount") > 0)
        status = cleanup_show_failures(ctl, answer);
    if (refused == 0)
        return status;
    if (!ctl->json) {
        ctl_print_line("refused, because the primary ledger cannot be read completely or will expire:");
        cleanup_print_copies(ctl, answer, "refused", "refusedCount");
    }
    ctl_fail(
        "cleanup: %lld copies were kept, since they may be the only ones. Bring their primaries back, or "
        "make the copies primary with 'rollback' and 'move-data'. --accept-loss deletes them and gives the data up",
        refused);
    return CTL_FAILED;
}

int ctl_clusters_cleanup(struct ctl *ctl)
{
    struct ctl_request request;
    json_auto_t *answer = NULL;
    ctl->waiting = ctl->json ? NULL : reading_waiting;
    int status = ctl_request_make(ctl, &request);
    if (status == CTL_DONE && ctl_flag(ctl, "--accept-loss") && !ctl_flag(ctl, "--dry-run") && !ctl->print_request)
        status = cleanup_list_losses(ctl, &request);
    if (status == CTL_DONE)
        status = ctl_request_send(ctl, &request, &answer);
    if (answer)
        status = cleanup_show(ctl, answer);
    ctl_request_fini(&request);
    return status;
}
