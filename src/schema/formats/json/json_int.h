// json_int.h - a JSON Schema as a graph of nodes.
#ifndef SCHEMA_FORMATS_JSON_JSON_INT_H
#define SCHEMA_FORMATS_JSON_JSON_INT_H

#include "base/map.h"
#include "schema/formats/core/encoding.h"

// Sets of the types of values.
enum {
    TYPE_NULL = 1,
    TYPE_BOOLEAN = 2,
    TYPE_INTEGER = 4,
    TYPE_FRACTION = 8,
    TYPE_STRING = 16,
    TYPE_ARRAY = 32,
    TYPE_OBJECT = 64,
    TYPE_NUMBER = TYPE_INTEGER | TYPE_FRACTION,
    TYPE_ALL = 127,
};

// Each schema is a NODE_ALL. Its parts are a NODE_PLAIN for its ordinary keywords, the members of `allOf`, a node each
// for `anyOf` and `oneOf`, and the target of `$ref`. So `{}` has no parts.
enum node_kind { NODE_PLAIN, NODE_ALL, NODE_ANY, NODE_ONE };

// What a `$ref` is relative to.
struct node_scope {
    const char *uri;
    json_t *resource; // the nearest schema around it that has an `$id`, or the document
    json_t *document;
};

struct node {
    enum node_kind kind;
    const struct format_json *schema;
    json_t *json;
    struct node_scope scope;
    struct node **parts;
    size_t count, cap;
    struct node *target; // of its `$ref`, or NULL
    struct node **uses;  // its subschemas and targets, without its definitions
    size_t use_count, use_cap;
    const char *broken; // a keyword whose target does not exist, or NULL
    bool is_used;       // by the root
    enum { NODE_UNSEEN, NODE_ENTERED, NODE_SUMMARIZED } state;
    const struct node *meaning; // itself, or the meaning of its only part
    unsigned types;             // it accepts no value of another type
    bool has_default;
    unsigned described_types; // plain: the types that its keywords are about
    json_t *values;           // plain: the text of each value of `enum` or `const` -> its type; NULL without them
    size_t steps;             // plain: the work of reading its keywords once
    struct ox_map_node by_json;
};

struct format_json {
    struct format_documents documents;
    json_t *root;
    struct node **nodes;
    size_t count, cap;
    struct ox_map by_json;  // the address of a schema's JSON -> its NODE_ALL
    json_t *uris;           // a reference's name, `$id` or anchor -> the schema's JSON
    struct ox_str obstacle; // why no change of this schema can be judged, or empty
};

// Fills a zeroed schema, which the caller frees also after an error. Errors: INVALID, TOO_BIG.
enum ox_err node_graph_build(struct format_json *schema, const struct ox_format_source *source, struct ox_str *why) OX_CHECKED;
// The node of a subschema. NULL stands for `true`.
const struct node *node_get(const struct format_json *schema, const json_t *json);
// The name of one of the types in a set that is not empty.
const char *node_type_name(unsigned types);
// The one type of a value. 1.0 is an integer.
unsigned node_value_type(const json_t *value);
// Returns 1 for a match, 0 for none, and -1 if the pattern cannot be run. Backtracking counts as steps.
int node_pattern_match(struct comparison *c, const char *pattern, const char *name, size_t len);
// Whether the node accepts the encoding's value. Reports the first reason if not.
bool node_validate(const struct node *node, struct format_encoding *e);

// Resolves a URI against `base` (RFC 3986, 5.2), and drops its fragment. The caller gives the result to ox_free.
char *node_uri_resolve(const char *base, const char *uri);
// The JSON that a `$ref` names, or NULL. `ret_resource` is the schema in which the search began.
json_t *node_ref_find(const struct node *node, const char *ref, json_t **ret_resource);

// A comparison of two JSON Schemas. In its functions, `r` is a node of the reader and `w` one of the writer.
struct node_comparison {
    struct comparison base;
    size_t position; // of the branch or part being compared; the other side's search starts there
    bool is_exact;   // inside a condition, a default does not make up for a required property
};

// Whether `r` accepts each value that `w` accepts and that has one of `types`. Reports the reasons if not.
bool node_accepts(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types);
// The same without reasons.
bool node_try(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types);
// Like node_accepts, for the subschemas under a keyword.
bool node_keyword_accepts(struct node_comparison *c, const struct node *r, const struct node *w, const char *keyword,
                          unsigned types);
// Whether both nodes have this keyword, with subschemas that accept the same values.
bool node_keyword_is_same(struct node_comparison *c, const struct node *r, const struct node *w, const char *keyword);
// Compares what two plain nodes say about the properties of an object.
bool node_accepts_properties(struct node_comparison *c, const struct node *r, const struct node *w);
// Compares what two plain nodes say about the items of an array.
bool node_accepts_items(struct node_comparison *c, const struct node *r, const struct node *w);

// A keyword's value, or NULL.
static inline json_t *node_find(const struct node *node, const char *keyword)
{
    return json_object_get(node->json, keyword);
}

#endif
