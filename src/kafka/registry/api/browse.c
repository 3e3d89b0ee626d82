// browse.c - Oxbow's own routes for the console and oxbowctl: the search for subjects, and records as JSON.
#include <string.h>

#include "base/encoding/base64.h"
#include "kafka/registry/api/decision.h"

enum {
    SEARCH_LIMIT_MAX = 1000,
    // An answer ends with the record that reaches one of these. A failure is short, but may have taken much work.
    DECODE_BYTES_MAX = 1 << 20,
    DECODE_FAILURES_MAX = 16,
};

static json_t *search_describe(const struct ox_catalog *catalog, const struct catalog_subject *s, size_t versions)
{
    const struct catalog_version *latest = s->live_count ? catalog_find_version(s, -1) : s->versions[s->count - 1];
    json_auto_t *config = decision_dup_config(catalog, s->name);
    return json_pack("{ss sI si si ss sO sb}", "subject", s->name, "versions", (json_int_t)versions, "version",
                     latest->number, "id", latest->schema->id, "schemaType", latest->schema->type, "compatibilityLevel",
                     json_object_get(config, "compatibilityLevel"), "deleted", latest->is_deleted);
}

void decide_search(struct ox_registry_decision *d)
{
    int64_t limit = 0;
    if (ox_parse_i64(decision_query(d, "limit", "50"), 1, SEARCH_LIMIT_MAX, &limit) != OX_OK) {
        decision_fail(d, ERROR_BAD_REQUEST, "The limit must be a number from 1 to %d.", SEARCH_LIMIT_MAX);
        return;
    }
    const char *search = decision_query(d, "search", ""), *after = decision_query(d, "after", "");
    bool with_deleted = decision_flag(d, "deleted");
    json_int_t total = 0, offset = 0;
    json_t *page = json_array();
    for (struct catalog_subject *const *s = catalog_get_sorted(d->catalog); *s; s++) {
        size_t versions = with_deleted ? (*s)->count : (*s)->live_count;
        if (versions == 0 || !strcasestr((*s)->name, search))
            continue;
        total++;
        if (strcmp((*s)->name, after) <= 0)
            offset++;
        else if (total - offset <= limit)
            json_array_append_new(page, search_describe(d->catalog, *s, versions));
    }
    decision_answer(d, json_pack("{sI sI so}", "total", total, "offset", offset, "subjects", page));
}

static bool decode_record(const struct ox_format_schema *schema, int32_t id, const json_t *base64, struct ox_str *json,
                          struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    if (!json_is_string(base64) || !ox_base64_decode(&bytes, json_string_value(base64), json_string_length(base64))) {
        ox_str_adds(why, "the record is not a string in base64");
        return false;
    }
    int32_t named = 0;
    if (!ox_format_find_id(bytes.data, bytes.len, &named) || named != id) {
        ox_str_addf(why, "the record does not begin with a zero byte and the id %d", id);
        return false;
    }
    return ox_format_decode(schema, bytes.data + OX_FORMAT_PREFIX_BYTES, bytes.len - OX_FORMAT_PREFIX_BYTES, json, why) ==
           OX_OK;
}

// Each record's JSON is sent as a string, because most parsers would round its 64-bit numbers.
static void decode_records(struct task *t, const struct ox_format_schema *schema, const struct ox_format_schema *other)
{
    (void)other;
    size_t failures = 0;
    OX_JSON_EACH(json_object_get(t->body, "records"), record) {
        if (t->out.len >= DECODE_BYTES_MAX || failures == DECODE_FAILURES_MAX)
            return;
        struct ox_str json = {0}, why = {0};
        bool is_decoded = decode_record(schema, t->option, record, &json, &why);
        json_auto_t *result =
            json_pack("{so}", is_decoded ? "json" : "error", ox_json_string(ox_str_get(is_decoded ? &json : &why)));
        failures += !is_decoded;
        ox_str_adds(&t->out, record_index ? "," : "");
        ox_json_append(&t->out, result, 0);
        ox_str_fini(&json);
        ox_str_fini(&why);
    }
}

void decide_decode(struct ox_registry_decision *d)
{
    if (!json_is_array(json_object_get(d->body, "records"))) {
        decision_fail(d, ERROR_BAD_REQUEST, "The body needs 'records', a list of keys or values in base64.");
        return;
    }
    const struct catalog_version *v = decision_need_id(d);
    if (!v)
        return;
    const struct task *t = decision_task(d, (struct task_input){decode_records, v->schema, .option = v->schema->id});
    if (!decision_task_succeeded(d, t))
        return;
    // The task has succeeded, so the type is a known one and needs no escapes.
    ox_str_addf(&d->outcome.body, "{\"schemaType\":\"%s\",\"records\":[%s]}", v->schema->type, ox_str_get(&t->out));
    d->outcome.status = 200;
}
