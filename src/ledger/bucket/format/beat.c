// beat.c - the keys and contents of beats.
#include "ledger/bucket/format/beat.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

enum { FLAG_ENDED = 1, FLAG_INCOMPLETE = 2, FLAG_RESTORING = 4, FLAG_NOTES_TOUCHES = 8 };

void bp_beat_key(char key[BP_KEY_BYTES], uint64_t process, uint64_t sequence)
{
    snprintf(key, BP_KEY_BYTES, BP_BEATS_PREFIX "%016" PRIx64 "-%016" PRIx64, process, sequence);
}

bool bp_beat_key_parse(const char *key, uint64_t *ret_process, uint64_t *ret_sequence)
{
    char *rest, again[BP_KEY_BYTES];
    uint64_t process = strtoull(ox_skip_prefix(key, BP_BEATS_PREFIX), &rest, 16);
    uint64_t sequence = strtoull(ox_skip_prefix(rest, "-"), NULL, 16);
    bp_beat_key(again, process, sequence);
    if (strcmp(key, again) != 0)
        return false;
    *ret_process = process;
    *ret_sequence = sequence;
    return true;
}

struct ox_buf bp_beat_encode(const struct bp_beat *beat)
{
    struct ox_str body = {0};
    ox_varint_add(&body, (beat->ended ? FLAG_ENDED : 0u) | (beat->incomplete ? FLAG_INCOMPLETE : 0u) |
                             (beat->restoring ? FLAG_RESTORING : 0u) | (beat->notes_touches ? FLAG_NOTES_TOUCHES : 0u));
    ox_varint_add(&body, beat->term);
    ox_varint_add(&body, beat->takeover);
    ox_varint_add(&body, beat->directory);
    bp_add_string(&body, beat->broker);
    bp_add_string(&body, beat->address);
    return bp_envelope_close(&body, "OXH");
}

enum ox_err bp_beat_decode(struct ox_buf bytes, struct bp_beat *ret)
{
    struct bp_reader r;
    enum ox_err err = bp_envelope_open(bytes, "OXH", &r);
    if (err != OX_OK)
        return err;
    uint32_t flags = bp_read_u32(&r);
    struct bp_beat beat = {
        .ended = flags & FLAG_ENDED, .incomplete = flags & FLAG_INCOMPLETE, .restoring = flags & FLAG_RESTORING};
    beat.notes_touches = flags & FLAG_NOTES_TOUCHES;
    beat.term = bp_read_number(&r, INT64_MAX);
    beat.takeover = bp_read_number(&r, UINT64_MAX);
    beat.directory = bp_read_number(&r, UINT64_MAX);
    beat.broker = bp_read_string(&r);
    beat.address = bp_read_string(&r);
    if (r.bad) {
        bp_beat_fini(&beat);
        return OX_E_CORRUPT;
    }
    *ret = beat;
    return OX_OK;
}

void bp_beat_fini(struct bp_beat *beat)
{
    ox_free(beat->broker);
    ox_free(beat->address);
    *beat = (struct bp_beat){0};
}

bool bp_addresses_match(const char *a, const char *b)
{
    const char *name = a + strcspn(a, "/");
    OX_CLEANUP(ox_free_ptr)
    char *hosts = ox_strndup(b, strcspn(b, "/"));
    for (struct ox_word host = {.at = a}; ox_word_next(&host, ",/") && host.at < name;)
        if (ox_words_have(hosts, ",", host.at, host.len))
            return strcmp(name, b + strlen(hosts)) == 0;
    return false;
}
