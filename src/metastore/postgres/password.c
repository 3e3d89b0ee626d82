// password.c - the files that hold a password.
#include "metastore/postgres/password.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/encoding/properties.h"
#include "base/mem.h"
#include "io/disk/whole_file.h"
#include "io/posix/secret.h"

#define PASSWORD_FILE_BYTES_MAX (1u << 20)

const char *pg_password_parse(struct pg_password *password, const char *text)
{
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(text);
    const char *line = ox_properties_strip(copy, "\r\n");
    if (!*line)
        return "it is empty";
    if (strpbrk(line, "\r\n"))
        return "it has several lines, and must hold only the password";
    password->value = ox_strdup(line);
    return NULL;
}

static struct pg_failure password_read_value(struct pg_password *password, const char *path)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0}, why = {0};
    bool is_read = ox_text_file_read(path, PASSWORD_FILE_BYTES_MAX, OX_UTF8, &text, &why);
    const char *fault = is_read ? pg_password_parse(password, ox_str_get(&text)) : why.data;
    return fault ? pg_failure_of(OX_E_ACCESS, "cannot use PGPASSWORD_FILE '%s': %s", path, fault) : (struct pg_failure){0};
}

// Without a copy, libpq tries the file itself, and pg_failure_of_connection explains what is wrong with it.
static void password_copy_passfile(struct pg_password *password, const char *path)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str contents = {0};
    struct stat file;
    if (!path || stat(path, &file) != 0 || !S_ISREG(file.st_mode) || (file.st_mode & (S_IWGRP | S_IRWXO)) ||
        ox_whole_file_read(path, PASSWORD_FILE_BYTES_MAX, &contents) != 0)
        return;
    const char *text = ox_str_get(&contents) + ox_byte_order_mark_len(ox_str_get(&contents));
    if (!(file.st_mode & S_IRWXG) && text == contents.data)
        return;
    password->copy_fd = ox_posix_secret_open_copy(text);
    if (password->copy_fd >= 0)
        password->passfile = ox_asprintf(PG_PASSFILE_COPY_PREFIX "%d", password->copy_fd);
}

struct pg_failure pg_password_read(struct pg_password *password, const PQconninfoOption *options)
{
    OX_ASSERT(!password->value && !password->passfile);
    const char *path = getenv("PGPASSWORD_FILE"), *passfile = pg_libpq_option(options, "passfile");
    if (path && *path && !*pg_libpq_option(options, "password"))
        return password_read_value(password, path);
    password_copy_passfile(password, *passfile ? passfile : getenv("PGPASSFILE"));
    return (struct pg_failure){0};
}

void pg_password_fini(struct pg_password *password)
{
    if (password->passfile)
        close(password->copy_fd);
    ox_free(password->passfile);
    ox_free(password->value);
    *password = (struct pg_password){0};
}
