// host_fuzz.c - any text as the host of an ACL. Exactly the valid ones cover their own address.
#include "base/assert.h"
#include "base/mem.h"
#include "fuzz.h"
#include "kafka/acl/host.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    OX_CLEANUP(ox_free_ptr)
    char *host = ox_strndup(size ? (const char *)data : "", size);
    OX_ASSERT(ox_acl_host_matches(host, host) == ox_acl_host_is_valid(host));
    return 0;
}
