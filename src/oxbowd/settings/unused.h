// unused.h - finds settings that differ from Oxbow's and Pulsar's defaults, but cannot have their effect.
//
// They get warnings and not errors, because configurations that contain them must keep starting.
#ifndef OXBOWD_SETTINGS_UNUSED_H
#define OXBOWD_SETTINGS_UNUSED_H

#include "base/log/log.h"
#include "ledger/router.h"
#include "oxbowd/config/config.h"

// Appends a line for each cause, which names the settings and the remedy. Unless `about` is NULL, only the lines that
// mention that key are appended.
void settings_find_unused(const struct ox_config *c, const char *about, struct ox_str *lines);
// Logs the settings for a kind of storage that none of the router's places has.
void settings_log_unused_by_storage(const struct ox_config *c, const struct ox_router *router, struct ox_log *log);
// Logs each of the lines as a warning.
void settings_log_warnings(struct ox_log *log, const struct ox_str *lines);

#endif
