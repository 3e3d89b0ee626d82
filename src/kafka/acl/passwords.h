// passwords.h - checks a password in the clear against a user's SCRAM credentials, for PLAIN and for HTTP's Basic.
#ifndef KAFKA_ACL_PASSWORDS_H
#define KAFKA_ACL_PASSWORDS_H

#include "base/err.h"
#include "base/list.h"
#include "base/map.h"

struct ox_access;
struct ox_op;

// A part of struct ox_access. All members are private.
struct ox_password_checks {
    struct ox_map queued; // checks by fingerprint; the first one is running
    struct ox_map cached; // finished checks, the least recently used first
    struct ox_op *close_op;
};

// Embedded in its owner. Zeroed memory is idle.
struct ox_password_wait {
    void (*done)(struct ox_password_wait *wait); // public: called from the loop, unless the wait is stopped
    struct ox_list *list;                        // private
    struct ox_link link;                         // private
};

enum ox_password_result {
    OX_PASSWORD_RIGHT,
    OX_PASSWORD_WRONG,   // also for an unknown user, which takes as long
    OX_PASSWORD_PENDING, // ask again when wait->done is called
    OX_PASSWORD_BUSY,    // too many checks are queued
};

// Checks a password against the user's credentials of both mechanisms. `wait` must be idle.
enum ox_password_result ox_password_check(struct ox_access *a, const char *user, const char *password,
                                          struct ox_password_wait *wait) OX_CHECKED;
// True from the result PENDING until `done` is called or the wait is stopped.
bool ox_password_wait_pending(const struct ox_password_wait *wait);
// Ends the wait, if there is one, without calling `done`.
void ox_password_wait_stop(struct ox_password_wait *wait);

// For ox_access_close: frees the checks once the running one has ended. No wait may be pending.
void access_passwords_close(struct ox_access *a, struct ox_op *op);

#endif
