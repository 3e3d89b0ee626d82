// documents.h - reads and prints JSON within limits, and without rounding its numbers.
//
// jansson alone refuses 18446744073709551615, a common `maximum`, and prints 0.1 as 0.10000000000000001.
#ifndef SCHEMA_FORMATS_CORE_DOCUMENTS_H
#define SCHEMA_FORMATS_CORE_DOCUMENTS_H

#include "base/encoding/json.h"
#include "schema/formats/core/source.h"

enum {
    FORMAT_DEPTH_MAX = 400,     // arrays and objects nested in each other
    FORMAT_VALUES_MAX = 200000, // in all documents together; each takes a few hundred bytes of memory
};

// The JSON of a schema and its references. Zeroed memory is an empty set.
struct format_documents {
    bool is_avro;     // public: comments are allowed, and fractions are printed as Java prints a double
    json_t *roots;    // read-only: an array, in the order of loading
    json_t *literals; // private: a real's address -> its text
    size_t values;    // private
};

// Parses one more document, which the set owns. Errors, with the reason in `why`: INVALID, TOO_BIG.
enum ox_err format_documents_load(struct format_documents *d, const struct ox_format_text *text, struct ox_str *why,
                                  json_t **ret) OX_CHECKED;
// Loads the references and then the root, and calls `add` with each. Returns the first error of either step.
enum ox_err format_documents_load_all(struct format_documents *d, const struct ox_format_source *source, struct ox_str *why,
                                      enum ox_err (*add)(void *arg, const char *name, json_t *json, struct ox_str *why),
                                      void *arg) OX_CHECKED;
// Frees all documents.
void format_documents_fini(struct format_documents *d);
// Appends a value of these documents without white space, and with each object's keys in order if `sorted`.
void format_documents_print(const struct format_documents *d, const json_t *value, bool sorted, struct ox_str *out);
// Appends OX_FORMAT_TAGS for the document that was loaded last.
void format_documents_print_tags(const struct format_documents *d, struct ox_str *out);
// A number of these documents, exact for all integers of 64 bits. Returns 0 for other values.
long double format_documents_number(const struct format_documents *d, const json_t *value);

// An object's keys, followed by NULL. The caller gives the array to ox_free.
const char **format_keys_dup(const json_t *object, bool sorted);
// Appends valid UTF-8 as a JSON string.
void format_add_string(struct ox_str *out, const char *text, size_t len);
// Appends valid JSON so that numbers of exactly the same value have the same text: 1e-05 and 0.000010 become 1e-5.
void format_add_with_decimals(struct ox_str *out, const char *json);
// Appends a double or float as Java does: 0.1, 5.0, 1.0E10. NaN and the infinities become strings.
void format_add_real(struct ox_str *out, double value, bool is_float);

#endif
