// access.h - the verbs of Kafka's ACLs, SCRAM users and client quotas.
#ifndef OXBOWCTL_ACCESS_ACCESS_H
#define OXBOWCTL_ACCESS_ACCESS_H

#include "oxbowctl/requests/requests.h"

// Reads the password from where the options say, into an empty string. Returns CTL_DONE, or prints why not.
int ctl_password_read(const struct ctl *ctl, struct ox_str *out);

// Prints a list of ACLs as a table.
void ctl_acls_print(const json_t *acls, FILE *to);
// The `answer` functions of the rows.
void ctl_show_acls(const json_t *answer);
void ctl_show_users(const json_t *answer);
void ctl_show_user(const json_t *user);
void ctl_show_user_deleted(const json_t *user);
void ctl_show_user_import(const json_t *answer);
void ctl_show_quotas(const json_t *answer);
void ctl_show_quotas_deleted(const json_t *answer);
void ctl_show_quota_usage(const json_t *answer);

// The `run` functions of the rows. Each returns the exit status.
int ctl_acls_list(struct ctl *ctl);
int ctl_acls_create(struct ctl *ctl);
int ctl_acls_delete(struct ctl *ctl);
int ctl_users_set(struct ctl *ctl);
int ctl_users_import(struct ctl *ctl);
int ctl_quotas_set(struct ctl *ctl);

#endif
