// postgres_fuzz.c - reads the input as a URL, as a password file, and as the server's reply to each kind of call.
#include <string.h>

#include "fuzz.h"
#include "metastore/postgres/batch.h"
#include "metastore/postgres/password.h"
#include "metastore/postgres/postgres.h"
#include "metastore/postgres/url.h"

static void fuzz_url(const char *url)
{
    char *shown = ox_meta_pg_url_dup_public(url);
    struct pg_url parsed;
    (void)pg_url_parse(&parsed, shown);
    OX_ASSERT(!parsed.has_password);
    pg_url_fini(&parsed);
    OX_ASSERT(ox_meta_pg_url_check(url) || !ox_meta_pg_url_check(shown));
    ox_free(shown);
    ox_free(ox_meta_pg_url_dup_address(url));
}

static void fuzz_password(const uint8_t *data, size_t size)
{
    struct ox_str contents = {0};
    struct pg_password password = {0};
    ox_str_add(&contents, data, size);
    const char *fault = pg_password_parse(&password, ox_str_get(&contents));
    OX_ASSERT(fault || memmem(data, size, password.value, strlen(password.value)));
    pg_password_fini(&password);
    ox_str_fini(&contents);
}

static void fuzz_reply(struct ox_buf reply, enum ox_meta_request_kind kind)
{
    char path[] = "/a";
    struct ox_meta_edit edits[] = {{.kind = OX_META_PUT, .path = path}, {.kind = OX_META_CHECK, .path = path}};
    struct ox_meta_request request = {.kind = kind, .edits = edits, .edit_count = OX_COUNT(edits)};
    while (pg_reply_take_call(&reply, &request)) {
        OX_ASSERT(request.failed < request.edit_count);
        ox_meta_request_reset(&request);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *url = ox_strndup((const char *)data, size);
    fuzz_url(url);
    ox_free(url);
    fuzz_password(data, size);
    fuzz_reply(ox_buf_static(data, size), OX_META_REQ_GET);
    fuzz_reply(ox_buf_static(data, size), OX_META_REQ_CHILDREN);
    fuzz_reply(ox_buf_static(data, size), OX_META_REQ_WRITE);
    return 0;
}
