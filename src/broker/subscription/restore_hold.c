// restore_hold.c - keeps the hold of a restore while the recovered messages would be deleted unread.
//
// A subscription that starts at the end looks like one that has consumed everything. So the hold lists it in its own
// properties when it is created, and until it is moved.
#include "broker/core/restore_hold.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "broker/subscription/subscription_admin.h"
#include "broker/subscription/subscription_int.h"

#define KEY_PREFIX "startsLate:"

static void hold_written(struct ox_op *op)
{
    ox_free(CONTAINER_OF(op, struct ox_subscription_properties, op)); // the cursor repeats a write that has failed
}

static void hold_list(struct ox_subscription *hold, const char *name, bool is_late)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf(KEY_PREFIX "%s", name);
    if (is_late == (ox_kv_find(&hold->cursor->properties, key) != NULL))
        return;
    struct ox_kv properties = {0};
    ox_kv_copy(&properties, &hold->cursor->properties);
    if (is_late)
        ox_kv_set(&properties, key, "true");
    else
        (void)ox_kv_remove(&properties, key);
    if (!is_late || !ox_subscription_properties_refusal(hold->topic->shard, &properties)) {
        struct ox_subscription_properties *write = ox_malloc(sizeof *write);
        write->properties = &properties;
        ox_op_init(&write->op, hold->topic->shard->loop, hold_written, "subscription.restore_hold");
        ox_subscription_set_properties(hold, write);
    }
    ox_kv_fini(&properties);
}

void restore_hold_note_start(const struct ox_subscription *s, struct ox_pos mark)
{
    struct ox_subscription *hold = ox_subscription_find(s->topic, RESTORE_SUBSCRIPTION);
    if (!s->durable || !hold || !hold->cursor || hold == s)
        return;
    const struct ox_mledger *ml = s->topic->ml;
    hold_list(hold, s->name, ox_ml_count(ml, hold->cursor->mark_delete, ox_ml_clamp(ml, mark)) > 0);
}

static const char *hold_find_late(const struct ox_subscription *s)
{
    for (size_t i = 0; i < s->cursor->properties.count; i++) {
        const char *key = s->cursor->properties.pairs[i].key;
        if (strncmp(key, KEY_PREFIX, strlen(KEY_PREFIX)) == 0 && ox_subscription_find(s->topic, key + strlen(KEY_PREFIX)))
            return key + strlen(KEY_PREFIX);
    }
    return NULL;
}

// An observer has a retention of its own.
static bool hold_is_only_keeper(const struct ox_subscription *s)
{
    const struct ox_topic *t = s->topic;
    if (t->is_system || t->ml->observer || t->compaction ||
        (t->policies.retention_ms != 0 && t->policies.retention_bytes != 0))
        return false;
    OX_MAP_EACH_OF(&t->subscriptions, const struct ox_subscription, by_name, other)
        if (other != s && other->durable)
            return false;
    return ox_map_count(&t->replicators) == 0 && ox_cursor_backlog(s->cursor) > 0;
}

bool restore_hold_is_needed(const struct ox_subscription *s, char *why, size_t why_bytes)
{
    if (!s->cursor || strcmp(s->name, RESTORE_SUBSCRIPTION) != 0)
        return false;
    const char *late = hold_find_late(s);
    bool is_needed = late || hold_is_only_keeper(s);
    if (late)
        snprintf(why, why_bytes,
                 "subscription %.128s was created after the recovered messages, which would be deleted unread: run "
                 "`topics reset-cursor --messageId earliest` for it first, or `topics unsubscribe --force` if it does "
                 "not need them",
                 late);
    else if (is_needed)
        snprintf(
            why, why_bytes,
            "%.128s has no other subscription and no retention, so its recovered messages would be deleted unread: "
            "run `topics create-subscription --messageId earliest` or set a retention first, or `topics "
            "unsubscribe --force` to give them up",
            s->topic->name.local);
    return is_needed;
}
