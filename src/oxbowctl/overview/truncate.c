// truncate.c - removes a topic's messages, and says what stays.
#include "oxbowctl/overview/parts.h"

static bool topic_is_used_by_kafka(const struct ctl *ctl)
{
    if (!ctl_topic_suits_kafka(ctl))
        return false;
    OX_CLEANUP(ctl_part_fini)
    struct ctl_part kafka = ctl_part_get(ctl, CTL_TOPIC_ROUTE "/kafka");
    return ox_json_true(kafka.json, "createdThroughKafka") || ox_json_true(kafka.json, "usedByKafka");
}

static bool topic_has_retention(const struct ctl *ctl)
{
    OX_CLEANUP(ctl_part_fini)
    struct ctl_part policy = ctl_part_get(ctl, CTL_TOPIC_ROUTE "/retention?applied=true");
    return ox_json_int(policy.json, "retentionTimeInMinutes") && ox_json_int(policy.json, "retentionSizeInMB");
}

int ctl_topics_truncate(struct ctl *ctl)
{
    int status = ctl_row_ask_and_show(ctl);
    if (status != CTL_DONE || ctl->print_request)
        return status;
    OX_CLEANUP(ctl_part_fini)
    struct ctl_part topic = ctl_part_get(ctl, CTL_TOPIC_ROUTE "/summary");
    json_int_t offsets = 0;
    OX_JSON_EACH(json_object_get(topic.json, "partitions"), p)
        offsets += ox_json_int(p, "logEndOffset") - ox_json_int(p, "logStartOffset");
    OX_CLEANUP(ox_str_fini)
    struct ox_str size = {0};
    ctl_add_size(&size, ox_json_number(topic.json, "storageBytes"));
    if (offsets > 0 && topic_is_used_by_kafka(ctl))
        ctl_note(
            "kept the records at %lld offsets (%s): truncate only clears Pulsar's subscriptions, and Kafka clients "
            "use this topic. See 'oxbowctl topics delete-records --help'.",
            offsets, size.data);
    else if (ox_json_int(topic.json, "storageBytes") > 0 && topic_has_retention(ctl))
        ctl_note("kept %s: the backlogs are cleared, but the topic's retention keeps acknowledged messages", size.data);
    return CTL_DONE;
}

static void deletion_show(const json_t *answer)
{
    struct ctl_table t = {0};
    CTL_TABLE_HEAD(&t, "PARTITION", "OLD-START", "NEW-START", "END");
    OX_JSON_EACH(json_object_get(answer, "partitions"), p)
        ctl_table_members(&t, p, "partition start newStart end");
    ctl_table_print(&t, stdout);
    if (!ox_json_true(answer, "executed"))
        ctl_print_line("This was a dry run. Add --execute to delete the records before the new starts.");
}

// A dry run comes first, so that nothing is deleted if one of the partitions refuses.
int ctl_topics_delete_records(struct ctl *ctl)
{
    if (ctl->print_request)
        return ctl_row_ask_and_show(ctl);
    OX_CLEANUP(ctl_request_fini)
    struct ctl_request request = {0};
    json_auto_t *answer = NULL;
    int status = ctl_request_make(ctl, &request);
    json_object_del(request.body, "execute");
    if (status == CTL_DONE)
        status = ctl_request_send(ctl, &request, &answer);
    if (answer && json_array_size(json_object_get(answer, "partitions")) == 0)
        return ctl_fail("%s has no partition %lld", ctl_text(ctl, "TOPIC"), (long long)ctl_integer(ctl, "--partition"));
    if (answer && ctl_flag(ctl, "--execute")) {
        json_decref(answer);
        status = ctl_row_ask(ctl, &answer);
    }
    if (answer)
        ctl_print(ctl, answer, deletion_show);
    return status;
}
