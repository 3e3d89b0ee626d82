// several.c - verbs that ask several routes, or turn what is typed into something else first: topics and tenants.
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/verbs/verbs.h"

// A tenant may use all clusters that are there, unless some are named.
int ctl_tenants_create(struct ctl *ctl)
{
    OX_CLEANUP(ctl_request_fini)
    struct ctl_request request = {0};
    json_auto_t *clusters = NULL;
    int status = ctl_request_make(ctl, &request);
    if (status == CTL_DONE && !json_object_get(request.body, "allowedClusters"))
        status = ctl_route_get(ctl, "/admin/v2/clusters", &clusters);
    if (clusters)
        json_object_set(request.body, "allowedClusters", clusters);
    return status == CTL_DONE ? ctl_request_run(ctl, &request) : status;
}

// ---- which broker serves which partition ----------------------------------------------------------------------------

static const char lookup_path[] = "/lookup/v2/topic/{domain}/{tenant}/{namespace}/{topic}";

// {partition: the broker's URL}
static int partitions_ask(struct ctl *ctl, const char *topic, int64_t count, json_t *brokers)
{
    const char *full = ctl_text(ctl, "TOPIC");
    int status = CTL_DONE;
    for (int64_t i = 0; i < count && status == CTL_DONE; i++) {
        json_auto_t *answer = NULL;
        json_object_set_new(ctl->names, "topic", json_sprintf("%s-partition-%lld", topic, (long long)i));
        OX_CLEANUP(ox_free_ptr)
        char *path = ctl_path_make(ctl, lookup_path);
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("%s-partition-%lld", full, (long long)i);
        status = ctl_get(ctl, path, name, &answer);
        if (answer)
            json_object_set(brokers, name, json_object_get(answer, "brokerUrl"));
    }
    return status;
}

// {the broker's URL: [partitions]}
static json_t *by_broker(const json_t *brokers)
{
    json_t *sorted = json_object();
    OX_JSON_MEMBERS(brokers, partition, broker) {
        const char *url = json_string_value(broker);
        if (!json_object_get(sorted, url))
            json_object_set_new(sorted, url, json_array());
        json_array_append_new(json_object_get(sorted, url), json_string(partition));
    }
    return sorted;
}

int ctl_topics_partitioned_lookup(struct ctl *ctl)
{
    json_auto_t *metadata = NULL, *brokers = json_object();
    OX_CLEANUP(ox_free_ptr)
    char *topic = ctl_value_text(json_object_get(ctl->names, "topic"));
    int status = ctl_row_ask(ctl, &metadata);
    int64_t count = ox_json_int(metadata, "partitions");
    if (metadata && count == 0)
        status = ctl_fail("%s has no partitions; 'oxbowctl topics lookup' shows its broker", ctl_text(ctl, "TOPIC"));
    if (metadata && count > 0)
        status = partitions_ask(ctl, topic, count, brokers);
    if (count > 0 && status == CTL_DONE) {
        json_auto_t *shown = ctl_flag(ctl, "--sort-by-broker") ? by_broker(brokers) : json_incref(brokers);
        status = ctl_row_show(ctl, shown);
    }
    return status;
}

// ---- the message of a time ------------------------------------------------------------------------------------------

int ctl_topics_message_id(struct ctl *ctl)
{
    int64_t ms;
    json_auto_t *answer = NULL;
    const char *text = ctl_text(ctl, "--datetime");
    if (ox_parse_i64(text, 0, INT64_MAX, &ms) != OX_OK)
        ms = ox_time_parse(text, true);
    if (ms < 0)
        return ctl_misuse(ctl, "--datetime expects a time such as 2026-01-31T12:00:00Z or ms since 1970, not '%s'", text);
    json_object_set_new(ctl->names, "time", json_sprintf("%lld", (long long)ms));
    int status = ctl_row_ask(ctl, &answer);
    return answer ? ctl_row_show(ctl, answer) : status;
}

// ---- compactions and offloads ---------------------------------------------------------------------------------------

double ctl_now_seconds(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

void ctl_poll_pause(void)
{
    const struct timespec pause = {.tv_nsec = CTL_POLL_MS * 1000L * 1000};
    sigset_t none;
    sigemptyset(&none);
    sigtimedwait(&none, NULL, &pause);
}

// How a task of a topic went; with --wait-complete when it is over. Exit status 1: it failed.
int ctl_topics_task(struct ctl *ctl)
{
    json_auto_t *answer = NULL;
    int status = ctl_row_ask(ctl, &answer);
    while (answer && ctl_flag(ctl, "--wait-complete") && ox_json_text_is(answer, "status", "RUNNING")) {
        ctl_poll_pause();
        json_decref(answer);
        status = ctl_row_ask(ctl, &answer);
    }
    if (answer)
        status = ctl_row_show(ctl, answer);
    const char *error = ox_json_text(answer, "lastError");
    if (answer && ox_json_text_is(answer, "status", "ERROR"))
        status = ctl_fail("%s: the last run failed: %s", ctl_text(ctl, "TOPIC"),
                          error && *error ? error : "see the broker's log");
    return status;
}

// The first ledger that stays when at most `keep` bytes are to stay; 0: nothing has to go.
static int64_t offload_before(const json_t *stats, int64_t keep)
{
    const json_t *ledgers = json_object_get(stats, "ledgers");
    int64_t kept = ox_json_int(stats, "currentLedgerSize"), first = 0;
    for (size_t i = json_array_size(ledgers); i > 0; i--) {
        const json_t *ledger = json_array_get(ledgers, i - 1);
        bool open = i == json_array_size(ledgers); // it cannot go, and its size is not in its row
        kept += open ? 0 : ox_json_int(ledger, "size");
        if (kept > keep && !open)
            return first;
        first = ox_json_int(ledger, "ledgerId");
    }
    return 0;
}

static int offload_start(struct ctl *ctl, int64_t first)
{
    OX_CLEANUP(ctl_request_fini)
    struct ctl_request request = {0};
    int status = ctl_request_make(ctl, &request);
    if (status != CTL_DONE)
        return status;
    request.body = json_pack("{s:I,s:i}", "ledgerId", (json_int_t)first, "entryId", 0);
    return ctl_request_run(ctl, &request);
}

// What lies before the newest ledgers, which together are not larger than --size-threshold, goes.
int ctl_topics_offload(struct ctl *ctl)
{
    json_auto_t *stats = NULL;
    OX_CLEANUP(ox_free_ptr)
    char *what = ctl_subject(ctl);
    int status = ctl_route_get(ctl, "/admin/v2/{domain}/{tenant}/{namespace}/{topic}/internalStats", &stats);
    int64_t first = offload_before(stats, ctl_integer(ctl, "--size-threshold"));
    if (stats && first)
        status = offload_start(ctl, first);
    else if (stats && !ctl->json)
        ctl_print_line("%s: nothing to offload", what);
    return status;
}
