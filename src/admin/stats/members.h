// members.h - short forms for setting the members of JSON statistics. For this folder only.
#ifndef ADMIN_STATS_MEMBERS_H
#define ADMIN_STATS_MEMBERS_H

#include "admin/rest/request.h"

static inline void put(json_t *object, const char *name, json_t *take_value)
{
    json_object_set_new(object, name, take_value);
}

static inline void put_count(json_t *object, const char *name, uint64_t value)
{
    put(object, name, json_integer((json_int_t)value));
}

static inline void put_real(json_t *object, const char *name, double value)
{
    put(object, name, json_real(value));
}

// Members that are there for tools that ask for them, of things that do not happen here.
static inline void put_zeros(json_t *object, const char *const *names)
{
    for (; *names; names++)
        put_count(object, *names, 0);
}

static inline void put_time(json_t *object, const char *name, uint64_t ms)
{
    char text[40];
    admin_time(ms, text);
    put(object, name, json_string(text));
}

static inline void put_peer(json_t *object, const char *peer)
{
    put(object, "address", json_sprintf("/%s", peer));
}

// A client may call itself anything: what is no text, or none, is left out.
static inline void put_version(json_t *object, const char *version)
{
    json_t *text = *version ? json_string(version) : NULL;
    if (text)
        put(object, "clientVersion", text);
}

static inline json_t *stats_position(struct ox_pos p)
{
    return json_sprintf(OX_POS_FMT, OX_POS_ARG(p));
}

#endif
