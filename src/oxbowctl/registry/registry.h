// registry.h - the verbs of the schema registry. A function that returns an int returns the exit status.
#ifndef OXBOWCTL_REGISTRY_REGISTRY_H
#define OXBOWCTL_REGISTRY_REGISTRY_H

#include "oxbowctl/registry/client.h"

// Runs `registry get`.
int ctl_registry_show(struct ctl *ctl);
// Runs `registry register`.
int ctl_registry_send(struct ctl *ctl);
// Runs `registry check`.
int ctl_registry_check(struct ctl *ctl);
// " (did you mean 'NAME'?)" for a subject that does not exist, or "" if none is similar. The caller frees it.
char *ctl_registry_dup_hint(struct ctl_registry *r, const char *subject);
// Runs `registry delete`.
int ctl_registry_delete(struct ctl *ctl);
// Runs `registry take-over`.
int ctl_registry_take_over(struct ctl *ctl);
// Runs `registry import`.
int ctl_registry_import(struct ctl *ctl);
// Runs `registry review`.
int ctl_registry_review(struct ctl *ctl);
// Names on standard error each stored schema that is not served in every format, and optionally the global level. It
// says nothing if the registry is off or empty.
void ctl_registry_warn(const struct ctl *ctl, bool names_level);
// Prints the id of a registered schema.
void ctl_show_registry_id(const json_t *answer);
// Prints a verdict on compatibility, with its reasons.
void ctl_show_registry_check(const json_t *answer);

// Fills a request's body from FILE, --type and --reference. Prints the cause of a failure.
int ctl_schema_file_read(const struct ctl *ctl, json_t *body);

#endif
