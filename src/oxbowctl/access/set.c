// set.c - `users create`, `users update` and `quotas create`.
#include "base/log/redact.h"
#include "oxbowctl/access/access.h"

int ctl_users_set(struct ctl *ctl)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str password = {0};
    OX_CLEANUP(ctl_request_fini)
    struct ctl_request request = {0};
    int status = ctl_request_make(ctl, &request);
    if (status == CTL_DONE && !ctl->print_request)
        status = ctl_password_read(ctl, &password);
    if (status != CTL_DONE)
        return status;
    if (!request.body)
        request.body = json_object();
    json_object_set_new(request.body, "password", json_string(ctl->print_request ? OX_REDACTED : password.data));
    return ctl_request_run(ctl, &request);
}

int ctl_quotas_set(struct ctl *ctl)
{
    if (!ctl_value(ctl, "--producer-byte-rate") && !ctl_value(ctl, "--consumer-byte-rate") &&
        !ctl_value(ctl, "--request-percentage") && !ctl_value(ctl, "--controller-mutation-rate"))
        return ctl_misuse(
            ctl, "give --producer-byte-rate, --consumer-byte-rate, --request-percentage or --controller-mutation-rate");
    return ctl_row_ask_and_show(ctl);
}
