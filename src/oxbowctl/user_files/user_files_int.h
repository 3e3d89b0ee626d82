// user_files_int.h - what the parsers share. A function that returns false has set the error.
#ifndef OXBOWCTL_USER_FILES_USER_FILES_INT_H
#define OXBOWCTL_USER_FILES_USER_FILES_INT_H

#include "oxbowctl/user_files/user_files.h"

// The parsers get the text of a file, whose lines end with LF.

// True if the text begins with a row that names the columns, perhaps below a title.
bool csv_has_header(const char *text);
// Reads such a text.
bool csv_read(struct ctl_user_files *f, const char *text);
// Reads a JAAS file, or the sasl.jaas.config entries of a server.properties file.
bool jaas_read(struct ctl_user_files *f, const char *text);
// Reads the configs of users. It changes the text.
bool zookeeper_read(struct ctl_user_files *f, char *text);
// Collects the records of a dump. It changes the text.
bool kraft_read(struct ctl_user_files *f, char *text);
// Adds the users that remain after the records of all dumps.
bool kraft_finish(struct ctl_user_files *f);
// NULL is allowed.
void kraft_free(struct kraft *k);

// Sets the error for the current line, and returns false.
bool files_refuse(struct ctl_user_files *f, const char *reason);
// Adds a warning about the current file, unless it has been added.
void files_warn(struct ctl_user_files *f, const char *warning);
// Terminates the next line and counts it. NULL at the end. *rest is the text that has not been read.
char *files_next_line(struct ctl_user_files *f, char **rest);
// The current line's origin as a new JSON string.
json_t *files_origin(const struct ctl_user_files *f);
// A new credential, or NULL with the error set. Any string may be NULL.
json_t *files_credential(struct ctl_user_files *f, int mechanism, json_int_t iterations, const char *salt,
                         const char *stored_key, const char *server_key);
// Gives a user its "password" or its "principal" from the current line.
bool files_add_text(struct ctl_user_files *f, const char *user, const char *member, const char *text);
// Gives a user a credential, which is borrowed like its origin.
bool files_add_credential(struct ctl_user_files *f, const char *user, json_t *credential, json_t *origin);

#endif
