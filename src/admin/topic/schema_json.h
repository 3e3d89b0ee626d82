// schema_json.h - schemas as the REST API sends and receives them.
#ifndef ADMIN_TOPIC_SCHEMA_JSON_H
#define ADMIN_TOPIC_SCHEMA_JSON_H

#include "admin/rest/request.h"
#include "schema/version.h"

// Reads the body {"type", "schema", "properties"} into a zeroed schema, which the caller frees in any case.
// False: the body is not valid, and the request has been answered.
bool admin_schema_read(struct admin_request *r, struct ox_schema *schema) OX_CHECKED;
// A loaded version as a JSON object. The caller owns the reference.
json_t *admin_schema_json(const struct ox_schema_version *v);
// Answers with the records in the body as JSON, decoded with the version of the schema that the path names.
void admin_schema_decode(struct admin_request *r);

#endif
