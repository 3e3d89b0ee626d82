// dynamic.c - reading the node of dynamic settings, following it, and changing it for REST.
#include "oxbowd/settings/dynamic.h"

#include <string.h>
#include <strings.h>

#include "base/encoding/json.h"
#include "base/log/redact.h"
#include "base/mem.h"
#include "metastore/update.h"
#include "oxbowd/settings/unused.h"

#define TRIES_MAX 16u // of a change that meets others

// The texts of an object; members of other types are not settings. Pulsar may have stored a secret here. No secret can
// change at run time, so its value is not needed.
static void dynamic_take(struct dynamic *d, const json_t *map)
{
    struct ox_kv texts = {0};
    OX_JSON_MEMBERS(map, name, value)
        if (json_is_string(value))
            ox_kv_set(&texts, name, ox_redact_is_secret_name(name, strlen(name)) ? OX_REDACTED : json_string_value(value));
    live_record(d->live, &texts);
    ox_kv_fini(&texts);
}

static json_t *dynamic_parse(struct ox_buf value)
{
    if (value.len == 0) // as a node that was made for the sake of its children
        return json_object();
    return ox_json_parse(value);
}

static void dynamic_changed(struct subtree *t, const char *key, const struct ox_meta_get *node)
{
    (void)key;
    struct dynamic *d = CONTAINER_OF(t, struct dynamic, node);
    json_auto_t *map = node ? dynamic_parse(node->value) : NULL;
    if (!node || json_is_object(map))
        dynamic_take(d, map);
    else
        ox_error(d->log, "settings.record.corrupt", "path=" DYNAMIC_PATH " version=%lld hint=" OX_LOG_Q,
                 (long long)node->stat.version, "it must be a JSON object of strings; the settings stay as they are");
}

// The read is repeated until it succeeds, so only the first failure of a series is logged.
static void dynamic_read_done(struct subtree *t, enum ox_err err)
{
    struct dynamic *d = CONTAINER_OF(t, struct dynamic, node);
    bool failing = err != OX_OK && err != OX_E_NOT_FOUND && err != OX_E_SHUTDOWN;
    if (failing && !d->failing)
        ox_warn(d->log, "settings.record.unread", "path=" DYNAMIC_PATH " error=%s", ox_err_name(err));
    d->failing = failing;
}

void dynamic_open(struct dynamic *d, struct ox_op *op)
{
    d->node = (struct subtree){
        .meta = d->meta, .path = DYNAMIC_PATH, .changed = dynamic_changed, .read_done = dynamic_read_done, .rotate_ns = OX_FOREVER};
    subtree_sync(&d->node, op, "");
}

void dynamic_close(struct dynamic *d)
{
    subtree_close(&d->node, NULL);
}

// ---- changing it

// One call on its way.
struct change {
    struct dynamic *dynamic;
    struct ox_admin_setting_put *user;
    struct ox_meta_update update;
    struct ox_op sync;
};

static enum ox_err change_apply(struct ox_meta_update *u)
{
    struct ox_admin_setting_put *user = CONTAINER_OF(u, struct change, update)->user;
    json_auto_t *map = dynamic_parse(u->value);
    if (!json_is_object(map)) {
        ox_str_adds(&user->why, DYNAMIC_PATH " in the metadata is not a JSON object, so it is not overwritten");
        return OX_E_CORRUPT;
    }
    if (user->value)
        json_object_set_new(map, user->name, json_string(user->value));
    else
        json_object_del(map, user->name);
    return ox_meta_update_put(u, ox_json_encode(map, 0));
}

static void change_warn(const struct change *c)
{
    struct ox_admin_setting_put *p = c->user;
    bool is_flag = p->value && ox_config_find(p->name)->type == OX_CONFIG_BOOL;
    if (is_flag && strcasecmp(p->value, "true") != 0 && strcasecmp(p->value, "false") != 0)
        ox_config_complain(&p->warnings, "%s is now false, because only the value true turns it on", p->name);
    settings_find_unused(c->dynamic->live->config, p->name, &p->warnings);
}

// If the node could not be read back, the change is stored all the same, and a later read applies it.
static void change_over(struct ox_op *op)
{
    struct change *c = CONTAINER_OF(op, struct change, sync);
    if (c->update.op.err == OX_OK)
        change_warn(c);
    ox_op_finish(&c->user->op, c->update.op.err);
    ox_free(c);
}

// The setting is in force on this broker before the call is answered.
static void change_stored(struct ox_op *op)
{
    struct change *c = CONTAINER_OF(op, struct change, update.op);
    ox_op_init(&c->sync, op->loop, change_over, "settings.change.read");
    if (op->err == OX_OK)
        subtree_sync(&c->dynamic->node, &c->sync, "");
    else
        change_over(&c->sync);
}

static enum ox_err dynamic_no_text(struct ox_str *why)
{
    ox_str_adds(why, "the value is not valid UTF-8");
    return OX_E_INVALID;
}

static void dynamic_put(void *ctx, struct ox_admin_setting_put *p)
{
    struct dynamic *d = (struct dynamic *)ctx;
    const char *value = p->value ? p->value : ""; // the default, for the sake of the check of the name
    const struct ox_config_key *key = ox_config_find(p->name);
    ox_op_begin(&p->op);
    if (p->own_only && !(key && key->own)) {
        ox_op_finish(&p->op, OX_E_NOT_OWNER);
        return;
    }
    enum ox_err err = live_check(d->live, p->name, value, &p->why);
    if (err == OX_OK && p->value && !ox_utf8_valid(p->value, strlen(p->value)))
        err = dynamic_no_text(&p->why);
    if (err != OX_OK && (p->value || err == OX_E_NOT_FOUND)) {
        ox_op_finish(&p->op, err);
        return;
    }
    struct change *c = ox_malloc(sizeof *c);
    *c = (struct change){.dynamic = d, .user = p, .update.attempts_max = TRIES_MAX};
    ox_op_init(&c->update.op, d->loop, change_stored, "settings.change");
    ox_meta_update(d->meta, &c->update, DYNAMIC_PATH, change_apply);
}

// ---- what there is

static void dynamic_list(void *ctx, bool live, void (*fn)(void *arg, const char *name, const char *value), void *arg)
{
    const struct dynamic *d = (const struct dynamic *)ctx;
    for (size_t i = 0; i < OX_CONFIG_KEY_COUNT; i++) {
        const struct ox_config_key *key = &ox_config_keys[i];
        struct ox_str text = {0};
        ox_config_text(d->live->config, key, &text);
        if (key->live || !live)
            fn(arg, key->name, ox_str_get(&text));
        ox_str_fini(&text);
    }
}

static const struct ox_kv *dynamic_record(void *ctx)
{
    return &((const struct dynamic *)ctx)->live->dynamic;
}

struct ox_admin_settings dynamic_port(struct dynamic *d)
{
    return (struct ox_admin_settings){.list = dynamic_list, .record = dynamic_record, .put = dynamic_put, .ctx = d};
}
