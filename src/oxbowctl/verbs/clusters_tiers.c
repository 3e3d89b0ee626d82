// clusters_tiers.c - the rules and the progress of the cold tier, for people.
#include <string.h>

#include "oxbowctl/verbs/bookie_clusters.h"

static void cell_limit(struct ctl_table *t, const json_t *limits, const char *name)
{
    struct ox_str text = {0};
    double value = ox_json_number(limits, name);
    if (!json_object_get(limits, name) || value < 0)
        ox_str_adds(&text, value < 0 ? "never" : "-");
    else if (strcmp(name, "sizeBytes") == 0)
        ctl_add_size(&text, value);
    else
        ctl_add_time(&text, value / 1000);
    ctl_table_take(t, &text);
}

static void row_tier(struct ctl_table *t, const json_t *rule, const json_t *limits, const char *source)
{
    ctl_table_add(t, "%s", ox_json_text_or(rule, "name", "(all)"));
    ctl_table_add(t, "%s", ox_json_text_or(rule, "storage", "-"));
    cell_limit(t, limits, "afterMs");
    cell_limit(t, limits, "sizeBytes");
    cell_limit(t, limits, "keepMs");
    ctl_table_add(t, "%s", source);
}

void ctl_show_tiering(const json_t *progress)
{
    struct ox_str cold = {0};
    ctl_add_size(&cold, ox_json_number(progress, "coldBytes"));
    if (json_object_get(progress, "checkedAt"))
        ctl_print_line(
            "cold tier: %lld ledgers (%s); %lld waiting to go, %lld coming back, %lld source copies retained",
            ox_json_int(progress, "coldLedgers"), ox_str_get(&cold), ox_json_int(progress, "pendingLedgers"),
            ox_json_int(progress, "returningLedgers"), ox_json_int(progress, "retainedCopies"));
    ox_str_fini(&cold);
    if (ox_json_text(progress, "waitingFor"))
        ctl_print_line("the cold tier is waiting: %s", ox_json_text(progress, "waitingFor"));
    OX_JSON_EACH(json_object_get(progress, "failures"), f)
        ctl_print_line("failed: %s, ledger %lld: %s", ctl_text_of(f, "topic"), ox_json_int(f, "ledger"),
                       ctl_text_of(f, "reason"));
}

void ctl_show_tiers(const json_t *tiers)
{
    struct ctl_table t = {0};
    ctl_table_head(&t, (const char *const[]){"NAME", "STORAGE", "AFTER", "SIZE", "KEEP", "SET BY", NULL});
    OX_JSON_EACH(json_object_get(tiers, "rules"), rule) {
        if (json_object_get(rule, "storage"))
            row_tier(&t, rule, rule, "storage tier");
        if (json_object_get(rule, "pulsar"))
            row_tier(&t, rule, json_object_get(rule, "pulsar"), "offload policy");
        if (json_object_get(rule, "offloadBefore"))
            row_tier(&t, rule, NULL, "topics offload");
    }
    ctl_table_print(&t, stdout);
    ctl_show_tiering(json_object_get(tiers, "progress"));
}
