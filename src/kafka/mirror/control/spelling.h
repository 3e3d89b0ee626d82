// spelling.h - the names that newer drafts of KIP-1279 give the filters of a mirror, such as topics.exclude.
//
// A plan stores each filter under its name in mirror.h.
//
// Stored by releases up to 0.3.0: the newer names themselves, which those releases ignored. They stay without effect
// until they are set again, so that an upgrade fails no topic over.
#ifndef KAFKA_MIRROR_CONTROL_SPELLING_H
#define KAFKA_MIRROR_CONTROL_SPELLING_H

#include "base/err.h"
#include "base/kv.h"
#include "base/str.h"

// The static name under which a filter with one of the newer names is stored. NULL for any other name.
const char *spelling_find_stored(const char *name);
// Fills `ret`, which must be empty, with the properties of a change under their stored names, and removes the newer
// names that it sets from `stored`. The caller frees `ret` in either case. Errors: INVALID, with a sentence in `why`.
enum ox_err spelling_translate(const struct ox_kv *change, struct ox_kv *stored, struct ox_kv *ret,
                               struct ox_str *why) OX_CHECKED;

#endif
