// libpq.c - finds the library's functions, and turns its errors into causes that an operator can act on.
#include "metastore/postgres/libpq.h"

#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"

#define LIBPQ_LIBRARY "libpq.so.5"

static bool libpq_find(void *library, const char *name, void *ret_function)
{
    void *address = dlsym(library, name);
    memcpy(ret_function, (const void *)&address, sizeof address);
    return address != NULL;
}

bool pg_libpq_load(struct pg_libpq *pq, struct ox_str *why)
{
    void *library = dlopen(LIBPQ_LIBRARY, RTLD_NOW | RTLD_LOCAL);
    bool found = library != NULL;
#define OX_X(name) found = found && libpq_find(library, "PQ" #name, (void *)&pq->name);
    PG_LIBPQ_FUNCTIONS(OX_X)
#undef OX_X
    if (!found)
        ox_str_addf(why, "libpq cannot be loaded: %s; install the package libpq5", dlerror());
    return found;
}

const char *pg_libpq_option(const PQconninfoOption *options, const char *keyword)
{
    for (; options && options->keyword; options++)
        if (options->val && strcmp(options->keyword, keyword) == 0)
            return options->val;
    return "";
}

struct pg_failure pg_failure_of(enum ox_err err, const char *format, ...)
{
    struct pg_failure failure = {.err = err};
    va_list args;
    va_start(args, format);
    vsnprintf(failure.text, sizeof failure.text, format, args);
    va_end(args);
    failure.text[strcspn(failure.text, "\n")] = '\0';
    bool is_utf8 = ox_utf8_valid(failure.text, strlen(failure.text));
    for (char *c = failure.text; *c; c++) {
        if (*c == '"')
            *c = '\'';
        else if (!is_utf8 && (*c & 0x80))
            *c = '?';
    }
    return failure;
}

// libpq reports only that it has no password.
static const char *failure_password_file_problem(const char *path)
{
    struct stat file;
    if (stat(path, &file) != 0 || access(path, R_OK) != 0)
        return errno == ENOENT ? "does not exist; name one with passfile= or PGPASSFILE" : "is not readable for this user";
    if (!S_ISREG(file.st_mode))
        return "is not a regular file";
    if (file.st_mode & (S_IRWXG | S_IRWXO))
        return "is ignored because its permissions give the group or others access; run chmod 0600 on it";
    return "has no matching line HOST:PORT:DATABASE:USER:PASSWORD (check for UTF-16 and CR line ends)";
}

static struct pg_failure failure_of_missing_password(const struct pg_libpq *pq, PGconn *conn)
{
    PQconninfoOption *options = pq->conninfo(conn);
    const char *path = pg_libpq_option(options, "passfile");
    bool is_copy = strncmp(path, PG_PASSFILE_COPY_PREFIX, strlen(PG_PASSFILE_COPY_PREFIX)) == 0;
    OX_CLEANUP(ox_free_ptr)
    char *name = is_copy ? ox_strdup("of passfile= or PGPASSFILE") : ox_asprintf("'%s'", path);
    struct pg_failure failure = pg_failure_of(OX_E_ACCESS, "the server asks for a password, and the password file %s %s",
                                              name, failure_password_file_problem(path));
    pq->conninfoFree(options);
    return failure;
}

// libpq has no error codes for connections, but its verbose messages contain the server's SQLSTATE.
struct pg_failure pg_failure_of_connection(const struct pg_libpq *pq, PGconn *conn)
{
    static const struct {
        const char *part;
        enum ox_err err;
    } causes[] = {
        {" 57P03: ", OX_E_TIMEOUT}, // starting or stopping
        {" 53300: ", OX_E_TIMEOUT}, // too many connections
        {" 28000: ", OX_E_ACCESS},  // unknown role, or pg_hba.conf
        {" 28P01: ", OX_E_ACCESS},  // wrong password
        {" 3D000: ", OX_E_ACCESS},  // unknown database
        {" 42501: ", OX_E_ACCESS},  // no CONNECT privilege
        {"authentication failed", OX_E_ACCESS},
        {"certificate", OX_E_ACCESS},
        {"private key", OX_E_ACCESS},
        {"SSL was required", OX_E_ACCESS},
        {" value: ", OX_E_INVALID},
    };
    if (pq->connectionNeedsPassword(conn))
        return failure_of_missing_password(pq, conn);
    const char *text = pq->errorMessage(conn), *address_end = strstr(text, " failed: ");
    if (address_end)
        text = address_end + strlen(" failed: ");
    if (strstr(text, "password retrieved from file"))
        return pg_failure_of(OX_E_ACCESS, "%.*s; the password is from the password file, where trailing spaces count",
                             (int)strcspn(text, "\n"), text);
    for (size_t i = 0; i < OX_COUNT(causes); i++)
        if (strstr(text, causes[i].part))
            return pg_failure_of(causes[i].err, "%s", text);
    return pg_failure_of(OX_E_CONNECTION_REFUSED, "%s", text);
}

struct pg_failure pg_failure_of_result(const struct pg_libpq *pq, PGconn *conn, const PGresult *result)
{
    const char *state = pq->resultErrorField(result, PG_DIAG_SQLSTATE);
    const char *text = pq->resultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    if (!state || !text)
        return pg_failure_of_connection(pq, conn);
    if (strcmp(state, "42501") == 0)
        return pg_failure_of(OX_E_ACCESS, "missing privilege: %s", text);
    if (strcmp(state, "55P03") == 0)
        return pg_failure_of(OX_E_TIMEOUT, "another transaction keeps the tables locked; check whether its commit is "
                                           "waiting for a synchronous standby");
    struct pg_failure failure = pg_failure_of(OX_E_TIMEOUT, "%s", text);
    failure.rejected = strncmp(state, "OX", 2) == 0; // see routines.sql
    failure.is_disk_full = strcmp(state, "53100") == 0;
    if (strcmp(state, "OX001") == 0)
        failure.err = OX_E_UNSUPPORTED;
    else if (strcmp(state, "OX002") == 0)
        failure.err = OX_E_CONFLICT;
    return failure;
}

int pg_failure_rank(const struct pg_failure *failure)
{
    static const enum ox_err rising[] = {OX_E_CONNECTION_REFUSED, OX_E_TIMEOUT, OX_E_ACCESS, OX_E_UNSUPPORTED, OX_E_CONFLICT};
    int rank = OX_COUNT(rising);
    while (rank > 0 && rising[rank - 1] != failure->err)
        rank--;
    return rank;
}
