// passwords.h - Basic logins of Kafka's SCRAM users.
#ifndef ADMIN_REGISTRY_PASSWORDS_H
#define ADMIN_REGISTRY_PASSWORDS_H

#include "admin/rest/request.h"
#include "base/map.h"

// Zero it and set `admin`.
struct admin_passwords {
    struct ox_admin *admin; // public, borrowed
    struct ox_map queued;   // private: checks by fingerprint; the first one is running
    struct ox_map cached;   // private: finished checks, the least recently used first
};

enum admin_password_verdict {
    ADMIN_PASSWORD_WRONG, // also for an unknown user
    ADMIN_PASSWORD_RIGHT,
    ADMIN_PASSWORD_PENDING, // *ret_job is set; ask again after http_server_resume_logins for it
    ADMIN_PASSWORD_BUSY,    // too many checks are queued, or the server is draining
};

// Checks a password against the user's credentials of both mechanisms. Authentication must be on.
enum admin_password_verdict admin_passwords_check(struct admin_passwords *p, const char *user, const char *password,
                                                  const void **ret_job);
// Frees the checks, after the server has been drained.
void admin_passwords_fini(struct admin_passwords *p);

#endif
