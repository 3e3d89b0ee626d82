// schemas.c - the verbs of `oxbowctl schemas` that need more than their row.
#include <stdlib.h>

#include "base/mem.h"
#include "oxbowctl/verbs/verbs.h"

static void schema_show(const json_t *schema)
{
    const char *data = ox_json_text(schema, "data");
    json_auto_t *summary = json_deep_copy(schema);
    json_auto_t *definition = data ? json_loads(data, JSON_ALLOW_NUL, NULL) : NULL;
    char *indented = json_dumps(definition, JSON_INDENT(2) | JSON_REAL_PRECISION(15));
    json_auto_t *text = json_string(indented ? indented : data);
    free(indented);
    json_object_del(summary, "data");
    ctl_show_auto(summary);
    if (json_string_length(text) > 0)
        ctl_show_text(text);
}

void ctl_show_schemas(const json_t *answer)
{
    const json_t *all = json_object_get(answer, "getSchemaResponses");
    if (!all)
        schema_show(answer);
    OX_JSON_EACH(all, schema) {
        if (schema_index > 0)
            ctl_print_line("%s", "");
        schema_show(schema);
    }
}

// The row's last route lists all versions.
int ctl_schemas_get(struct ctl *ctl)
{
    if (!ctl_flag(ctl, "--all-version"))
        return ctl_row_ask_and_show(ctl);
    if (ctl_value(ctl, "--version"))
        return ctl_misuse(ctl, "--version and --all-version exclude each other");
    json_auto_t *answer = NULL;
    int status = ctl_route_get(ctl, ctl->row->routes[ctl->row->route_count - 1].path, &answer);
    return answer ? ctl_row_show(ctl, answer) : status;
}

// The file holds a bare definition (with --type), a request body, or the output of `schemas get --json`.
static json_t *schema_body(json_t *file, const char *type)
{
    json_t *definition = type ? file : json_object_get(file, json_object_get(file, "data") ? "data" : "schema");
    char *text = type || json_is_object(definition) ? json_dumps(definition, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;
    json_t *body = type ? json_pack("{s:s}", "type", type) : json_copy(file);
    json_object_set_new(body, "schema", text ? json_string(text) : json_incref(definition));
    json_object_del(body, "data");
    json_object_del(body, "version");
    json_object_del(body, "timestamp");
    free(text);
    return body;
}

int ctl_schemas_send(struct ctl *ctl)
{
    json_t *file = ctl_value(ctl, "--filename");
    const char *type = ctl_text(ctl, "--type");
    if (!type && json_object_get(file, "fields"))
        return ctl_misuse(ctl, "the file holds a bare definition: add --type AVRO, JSON or PROTOBUF");
    if (type && json_object_get(file, "schema") && !json_object_get(file, "fields"))
        return ctl_misuse(ctl, "the file names its own type: leave out --type");
    OX_CLEANUP(ctl_request_fini)
    struct ctl_request request = {0};
    json_auto_t *answer = NULL;
    int status = ctl_request_make(ctl, &request);
    if (status != CTL_DONE)
        return status;
    request.body = schema_body(file, type);
    status = ctl_request_send(ctl, &request, &answer);
    const json_t *nested = json_object_get(answer, "version");
    return answer ? ctl_row_show(ctl, json_is_object(nested) && !ctl->json ? nested : answer) : status;
}
