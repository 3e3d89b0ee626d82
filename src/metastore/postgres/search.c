// search.c - the hosts of the URL. libpq would try them in turn, wait for a silent one, and block in name lookups.
#include <stdio.h>
#include <string.h>

#include "base/sets/search.h"
#include "metastore/postgres/postgres_int.h"

#define SEARCH_HOSTS_MAX 32u
#define SEARCH_CONFLICT_ROUNDS 3u // a running broker may be about to show that a promotion has lost nothing
#define SEARCH_SILENCE_SECONDS 3  // unless the URL has connect_timeout
#define SEARCH_SILENCE_SECONDS_MAX 3600
#define SEARCH_DIAL_NS OX_SEC // the kernel would repeat its SYN ever more rarely, and never look the name up again

static size_t list_count(const char *list)
{
    size_t count = *list != '\0';
    for (; *list; list++)
        count += *list == ',';
    return count;
}

// A list of one element has that element at every index.
static char *list_dup_element(const char *list, size_t index)
{
    for (const char *comma; index > 0 && (comma = strchr(list, ',')); index--)
        list = comma + 1;
    return ox_strndup(list, strcspn(list, ","));
}

static const char *search_read_hosts(struct pg_store *pg)
{
    struct pg_search *search = &pg->search;
    const char *names = pg_libpq_option(search->options, "host"), *ports = pg_libpq_option(search->options, "port");
    const char *addresses = pg_libpq_option(search->options, "hostaddr");
    size_t count = list_count(*addresses ? addresses : names);
    if (count == 0 || count > SEARCH_HOSTS_MAX)
        return "it must name 1 to 32 hosts";
    if ((*names && list_count(names) != count) || (list_count(ports) > 1 && list_count(ports) != count))
        return "its lists of hosts, addresses and ports differ in length";
    search->hosts = ox_calloc(count, sizeof *search->hosts);
    for (size_t i = 0; i < count; i++) {
        struct pg_host *host = &search->hosts[search->count++];
        host->pg = pg;
        host->name = list_dup_element(names, i);
        host->address = list_dup_element(addresses, i);
        host->port = list_dup_element(ports, i);
        if (!*host->name && !*host->address)
            return "one of its hosts is empty";
    }
    return NULL;
}

static const char *search_read_options(struct pg_store *pg)
{
    static const char *const targets[] = {"", "any", "primary", "read-write"};
    struct pg_search *search = &pg->search;
    const char *timeout = pg_libpq_option(search->options, "connect_timeout");
    int64_t seconds = SEARCH_SILENCE_SECONDS;
    if (*timeout && ox_parse_i64(timeout, 1, SEARCH_SILENCE_SECONDS_MAX, &seconds) != OX_OK)
        return "connect_timeout must be 1 to 3600 seconds";
    search->silence_max_ns = (uint64_t)seconds * OX_SEC;
    search->dial_max_ns = *timeout ? search->silence_max_ns : SEARCH_DIAL_NS;
    snprintf(search->user_timeout, sizeof search->user_timeout, "%u",
             (unsigned)(OX_MAX(pg_store_silence_ns(pg), search->silence_max_ns) / OX_MS));
    if (!ox_strings_have(targets, OX_COUNT(targets), pg_libpq_option(search->options, "target_session_attrs")))
        return "Oxbow uses only the primary, so target_session_attrs must be read-write, primary or any";
    return search_read_hosts(pg);
}

bool pg_search_init(struct pg_store *pg, struct ox_str *why)
{
    char *error = NULL;
    pg->search.options = pg->pq.conninfoParse(pg->url.libpq.data, &error);
    const char *problem = pg->search.options ? search_read_options(pg) : "libpq cannot parse it";
    if (error && (!pg->url.has_password || strstr(error, "invalid URI query parameter") == error))
        problem = error; // the other messages may quote the password
    if (problem)
        ox_str_addf(why, "the PostgreSQL URL is not valid: %s", pg_failure_of(OX_E_INVALID, "%s", problem).text);
    bool valid = !problem;
    pg->pq.freemem(error);
    return valid;
}

void pg_search_fini(struct pg_store *pg)
{
    struct pg_search *search = &pg->search;
    OX_ASSERT(!search->active && !pg_search_is_resolving(search));
    for (size_t i = 0; i < search->count; i++) {
        ox_free(search->hosts[i].name);
        ox_free(search->hosts[i].address);
        ox_free(search->hosts[i].port);
    }
    ox_free(search->hosts);
    if (search->options)
        pg->pq.conninfoFree(search->options);
}

void pg_search_advance(struct pg_store *pg)
{
    pg->search.active = true;
    for (size_t i = 0; i < pg->search.count; i++) {
        struct pg_host *host = &pg->search.hosts[i];
        if (!host->connection && !ox_op_pending(&host->resolve.op) && ox_now_ns(pg_loop(pg)) >= host->retry_ns)
            pg_attempt_start(host);
    }
}

void pg_search_stop(struct pg_search *search)
{
    search->active = false;
    for (size_t i = 0; i < search->count; i++) {
        pg_attempt_stop(&search->hosts[i]);
        search->hosts[i].failures = 0;
    }
}

bool pg_search_is_resolving(const struct pg_search *search)
{
    for (size_t i = 0; i < search->count; i++)
        if (ox_op_pending(&search->hosts[i].resolve.op))
            return true;
    return false;
}

bool pg_search_is_exhausted(const struct pg_search *search)
{
    for (size_t i = 0; i < search->count; i++) {
        const struct pg_host *host = &search->hosts[i];
        size_t rounds = host->failure.err == OX_E_CONFLICT ? SEARCH_CONFLICT_ROUNDS : 1;
        if (host->failures < rounds * OX_MAX(host->resolve.count, 1) || host->failure.err == OX_E_TIMEOUT)
            return false;
    }
    return true;
}

enum ox_err pg_search_explain(const struct pg_search *search, struct ox_str *why)
{
    static const struct pg_failure pending = {.err = OX_E_TIMEOUT, .text = "no answer yet"};
    const struct pg_failure *worst = NULL;
    for (size_t i = 0; i < search->count; i++) {
        const struct pg_host *host = &search->hosts[i];
        const struct pg_failure *failure = host->failures > 0 ? &host->failure : &pending;
        ox_str_addf(why, "%s at %s%s%s: %s", i == 0 ? "cannot use PostgreSQL" : ";",
                    *host->name ? host->name : host->address, *host->port ? ":" : "", host->port, failure->text);
        if (!worst || pg_failure_rank(failure) > pg_failure_rank(worst))
            worst = failure;
    }
    OX_ASSERT(worst);
    return worst->err;
}
