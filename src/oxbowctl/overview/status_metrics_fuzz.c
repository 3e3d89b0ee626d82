// status_metrics_fuzz.c - a broker's metrics page.
#include "fuzz.h"
#include "oxbowctl/overview/parts.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str page = {0};
    ox_str_add(&page, (const char *)data, size);
    json_auto_t *findings = json_array();
    ctl_metrics_judge(findings, ox_str_get(&page), 1000);
    return 0;
}
