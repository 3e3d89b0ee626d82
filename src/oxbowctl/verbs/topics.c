// topics.c - verbs of topics and brokers that are more than one request, or have a view of their own.
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "oxbowctl/verbs/verbs.h"

int ctl_brokers_health(struct ctl *ctl)
{
    json_auto_t *answer = NULL;
    int status = ctl_row_ask(ctl, &answer);
    const char *text = json_string_value(answer);
    if (answer && (!text || strcasecmp(text, "ok") != 0))
        status = ctl_fail("%s failed its health check: %s", ctl->url, ctl->raw);
    else if (answer)
        printf(ctl->json ? "{\"health\":\"ok\"}\n" : "ok\n");
    return status;
}

// ---- list -----------------------------------------------------------------------------------------------------------

// The topics of one domain are added to *list, which is made by the first of them.
static int list_domain(struct ctl *ctl, const char *domain, json_t **list)
{
    json_auto_t *answer = NULL;
    json_object_set_new(ctl->names, "domain", json_string(domain));
    int status = ctl_row_ask(ctl, &answer);
    if (!answer)
        return status;
    if (!*list)
        *list = json_array();
    if (json_array_extend(*list, answer) != 0)
        status = ctl_fail("%s does not answer with a list of topics", ctl->url);
    return status;
}

int ctl_topics_list(struct ctl *ctl)
{
    const char *domain = ctl_text(ctl, "--topic-domain");
    json_auto_t *list = NULL;
    int status = CTL_DONE;
    if (!domain || strcmp(domain, "non_persistent") == 0)
        status = list_domain(ctl, "non-persistent", &list);
    if (status == CTL_DONE && (!domain || strcmp(domain, "persistent") == 0))
        status = list_domain(ctl, "persistent", &list);
    if (status == CTL_DONE && list)
        status = ctl_row_show(ctl, list);
    return status;
}

// ---- stats ----------------------------------------------------------------------------------------------------------

static void print_subscriptions(const json_t *subscriptions)
{
    struct ctl_table t = {.right = 1u << 2 | 1u << 3 | 1u << 4 | 1u << 5};
    CTL_TABLE_HEAD(&t, "SUBSCRIPTION", "TYPE", "BACKLOG", "UNACKED", "CONSUMERS", "OUT MSG/S", "MARK DELETE");
    OX_JSON_MEMBERS(subscriptions, name, s) {
        ctl_table_add(&t, "%s", name);
        ctl_table_add(&t, "%s", ctl_text_of(s, "type"));
        ctl_table_add(&t, "%lld", ox_json_int(s, "msgBacklog"));
        ctl_table_add(&t, "%lld", ox_json_int(s, "unackedMessages"));
        ctl_table_add(&t, "%zu", json_array_size(json_object_get(s, "consumers")));
        ctl_table_add(&t, "%.1f", ox_json_number(s, "msgRateOut"));
        ctl_table_add(&t, "%s", ctl_text_of(s, "markDeletePosition"));
    }
    printf("\n");
    ctl_table_print(&t, stdout);
}

static void print_partitions(const json_t *partitions)
{
    struct ctl_table t = {.right = ~1u};
    CTL_TABLE_HEAD(&t, "PARTITION", "IN MSG/S", "OUT MSG/S", "IN MESSAGES", "STORED BYTES", "BACKLOG BYTES", "PRODUCERS");
    OX_JSON_MEMBERS(partitions, name, p) {
        ctl_table_add(&t, "%s", name);
        ctl_table_add(&t, "%.1f", ox_json_number(p, "msgRateIn"));
        ctl_table_add(&t, "%.1f", ox_json_number(p, "msgRateOut"));
        ctl_table_add(&t, "%lld", ox_json_int(p, "msgInCounter"));
        ctl_table_add(&t, "%lld", ox_json_int(p, "storageSize"));
        ctl_table_add(&t, "%lld", ox_json_int(p, "backlogSize"));
        ctl_table_add(&t, "%zu", json_array_size(json_object_get(p, "publishers")));
    }
    printf("\n");
    ctl_table_print(&t, stdout);
}

void ctl_show_topic_stats(const json_t *o)
{
    const json_t *metadata = json_object_get(o, "metadata");
    printf("in       %12.1f messages/s %14.0f bytes/s %14lld messages\n", ox_json_number(o, "msgRateIn"),
           ox_json_number(o, "msgThroughputIn"), ox_json_int(o, "msgInCounter"));
    printf("out      %12.1f messages/s %14.0f bytes/s %14lld messages\n", ox_json_number(o, "msgRateOut"),
           ox_json_number(o, "msgThroughputOut"), ox_json_int(o, "msgOutCounter"));
    printf("stored   %12lld bytes, backlog %lld bytes\n", ox_json_int(o, "storageSize"), ox_json_int(o, "backlogSize"));
    printf("clients  %12zu producers\n", json_array_size(json_object_get(o, "publishers")));
    if (metadata)
        printf("topic    %12lld partitions\n", ox_json_int(metadata, "partitions"));
    print_subscriptions(json_object_get(o, "subscriptions"));
    if (json_object_size(json_object_get(o, "partitions")))
        print_partitions(json_object_get(o, "partitions"));
}

static const char partitioned_stats[] =
    "/admin/v2/{domain}/{tenant}/{namespace}/{topic}/partitioned-stats?perPartition=false";

// Of a topic with partitions, for which the plain question was answered with 404: their sums. False: that is no answer either.
static bool stats_of_partitions(const struct ctl *ctl, json_t **ret)
{
    struct ctl_answer answer;
    OX_CLEANUP(ox_free_ptr)
    char *path = ctl_path_make(ctl, partitioned_stats);
    if (ctl_rest_get(ctl, path, &answer) && answer.status == 200)
        *ret = ctl_answer_json(&answer);
    ctl_answer_fini(&answer);
    return *ret != NULL;
}

static int stats_ask(const struct ctl *ctl, const char *path, json_t **ret)
{
    struct ctl_answer answer;
    int status = CTL_DONE;
    OX_CLEANUP(ox_free_ptr)
    char *what = ctl_subject(ctl);
    bool answered = ctl_rest_get(ctl, path, &answer);
    if (!answered || (answer.status != 200 && !(answer.status == 404 && stats_of_partitions(ctl, ret))))
        status = ctl_answer_failed(ctl, &answer, what);
    else if (!*ret && !(*ret = ctl_answer_json(&answer)))
        status = ctl_fail("%s: the broker's response is not valid JSON", what);
    ctl_answer_fini(&answer);
    return status;
}

int ctl_topics_stats(struct ctl *ctl)
{
    struct ctl_request request;
    json_auto_t *stats = NULL;
    int status = ctl_request_make(ctl, &request);
    if (status == CTL_DONE)
        status = stats_ask(ctl, ox_str_get(&request.path), &stats);
    if (stats)
        status = ctl_row_show(ctl, stats);
    ctl_request_fini(&request);
    return status;
}
