// brokers.c - waits for a broker to drain, and prints bundle moves, past and planned.
#include <string.h>

#include "oxbowctl/verbs/verbs.h"

#define DRAIN_GOES_ON (-1)

// Returns an exit status, or DRAIN_GOES_ON. *left is the number of bundles that was last printed.
static int drain_judge(const struct ctl *ctl, const char *id, const json_t *broker, int64_t *left)
{
    int64_t now_left = ox_json_int(broker, "bundles") + ox_json_int(broker, "leaving");
    if (!broker)
        return ctl_fail("%s left the cluster before it was drained; `oxbowctl brokers moves` shows its bundles", id);
    if (!ox_json_true(broker, "draining"))
        return ctl_fail("%s is no longer draining: it was restarted or undrained", id);
    if (now_left == 0 && ctl->json)
        ctl_print_json(broker);
    else if (now_left == 0)
        ctl_print_line("%s is drained and can be stopped", id);
    else if (now_left != *left && !ctl->json)
        ctl_print_line("%s: bundles left: %lld", id, (long long)now_left);
    ctl_flush();
    *left = now_left;
    return now_left ? DRAIN_GOES_ON : CTL_DONE;
}

static int drain_wait(struct ctl *ctl, const char *id)
{
    int64_t timeout_s = ctl_integer(ctl, "--timeout");
    int64_t left = 0;
    for (int64_t waited_ms = 0; timeout_s < 0 || waited_ms / 1000 < timeout_s || !left; waited_ms += CTL_POLL_MS) {
        json_auto_t *brokers = NULL;
        ctl_poll_pause();
        int status = ctl_get(ctl, "/admin/v2/ownership/brokers", id, &brokers);
        if (status == CTL_DONE)
            status = drain_judge(ctl, id, json_object_get(brokers, id), &left);
        if (status != DRAIN_GOES_ON)
            return status;
    }
    return ctl_fail("%s is not drained yet (bundles left: %lld) and keeps trying; check `oxbowctl brokers moves`, and "
                    "that the isolation policies allow another broker",
                    id, (long long)left);
}

int ctl_brokers_drain(struct ctl *ctl)
{
    const char *id = ctl_text(ctl, "BROKER");
    const char *scheme_end = strstr(id, "://");
    json_auto_t *answer = NULL;
    if (!ctl_flag(ctl, "--wait"))
        return ctl_row_ask_and_show(ctl);
    int status = ctl_row_ask(ctl, &answer);
    if (answer)
        status = drain_wait(ctl, scheme_end ? scheme_end + strlen("://") : id);
    return status;
}

static void moves_add_row(struct ctl_table *table, const json_t *move)
{
    const char *error = ox_json_text(move, "error");
    struct ox_str started = {0};
    ctl_add_date(&started, ox_json_int(move, "startedAt"));
    ctl_table_take(table, &started);
    ctl_table_members(table, move, "bundle kind reason source destination");
    if (json_object_get(move, "pauseMs"))
        ctl_table_add(table, "%.0f ms", ox_json_number(move, "pauseMs"));
    else
        ctl_table_add(table, "-");
    ctl_table_add(table, "%s%s%s", ctl_text_of(move, "outcome"), error ? ": " : "", error ? error : "");
}

void ctl_show_moves(const json_t *moves)
{
    struct ctl_table table = {0};
    CTL_TABLE_HEAD(&table, "STARTED", "BUNDLE", "KIND", "REASON", "FROM", "TO", "PAUSE", "OUTCOME");
    OX_JSON_EACH(moves, move)
        moves_add_row(&table, move);
    ctl_table_print(&table, stdout);
}

int ctl_brokers_balance(struct ctl *ctl)
{
    if (!ctl_flag(ctl, "--plan"))
        return ctl_row_ask_and_show(ctl);
    json_auto_t *plan = NULL;
    int status = ctl_get(ctl, "/admin/v2/ownership/balance", "the balancing plan", &plan);
    return plan ? ctl_row_show(ctl, plan) : status;
}

void ctl_show_balance(const json_t *plan)
{
    struct ctl_table table = {0};
    const json_t *moves = json_object_get(plan, "moves");
    CTL_TABLE_HEAD(&table, "BROKER", "BUNDLES", "MB/S", "USAGE", "AFTER", "SKIPPED");
    OX_JSON_EACH(json_object_get(plan, "brokers"), item) {
        ctl_table_add(&table, "%s", ctl_text_of(item, "broker"));
        ctl_table_add(&table, "%.0f", ox_json_number(item, "bundles"));
        ctl_table_add(&table, "%.2f", ox_json_number(item, "bytesPerSecond") / 1e6);
        ctl_table_add(&table, "%.0f %%", ox_json_number(item, "usage") * 100);
        ctl_table_add(&table, "%.0f %%", ox_json_number(item, "usageAfter") * 100);
        ctl_table_add(&table, "%s", ctl_text_of(item, "skipped"));
    }
    ctl_table_print(&table, stdout);
    ctl_print_line("%s; bundles to move: %zu", ctl_text_of(plan, "decision"), json_array_size(moves));
    OX_JSON_EACH(moves, item)
        ctl_print_line("  %s from %s to %s", ctl_text_of(item, "bundle"), ctl_text_of(item, "source"),
                       ctl_text_of(item, "destination"));
}
