// password.h - for this folder: reads the password for each new connection, so that a rotation needs no restart.
//
// The first of these applies: the URL's password, the file that PGPASSWORD_FILE names, PGPASSWORD, and libpq's password
// file (passfile= or PGPASSFILE). libpq ignores a password file that its group can read, as in a Kubernetes Secret, so
// it gets a private copy in memory.
#ifndef METASTORE_POSTGRES_PASSWORD_H
#define METASTORE_POSTGRES_PASSWORD_H

#include "metastore/postgres/libpq.h"

struct pg_password {
    char *value;    // read-only: replaces libpq's parameter password, or NULL
    char *passfile; // read-only: replaces libpq's parameter passfile, or NULL
    int copy_fd;    // private: open while `passfile` is set
};

// Fills a zeroed struct. It blocks, as libpq does on its own files. The result's error is OK or ACCESS.
struct pg_failure pg_password_read(struct pg_password *password, const PQconninfoOption *options);
// Frees the members, and zeroes the struct.
void pg_password_fini(struct pg_password *password);
// Sets `value` from a file's text, without its line ends. Returns NULL, or the fault as static text.
const char *pg_password_parse(struct pg_password *password, const char *text);

#endif
